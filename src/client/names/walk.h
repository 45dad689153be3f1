/*
 * A client's depth-first walk over a tree: the entries that remain, their
 * order, and the position in each listing.
 *
 * The walk does no I/O, so it serves both commands and gateways.  The caller
 * lists `at`, adds the entries that it wants to come to, and calls walk_next().
 * Set the options, and leave the other fields zero.
 */
#pragma once

#include "wire/messages.h"

struct walk_item {
	struct walk_item *next;
	struct attr *attr; /* if `keeps_attrs`; without version and target */
	char *after; /* the last name listed; NULL before the first page */
	uint64_t id;
	uint32_t mode;
	char path[];
};

struct walk {
	bool in_order; /* otherwise the entry that was added last comes first */
	bool by_page;  /* descend after each page, to hold one page per level */
	bool with_files; /* otherwise walk_add() takes only directories */
	bool keeps_attrs;

	struct walk_item *at; /* NULL at the end */
	bool more;            /* `at` has another page; clear this to skip it */

	/* private: a stack, and the link in it that points to `at` */
	struct walk_item *top, **link;
};

/* Makes `path` the current entry.  `attr` is NULL if it is unknown. */
void walk_open(struct walk *w, const char *path, const struct attr *attr);
/* Adds an entry of the directory `at`. */
void walk_add(struct walk *w, const struct dirent *e);
/* Notes where a page of `at` ends, so that the walk returns for the rest. */
void walk_page(struct walk *w, const struct list_reply *page);
/* Advances `at`.  Returns false at the end, when nothing is left to free. */
bool walk_next(struct walk *w);
void walk_close(struct walk *w);
