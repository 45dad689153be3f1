/*
 * Decides whether a cached file needs more or fewer replicas.
 *
 * A replica on a worker that is restarting, or is still sending its full block
 * report, counts as present.  A restart therefore creates no need.
 */
#pragma once

#include "master/workers/workers.h"

#define REPLICAS_MAX 16 /* the most replicas that a policy can require */

enum need_kind {
	NEED_MORE_REPLICAS, /* a policy requires more replicas */
	NEED_EVACUATION,    /* only decommissioned workers have the file */
	NEED_MOVE_HOME, /* it must move to its home worker, or leave others */
	NEED_FEWER_REPLICAS, /* a policy allows fewer replicas */
	NEED_NOTHING,
};

struct need_context {
	struct workers *workers;
	unsigned in_service; /* live workers that accept new blocks */
	bool rebalancing;
	/* No operator has asked for it.  It leaves partly cached files alone,
	 * because their homes would fetch the rest from the storage. */
	bool is_automatic;
};

struct replica_need {
	enum need_kind kind;
	/* The current version in the slot.  `id` is 0 if none is cached. */
	uint64_t id, length;
	uint32_t mount;
	uint64_t blocks;   /* at least 1 */
	unsigned replicas; /* complete ones, on workers in service */
	unsigned min, max; /* by policy; 0: no limit */
	uint32_t source;   /* a decommissioned worker that has it, or 0 */
	uint32_t home;     /* of its first block; only for NEED_MOVE_HOME */
	bool is_at_home;   /* NEED_MOVE_HOME probably copies nothing */
};

/* Whether the worker is down, but expected back.  One that does not announce a
 * restart is expected for a few seconds after it has left. */
bool replicas_are_expected(const struct workers *w, uint32_t worker);

struct replica_need replica_need_of(const struct need_context *c,
				    uint32_t slot);

/* For NEED_MOVE_HOME: the bytes whose homes have no part of the file. */
uint64_t replica_need_bytes_to_move(const struct need_context *c,
				    const struct replica_need *need);

/* After a move: lists the workers that may have blocks of other homes, which
 * no policy requires.  Returns their number. */
unsigned replica_need_former_homes(const struct need_context *c,
				   const struct replica_need *need,
				   uint32_t out[FILE_HOLDERS_MAX]);
