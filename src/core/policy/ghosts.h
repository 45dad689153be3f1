/*
 * Ghosts: when data was last read, cached or not, in 24 bytes for each id.
 *
 * A table of a bounded size that forgets the oldest of a bucket when it is
 * full, and knows ids by 48 bits of hash: a mistake costs a policy one bad
 * guess and nothing else.  Times are ticks modulo 2^32, never 0.
 * Pure; not thread-safe.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#define GHOST_NO_GAP UINT32_MAX

struct ghost {
	uint32_t hash;
	uint32_t tick; /* when wanted last; 0: nobody lives here */
	/* Ticks between the last wants, the latest first. */
	uint32_t gap, gap_before;
	uint32_t offset; /* the byte whose reads count */
	uint16_t check;  /* more bits of the hash */
	bool taken;      /* see reuse_take() */
};

/* Linear hashing: the table grows by splitting one small segment at a time. */
struct ghosts {
	struct ghost **segments;
	size_t n, wanted; /* segments */
	size_t mask;      /* the least 2^k - 1 that covers their numbers */
};

/* Sets the capacity to at least `n` ghosts, and keeps those it has.  Each
 * ghosts_add() does a bounded part of the work. */
void ghosts_resize(struct ghosts *g, size_t n);
size_t ghosts_capacity(const struct ghosts *g);
void ghosts_close(struct ghosts *g);

/* NULL: not known, or forgotten.  Valid until the next ghosts_add(). */
struct ghost *ghosts_find(const struct ghosts *g, uint64_t id);

/* Remembers one that ghosts_find() did not know; `now` is its tick. */
struct ghost *ghosts_add(struct ghosts *g, uint64_t id, uint32_t now);
