/*
 * A persist operation on the leader, from its creation until the journal has
 * its result.  op.c alone writes its state, and has the table of all
 * transitions.  These are the usual ones:
 *
 *   BLOCKED -> QUEUED -> RUNNING -> FENCED -> ENDED
 *   QUEUED  -> WAITING -> QUEUED     core/policy/attempt.h has the reasons
 *   RUNNING -> BACKOFF -> QUEUED     the attempt has failed
 *   RUNNING -> BLOCKED               the upload is staged
 *   BLOCKED, QUEUED -> FENCED        it is skipped, or needs no request
 *   ENDED   -> BACKOFF, QUEUED       the namespace rejects its conflict
 *
 * A failed operation is retried with exponential backoff.  Each outcome of an
 * attempt comes with `clear_ms`: the time after which no request of that
 * attempt can take effect.  The operation is neither retried nor ended before.
 *
 * Its step gives it commands, and its attempts report to it.  It answers only
 * through struct op_observer.
 */
#pragma once

#include "core/policy/attempt.h"
#include "master/persist/ops/queues.h"

enum op_state : uint8_t {
	OP_BLOCKED, /* by an earlier operation, or by its step */
	OP_QUEUED,  /* in a queue or a lane of its storage */
	OP_WAITING, /* for an enum attempt_wait, which is polled */
	OP_RUNNING, /* on a worker, or its reply is being checked */
	OP_BACKOFF, /* until it may be retried */
	OP_FENCED,  /* It has a result, but `clear_ms` has not passed. */
	OP_ENDED,   /* Its result is waiting to be journalled. */
};

enum op_priority : uint8_t {
	PRIORITY_NORMAL,
	/* A client waits, or has waited, for it.  Its delays are shorter. */
	PRIORITY_AWAITED,
	/* That client waits for little else, so it overtakes others too. */
	PRIORITY_URGENT,
};

/* How much work an operation is for the storage. */
enum op_extent : uint8_t {
	EXTENT_SMALL, /* a few short requests */
	EXTENT_LARGE, /* It transfers a file of more than 1 MiB. */
	EXTENT_TREE,  /* It moves or removes a directory with its contents. */
};

/* Why a move or removal has ended without running. */
enum op_skip : uint8_t {
	SKIP_NONE,
	SKIP_NEEDLESS,  /* What it removes was never stored. */
	SKIP_OVERTAKEN, /* A put has replaced what it removes. */
	SKIP_DROPPED,   /* It has waited for a file that met a conflict. */
	SKIP_UNDONE,    /* It was stranded, and its directory moves. */
};

/* The public part of an operation: what never changes, and how others refer to
 * it. */
struct scheduled_op {
	struct persister *const p;
	struct persist_storage *const storage;
	const uint64_t number, ino;
	const enum persist_op_kind kind;
	const uint32_t mode;
	const enum op_extent extent;
	const bool journal_only; /* as in struct persist_op_view */
	const uint64_t since;    /* namespace_totals.applied at its creation */
	const uint64_t made_ms;  /* the time of that; 0 in an earlier term */

	struct order_entry order;
	struct list link;  /* in a queue, a lane, a call, `ended` or a round */
	struct list watch; /* in its storage's `watched` */
	struct list waits; /* the clients that wait for nothing else */

	/* The data of the folders above, each in one block or NULL.  They are
	 * freed with the operation. */
	struct op_checks *checks;   /* checks/op_checks.h */
	struct op_part *part;       /* steps/step_graph.h */
	struct op_history *history; /* attempts/history.h */
	struct persist_call *call;  /* attempts/calls.c, which owns it */
};

struct op_observer {
	void (*awaited)(struct scheduled_op *s); /* Its priority has risen. */
	void (*advanced)(const struct scheduled_op *s);
	void (*staged)(struct scheduled_op *s);
	/* Returns the time before which the result must not be journalled. */
	uint64_t (*has_result)(const struct scheduled_op *s);
	/* Its result is about to be queued for the journal. */
	void (*ending)(const struct scheduled_op *s);
	void (*forgotten)(struct scheduled_op *s);
};

/* ---- its life ---- */

/* Returns a blocked operation.  `inherited`: it is from an earlier term. */
struct scheduled_op *op_new(struct persist_storage *st,
			    const struct persist_op_view *v, bool inherited);
/* Queues a blocked operation, unless it is held or overlaps an earlier one. */
void op_unblock(struct scheduled_op *s);
/* Runs it again, because the namespace has not accepted its conflict as a final
 * result. */
void op_resume(struct scheduled_op *s);
/* Frees an operation that is no longer in the namespace. */
void op_forget(struct scheduled_op *s);
void ops_stop(struct persister *p);
void ops_close(struct persister *p);

/* ---- the commands of its step ---- */

