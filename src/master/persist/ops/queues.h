/*
 * The queues in which each storage's operations wait for a free call slot.
 *
 * Each storage has its own slots (call_limits.h), so one that hangs does not
 * delay the others.  While retries keep failing, only a few of them run at a
 * time for each storage, and new operations run alongside.
 */
#pragma once

#include "master/persist/ops/call_limits.h"

/* An entry that keeps changing is claimed at most this long after it was
 * queued. */
#define CLAIM_LATEST_MS 30000
/* Changes are persisted when none has followed for this long. */
#define QUIET_MS 2000
#define BUSY_MS  15000 /* or else after this long */

/* Chosen so that a stall is visible within a minute.  That includes the quiet
 * period before a claim, or the time to detect a lost worker, and two
 * Prometheus intervals of 15 s. */
#define STALL_MS 20000

/* The queues of a storage, in the order in which they are served. */
enum persist_queue {
	QUEUE_URGENT,  /* a client is waiting for them */
	QUEUE_RETRIES, /* operations that have failed before */
	QUEUE_DELETES, /* file deletions, batched into one call */
	QUEUE_NAMES,   /* little to upload, and they may block others */
	QUEUE_FILES,
	QUEUES
};

/* A cursor in BACKLOG_QUEUED: just after the entry `ino` if that still has this
 * `since_ms`, and otherwise at the start. */
struct backlog_cursor {
	uint64_t ino, since_ms;
};

/* A scan of the backlog for entries of one mount to claim (steps/claims.c). */
struct claim_pass {
	bool running; /* if false, the next pass begins at `next_ms` */
	uint64_t next_ms;
	struct backlog_cursor at;
	/* No entry of the mount precedes this cursor.  It is trusted until
	 * `start_expires_ms`. */
	struct backlog_cursor start;
	uint64_t start_expires_ms;
	uint64_t own, foreign, lost; /* entries that this pass has skipped */
	uint64_t were_lost;          /* `lost` of the previous pass */
	uint64_t claimed;            /* by this pass */
};

/* The state of a mount that has persist operations or a backlog. */
struct persist_storage {
	struct persister *p;
	struct list link;
	uint32_t mount;
	struct list queues[QUEUES];
	struct list ready_steps; /* to be cut when the queues have room */
	uint64_t ops;            /* operations in any state */
	/* Unblocked operations that have neither failed nor ended. */
	uint64_t backlog;
	uint64_t failing;
	uint64_t held_removals;
	bool full; /* the last failure was for lack of space */
	struct persist_slots slots;
	/* When an operation last ended, or the first was added. */
	uint64_t progress_ms;
	uint64_t next_retry_ms, next_deletes_ms;
	char *why; /* message of the last failure */
	struct claim_pass pass;

	/* Operations that were attempted or held, ordered by `progress_ms`. */
	struct list watched;
	uint64_t advanced_ms; /* when any attempt last made progress */
	uint64_t uploaded_ms; /* the same for the operations of steps */
	uint64_t waiting_ms;  /* since when closed files wait, or 0 */
	bool has_waiting;     /* The running survey has found such a file. */
	/* Since when all attempts have failed; 0 if the last one succeeded.
	 * This outlives operations that are abandoned and claimed again. */
	uint64_t failing_since_ms;
	uint64_t failures_in_a_row;
};

/* Returns NULL if the mount has no operations and no backlog has been
 * noticed. */
struct persist_storage *persist_storage_find(const struct persister *p,
					     uint32_t mount);
/* Like persist_storage_find(), but creates the state if necessary. */
struct persist_storage *persist_storage_get(struct persister *p,
					    uint32_t mount);
/* Returns the storage's operation that has been stalled longest, or NULL. */
const struct scheduled_op *persist_storage_stalled_op(
	const struct persist_storage *st);
/* Whether persisting to it fails or makes no progress.  `st` may be NULL. */
bool persist_storage_is_stalled(const struct persist_storage *st);

/* Passes each operation that is due to `start`, which takes it over. */
void queues_run(struct persister *p, void (*start)(struct scheduled_op *s));
/* Returns how many more entries of the mount may be claimed. */
size_t queues_free_slots(const struct persister *p, uint32_t mount);
void queues_close(struct persister *p); /* Call after ops_close(). */
