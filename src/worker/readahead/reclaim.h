/*
 * Frees memory for a fetch by discarding uncached ranges: fetched data that was
 * not written to the cache, and is only in memory.
 *
 * Runs on the worker's loop.
 */
#pragma once

struct fetcher;

/* Discards uncached ranges, as far as possible, until another fetch fits. */
void fetch_memory_reclaim(struct fetcher *fetcher);
