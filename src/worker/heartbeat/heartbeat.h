/*
 * The worker and its cluster: what it tells the master, which blocks are its
 * own, and what it tells clients of the other workers (known_set.c).
 *
 * On the worker's loop.
 */
#pragma once

#include "rpc/server.h"
#include "worker/common/env.h"
#include "worker/heartbeat/report_targets.h"

struct heartbeat_options {
	const uint8_t *uuid; /* 16 bytes, the same at each start */
	const char *host;
	char *const *addresses; /* that we listen on; NULL-terminated */

	void *owner;
	/* A registration has succeeded.  `cluster` is the cluster's id of 16
	 * bytes, or NULL if the master sent none.  env->id is not set yet. */
	void (*registered)(void *owner, const uint8_t *cluster);
	/* Registration has failed at every master, and none replied.  It is
	 * retried. */
	void (*unheard)(void *owner, int code, const struct err *err);
	/* Called for each change in the store, before it is reported. */
	void (*store_changed)(void *owner, uint64_t file,
			      enum store_change what);
	/* A heartbeat is about to be sent: time to update the metrics. */
	void (*sending)(void *owner);
	/* The leader has replied to a heartbeat. */
	void (*replied)(void *owner, const struct heartbeat_reply *reply);
};

struct heartbeat {
	struct worker_env *env;
	struct loop *loop;
	struct store *store;
	struct cluster *cluster;
	struct heartbeat_options o;

	uint64_t heartbeat_ms; /* the interval, as set by the master */

	/* Registrations and heartbeats: one call at a time. */
	struct cluster_call call;
	bool calling;
	struct timer next_beat;
	bool stopped;
	bool led; /* by another master, since the call under way was made */
	unsigned tries;        /* registrations that have failed */
	unsigned unheard;      /* the last of them that no master answered */
	bool no_master_logged; /* once, until one answers */

	uint64_t life;   /* the number of this run of the worker */
	bool news_waits; /* something has changed since the last report */
	struct listeners listeners;

	bool leaving;        /* no report comes after the one that says so */
	bool leave_reported; /* by the report that was sent last */
	void (*left)(void *owner); /* see control_leave() */

	struct known_set_reply known_set; /* its memory is ours */

	/* Totals of the store that the metrics have already. */
	uint64_t evictions, evicted_bytes, not_admitted;
	uint64_t damaged, scrubbed_files, scrubbed_bytes;
	struct store_tier counted[N_TIERS];
};

/* Begins to register.  `hb` must be zeroed.  The options are copied, and what
 * they point to must stay valid. */
void control_start(struct heartbeat *hb, struct worker_env *env,
		   const struct heartbeat_options *o);
/* Has the master take us out of the set, so that readers go to others before we
 * refuse them.  `left` comes when it has, or does not answer soon. */
void control_leave(struct heartbeat *hb, void (*left)(void *owner));
void control_stop(struct heartbeat *hb);
void control_close(struct heartbeat *hb);
/* Something is cached or gone that the master should know of soon. */
void control_news(struct heartbeat *hb);
/* Another master leads: it is to know of us at once. */
void control_led(struct heartbeat *hb);
/* Saves the set of workers that the master has sent, for the `known_set` call.
 * Returns whether its epoch is new. */
bool known_set_update(struct heartbeat *hb, const struct workers_reply *reply);
void known_set_free(struct known_set_reply *known);
void serve_known_set(struct heartbeat *hb, struct rpc_call *call,
		     const struct known_set_request *req);
