/*
 * Where the bytes of a fetch come from: another worker, or under-storage.
 *
 * A source tells by fetch_progress(), and once by fetch_arrived() or
 * fetch_failed().  On the worker's loop.
 */
#pragma once

#include <stdint.h>

struct fetch;
struct fetcher;

/* It is the fetch's turn: from now on its buffer is filled. */
void source_ask(struct fetch *fetch);
/* Who was asked first has not all of it. */
void source_go_on(struct fetch *fetch);
/* The fetch fails soon, if it has not all its bytes by then. */
void source_cancel(struct fetch *fetch);
/* That worker is away: what it is asked for is got elsewhere. */
void sources_peer_away(struct fetcher *fetcher, uint32_t peer);
