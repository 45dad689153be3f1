/*
 * Keeps the unpersisted data of one mount from taking all of a worker's space
 * (MOUNT_SHARE in wire/retention.h), or all memory for the tables of drafts.
 *
 * A draft only names its file, so the leader is asked for its mount, and only
 * once drafts take half of the space.  Without an answer nothing is limited.
 *
 * On the worker's loop.
 */
#pragma once

#include "base/map.h"
#include "cluster/call.h"

struct drafts;

struct draft_shares {
	struct map drafts;   /* struct shared_draft, by draft */
	struct map mounts;   /* struct mount_share, by mount + 1 */
	struct list unknown; /* drafts whose mount is not known */
	uint64_t admitted;   /* bytes on their way into the store */

	struct cluster_call call;
	uint64_t *asked; /* the drafts of the running call; NULL: none runs */
	size_t n_asked;
	bool answered; /* ever */
	size_t n_writable;
	uint64_t failed_until_ms; /* no write waits for the leader until then */
};

void draft_shares_open(struct drafts *drafts);
void draft_shares_close(struct drafts *drafts);
/* After each heartbeat. */
void draft_shares_beat(struct drafts *drafts);

/* The draft may have changed its size in the store, or left it. */
void draft_shares_update(struct drafts *drafts, uint64_t draft);
/* Its upload has advanced. */
void draft_shares_progress(struct drafts *drafts, uint64_t draft);

struct share_refusal {
	uint64_t stuck_ms; /* The mount has been over its share without
			      progress. */
	bool stalled;  /* The leader says that its persisting fails or hangs. */
	bool hopeless; /* The draft alone is larger than any share. */
};

/* Whether the draft of the file `ino` may grow by so many bytes.  If so, call
 * draft_shares_written() afterwards; if not, ask again soon. */
bool draft_shares_admit(struct drafts *drafts, uint64_t draft, uint64_t ino,
			uint64_t bytes, struct share_refusal *why);
void draft_shares_written(struct drafts *drafts, uint64_t bytes);
