/*
 * Chooses and reads the source of a fetch: another worker, a draft, or the
 * storage.
 *
 * A source calls fetch_progress() as bytes arrive, and then either
 * fetch_arrived() or fetch_failed(), once.  Runs on the worker's loop.
 */
#pragma once

#include <stdint.h>

struct fetch;
struct fetcher;

/* Starts filling the fetch's buffer. */
void source_start(struct fetch *fetch);
/* Continues with the next source, after one has failed to deliver the whole
 * range. */
void source_continue(struct fetch *fetch);
/* Reads the rest from the storage, because no cache has it. */
void source_use_storage(struct fetch *fetch);
/* Makes the fetch fail soon, unless it completes first. */
void source_cancel(struct fetch *fetch);
/* The peer is unreachable: moves its fetches to other sources. */
void sources_peer_unreachable(struct fetcher *fetcher, uint32_t peer);
