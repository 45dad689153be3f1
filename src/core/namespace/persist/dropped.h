/*
 * The log of lost files that automatic recoveries have *dropped*.  Such a file
 * leaves no trace in the tree, so a job that outlives the loss would otherwise
 * take its output for complete.
 *
 * An item ends when its name is written again, when `fs recover` acknowledges
 * it, or after DROPPED_MS.  A full log never forgets an item.  It merges the
 * two closest ones into a *summary*, which names only their common directory.
 *
 * The log exists from FORMAT_0_5 on.  Paths are absolute, and the root is "".
 */
#pragma once

#include "core/namespace/namespace.h"

#define DROPPED_KEPT 512
#define DROPPED_MS   (3600 * 1000)
#define DROPPED_PATH 8192

/* A walk over the items that concern a tree. */
struct dropped_walk {
	const char *top; /* set by the caller, as is `now_ms` */
	uint64_t now_ms;

	uint64_t number;
	uint32_t uid; /* the owner; 0 if a summary has several */
	bool is_summary;
	bool is_above; /* a summary of a directory above `top` */
	/* Where the file was lost.  If that is outside the tree: where a rename
	 * of a directory has taken that place since. */
	char path[DROPPED_PATH];

	uint32_t next; /* private; initially 0 */
};

/* Returns false at the end. */
bool dropped_next(const struct namespace *ns, struct dropped_walk *w);

/* For core/namespace only. */

/* Logs a file that is about to be dropped.  It needs less than CHANGE_SPACE. */
void dropped_add(struct namespace *ns, uint64_t id);
void dropped_acknowledge(struct namespace *ns, uint64_t number);
/* Call after a record has succeeded.  `id` is that of its result. */
void dropped_applied(struct namespace *ns, const struct journal_record *r,
		     uint64_t id);
void dropped_clear(struct namespace *ns);
/* Returns the arena bytes of the log. */
size_t dropped_size(const struct namespace *ns);
