/*
 * Loads from the storage what the namespace must know before it can apply a
 * change: whether the names involved exist, and whether a directory that is to
 * be removed or replaced is empty.
 *
 * The precheck also rejects a new name that the storage could never hold,
 * because its persist operation would hold back later ones.
 * While the storage is down, a new name may remain unchecked (outage.h).  Runs
 * on the master's loop.
 */
#pragma once

#include "master/metadata/loader.h"

/* The caller keeps it valid until `done`. */
struct precheck {
	/* 0: the record may be journalled.  Applying it may still fail. */
	void (*done)(struct precheck *g, int code, const struct err *err);
	/* Valid in `done`: the new name could not be checked, and may exist in
	 * the storage. */
	bool unchecked;

	/* private */
	struct loader *loader;
	const struct journal_record *record;
	struct loader_wait wait;
	struct revalidation revalidation; /* of names from a backup */
	struct storage_req check;
	struct timer retry; /* while entries on a path are being forgotten */
	uint64_t began_ms;
	unsigned checked; /* bit set of the checks that are complete */
	unsigned checking;
};

/* `record` must stay valid until `done`, which may be called before this
 * returns. */
void precheck_start(struct precheck *g, struct loader *l,
		    const struct journal_record *record,
		    void (*done)(struct precheck *g, int code,
				 const struct err *err));

/* Fails if the storage, provided that it is open, cannot hold the entry that
 * `r` creates.  This is a part of the precheck. */
int precheck_new_name(struct loader *l, const struct create_record *r,
		      struct err *err);

/* Follows `at` through the cached namespace, and sets `*out` to the last entry
 * found.  Returns 0 if that is the whole path, or an error as namespace_child()
 * does.  `*missing`, unless NULL, is then set to the name that was not
 * found. */
int precheck_follow(const struct namespace *ns, const struct path_at *at,
		    struct inode_view *out, schema_bytes *missing);
