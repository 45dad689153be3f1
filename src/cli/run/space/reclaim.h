/*
 * Removes idle cached files, the least recently used first.
 *
 * A loose file was last used at its mtime, and a slot's files when its last job
 * ended.  When a slot is the oldest, it gives up its links, which makes its
 * shared files loose with that time (slots/trash.h).  Its journal goes last,
 * and stays if it may have unpersisted writes.  Drafts are never touched.
 * A partly cached large file gives up only as much of its tail as is needed.
 *
 * Any number of processes may do this at once.  They choose the same files.
 */
#pragma once

#include "cli/run/space/survey.h"

/* Takes a bounded step towards freeing *need, and subtracts what it has freed
 * or put into the trash.  Returns false if it has found nothing idle. */
bool reclaim_step(const struct survey *s, struct amount *need);
/* The same for only the checkpoints with LEDGER_GOES_FIRST. */
bool reclaim_marked_saves(const struct survey *s, struct amount *need);
/* Removes the loose files of one of the pool's subdirectories that were last
 * used before that time. */
void reclaim_older(const char *root, unsigned subdir, uint64_t before_ms);
