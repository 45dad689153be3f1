/*
 * Reads a range from the cache of another worker.  Its bytes reach readers only
 * when all have arrived.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/sources/source.h"

#define PEERS_ASKED  3 /* maximum peers tried per fetch */
#define FORMER_HOMES 5 /* further ones: see former_homes.h */

struct fetcher;

struct peer_search {
	uint32_t asked[PEERS_ASKED + FORMER_HOMES];
	unsigned n_asked;
};

extern const struct source source_peer;

/* Returns the worker `id` if the fetch can call it, or else NULL. */
struct peer *peer_source_reachable(const struct fetcher *fetcher,
				   const struct fetch *fetch, uint32_t id);
/* Reads the gap from such a worker, and reports the result.  `id` is the
 * file's, or a duplicate's. */
void peer_source_read(struct fetch *fetch, uint32_t worker, uint64_t id);
