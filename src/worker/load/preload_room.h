/*
 * Reserves free or idle cache space for the fetches of preloads, so that they
 * fetch only what the store will keep.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/common/env.h"

struct loads;

struct preload_room {
	uint64_t reserved; /* bytes, by fetches in flight */
	/* The store's last answer, less the reservations that have ended since.
	 * It is valid for one quota group, and for a short time. */
	uint64_t bytes, group, until_ms;
};

/* Whether there is unreserved space for `len` bytes under this policy. */
bool preload_room_has(struct loads *loads, const struct store_rules *rules,
		      uint64_t len);
/* Returns the size of the reservation, or 0 if there is no space. */
uint64_t preload_room_reserve(struct loads *loads,
			      const struct store_rules *rules, uint64_t len);
/* Ends a reservation, after the store has taken or refused the bytes. */
void preload_room_release(struct loads *loads, uint64_t size);
