/*
 * Decides whether there is memory for another fetch.  common/budget.h gives the
 * limits.
 *
 * Runs on the worker's loop.
 */
#pragma once

struct fetcher;

/* Returns whether there is memory for another fetch. */
bool fetch_memory_is_free(const struct fetcher *fetcher);
/* The same, if the disks also either keep up or hang. */
bool fetch_memory_admits(const struct fetcher *fetcher);
/* Returns whether the disks hang while holding all the memory allowed for
 * pending writes.  Writes that a pin or a load has `ordered` may use twice as
 * much. */
bool fetch_memory_disks_hang(const struct fetcher *fetcher, bool ordered);
