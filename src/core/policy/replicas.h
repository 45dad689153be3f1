/*
 * Decides how many replicas a popular block should have.
 *
 * The home worker, which hashing assigns to the block, decides once per second,
 * based on *heat*: a count of uses that halves every REPLICAS_HALF_MS.  A use
 * is an open, or one second in which one client reads.  A single pass by one
 * reader therefore never makes a block hot, however much it reads.
 *
 * The number of replicas doubles while reads queue up at the existing ones, or
 * while each has many uses.  It does not grow if the heat is already falling,
 * as after all ranks of a job have read a file once.  It shrinks when the uses
 * per replica drop below a quarter of their peak, until they are back at half
 * of it.  This hysteresis keeps the number stable under a constant load.
 *
 * The code does no I/O.
 */
#pragma once

#include <stdint.h>

#define REPLICAS_HALF_MS 10000
/* The heat at which a block is hot.  One client cannot reach it, however long
 * it reads. */
#define REPLICAS_HOT 24

/* The decaying use count of a block.  A zeroed struct means no uses. */
struct replicas_heat {
	uint64_t at_ms; /* when `parts` was last updated */
	uint32_t parts; /* fixed point: REPLICAS_USE is one use */
	uint32_t second;
	uint64_t readers; /* hashed bitmap of the readers in `second` */
};

#define REPLICAS_USE 256

void replicas_heat_add(struct replicas_heat *h, uint64_t now_ms, unsigned uses);
/* Counts a read.  `reader` is any number that identifies the client.  At most
 * 64 readers are counted per second. */
void replicas_heat_read(struct replicas_heat *h, uint64_t now_ms,
			uint64_t reader);
/* Returns the current heat, in uses. */
unsigned replicas_heat_now(const struct replicas_heat *h, uint64_t now_ms);

/* The state of a block, as its home worker knows it. */
struct replicas_block {
	/* Replicas, including the home worker's and those being made. */
	unsigned copies;
	unsigned max;   /* 0: no limit */
	unsigned live;  /* workers that could hold a replica */
	unsigned heat;  /* uses, summed over all replicas */
	unsigned waits; /* reads in progress on those workers, for any file */
	/* Maintained by replicas_wanted(): the peak uses per replica, and the
	 * heat at the previous call. */
	unsigned each, before;
};

enum replicas_why {
	REPLICAS_ENOUGH, /* no change */
	REPLICAS_RULE,   /* `max` or `live` limits the number */
	REPLICAS_WAITS,  /* reads queue up at the existing replicas */
	REPLICAS_HEAT,   /* each replica has many uses */
	REPLICAS_COOLED,
};

/* Returns the target number of replicas, including the home worker's, and why.
 */
unsigned replicas_wanted(struct replicas_block *b, enum replicas_why *why);
