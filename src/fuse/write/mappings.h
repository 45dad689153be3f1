/*
 * Commits writes to mappings that have been unmapped, before a name changes.
 * So a program can announce such a file with a marker, as it can after close.
 *
 * munmap(2) writes the pages back, but tells us nothing else.  RELEASE comes
 * only with the last descriptor, and any later request may overtake it.  So a
 * file with such writes counts as unmapped unless /proc shows a mapping of it.
 */
#pragma once

#include "fuse/write/writes.h"

/* Calls `done` with 0, or with the error of a commit; possibly at once. */
void mappings_commit_unmapped(struct fs_writes *writes, fs_done_fn done,
			      void *arg);
