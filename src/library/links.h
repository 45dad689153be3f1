/*
 * Symbolic links inside a namespace.  Pure.
 */
#pragma once

#include <stddef.h>

#include "base/defs.h"

/*
 * The path that `path` means if its first `link` bytes are a symbolic link to
 * `target`; to be freed.  `path` is absolute, and what is before the link are
 * directories.  -EXDEV: it leads out of the namespace.
 *
 * A ".." after a name stays in the path, since that name may be a link too.
 */
int links_follow(const char *path, size_t link, const char *target, size_t len,
		 char **out) MUST_CHECK;

/* The length of the part of `path` that comes before its first "..". */
size_t links_before_parent(const char *path);
/* Removes that ".." and the name before it, which has proved to be a directory.
 * -EXDEV: another ".." then leads out of the namespace. */
int links_take_parent(char *path) MUST_CHECK;

/* Where the component of `path` ends that begins at or after `from`; 0: there
 * is none. */
size_t links_component(const char *path, size_t from);
