/*
 * Finds out which of several paths have a stored link, and reads the targets.
 *
 * A path without a link object costs one request, and so does one whose object
 * is known from a listing.  Several paths are examined in parallel.
 *
 * Failures: an object that changes meanwhile is looked up again.  Any other
 * error fails the batch, since a link that is left out would seem to be
 * removed.
 */
#pragma once

#include "ufs/ufs.h"

enum link_state {
	LINK_MISSING,
	LINK_FOUND,
	LINK_HIDDEN,   /* by a real entry of its name */
	LINK_ORDINARY, /* The object exists, but holds no link. */
};

struct link_item {
	char *path, *object;
	bool may_be_hidden; /* Look for a real entry too. */
	enum link_state state;
	/* Of the link for LINK_FOUND, and of the object for LINK_ORDINARY. */
	struct ufs_stat stat;
	char *target;
};

/* The caller zeroes it, and sets the first two members. */
struct link_batch {
	struct ufs *inner;
	unsigned attempts; /* as in struct ufs_req */
	struct link_item *items;
	size_t n;
	struct err err; /* the first failure */

	/* private */
	void (*done)(struct link_batch *b);
	struct link_query *queries;
	size_t next, n_queries, busy;
};

/* Takes over `path`.  `listed` is the stat of the link object, or NULL if that
 * is unknown.  The result is valid until the next call. */
struct link_item *link_batch_add(struct link_batch *b, char *path,
				 const struct ufs_stat *listed);
/* Calls `done` before it returns if the batch is empty. */
void link_batch_run(struct link_batch *b, void (*done)(struct link_batch *b));
/* Has a batch that is running fail with -ECANCELED. */
void link_batch_cancel(struct link_batch *b);
void link_batch_close(struct link_batch *b);
