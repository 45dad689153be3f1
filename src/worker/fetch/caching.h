/*
 * Decides whether the range of a complete fetch is written to the store, and
 * what it may evict there.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/fetch.h"

/* Returns OUTCOME_CACHED if the range should be written to the store, or else
 * the reason why not. */
enum outcome caching_outcome(const struct fetch *fetch);
/* Sets up `fetch->fill` for that write. */
void caching_prepare_fill(struct fetch *fetch);
void caching_close(struct fetcher *fetcher);
