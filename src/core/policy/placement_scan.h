/*
 * The inner loop of placement.c: hashes a block with each worker, and skips the
 * workers whose score cannot beat a given one.  Pure.
 *
 * All implementations lead to the same placement.  They differ only in speed.
 */
#pragma once

#include "core/policy/placement.h"

/* The hash is XXH3_64bits() of 16 bytes: the file, the block index and the
 * worker id, in little-endian order.  This is the part of it that does not
 * depend on the worker. */
struct placement_key {
	uint64_t low;   /* the first 8 bytes, mixed with XXH3's secret */
	uint32_t index; /* the next 4 bytes, likewise */
	uint64_t sum;   /* the constant terms of XXH3's accumulator */
};

struct placement_key placement_key(struct block_id block);
uint64_t placement_hash(const struct placement_key *key, uint32_t worker);

/* 1 - hash / 2^64, in units of 2^-32 and rounded down. */
static inline uint32_t placement_gap(uint64_t hash)
{
	return (uint32_t)(~hash >> 32);
}

/* Returns the index of the first worker from `at` on whose gap is at most
 * `limit` times its weight, or set->n if there is none. */
typedef unsigned placement_scan_fn(const struct placement_key *key,
				   const struct worker_set *set, unsigned at,
				   double limit);

enum placement_isa { PLACEMENT_PORTABLE, PLACEMENT_AVX2, PLACEMENT_AVX512 };

/* The fastest implementation for this processor.  It also runs all earlier
 * ones. */
enum placement_isa placement_best_isa(void);
placement_scan_fn *placement_scanner(enum placement_isa isa);

/* placement_order() with the given implementation. */
unsigned placement_order_with(placement_scan_fn *scan,
			      const struct worker_set *set,
			      struct block_id block, uint32_t *out,
			      unsigned max);
