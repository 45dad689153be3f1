/* Builds a gzip-compressed tar archive (POSIX ustar) in memory. */
#pragma once

#include <stddef.h>
#include <time.h>

#define TARBALL_NAME_MAX 99

struct tarball;

/* All members are in the directory `top`, and have the time `mtime`. */
struct tarball *tarball_new(const char *top, time_t mtime);
/* Adds a regular file.  `name` has at most TARBALL_NAME_MAX bytes. */
void tarball_add(struct tarball *t, const char *name, const void *data,
		 size_t len);
/* Frees `t`, and returns the archive, which the caller frees. */
char *tarball_finish(struct tarball *t, size_t *len);
