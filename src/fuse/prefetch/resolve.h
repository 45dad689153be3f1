/*
 * Finds the version that a path of a prefetch list refers to.
 *
 * It uses and fills the mountpoint's name cache, so a name costs the masters
 * one call at most, and the program's own lookup needs none.  With -o dataset
 * it uses the snapshot, but adds nothing: that would fix a version before any
 * program has seen it.  Symbolic links are not followed.
 *
 * Runs on the first loop.
 */
#pragma once

#include "client/client.h"
#include "fuse/view/view.h"

/* The caller keeps it allocated until the result. */
struct path_lookup {
	/* The result.  Its version and target are not valid. */
	struct attr attr;

	/* private */
	struct fs_view *view;
	void (*done)(struct path_lookup *r, int code);
	char *path, *name, *rest; /* `name` is looked up in `attr` next */
	struct cluster_call call;
};

/* Resolves `name` below the namespace path `dir`.  Returns the result at once
 * if it is cached.  Otherwise it returns -EINPROGRESS, and calls `done`. */
int path_lookup_start(struct fs_view *view, struct path_lookup *r,
		      const char *dir, const char *name,
		      void (*done)(struct path_lookup *r, int code));
/* `done` is still called. */
void path_lookup_cancel(struct path_lookup *r);