/* A held operation makes nothing visible until it is released. */
void op_hold(struct scheduled_op *s);
/* A marker goes before the data of other steps. */
void op_release(struct scheduled_op *s, bool is_marker);
/* Its attempts will only stage the upload, once op_stage() starts them. */
void op_plan_staging(struct scheduled_op *s, enum stage_mode mode);
/* These start a put even if it is blocked, since they make nothing visible. */
void op_stage(struct scheduled_op *s);
void op_abandon(struct scheduled_op *s);
/* Ends a blocked operation.  `heir` is as in struct persist_op_end. */
void op_skip(struct scheduled_op *s, enum op_skip why, uint64_t heir);
/* Lets all other operations overtake a held one. */
void op_defer(struct scheduled_op *s);
/* Sets or clears the receipt of its staged upload. */
void op_set_receipt(struct scheduled_op *s, schema_bytes receipt);

/* ---- the reports of its attempts; it must be in no list ---- */

void op_wait(struct scheduled_op *s, enum attempt_wait reason,
	     uint64_t poll_ms);
/* Queues it again, never to be batched: its delete must check a version. */
void op_leave_batch(struct scheduled_op *s);
/* Call for each check of WAIT_READERS.  Unless `advancing_ms` is 0, the version
 * is being cached for them, which counts as progress until then. */
void op_note_readers(struct scheduled_op *s, bool holds, uint64_t advancing_ms);
/* It is in the list of its call by now. */
void op_sent(struct scheduled_op *s, enum attempt_purpose purpose);
/* The outcomes.  The receipt of a staged put may be empty. */
void op_staged(struct scheduled_op *s, schema_bytes receipt);
void op_ended(struct scheduled_op *s, const struct persist_op_end *end,
	      uint64_t clear_ms);
void op_failed(struct scheduled_op *s, uint32_t error, const char *why,
	       uint64_t clear_ms);
/* It needs another request, although nothing has failed. */
void op_repeat(struct scheduled_op *s, uint64_t clear_ms);

/* ---- progress ---- */

/* Begins to watch it for a stall, unless it is watched already. */
void op_watch(struct scheduled_op *s);
/* It has done some work, so it is not stalled. */
void op_note_progress(struct scheduled_op *s);
/* The same for work in the storage, which also counts for its step. */
void op_note_advance(struct scheduled_op *s);
/* Its attempt counts as advancing until then, even if it reports nothing. */
void op_expect_advance(struct scheduled_op *s, uint64_t until_ms);

/* ---- the requests of clients and workers ---- */

/* Raises its priority, and that of all operations that block it, directly or
 * indirectly. */
void op_await(struct scheduled_op *s, bool urgent);
/* It will not wait for readers after this time.  The first limit stays. */
void op_limit_readers(struct scheduled_op *s, uint64_t until_ms);
/* While a recovery is about to end it, it does not start. */
void op_set_undoing(struct scheduled_op *s, bool undoing);

/* ---- queries ---- */

enum op_state op_state(const struct scheduled_op *s);
bool op_is_paused(const struct scheduled_op *s); /* Its timer is running. */
/* Returns NULL unless it is fenced or has ended. */
const struct persist_op_end *op_result(const struct scheduled_op *s);
enum op_skip op_skipped(const struct scheduled_op *s);
enum op_priority op_priority(const struct scheduled_op *s);

bool op_is_held(const struct scheduled_op *s);
bool op_is_abandoned(const struct scheduled_op *s);
bool op_is_undoing(const struct scheduled_op *s);
enum attempt_command op_command(const struct scheduled_op *s);
/* Returns STAGE_NONE unless the command is COMMAND_STAGE. */
enum stage_mode op_stage_mode(const struct scheduled_op *s);
schema_bytes op_receipt(const struct scheduled_op *s);

enum attempt_effect op_effect(const struct scheduled_op *s);
uint64_t op_clear_ms(const struct scheduled_op *s);
unsigned op_failures(const struct scheduled_op *s);
/* The errno and the message of the last failure, or 0 and NULL. */
uint32_t op_error(const struct scheduled_op *s);
const char *op_error_text(const struct scheduled_op *s);

bool op_checks_version(const struct scheduled_op *s); /* for a delete */
bool op_is_batchable(const struct scheduled_op *s);
/* Whether it is urgent, and may exceed the limits on calls. */
bool op_ignores_limits(const struct scheduled_op *s);

bool op_may_await_readers(const struct scheduled_op *s);
/* Whether its last check of WAIT_READERS has held it, and for how long. */
bool op_awaits_readers(const struct scheduled_op *s);
uint64_t op_readers_wait_ms(const struct scheduled_op *s);
/* The time of its last progress, or when watching began. */
uint64_t op_progress_ms(const struct scheduled_op *s);
uint64_t op_advancing_ms(const struct scheduled_op *s);
/* Whether it is watched, and has made no progress for STALL_MS. */
bool op_is_stalled(const struct scheduled_op *s);

/* Whether a claim has created it, and not a rename or removal. */
static inline bool op_is_claimed(const struct scheduled_op *s)
{
	return s->kind == PERSIST_OP_PUT || s->kind == PERSIST_OP_ATTRS;
}

static inline struct scheduled_op *op_of_order(struct order_entry *e)
{
	return e ? container_of(e, struct scheduled_op, order) : nullptr;
}

/* Returns false if the namespace no longer has the operation. */
static inline bool op_view(const struct scheduled_op *s,
			   struct persist_op_view *v)
{
	return persist_ops_get(persister_tree(s->p), s->number, v);
}
