/*
 * Resolves a path that may contain symbolic links, as Linux does.
 *
 * This module does no I/O.  The caller looks up a prefix of `path` and passes
 * the result to path_walk_follow() if it is a symbolic link, or else to
 * path_walk_advance().  The prefix may be one name longer than the part that is
 * resolved (path_walk_name_end()), or many (path_walk_lookup_end()), provided
 * that the lookup itself follows no links.
 *
 * Unlike in Linux, a link cannot leave the namespace: an absolute target, or a
 * ".." in the root, fails with -EXDEV.  Its meaning would depend on where a
 * host has mounted the namespace.
 */
#pragma once

#include <stddef.h>

#include "base/defs.h"

#define PATH_WALK_LINKS_MAX 40 /* followed per path, as in Linux */

struct path_walk {
	/* Absolute, with one slash before each name; the root is "/".  The
	 * unresolved part may contain "..".  path_walk_follow() reallocates it,
	 * and the caller frees it. */
	char *path;
	/* Length of the resolved part, which consists of directories only; 0
	 * for the root. */
	size_t resolved;

	/* private */
	unsigned links;
	bool needs_directory; /* the last link's target ended in "/" or "/." */
};

/* `path` is absolute and comes from malloc().  Redundant slashes and "." are
 * removed from it in place. */
void path_walk_start(struct path_walk *w, char *path);

/* Marks the whole path as unresolved.  Links already followed still count. */
void path_walk_rewind(struct path_walk *w);

/* Whether no name is left: the path is the root, or links and ".." have led to
 * a directory that was resolved earlier. */
bool path_walk_at_end(const struct path_walk *w);

/* Whether the next name is "..".  If so, call path_walk_up() next. */
bool path_walk_at_dotdot(const struct path_walk *w);

/* Removes that ".." and the directory before it.  -EXDEV: in the root. */
int path_walk_up(struct path_walk *w) MUST_CHECK;

/* Length of the prefix that ends with the next name; the whole path if there is
 * no next name. */
size_t path_walk_name_end(const struct path_walk *w);

/* Length of the longest prefix without "..".  A ".." cannot be applied until
 * the name before it has been looked up, because that name may be a link. */
size_t path_walk_lookup_end(const struct path_walk *w);

/*
 * Reports that the first `end` bytes of the path name an entry that is not
 * to be followed.  Returns 1 if that entry is the result, 0 if
 * more names follow, and -ENOTDIR if it has to be a directory but is not.
 */
int path_walk_advance(struct path_walk *w, size_t end,
		      bool is_directory) MUST_CHECK;

/*
 * Reports that the first `end` bytes of the path name a symbolic link, and
 * replaces the link by its target.  Fails with -ELOOP (too many links), -ENOENT
 * (empty target) or -EXDEV, and then leaves the path unchanged.
 */
int path_walk_follow(struct path_walk *w, size_t end, const char *target,
		     size_t len) MUST_CHECK;
