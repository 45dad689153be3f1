/*
 * The directories that this mountpoint has written to.  While the storage is
 * down, their unknown names count as missing, so that a job can go on saving
 * there even if its system calls cannot be seen (metadata/meta.c).
 *
 * At least the latest WRITTEN_DIRS_KEPT are remembered.  A restarted fuse
 * process begins with none.
 */
#pragma once

#include "base/map.h"

enum { WRITTEN_DIRS_KEPT = 65536 };

enum written {
	WRITTEN_NOT,
	/* Only by making directories while the storage was down.  They may
	 * exist there, as after `mkdir -p`, so they do not count as written. */
	WRITTEN_UNCHECKED,
	WRITTEN_FULLY, /* Directories that are made in it count too. */
};

/* Zeroed, it is empty. */
struct written_dirs {
	struct map recent, older; /* enum written, by id */
};

void written_dirs_set(struct written_dirs *w, uint64_t dir, enum written how);
enum written written_dirs_get(const struct written_dirs *w, uint64_t dir);
