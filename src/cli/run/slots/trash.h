/*
 * The *trash*: parts of slots that are being removed, beside the slots.
 *
 * Renaming a directory into it is quick, so a slot is locked only for a moment.
 * Any process may empty it without a lock, and may die while it does.
 *
 * A file that the pool also names survives.  Its mtime is raised to the slot's
 * last use, which gives it its place in the order of removal.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Removing this many names takes some milliseconds. */
#define TRASH_STEP 1024

/* Takes the slot `slot`, or its part "/NAME".  `below` is "" or that part. */
void trash_put(const char *slot, const char *below, uint64_t used_ms);
/* Removes up to `most` names, and returns their number. */
size_t trash_empty(const char *root, size_t most);
