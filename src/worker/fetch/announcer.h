/*
 * Tells the leader which open file versions this worker knows of unexpectedly,
 * so that the leader need not poll every worker when a version is replaced
 * (wire/retention.h).
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/common/env.h"

enum { ANNOUNCER_RECENT = 1 << 12 };

struct announcer {
	struct worker_env *env;
	/* The latest announcements, hashed by version.  A collision only causes
	 * a repetition. */
	struct recent_announcement {
		uint64_t file, until_ms;
	} recent[ANNOUNCER_RECENT];

	uint64_t *queued;
	size_t n_queued, capacity;
	bool incomplete; /* The leader may have missed an announcement. */
	bool calling;
	struct timer send;
	struct cluster_call call;
};

/* `a` must be zeroed. */
void announcer_init(struct announcer *a, struct worker_env *env);
void announcer_close(struct announcer *a);
/* The worker has registered with a leader. */
void announcer_registered(struct announcer *a);
/* The leader has replied to a heartbeat: a failed call is made up for. */
void announcer_heartbeat(struct announcer *a);
/* A client may have the version open.  Announces that, unless this worker is
 * the home of its first block, or has recently done so. */
void announcer_note(struct announcer *a, uint64_t file);
