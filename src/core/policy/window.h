/*
 * Measures how much of a cache should be managed by recency.
 *
 * The *window* is the data that an LRU cache of some size would hold.  That
 * size ranges from nothing, which is best for epochs, to the whole cache.  The
 * depth of a read (lru_stack.h) shows which sizes would have made it a hit.
 * Each size has a *lead*: the bytes that it would have saved since it last did
 * worse than the present size.  The window takes a size whose lead is large
 * enough.  This is the CUSUM test for a change.
 *
 * Pure; not thread-safe.  Units: bytes and milliseconds.
 */
#pragma once

#include "core/policy/evictor.h"
#include "core/policy/lru_stack.h"

enum { WINDOW_STEPS = 32 };

struct window {
	unsigned size; /* in WINDOW_STEPS of the capacity; 0: closed */

	/* private */
	uint64_t capacity;
	bool was_full;
	struct lru_stack stack;
	double leads[WINDOW_STEPS + 1]; /* in steps */
	double credit;    /* the cache's own recent lead over LRU, in steps */
	uint64_t trust;   /* recent hits that LRU had too, less deeper reuse */
	uint64_t grew_ms; /* the latest growth */
	unsigned grew_to;
	/* The longest time until a reuse within the capacity, in this and in
	 * the previous period.  `traffic` is that of this period. */
	uint64_t gaps[2], traffic;
};

void window_init(struct window *w);
void window_close(struct window *w);

/* The cache is full with `cached` bytes.  The window stays closed until then.
 */
void window_note_full(struct window *w, uint64_t cached);
/* Records a read or a fill in a cache that holds `cached` bytes. */
void window_record(struct window *w, const struct evict_read *read,
		   uint64_t cached);

uint64_t window_bytes(const struct window *w);
/* Data that was last used before this time has left the open window. */
uint64_t window_horizon(const struct window *w);
/* Data that was used since this time may still be reused within the window, so
 * it is not idle.  UINT64_MAX: there is none. */
uint64_t window_expected_since(const struct window *w, uint64_t now);
