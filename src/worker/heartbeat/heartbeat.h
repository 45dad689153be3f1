/*
 * The heartbeat module registers the worker with the leading master, sends
 * heartbeats, and reports which files are cached here.
 *
 *	heartbeat.c       registration, heartbeats, leaving the cluster
 *	block_report.h    the changes that one master has not acknowledged
 *	report_targets.h  block reports to all masters, followers included
 *	known_set.c       the set of workers, for clients and a new leader
 *	mount_report.h    statistics of the mounts
 *	tiers.h           statistics of the cache tiers
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "cluster/worker_table.h"
#include "rpc/server.h"
#include "worker/common/env.h"
#include "worker/heartbeat/mount_report.h"
#include "worker/heartbeat/report_targets.h"

/* See worker/identity.h. */
struct worker_lineage {
	uint64_t place, run;
	uint64_t former_place; /* at its last registration, or 0 */
};

struct heartbeat_options {
	const struct worker_lineage *lineage; /* may be NULL */
	struct open_mounts *mounts;
	const uint8_t *uuid; /* 16 bytes, the same at each start */
	const char *host;
	char *const *addresses; /* the advertised ones; NULL-terminated */
	uint64_t node;          /* see struct rpc_identity */
	const char *zone;       /* worker.zone; may be NULL */
	uint64_t restart_ms;    /* see WORKER_INFO */

	void *owner;
	/* A registration has succeeded.  `cluster` is the cluster's id of 16
	 * bytes, or NULL if the master sent none.  env->id is not set yet. */
	void (*registered)(void *owner, const uint8_t *cluster);
	/* Another worker has the uuid.  Registration is retried. */
	void (*cloned)(void *owner);
	/* Registration has failed at every master, and none replied, or
	 * the leader has deferred it.  It is retried. */
	void (*unheard)(void *owner, int code, const struct err *err);
	/* A master was refused, because it belongs to another cluster. */
	void (*other_cluster)(void *owner);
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

	/* One registration or heartbeat is in flight at a time. */
	struct cluster_call call;
	bool calling;
	struct timer next_beat;
	bool stopped;
	/* The next call follows the one in flight at once. */
	bool is_urgent;
	bool addresses_changed; /* since the last registration */
	unsigned tries;         /* failed registrations */
	unsigned unheard;       /* consecutive ones that got no reply */
	uint64_t deferred_ms;   /* since when the leader defers them, or 0 */
	bool no_master_logged;  /* logged once, until a master replies */

	uint64_t life;        /* random id of this run of the worker */
	bool changes_pending; /* Unreported changes exist. */
	struct report_targets targets;
	struct mount_report mounts;
	uint64_t policy_version; /* see HEARTBEAT_REPLY */

	bool leaving; /* No heartbeat follows the one that announces this. */
	bool leave_reported;       /* The latest heartbeat has announced it. */
	void (*left)(void *owner); /* see heartbeat_leave() */

	/* The announcement of a handover, and the end of the wait for it. */
	enum {
		HANDOVER_NONE,
		HANDOVER_DUE,
		HANDOVER_SENT,
		HANDOVER_TOLD
	} handover;
	uint64_t handover_until_ms;

	/* The progress of heartbeat_flush(). */
	enum { FLUSH_NONE, FLUSH_DUE, FLUSH_SENT } flush;

	struct worker_table known_set;
	uint64_t homes_version; /* of the cluster's set, as last handled */

	/* The store's counters, as far as they have been added to the
	 * metrics. */
	uint64_t evictions, evicted_bytes, evicted_unread_bytes, not_admitted;
	uint64_t damaged, scrubbed_files, scrubbed_bytes;
	struct store_tier counted[N_TIERS];
};

/* Begins to register.  `hb` must be zeroed.  The options are copied, and what
 * they point to must stay valid. */
void heartbeat_start(struct heartbeat *hb, struct worker_env *env,
		     const struct heartbeat_options *o);
/* Asks the master to remove this worker from the set, so that readers move to
 * other workers before we refuse them.  `left` is called when the master
 * confirms, or after a short timeout. */
void heartbeat_leave(struct heartbeat *hb, void (*left)(void *owner));
/* Tells the master that a new process is about to replace this one, so that the
 * worker keeps its blocks even if that takes long. */
void heartbeat_announce_handover(struct heartbeat *hb);
/* Whether that heartbeat has ended, or a short timeout has passed. */
bool heartbeat_handover_is_announced(const struct heartbeat *hb);
void heartbeat_stop(struct heartbeat *hb);
void heartbeat_close(struct heartbeat *hb);
/* The cache has changed: sends the next heartbeat early. */
void heartbeat_note_change(struct heartbeat *hb);
/* Replaces the advertised addresses, and registers them with the next beat. */
void heartbeat_set_addresses(struct heartbeat *hb, char *const *addresses);
/* Another master has become the leader: contacts it at once. */
void heartbeat_note_new_leader(struct heartbeat *hb);
/* Sends the next heartbeat without a delay. */
void heartbeat_hurry(struct heartbeat *hb);
/* The same, and `flush` returns to FLUSH_NONE once the leader has the present
 * statistics. */
void heartbeat_flush(struct heartbeat *hb);
/* Saves the set of workers that the master has sent, for the `known_set` call.
 * Returns whether blocks have got new homes; a restart does not count. */
bool known_set_update(struct heartbeat *hb, const struct workers_reply *reply);
void serve_known_set(struct heartbeat *hb, struct rpc_call *call,
		     const struct known_set_request *req);
