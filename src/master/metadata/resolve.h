/*
 * Follows a path that the namespace does not know in full, asking under-storage
 * for one name after the other.
 */
#pragma once

#include "master/metadata/loader.h"

struct resolve;

/* 0: `at` is what lies there, valid during the call. */
typedef void (*resolve_fn)(struct resolve *r, int code, const struct err *err);

/* The caller's memory until `done`. */
struct resolve {
	struct inode_view at;
	struct loader_found found; /* by the last request for a name */
	/* May be set right after the start: a name that cannot be checked
	 * because the storage is down counts as missing (outage.h). */
	bool writer;

	/* private */
	struct loader *loader;
	struct loader_wait wait;
	struct revalidation revalidation;
	struct task task;
	struct timer retry; /* while entries are being forgotten or settled */
	uint64_t began_ms, ops_ended; /* at the start */
	struct err err;
	int code;
	bool refresh;
	resolve_fn done;
	char *path;
	size_t len;
};

/* What is known without asking: 0 with *at, a code that is final, or -EAGAIN:
 * resolve_start() has to ask. */
int resolve_known(struct loader *l, const void *path, size_t len,
		  struct inode_view *at);

/* `refresh`: the last name is asked for even if it is known.  Before that, the
 * changes that were persisted at or below it are settled, so that a listing
 * afterwards does not pass over their names (persist_ops.h). */
void resolve_start(struct resolve *r, struct loader *l, const void *path,
		   size_t len, bool refresh, resolve_fn done);
