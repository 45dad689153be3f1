/*
 * Commits writes to mappings that have been unmapped, before a name changes.
 * So a program can announce such a file with a marker, as it can after close.
 *
 * munmap(2) writes the pages back, but tells us nothing else.  RELEASE comes
 * only with the last descriptor, and any later request may overtake it.  So a
 * file with such writes counts as unmapped unless /proc shows a mapping of it.
 *
 * A change of a name waits for one attempt.  If that fails, the file has a late
 * error, which fails changes without delaying them (late_errors_check_name()).
 */
#pragma once

#include "fuse/write/late_errors.h"

/* Whether mappings_before_name() might wait or fail. */
bool mappings_concern_names(const struct fs_writes *writes);
/* Calls `done` with 0, or with the error of a file; possibly at once. */
void mappings_before_name(struct fs_writes *writes, struct name_change change,
			  fs_done_fn done, void *arg);

/* Writes to a mapping of the node have failed to commit, or they are `lost`
 * because the writer has refused them. */
void mappings_note_failure(struct fs_writes *writes, const struct node *n,
			   int code, bool lost);
