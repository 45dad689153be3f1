/*
 * Lists the subtrees of a group of sibling directories with one recursive
 * listing of an object store.
 *
 * A group consists of all siblings whose names begin with one *stem*.  Its keys
 * are used only after its last page, so nothing depends on the storage's order.
 * They are then *delivered* from the top down: each directory goes through
 * listing.h as if it had been listed directly.
 *
 * A group never reports an error.  It leaves a directory unlisted if the
 * storage fails, the group is too large, the directory has irregular names, or
 * something newer is known about it.  Runs on the master's loop.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "core/namespace/namespace.h"

struct group;
struct key_tree;
struct loader;
struct loader_found;
struct loader_wait;
struct storage;

struct list_groups {
	struct list running; /* oldest first */
	struct map claims;   /* the group that is to deliver each directory */
	struct map probes; /* by parent: the group that measures its children */
	/* When each directory was superseded, in loader.n_asked.  The second
	 * map has the times up to `rotated`. */
	struct map superseded[2];
	uint64_t rotated;
	unsigned delivering; /* directories */
};

void list_groups_init(struct list_groups *all);
void list_groups_close(struct list_groups *all);
/* Like loader_oldest(), for the groups. */
uint64_t list_groups_oldest(const struct list_groups *all);

/* The caller's memory, until `done`. */
struct group_request {
	unsigned aim; /* GROUP_PAGES_... */
	enum { SIBLINGS_NONE, SIBLINGS_LATER, SIBLINGS_ALL } siblings;
	bool bulk; /* It counts in storage_bulk.running. */
	/* A wanted directory that is complete stays as it is, and only leads
	 * to those below it. */
	bool keeps_complete;
	/* Whether to deliver a sibling, or a directory below a delivered one.
	 */
	bool (*wants)(struct group_request *r, const struct inode_view *dir);
	void (*delivered)(struct group_request *r,
			  uint64_t dir); /* may be NULL */
	/* Comes before the group's waiters continue. */
	void (*done)(struct group_request *r, const struct loader_found *found);

	/* The wanted siblings, valid from the start until `done` returns. */
	uint64_t *dirs;
	unsigned n_dirs;
};

/* Whether enough children of `dir` are known to choose a stem among them. */
bool list_groups_know_children(const struct loader *l, uint64_t dir);
/* Starts a group that covers `dir`.  Returns false if the directory is to be
 * listed directly. */
bool list_groups_start(struct loader *l, struct group_request *r,
		       const struct inode_view *dir) MUST_CHECK;

/* Begins a group whose keys the caller lists: those below `path`.  It must call
 * list_groups_fill(). */
struct group *list_groups_reserve(struct loader *l, struct storage *s,
				  const char *path) MUST_CHECK;
/* Unless `dir` is 0, it is the directory at that path, and `keys` are all its
 * keys, sorted.  The group then takes them, and delivers the tree. */
void list_groups_fill(struct group *g, uint64_t dir, struct key_tree *keys);

/* Whether a running group is expected to deliver the directory. */
bool list_groups_cover(const struct loader *l, uint64_t dir);
/* Whether the groups of the directory's children await the result of one. */
bool list_groups_are_probing(const struct loader *l, uint64_t parent);
/* If either is true of `dir`, returns true and calls w->done when that group
 * has ended. */
bool list_groups_await(struct loader *l, const struct inode_view *dir,
		       struct loader_wait *w);

/* Takes over the lookup of an unknown name, or the listing of `dir` if `len` is
 * 0, if a group will soon deliver the directory.  The caller has set w->done.
 */
bool list_groups_intercept(struct loader *l, uint64_t dir, const void *name,
			   size_t len, struct loader_wait *w);

/* The running groups may be out of date for this directory and below it. */
void list_groups_supersede(struct loader *l, uint64_t dir);
