/*
 * Sends a file writer's edits to workers, which store them as a draft
 * (wire/drafts.h) until they are committed and persisted.
 *
 * The writer calls one of the draft_reach_*() functions repeatedly, until the
 * draft reaches the state that the function names (the goal).  These return 0
 * if the goal is reached, or -EINPROGRESS, in which case the `on_progress`
 * callback runs when it is worth polling again.  Any other result is an error,
 * and is described in `err`.  An error loses no data unless the flag `s.lost`
 * in the draft's state is set, and the next poll retries.
 *
 * Call all functions on the client's loop.
 */
#pragma once

#include "client/write/writer_memory.h"

enum { DRAFT_EXCLUDED_MAX = 8 };

/* How long a sync is trusted.  A worker may drop a draft whose writer is
 * silent.
 */
#define DRAFT_SYNC_MS (DRAFT_SILENT_MS / 4)

/* The progress of one of the draft's workers, in edit sequence numbers. */
struct draft_feed {
	uint64_t sent, acked, sync_sent, synced;
	uint64_t synced_ms; /* when the last sync was acknowledged */
	uint64_t behind_ms; /* since when another worker has been idle; or 0 */
	unsigned calls;     /* in flight */
	/* Calls have overtaken an earlier one, which may be waiting for a
	 * ticket.  Only one is sent until it succeeds. */
	bool reordered;
};

/* What the owner is waiting for.  The owner's last request sets this, so any
 * goal may follow any other. */
enum draft_goal {
	WANT_NOTHING, /* edits are batched until a call is worthwhile */
	WANT_ACKED,   /* all edits are sent now */
	WANT_SYNCED,  /* and the workers sync them to disk */
};

/* Whether the worker uploads the draft to the storage while it is written. */
enum draft_spill {
	SPILL_NONE,
	SPILL_OPEN,     /* only sequential writes are possible */
	SPILL_COMPLETE, /* a sync has completed the upload; no more writes */
};

struct draft {
	struct client *client;
	struct writer_memory *memory;
	struct writer_state s; /* the owner saves its own changes to this */
	/* Never called from within a draft function.  May close the draft. */
	void (*on_progress)(struct draft *d);
	struct writer_affinity affinity; /* the owner may set it; not saved */
	struct err err;
	struct list link; /* in open_drafts.open */

	/* private */
	struct draft_feed feeds[DURABLE_MAX]; /* parallel to s.place.workers */
	struct list calls;
	uint64_t frozen; /* edits up to this one may have been sent */
	enum draft_goal want;
	int failed;           /* stops sending until the owner receives it */
	uint32_t copy_target; /* the worker making a replica, or 0 */
	/* These two are valid while there is a `copy_target`. */
	uint32_t copy_replaces; /* a worker that refuses further edits, or 0 */
	uint64_t copy_began_ms;
	bool awaits_space; /* No other worker has room, until the next commit.
			    */
	uint64_t epoch, refreshed_ms;          /* see draft_expect_epoch() */
	uint32_t excluded[DRAFT_EXCLUDED_MAX]; /* workers that have failed */
	unsigned n_excluded, restarts;
	uint64_t workerless_ms; /* when the wait for any worker began, or 0 */
	bool hurried;           /* That wait is not extended for a leader. */
	bool moving; /* away from a stopping worker; see draft_move() */
	uint64_t move_awaited_ms; /* since when an operation has waited, or 0 */
	uint64_t unmovable;       /* a draft whose copy took too long */
	uint32_t failed_target;   /* of a move, and still excluded; or 0 */
	struct peer_set_wait set_wait;
	struct timer watch;
	/* Not saved, because the worker repeats it in every reply. */
	enum draft_spill spill;
	/* No edit has been added since a restart of the process, so the next
	 * write may repeat the last one.  This can hold in any spill state. */
	bool resumed;
	uint64_t written_end;   /* the end offset of the data written so far */
	struct spilled spilled; /* the draft owns its strings */
	struct draft_span span;
};

/* The initial state of a writer that starts from this version. */
struct writer_state draft_first_state(const struct attr *attr,
				      const struct write_plan *plan);

/* Starts or resumes from the state `s`, and saves it. */
void draft_init(struct draft *d, struct client *c, struct writer_memory *m,
		const struct writer_state *s,
		void (*on_progress)(struct draft *d));
/* Reports the draft as closed to its workers, unless a commit is pending. */
void draft_close(struct draft *d);

/* Requests the worker set if it is older than the write plan's. */
void draft_expect_epoch(struct draft *d, uint64_t epoch);

/* Moves the draft away from workers that are stopping.  Call it between
 * operations, and run none while it returns true.  `awaited`: one is queued. */
bool draft_move(struct draft *d, bool awaited);
/* The worker has said that it is stopping.  Its drafts get `on_progress` soon,
 * if that is news or `remind` is set. */
void drafts_note_stopping(struct client *c, uint32_t worker, bool remind);

/* Goal: the memory has space for one more operation. */
int draft_reach_space(struct draft *d) MUST_CHECK;
/* Whether draft_reach_space() would return -EINPROGRESS.  An error is kept for
 * the next draft_reach_*() call. */
bool draft_is_congested(struct draft *d);
/* Checks that the draft can accept the operation.  -ESPIPE means that it would
 * change data that has spilled.  The draft can then never be committed. */
int draft_check_edit(struct draft *d, const struct edit *operation) MUST_CHECK;
void draft_add(struct draft *d, const struct edit *operation);
/* Describes the first uncommitted edits as one write, without its data, and
 * returns the number of the last of them.  Returns 0 if that is impossible. */
uint64_t draft_first_edits(const struct draft *d, struct edit *as_one);

/* Goal: each of the draft's workers has acknowledged all edits. */
int draft_reach_acked(struct draft *d) MUST_CHECK;
/* Goal: the same, and all edits are released from the memory. */
int draft_reach_released(struct draft *d) MUST_CHECK;
/* Goal: all edits are on disk on state_replicas() workers, or on as many
 * workers as are available. */
int draft_reach_synced(struct draft *d) MUST_CHECK;
/* Where the content after the last edit is stored, once a goal is reached. */
struct draft_location draft_location_now(const struct draft *d);

/* Whether a worker has reported that it is uploading the draft to the storage
 * while it is written (wire/drafts.h).  A sync then completes the upload. */
bool draft_is_spilled(const struct draft *d);
/* If the draft has spilled, makes the commit name the uploaded object. */
void draft_fill_commit(const struct draft *d, struct commit_request *req);

bool draft_worker_is_up(const struct draft *d, uint32_t worker);
/* The options for a call that any of the draft's workers can answer. */
struct cluster_call_options draft_any_worker(const struct draft *d);
/* Reads the draft's current content with the `draft_read` call.  With `once`,
 * it does not wait for an unreachable worker. */
void draft_read(struct draft *d, struct cluster_call *call, uint64_t offset,
		void *buf, size_t len, bool once, cluster_done_fn done);

/* Call when all edits have been committed as `s.version`.  Releases them from
 * the memory, and starts a new draft if this one is not worth continuing. */
void draft_committed(struct draft *d);
