/*
 * How many copies a block has, and on which workers.  Pure.
 *
 * The home of a block decides, once a second.  It goes by heat: a use is an
 * open, or a second in which a client reads; what was counted halves every
 * REPLICAS_HALF_MS.  So who reads once is no heat, however much it is.
 *
 * Copies double while readers wait for those that there are, or while each of
 * them has many uses; not when that is over already, as after all ranks of a
 * job have read a file once.  Some go when each has less than a quarter of the
 * uses that it had: so many that each has half of them again.  Between the two
 * is room: a load that stays the same moves nothing.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#define REPLICAS_HALF_MS 10000
/* Uses: more than one client makes of a file that it reads for as long as it
 * likes. */
#define REPLICAS_HOT 24

/* What is left of the uses of a block.  All zero: none yet. */
struct replicas_heat {
	uint64_t at_ms; /* as of then */
	uint32_t parts; /* of a use: REPLICAS_USE are one */
	uint32_t second;
	uint64_t readers; /* who has read in that second, a bit for some each */
};

#define REPLICAS_USE 256

void replicas_heat_add(struct replicas_heat *h, uint64_t now_ms, unsigned uses);
/* One read; `reader` is any number that tells clients apart.  Of more than 64
 * in a second not all are counted. */
void replicas_heat_read(struct replicas_heat *h, uint64_t now_ms,
			uint64_t reader);
/* In uses. */
unsigned replicas_heat_now(const struct replicas_heat *h, uint64_t now_ms);

/* A block as its home sees it. */
struct replicas_block {
	unsigned copies; /* that of its home too, and those on their way */
	unsigned min;    /* as a rule says; 0: one is enough */
	unsigned max;    /* 0: no limit */
	unsigned live;   /* workers that could have one */
	unsigned heat;   /* uses, at all of its holders */
	unsigned waits; /* reads that its holders are busy with, of all files */
	/* replicas_wanted()'s: the most uses that each had, and all of them
	 * when it was asked last. */
	unsigned each, before;
};

enum replicas_why {
	REPLICAS_ENOUGH, /* as many as there are */
	REPLICAS_RULE,   /* a rule wants more, or fewer */
	REPLICAS_WAITS,  /* readers wait for those that there are */
	REPLICAS_HEAT,   /* each of them has many uses */
	REPLICAS_COOLED,
};

/* How many it is to have, its home's included, and why. */
unsigned replicas_wanted(struct replicas_block *b, enum replicas_why *why);

struct replicas_worker {
	uint32_t id;
	unsigned waits; /* reads that it is busy with */
	unsigned heat;  /* uses of its copy, if it has one */
	bool holds;
};

/* The workers that are to get copies, `n` at most: those that are least busy;
 * among equals the first.  How many. */
unsigned replicas_place(const struct replicas_worker *all, unsigned n_all,
			uint32_t *out, unsigned n);
/* The copy that goes first: the one that is used least; 0: there is none. */
uint32_t replicas_reclaimable(const struct replicas_worker *all,
			      unsigned n_all);
