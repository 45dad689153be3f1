/*
 * Types and functions shared by the files of the persister, which schedules
 * write-back to the storages (persister.h).  Private to master/persist/.
 */
#pragma once

#include "base/limit.h"
#include "master/persist/persister.h"

#define PERSIST_PATH 8192

/* An entry that keeps changing is claimed at most this long after it was
 * queued. */
#define CLAIM_LATEST_MS 30000
/* Changes are persisted when none has followed for this long. */
#define QUIET_MS 2000
#define BUSY_MS  15000 /* or else after this long */

enum persist_state {
	PERSIST_BLOCKED, /* by an earlier operation, or by its step */
	PERSIST_PAUSED,  /* while the timer `pause` runs */
	PERSIST_QUEUED,  /* in a queue or a lane of its storage */
	PERSIST_RUNNING, /* in flight on a worker */
	PERSIST_ENDED,   /* its result is waiting to be journalled */
};

/* How much work an operation is for the storage. */
enum op_extent {
	EXTENT_SMALL, /* a few short requests */
	EXTENT_LARGE, /* It transfers a file of more than 1 MiB. */
	EXTENT_TREE,  /* It moves or removes a directory with its contents. */
};

/* The outcome for a symbolic link that meets another one (link_races.h). */
enum link_race : uint8_t {
	LINK_UNCONTESTED,
	LINK_GIVES_WAY, /* A move has only its source left to delete. */
	LINK_IN_CONFLICT,
};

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

/* A scan of the backlog for entries of one mount to claim (claims.c). */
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

/* The calls that a storage has in flight (call_limits.c). */
struct persist_slots {
	unsigned calls;
	unsigned long_calls; /* those that are not EXTENT_SMALL */
	unsigned requests;   /* that the calls may have in flight */
	unsigned configured; /* the mount's limit on those, or 0 */
	struct limit window; /* for `calls`, if there are few workers */
	bool is_held;     /* Operations wait because `calls` is at its limit. */
	struct map lanes; /* struct persist_lane, by worker */
	struct list open_lanes;
};

/* The state of a mount that has persist operations or a backlog. */
struct persist_storage {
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

/* An operation's part in its step (steps.h). */
struct op_hold {
	struct step_change *change; /* NULL: no step waits for it */
	bool held;                  /* It must make nothing visible yet. */
	bool abandons;              /* a put that is to be given up */
	bool was_released;          /* before that */
	bool blocks_cut;            /* A newer version waits to be claimed. */
	bool ends_step;   /* a marker, which goes before the data of other steps
			   */
	bool is_parent;   /* a directory whose files a step is publishing */
	bool is_needless; /* a delete that is to be skipped */
	bool is_dropped;  /* a delete that has waited for a conflicting file */
	/* A put that has overtaken the delete of its path, and that delete once
	 * it has ended. */
	bool overtakes, is_overtaken;
	bool spares;        /* An attempt has left objects for later puts. */
	uint64_t spared_by; /* the operation that has done so for this put */
	/* The same for a removal without an implied condition.  Nothing tells
	 * the put which version it will find. */
	bool spares_unseen, overtakes_unseen;

	uint64_t retirement; /* the journal-only delete of the link that it puts
			      */

	enum stage_mode stage; /* unless STAGE_NONE, its attempts only stage */
	enum stage_mode declined; /* `stage`, if its key was contested */
	bool stage_tried;
	uint32_t stage_dir; /* 1 + the length of that part of its path, or 0 */
	schema_bytes receipt;

	/* For the searches of the steps. */
	enum {
		DEFERRAL_UNKNOWN,
		DEFERRAL_POSSIBLE,
		DEFERRAL_IMPOSSIBLE
	} deferral;
	uint64_t visit;
	uint64_t behind; /* the id of a stranded step that it overlaps */
};

/* The leader's state for a persist operation that is pending in the
 * namespace. */
struct scheduled_op {
	struct persister *p;
	struct persist_storage *storage;
	uint64_t number, ino;
	enum persist_op_kind kind;
	uint32_t mode;
	enum op_extent extent;
	uint64_t since; /* namespace_totals.applied at its creation */
	uint64_t
		made_ms; /* the time of that; 0 if it is from an earlier term */
	struct order_entry order;
	struct op_hold hold;

