/*
 * Finds out whether renames have made a client's walk over a tree wrong: it has
 * missed an entry, or met one twice (core/namespace/tree/rename_log.h).
 *
 * The caller lists the directories, and passes each page to walk_check_page().
 * Between pages, and at the end, it runs the calls that walk_check_next() asks
 * for.  Masters before release 0.4.0 log no renames, so nothing is found there.
 * Does no I/O.  All zeros is a new check.
 */
#pragma once

#include "client/operations.h"
#include "core/entry_set.h"

struct walk_check {
	/* The leader's log had a gap, so walk_check_wrong() may be too low. */
	bool has_gap;
	struct entry_set met;

	/* private */
	struct entry_set
		doubtful;   /* met twice, or under one of several names */
	struct map renamed; /* by ino */
	/* A walk that begins above the caller's scope has several roots. */
	struct walk_root {
		uint64_t id, began, read;
	} *roots;
	size_t n_roots;
	size_t unasked; /* roots that are left in this round of calls */
	size_t pages;   /* since the last round began */
};

void walk_check_page(struct walk_check *c, const struct list_reply *page);
/* Returns true if the caller has to run *op, pass the result to
 * walk_check_reply(), and call this again. */
bool walk_check_next(struct walk_check *c, bool at_end,
		     struct client_operation *op);
/* Returns `code`, unless that only says that the tree is gone. */
int walk_check_reply(struct walk_check *c, int code,
		     const struct list_reply *reply);
/* After the end: the number of renamed entries that were not met exactly once.
 */
size_t walk_check_wrong(const struct walk_check *c);
void walk_check_close(struct walk_check *c);
