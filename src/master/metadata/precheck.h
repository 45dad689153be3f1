/*
 * What the tree has to know before a change is applied to it: whether a storage
 * has the names that it is about, and whether a directory that is to go is
 * empty there.  A rename that the storage could never follow is refused here,
 * since its step would hold up all later ones at both paths.  While the
 * storage is down, a new name may go unchecked (outage.h).  Master's loop.
 */
#pragma once

#include "master/metadata/loader.h"

/* The caller's memory until `done`. */
struct precheck {
	/* 0: the record can be journalled, which may refuse it. */
	void (*done)(struct precheck *g, int code, const struct err *err);
	/* For `done`: the storage may have something at the new name. */
	bool unchecked;

	/* private */
	struct loader *loader;
	const struct journal_record *record;
	struct loader_wait wait;
	struct storage_req check;
	unsigned asked; /* bits: what the storage has answered for */
	unsigned asking;
};

/* `record` stays until `done`, which may come before this returns. */
void precheck_start(struct precheck *g, struct loader *l,
		    const struct journal_record *record,
		    void (*done)(struct precheck *g, int code,
				 const struct err *err));

/* The last entry that the tree has on the way to `at`; 0 if that is it, or
 * errors as namespace_child().  *missing, unless NULL: the name behind it. */
int precheck_follow(const struct namespace *ns, const struct path_at *at,
		    struct inode_view *out, schema_bytes *missing);
