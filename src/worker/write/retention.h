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

struct worker;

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

void keeping_start(struct worker *w);
/* The master is asked about this draft soon: it was closed, is damaged, or has
 * come as a copy. */
void keeping_note(struct worker *w, uint64_t draft);
/* The worker has registered, and may have missed what a master had to say. */
void keeping_registered(struct worker *w);
/* A master that leads has answered a heartbeat. */
void keeping_beat(struct worker *w);
void keeping_stop(struct worker *w);
void keeping_close(struct worker *w);

void serve_drafts_spare(void *role, struct rpc_call *call, const void *request);
void serve_drafts_lacking(void *role, struct rpc_call *call,
			  const void *request);
