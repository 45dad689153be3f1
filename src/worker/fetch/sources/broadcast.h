/*
 * The receiving side of a chain broadcast, in which a large file that several
 * hosts read at the same time is forwarded from worker to worker.
 *
 * A fetch asks the home worker, which hashing assigns to the block, for its
 * range.  That worker either sends it, or names the worker that received the
 * range last (replicas/broadcast.h).  The range is requested in small parts, so
 * that each worker can forward its beginning while the rest is still arriving.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/common/mounts.h"
#include "worker/fetch/sources/source.h"

/* Smaller files are sent to each host directly. */
#define BROADCAST_MIN_BYTES (UINT64_C(8) << 20)

enum broadcast_state {
	BROADCAST_NOT_TRIED,
	BROADCAST_LOCATING,  /* asking the home worker for a source */
	BROADCAST_FROM_PEER, /* reading from the worker that it named */
	BROADCAST_FROM_HOME, /* reading from the home worker */
	BROADCAST_OVER,      /* using the ordinary sources */
};

struct broadcast_source {
	enum broadcast_state state;
	struct mount_wait mount_wait;
};

extern const struct source source_broadcast;
