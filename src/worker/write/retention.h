/*
 * Garbage collection of drafts (the bytes of written files): asks the leading
 * master which drafts are no longer needed, and drops them.  wire/retention.h
 * defines the calls.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/map.h"
#include "cluster/cluster.h"
#include "rpc/server.h"

struct drafts;

struct draft_retention {
	/* The drafts to check, in FIFO order and without duplicates. */
	struct map queued;
	struct list queue;
	struct timer batch_timer;

	struct cluster_call call;
	/* Their states when the call was sent; NULL if no call is in flight. */
	struct draft_state *asked;
	size_t n_asked;

	/* Times of the last and the next sweep, which queues all drafts. */
	uint64_t swept_ms, sweep_ms;
	size_t n_swept;
	uint64_t removed;    /* store_removed_drafts() at the last sweep */
	bool sweeps_open;    /* The next sweep includes open drafts. */
	uint64_t crowded_ms; /* when we last reported a shortage of space */
	bool stopped;
};

void draft_retention_init(struct drafts *drafts);
/* Queues the draft for a check, because it was closed, is damaged, or has
 * arrived as a replica. */
void draft_retention_queue(struct drafts *drafts, uint64_t draft);
/* The worker has registered, and may have missed notices from the master. */
void draft_retention_registered(struct drafts *drafts);
/* The leader has replied to a heartbeat. */
void draft_retention_heartbeat(struct drafts *drafts);
void draft_retention_stop(struct drafts *drafts);
void draft_retention_close(struct drafts *drafts);

void serve_drafts_spare(struct drafts *drafts, struct rpc_call *call,
			const struct drafts_spare_request *req);
void serve_drafts_lacking(struct drafts *drafts, struct rpc_call *call,
			  const struct drafts_lacking_request *req);
