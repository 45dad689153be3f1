/*
 * Notices files that another program has removed from a cache directory.
 *
 * A cached file that is gone is forgotten, and can be cached again.  A draft
 * that is gone counts as damaged, so the master copies it from another replica
 * or reports it as lost.  The directory stays in service.
 *
 * All of this needs store_options.checks_disks.  Call these functions on the
 * thread of the store's loop.
 */
#pragma once

#include "store/store.h"

/* A request to look for the backing files of cached files. */
struct store_confirm {
	uint64_t *files; /* the caller's */
	size_t n;

	/* private */
	struct dir *dir;
	struct task task;
	void (*done)(struct store_confirm *c);
};

/* Forgets those of the files whose backing files are gone.  Returns true if
 * there is nothing to look for.  Otherwise `done` is called later, and `c` must
 * stay valid until then. */
bool store_confirm(struct store *s, struct store_confirm *c,
		   void (*done)(struct store_confirm *c));

/* The number of drafts that were found to be gone since the start. */
uint64_t store_removed_drafts(struct store *s);

/* Describes the removals of the last hour.  Returns false if there are none. */
bool store_describe_removals(struct store *s, char *out, size_t size);
