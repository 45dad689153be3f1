/*
 * The slots of a remapped root (runtime/system/id_map.h).
 *
 * It shares the pool and the leftovers with the account's other jobs.  But a
 * journal has the owners of files as its job saw them, so only jobs of the same
 * kind reuse one.
 *
 * All calls block.
 */
#pragma once

#include "cli/run/slots/slot.h"

/* Call it for each new slot.  Returns 0 or -errno. */
int remapped_mark(const struct slot *slot);
/* Whether a job of this process may reuse the slot. */
bool remapped_fits(const struct slot *slot);
/* Call it before the roles start.  `resumes`: they are to persist leftovers. */
void remapped_start_run(const struct slot *slot, bool resumes);

/* Moves the idle slots and the pool from local_disk_former() into `root`.
 * Returns an error if a slot that may have leftovers cannot be moved. */
int remapped_adopt(const char *root);
