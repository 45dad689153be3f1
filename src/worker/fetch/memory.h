/*
 * Decides whether there is memory for another fetch, and frees memory by
 * discarding uncached ranges: fetched data that was not written to the cache,
 * and is only in memory.  common/budget.h gives the limits.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdbool.h>

struct fetch;
struct fetcher;

/* Returns whether there is memory for another fetch, and the disks either keep
 * up or hang. */
bool fetch_memory_admits(const struct fetcher *fetcher);
/* Discards uncached ranges, as far as possible, until another fetch fits. */
void fetch_memory_reclaim(struct fetcher *fetcher);
/* Returns whether the disks hang while holding all the memory allowed for
 * pending writes.  Writes that a pin or a load has `ordered` may use twice as
 * much. */
bool fetch_memory_disks_hang(const struct fetcher *fetcher, bool ordered);

/* Returns whether a reply may be sent directly from the buffer of `fetch`.  If
 * so, the buffer stays valid until fetch_send_end(). */
bool fetch_send_begin(struct fetch *fetch);
void fetch_send_end(struct fetch *fetch);
