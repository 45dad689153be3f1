/*
 * The directories that this mountpoint has written to.  While the storage is
 * down, their unknown names count as missing, so that a job can go on saving
 * there even if its system calls cannot be seen (metadata/meta.c).
 *
 * At least the latest WRITTEN_DIRS_KEPT are remembered.  A restarted fuse
 * process begins with none.
 */
#pragma once

#include <stdbool.h>

#include "base/map.h"

enum { WRITTEN_DIRS_KEPT = 65536 };

/* Zeroed, it is empty. */
struct written_dirs {
	struct map recent, older; /* sets of ids */
};

void written_dirs_add(struct written_dirs *w, uint64_t dir);
bool written_dirs_has(const struct written_dirs *w, uint64_t dir);
