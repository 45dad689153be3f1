/*
 * Asks the master that leads which drafts are needed no more, and drops these
 * (wire/retention.h).
 *
 * On the worker's loop.
 */
#pragma once

#include "base/map.h"
#include "cluster/cluster.h"
#include "rpc/server.h"

struct drafts;

struct keeping {
	/* The drafts to ask about: each once, in the order of their coming. */
	struct map noted;
	struct list queue;
	struct timer soon;

	struct cluster_call call;
	struct draft_state *asked; /* as they were then; NULL: no call */
	size_t n_asked;

	uint64_t swept_ms, sweep_ms; /* when all were noted last, and next */
	size_t n_swept;
	bool sweeps_open;    /* The next sweep takes open drafts too. */
	uint64_t crowded_ms; /* when the master was told so last */
	bool stopped;
};

void keeping_start(struct drafts *drafts);
/* The master is asked about this draft soon: it was closed, is damaged, or has
 * come as a copy. */
void keeping_note(struct drafts *drafts, uint64_t draft);
/* The worker has registered, and may have missed what a master had to say. */
void keeping_registered(struct drafts *drafts);
/* A master that leads has answered a heartbeat. */
void keeping_beat(struct drafts *drafts);
void keeping_stop(struct drafts *drafts);
void keeping_close(struct drafts *drafts);

void serve_drafts_spare(struct drafts *drafts, struct rpc_call *call,
			const struct drafts_spare_request *req);
void serve_drafts_lacking(struct drafts *drafts, struct rpc_call *call,
			  const struct drafts_lacking_request *req);
