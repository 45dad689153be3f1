/* Maintenance of libacached's open files, called by its background thread. */
#pragma once

#include "library/engine.h"

/* Runs every client_in_use_ms() on the engine's thread.  Reports the open files
 * to their workers, and returns descriptors that were not used since the last
 * run. */
void files_report_open(struct engine *e);

/* In the child after fork(): closes the descriptors of the parent's files. */
void files_abandon(struct engine *e);

/* The lock of the engines' lists of open files.  It is held during fork(). */
void files_lock(void);
void files_unlock(void);
