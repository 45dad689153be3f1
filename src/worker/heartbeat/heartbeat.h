/*
 * The worker and its cluster: what it tells the master, which blocks are its
 * own, and what it tells clients of the other workers (known_set.c).
 *
 * On the worker's loop.
 */
#pragma once

#include "cluster/cluster.h"
#include "worker/heartbeat/report_targets.h"

struct worker;

struct control {
	uint32_t id;                       /* ours; 0: not registered */
	uint64_t heartbeat_ms, block_size; /* as the master says */
	uint64_t mounts; /* as the master counts their changes */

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
	void (*left)(struct worker *w); /* see control_leave() */

	struct known_set_reply known_set; /* its memory is ours */

	/* Totals of the store that the metrics have already. */
	uint64_t evictions, evicted_bytes, not_admitted;
	uint64_t damaged, scrubbed_files, scrubbed_bytes;
};

void control_start(struct worker *w);
/* Has the master take us out of the set, so that readers go to others before we
 * refuse them.  `left` comes when it has, or does not answer soon. */
void control_leave(struct worker *w, void (*left)(struct worker *w));
void control_stop(struct worker *w);
void control_close(struct worker *w);
/* Something is cached or gone that the master should know of soon. */
void control_news(struct worker *w);
/* What a call to the master came to, for who has asked us: if none was reached
 * we cannot serve, and he asks again, or another worker. */
int control_code(struct cluster_call *call, int code);

/* Whether a call of that epoch need not wait for the set; else `wait` is told
 * when it is known, or could not be learned soon. */
bool control_wait(struct worker *w, struct peer_set_wait *wait, uint64_t epoch);
/* Whether we keep the block: we are its home, or next to the one that is not
 * there (`instead_of`), as far as is known. */
bool control_keeps(const struct worker *w, struct block_id block,
		   uint32_t instead_of);
/* Another master leads: it is to know of us at once. */
void control_led(void *worker);
/* The cluster has told who the workers are. */
void control_learned(void *worker, const struct workers_reply *reply);
void known_set_free(struct known_set_reply *known);