	enum persist_state state;
	struct list link; /* in a queue, a call, `ended` or a round */
	struct timer pause;
	struct list waits; /* those that depend on nothing else */
	/* No earlier attempt can take effect after this time. */
	uint64_t clear_ms;
	struct persist_call *call;  /* while it runs */
	bool checks_version;        /* a conditional delete */
	bool journal_only;          /* as in struct persist_op_view */
	bool condition_is_admitted; /* the attempt's, by options.admit */
	bool awaited; /* a `persist` call waits, or has waited, for it */
	bool urgent;  /* and that call waits for little else */
	/* All operations that block it are awaited too. */
	bool blockers_awaited;
	bool tried;           /* an attempt may have left data in the storage */
	bool may_have_landed; /* an attempt ended without a definite result */
	bool never_ran; /* It is being given up, and has made nothing visible.
			 */
	bool in_backlog;
	bool undoing; /* a recovery is about to end it, so it must not start */
	bool held;    /* its last start was deferred because of readers */
	uint64_t held_ms; /* when that wait began */
	/* If a stopping worker waits for it: when it ceases to wait for
	 * readers.  Otherwise 0. */
	uint64_t readers_until_ms;
	struct list watch; /* in its storage's `watched` */
	/* Time of its last progress, or when watching began. */
	uint64_t progress_ms;
	/* The running attempt, or the load for which it is held, counts as
	 * advancing until this time. */
	uint64_t advancing_ms;
	uint64_t moved;  /* files that a directory move has copied */
	bool had_source; /* The storage had that directory at the call. */
	bool is_listing; /* for a recursive removal: tree_listing.c */
	struct err *listing_error; /* of the last listing, or NULL */

	unsigned rechecks; /* of the files in a directory that it is to move */
	unsigned failures;
	uint32_t error; /* errno of the last failure; `why` is its message */
	char *why;
	struct move_copy *copy; /* made by a failed attempt; or NULL */
	enum link_race link_race;

