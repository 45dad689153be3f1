/*
 * The directories on which a client holds leases.  Private to leases.c.
 *
 * Each has an index, by which the stamps of cached replies refer to it.  Index
 * LEASE_ANY stands for a lease that is not known, and so ends with every other.
 * Does no I/O.
 */
#pragma once

#include "base/map.h"
#include "wire/leases.h"

enum { LEASE_ANY = 0, HELD_LEASES_MAX = 1 << 21 };

struct held_lease {
	uint64_t dir; /* 0: the index is free */
	/* Positions. */
	uint64_t since;   /* earlier replies are invalid */
	uint64_t latest;  /* of the newest reply */
	uint64_t changed; /* of the last change in the directory */
	uint64_t used_ms, offered_ms;
	enum lease_cover cover;
	uint32_t next_free;
};

struct held_leases {
	struct held_lease *at;
	uint32_t n, size, first_free;
	struct map by_dir;
	uint64_t changed; /* the position of the last change anywhere */
};

void held_leases_init(struct held_leases *h);
void held_leases_close(struct held_leases *h);

/* NULL if the directory has no lease. */
struct held_lease *held_leases_find(const struct held_leases *h, uint64_t dir);

/* Notes a reply from `position`.  Returns the index of its lease, or LEASE_ANY
 * if the table is full. */
uint32_t held_leases_add(struct held_leases *h, uint64_t dir,
			 enum lease_cover cover, uint64_t position,
			 uint64_t now_ms);
void held_leases_note_change(struct held_leases *h, uint64_t dir,
			     uint64_t position);
/* Invalidates the replies before `position`.  The lease stays if there is a
 * later one. */
void held_leases_end(struct held_leases *h, uint64_t dir, uint64_t position);

/* Copies up to LEASE_BATCH leases from index *from on, which it advances, and
 * returns their number. */
size_t held_leases_list(const struct held_leases *h, uint32_t *from,
			uint64_t *dirs, uint8_t *covers);
void held_leases_to_set(const struct held_leases *h, struct lease_set *out);
