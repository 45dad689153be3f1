/*
 * Lists a tree in the storage of a mount, with the leader's call `scan`.
 *
 * Directories are listed in parallel and depth first, unless the storage lists
 * recursively.  Memory depends on the depth of the tree, and not on its size.
 * The walk continues when the leader changes.
 */
#pragma once

#include "cli/progress.h"

/* A result of `visit`: the contents of this directory are not needed. */
enum { STORAGE_WALK_PRUNE = 1 };

struct storage_walk {
	struct cli *cli;
	struct progress *progress;
	uint32_t mount;
	const char *root; /* relative to the mount; may be "" */
	enum scan_what what;
	/* `path` is relative to `root`.  Entries come in any order, and may
	 * repeat.  An error ends the walk. */
	int (*visit)(void *arg, const char *path, const struct scanned *e);
	void *arg;

	/* The results; see struct scan_reply. */
	uint64_t files, skipped;
	uint64_t unsettled_ms; /* loop time of the last such page, or 0 */
	bool recursive;
	enum scan_versioning versioning;
	char note[400];
};

/* These leave the message of a failure in cli->err. */
int storage_walk_check_right(struct cli *cli) MUST_CHECK;
int storage_walk(struct storage_walk *w) MUST_CHECK;
/* Visits only the entry that the namespace has at `path`, or gives -ENOENT. */
int storage_walk_self(struct storage_walk *w, const char *path) MUST_CHECK;
/* Likewise for each unpersisted entry, and the directories that lead to it.
 * `top` is the path of `root` in the namespace. */
int storage_walk_unpersisted(struct storage_walk *w,
			     const char *top) MUST_CHECK;