	bool has_end;
	struct persist_op_end end; /* owns its version strings */
};

/* One `persist` journal record: a batch of results and new claims. */
struct persist_round {
	struct persister *p;
	struct journal_req req;
	struct list ended;
	uint64_t wanted[PERSIST_BATCH], claimed[PERSIST_BATCH];
	size_t n_wanted, n_claimed;
	bool awaited; /* a client is waiting for some of its claims */
};

/* state.c */

struct namespace *persister_tree(const struct persister *p);
uint64_t persister_now_ms(const struct persister *p);
uint64_t persister_wall_ms(const struct persister *p);
void number_add(struct number_list *l, uint64_t number);
/* Gets the operation's path in the namespace.  Returns its length, or an
 * error. */
ssize_t persister_op_path(const struct persister *p,
			  const struct persist_op_view *v,
			  char path[2 * PERSIST_PATH]);
/* Schedule a run of the persister: in the next loop iteration, or at
 * `at_ms`. */
void persister_wake(struct persister *p);
void persister_wake_at(struct persister *p, uint64_t at_ms);
/* Returns NULL if the mount has no operations and no backlog has been
 * noticed. */
struct persist_storage *persist_storage_find(const struct persister *p,
					     uint32_t mount);
/* Whether no live worker has the draft that a put needs. */
bool claims_is_lost(const struct persister *p, const struct staged *staged);
/* Whether the mount, or one below it, has entries in a backlog. */
bool claims_has_backlog(const struct persister *p, uint32_t mount);
/* Records that the operation has started, advanced or ended. */
void health_progress(struct scheduled_op *s);
/* The operation has a result: waits_update() looks at its waits again. */
void waits_wake(struct scheduled_op *s);

/* queues.c */

/* Adds the operations that the namespace has created since the last call.
 * `inherited` means that they are from before this term. */
void queues_add_new(struct persister *p, bool inherited);
/* Starts all operations that are ready. */
void queues_run(struct persister *p);
/* Like persist_storage_find(), but creates the state if necessary. */
struct persist_storage *persist_storage_get(struct persister *p,
					    uint32_t mount);
/* Returns how many more entries of the mount may be claimed. */
size_t queues_free_slots(const struct persister *p, uint32_t mount);
void queues_close(struct persister *p);
/* Shortens the operation's retry delays.  If `urgent`, it also overtakes other
 * operations.  The operations that block it, directly or indirectly, inherit
 * both. */
void op_await(struct scheduled_op *s, bool urgent);
/* Report the outcome of an attempt.  No request of that attempt can take effect
 * after `clear_ms`. */
void op_ended(struct scheduled_op *s, const struct persist_op_end *end,
	      uint64_t clear_ms);
void op_failed(struct scheduled_op *s, uint32_t error, const char *why,
	       uint64_t clear_ms);
void op_note_advance(const struct scheduled_op *s);
/* Runs the operation again, because the namespace has not accepted its conflict
 * as a final result. */
void op_resume(struct scheduled_op *s);
/* Frees an operation that is no longer in the namespace. */
void op_forget(struct scheduled_op *s);

/* Queues a blocked operation, unless it is held or overlaps an earlier one. */
void op_unblock(struct scheduled_op *s);

/* Ends a blocked operation with this result, without running it. */
void op_skip(struct scheduled_op *s, uint32_t result);
/* These start a put even if it is blocked, since they make nothing visible. */
void op_stage(struct scheduled_op *s);
void op_abandon(struct scheduled_op *s);
/* Reports that the put is staged.  The receipt may be empty. */
void op_staged(struct scheduled_op *s, schema_bytes receipt);
void op_set_receipt(struct scheduled_op *s, schema_bytes receipt);
/* Lets all other operations overtake a held one. */
void op_move_to_end(struct scheduled_op *s);

/* Pauses the operation, or queues it for a worker or for the journal.  It must
 * not be running, or in a list. */
void op_schedule(struct scheduled_op *s, uint64_t pause_ms);
void op_leave_backlog(struct scheduled_op *s);
bool op_is_batchable(const struct scheduled_op *s);

static inline bool op_is_claimed(const struct scheduled_op *s)
{
	return s->kind == PERSIST_OP_PUT || s->kind == PERSIST_OP_ATTRS;
}

/* attempts.c: a worker must be live, and `s` must be in no list. */
void op_start(struct scheduled_op *s);

/* call_limits.c */

void slots_init(struct persist_slots *s);
/* Reads the mount's limit.  Call whenever its options have changed. */
void slots_configure(struct persist_slots *s, const struct namespace *ns,
		     uint32_t mount);
void slots_close(struct persist_slots *s);
/* Returns how many calls may be in flight, not counting urgent ones. */
unsigned slots_limit(const struct persist_slots *s, unsigned live_workers);
enum op_extent slots_extent_of(const struct persist_op_view *v);
/* Whether the operation is urgent, and may exceed the limits. */
bool slots_exempt(const struct persist_slots *s, const struct scheduled_op *op);
/* Whether there is a slot for the operation now. */
bool slots_admit(struct persist_slots *s, const struct scheduled_op *op,
		 unsigned live_workers);

/* The slot of one call. */
struct persist_slot {
	uint32_t worker;
	unsigned requests;
	bool is_long;
};

/* Bracket a call to the worker. */
struct persist_slot slots_take(struct persist_slots *s,
			       const struct scheduled_op *op, uint32_t worker);
void slots_release(struct persist_slots *s, const struct persist_slot *slot);
/* Call when a worker has changed a small file, or has failed to. */
void slots_adapt(struct persist_slots *s, uint64_t sent_ms, uint64_t now_ms,
		 bool failed);
/* Parks the operation and returns true if the worker has no free slot. */
bool slots_park(struct persist_slots *s, uint32_t worker,
		struct scheduled_op *op);
/* Returns a parked operation whose worker has a free slot now, or NULL.  It
 * stays in its list. */
struct scheduled_op *slots_next_parked(struct persist_slots *s);

/* calls.c */

/* Returns the least busy live worker that has the draft, or the least busy of
 * a few if there is no draft.  Returns NULL if none is live. */
struct known_worker *calls_choose(struct persister *p,
				  const struct staged *staged, uint32_t mount);
/* Makes calls_choose() prefer other workers for a while. */
void calls_avoid(struct persister *p, uint32_t worker);
/* Sends `req` to the worker, and takes over the list of the operations that it
 * describes.  Sets the request's fencing token, and turns the operation number
 * in `req->tag` into a cluster-specific tag. */
void calls_begin(struct persister *p, struct known_worker *k, struct list *ops,
		 struct carry_out_request *req);
void calls_cancel_all(struct persister *p);
void calls_close(struct persister *p);

/* claims.c */

/* Adds the entries that are ready to be claimed to the round. */
void claims_collect(struct persister *p, struct persist_round *r);
/* Starts the next passes without their usual delay. */
void claims_rescan(struct persister *p);
bool claims_entry_is_lost(const struct persister *p,
			  const struct inode_view *v);

/* backlog_walk.c */

#define WALK_SLICE 2000 /* entries visited per loop iteration */

/* Visits the next slice of entries, starting a walk if none is running.
 * Returns true if the walk is complete.  An entry that moves between backlogs
 * may be visited twice. */
bool backlog_walk(struct backlog_walk *w, const struct namespace *ns,
		  void (*visit)(void *owner, const struct backlog_view *b,
				const struct inode_view *v),
		  void *owner);

/* health.c */

/* Updates the survey of the backlogs and the metrics, if they are due. */
void health_update(struct persister *p);
/* Returns why the operation is stalled.  Returns NULL if it is not, or if its
 * own error gives the cause. */
const char *health_op_stall(const struct scheduled_op *s);
/* Returns a message if the journal stalls all operations and claims, or
 * NULL. */
const char *health_journal_stall(const struct persister *p);
void health_stop(void);

/* flush.c */

/* Expedites the changes that stopping workers wait for, and replies to them. */
void flushes_update(struct persister *p);
/* Like claims_collect(), for the entries that stopping workers wait for. */
void flushes_collect_claims(struct persister *p, struct persist_round *r);
void flushes_stop(struct persister *p);

/* probes.c */

enum presence {
	PRESENCE_ABSENT,
	PRESENCE_UNKNOWN, /* the persister is woken when it is known */
	PRESENCE_RUNNING,
};

/* The earliest rounds whose probes count.  A failure may count for longer than
 * a reply, because it only causes more to be persisted. */
struct probe_rounds {
	uint64_t answered, failed;
};

/* Returns a number that stands for the present moment in probes_check(). */
uint64_t probes_new_round(struct persister *p);
/* Returns the result of the worker's last probe, if that counts.  Otherwise
 * sends a new one. */
enum presence probes_check(struct persister *p, struct known_worker *k,
			   const struct probe_rounds *from);
void probes_cancel_all(struct persister *p);
void probes_close(struct persister *p);

/* unstored.c */

void unstored_stop(struct persister *p);

/* conflicts.c */

/* Logs and counts the conflicts that have occurred since the last call. */
void persister_log_conflicts(struct persister *p);
/* Returns a warning about files that have a conflict name, or NULL.  The caller
 * frees it. */
char *persister_conflict_warning(const struct persister *p);
/* Calls `each` for every file with a conflict name that is below `top`, or
 * whose original name is that of `top`. */
void persister_each_conflict(
	const struct persister *p, const struct inode_view *top,
	void (*each)(void *owner, const struct inode_view *v), void *owner);

/* not_removed.c */

/* Call when a delete has got its result. */
void not_removed_note(const struct scheduled_op *s);
/* Calls `each` for the recently dropped removals at and below `top`, which is
 * empty for the root. */
void not_removed_each(const struct persister *p, const char *top,
		      void (*each)(void *owner, const char *path,
				   const char *cause),
		      void *owner);
/* Returns a warning about the latest one, or NULL.  The caller frees it. */
char *not_removed_warning(const struct persister *p);
void not_removed_close(struct persister *p);

/* waits.c */

/* Replies to the waits that are complete, and expedites the operations of the
 * others. */
void waits_update(struct persister *p);
/* Like claims_collect(), for the entries that clients wait for. */
void waits_collect_claims(struct persister *p, struct persist_round *r);
void waits_stop(struct persister *p);
