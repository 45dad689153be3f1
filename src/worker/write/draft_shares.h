/*
 * Keeps the drafts (unpersisted data) of one mount from taking all of a
 * worker's disk space, or all the memory for the indexes of the drafts' edits.
 * MOUNT_SHARE in wire/retention.h defines the limit.
 *
 * A draft records only its file, so the leader is asked for the file's mount.
 * That happens only once drafts take half of the space.  If the leader does not
 * reply, no limit applies.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/map.h"
#include "cluster/call.h"

struct drafts;

struct draft_shares {
	struct map drafts;   /* struct shared_draft, by draft */
	struct map mounts;   /* struct mount_share, by mount + 1 */
	struct list unknown; /* drafts whose mount is not known */
	uint64_t admitted;   /* bytes being written to the store */

	struct cluster_call call;
	/* Drafts in the call in flight; NULL if there is none. */
	uint64_t *asked;
	size_t n_asked;
	bool answered; /* The leader has replied at least once. */
	size_t n_writable;
	uint64_t asked_ms; /* when the last call was sent */
	/* The same for the first and the last of a series of replies with
	 * `frees_nothing`, during which no draft was freed; or 0. */
	uint64_t futile_from_ms, futile_to_ms;
	/* Until then, writes do not wait for the leader. */
	uint64_t failed_until_ms;
};

void draft_shares_open(struct drafts *drafts);
void draft_shares_close(struct drafts *drafts);
/* Call it after each heartbeat. */
void draft_shares_heartbeat(struct drafts *drafts);

/* Call it when the draft may have changed size or left the store. */
void draft_shares_update(struct drafts *drafts, uint64_t draft);
/* Records that the draft's upload has advanced. */
void draft_shares_progress(struct drafts *drafts, uint64_t draft);

struct share_refusal {
	/* Time for which the mount has exceeded its share without progress. */
	uint64_t stuck_ms;
	bool stalled; /* The leader reports that persisting fails or hangs. */
	bool never_fits; /* The draft alone exceeds any possible share. */
};

/* Returns whether the draft of the file `ino` may grow by `bytes`.  If so, call
 * draft_shares_written() after the write.  If not, retry soon.  With
 * `evicts_pins`, the space of pinned files counts as free. */
bool draft_shares_admit(struct drafts *drafts, uint64_t draft, uint64_t ino,
			uint64_t bytes, bool evicts_pins,
			struct share_refusal *why);
void draft_shares_written(struct drafts *drafts, uint64_t bytes);
/* Returns the error message for a refusal. */
const char *draft_shares_explain(uint64_t draft,
				 const struct share_refusal *why);

/* Fails with -ENOSPC if a write that has lacked space since `since_ms` waits in
 * vain, because scratch files fill the store.  It may ask the leader, so repeat
 * the call while the write waits. */
int draft_shares_check_wait(struct drafts *drafts, uint64_t draft,
			    uint64_t since_ms, struct err *err);
