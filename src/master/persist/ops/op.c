/* The state of a persist operation, and all its transitions (op.h). */

#include "master/persist/ops/op.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "base/transition.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/conditions/seen.h"
#include "runtime/report/metrics.h"
#include "wire/persist_errors.h"

#define LOG_MODULE "master"
#include "runtime/report/log_job.h"

constexpr uint64_t SMALL_BYTES = 1 << 20;
/* The first backoff, and the gap between a storage's failing retries. */
constexpr uint64_t PAUSE_MS = 100;
constexpr uint64_t AWAITED_PAUSE_MS = 1000;
constexpr uint64_t LONGEST_PAUSE_MS = 10000;
/* Urgent operations ignore the limit on calls, so one operation passes its
 * urgency on to at most this many. */
constexpr unsigned URGENT_BLOCKERS = 64;

static const unsigned op_transitions[] = {
	/* OP_BACKOFF: an earlier leader may have started it. */
	[OP_BLOCKED] = TO(OP_QUEUED) | TO(OP_BACKOFF) | TO(OP_FENCED),
	/* OP_QUEUED: it changes its queue.  OP_BACKOFF: a check has failed. */
	[OP_QUEUED] = TO(OP_RUNNING) | TO(OP_WAITING) | TO(OP_QUEUED) |
		      TO(OP_BACKOFF) | TO(OP_FENCED),
	[OP_WAITING] = TO(OP_QUEUED),
	[OP_RUNNING] =
		TO(OP_FENCED) | TO(OP_BACKOFF) | TO(OP_BLOCKED) | TO(OP_QUEUED),
	/* A new priority restarts these two, but cannot shorten `clear_ms`. */
	[OP_BACKOFF] = TO(OP_QUEUED) | TO(OP_BACKOFF),
	[OP_FENCED] = TO(OP_ENDED) | TO(OP_FENCED),
	[OP_ENDED] = TO(OP_BACKOFF) | TO(OP_QUEUED),
};

struct op {
	struct scheduled_op shared;
	enum op_state state;
	enum op_priority priority;
	struct timer pause;

	/* What its step has commanded: */
	enum attempt_command command;
	enum stage_mode stage; /* for COMMAND_STAGE */
	enum op_skip skipped;
	bool is_held, is_marker;

	/* What its attempts have done: */
	enum attempt_effect effect;
	uint64_t clear_ms;
	schema_bytes receipt;
	unsigned failures;
	uint32_t error;
	char *why;
	struct persist_op_end end; /* owns its strings */

	bool checks_version;
	bool is_undoing;
	bool in_backlog;       /* It counts in its storage's `backlog`. */
	bool blockers_awaited; /* op_await() has visited them. */
	/* 1 + the time since when readers hold it, or 0. */
	uint64_t readers_since_ms;
	uint64_t readers_until_ms; /* or 0 */
	uint64_t progress_ms, advancing_ms;
};

static struct op *op_of(struct scheduled_op *s)
{
	return container_of(s, struct op, shared);
}

static const struct op *op_read(const struct scheduled_op *s)
{
	static_assert(!offsetof(struct op, shared));
	return (const struct op *)s;
}

static schema_bytes bytes_copy(schema_bytes b)
{
	return (schema_bytes){ b.len ? mem_copy(b.ptr, b.len) : nullptr,
			       b.len };
}

static void bytes_free(schema_bytes b)
{
	free((void *)(uintptr_t)b.ptr);
}

/* ---- queries ---- */

enum op_state op_state(const struct scheduled_op *s)
{
	return op_read(s)->state;
}

bool op_is_paused(const struct scheduled_op *s)
{
	return op_state(s) == OP_WAITING || op_state(s) == OP_BACKOFF ||
	       op_state(s) == OP_FENCED;
}

const struct persist_op_end *op_result(const struct scheduled_op *s)
{
	return op_state(s) == OP_FENCED || op_state(s) == OP_ENDED
		       ? &op_read(s)->end
		       : nullptr;
}

enum op_skip op_skipped(const struct scheduled_op *s)
{
	return op_read(s)->skipped;
}

enum op_priority op_priority(const struct scheduled_op *s)
{
	return op_read(s)->priority;
}

bool op_is_held(const struct scheduled_op *s)
{
	return op_read(s)->is_held;
}

bool op_is_abandoned(const struct scheduled_op *s)
{
	return op_command(s) == COMMAND_ABANDON ||
	       op_command(s) == COMMAND_ABANDON_RELEASED;
}

bool op_is_undoing(const struct scheduled_op *s)
{
	return op_read(s)->is_undoing;
}

enum attempt_command op_command(const struct scheduled_op *s)
{
	return op_read(s)->command;
}

enum stage_mode op_stage_mode(const struct scheduled_op *s)
{
	return op_command(s) == COMMAND_STAGE ? op_read(s)->stage : STAGE_NONE;
}

schema_bytes op_receipt(const struct scheduled_op *s)
{
	return op_read(s)->receipt;
}

enum attempt_effect op_effect(const struct scheduled_op *s)
{
	return op_read(s)->effect;
}

uint64_t op_clear_ms(const struct scheduled_op *s)
{
	return op_read(s)->clear_ms;
}

unsigned op_failures(const struct scheduled_op *s)
{
	return op_read(s)->failures;
}

uint32_t op_error(const struct scheduled_op *s)
{
	return op_read(s)->error;
}

const char *op_error_text(const struct scheduled_op *s)
{
	return op_read(s)->why;
}

bool op_checks_version(const struct scheduled_op *s)
{
	return op_read(s)->checks_version;
}

/* After a batch has failed, each delete is retried alone in case one of them is
 * the cause, unless the error concerns the whole storage. */
bool op_is_batchable(const struct scheduled_op *s)
{
	return s->kind == PERSIST_OP_DELETE && !S_ISDIR(s->mode) &&
	       !op_checks_version(s) && !s->journal_only &&
	       (!op_failures(s) || persist_error_is_transient(op_error(s)));
}

/* A batch of deletes takes others along, and has a queue of its own. */
bool op_ignores_limits(const struct scheduled_op *s)
{
	return op_priority(s) == PRIORITY_URGENT && !op_is_batchable(s) &&
	       !(s->storage->slots.configured && s->extent == EXTENT_TREE);
}

bool op_may_await_readers(const struct scheduled_op *s)
{
	const uint64_t until_ms = op_read(s)->readers_until_ms;

	return !until_ms || persister_now_ms(s->p) < until_ms;
}

bool op_awaits_readers(const struct scheduled_op *s)
{
	return op_read(s)->readers_since_ms != 0;
}

uint64_t op_readers_wait_ms(const struct scheduled_op *s)
{
	assert(op_awaits_readers(s));
	return persister_now_ms(s->p) + 1 - op_read(s)->readers_since_ms;
}

uint64_t op_progress_ms(const struct scheduled_op *s)
{
	return op_read(s)->progress_ms;
}

uint64_t op_advancing_ms(const struct scheduled_op *s)
{
	return op_read(s)->advancing_ms;
}

bool op_is_stalled(const struct scheduled_op *s)
{
	return !list_empty(&s->watch) &&
	       persister_now_ms(s->p) >= op_progress_ms(s) + STALL_MS;
}

/* ---- transitions ---- */

static void op_enter(struct scheduled_op *s, enum op_state state)
{
	ASSERT_TRANSITION(op_transitions, op_state(s), state);
	op_of(s)->state = state;
}

static enum persist_queue op_queue_for(const struct scheduled_op *s)
{
	if (op_is_batchable(s))
		return QUEUE_DELETES;
	if (op_ignores_limits(s))
		return QUEUE_URGENT;
	if (op_failures(s))
		return QUEUE_RETRIES;
	return s->kind == PERSIST_OP_PUT && S_ISREG(s->mode) &&
			       !op_receipt(s).len && !op_read(s)->is_marker
		       ? QUEUE_FILES
		       : QUEUE_NAMES;
}

static void op_on_paused(struct timer *t);

/* Enters a state that lasts for `ms`, and at least until `clear_ms`.  Returns
 * false if that is no time at all. */
static bool op_pause(struct scheduled_op *s, enum op_state state, uint64_t ms)
{
	const uint64_t now_ms = persister_now_ms(s->p);

	assert(!s->call && list_empty(&s->link));
	if (op_clear_ms(s) > now_ms + ms)
		ms = op_clear_ms(s) - now_ms;
	if (!ms)
		return false;
	op_enter(s, state);
	if (!s->p->stopped)
		loop_timer_start(s->p->o.loop, &op_of(s)->pause, ms,
				 op_on_paused);
	return true;
}

/* Queues the operation for a worker after this time. */
static void op_queue(struct scheduled_op *s, uint64_t after_ms)
{
	if (op_pause(s, OP_BACKOFF, after_ms))
		return;
	op_enter(s, OP_QUEUED);
	list_push_back(&s->storage->queues[op_queue_for(s)], &s->link);
	persister_wake(s->p);
}

/* Queues the result for the journal. */
static void op_queue_result(struct scheduled_op *s)
{
	if (op_pause(s, OP_FENCED, 0))
		return;
	if (!s->p->stopped)
		s->p->observer->ending(s);
	op_enter(s, OP_ENDED);
	list_push_back(&s->p->ended, &s->link);
	persister_wake(s->p);
}

static void op_continue(struct scheduled_op *s)
{
	if (op_state(s) == OP_FENCED)
		op_queue_result(s);
	else
		op_queue(s, 0);
}

static void op_on_paused(struct timer *t)
{
	op_continue(&container_of(t, struct op, pause)->shared);
}

static void op_queue_if_blocked(struct scheduled_op *s)
{
	if (op_state(s) != OP_BLOCKED)
		return;
	op_of(s)->in_backlog = true;
	s->storage->backlog++;
	op_queue(s, 0);
}

static void op_leave_backlog(struct scheduled_op *s)
{
	s->storage->backlog -= op_of(s)->in_backlog;
	op_of(s)->in_backlog = false;
}

static void op_clear_error(struct scheduled_op *s)
{
	struct op *op = op_of(s);

	s->storage->failing -= op->error != 0;
	op->error = 0;
	free(op->why);
	op->why = nullptr;
}

static void op_clear_result(struct scheduled_op *s)
{
	struct persist_op_end *end = &op_of(s)->end;

	bytes_free(end->version);
	bytes_free(end->was);
	bytes_free(end->why);
	*end = (struct persist_op_end){ 0 };
}

/* ---- progress ---- */

void op_note_progress(struct scheduled_op *s)
{
	op_of(s)->progress_ms = persister_now_ms(s->p);
	list_remove(&s->watch);
	list_push_back(&s->storage->watched, &s->watch);
}

void op_watch(struct scheduled_op *s)
{
	if (list_empty(&s->watch))
		op_note_progress(s);
}

void op_note_advance(struct scheduled_op *s)
{
	s->storage->advanced_ms = persister_now_ms(s->p);
	s->p->observer->advanced(s);
	op_note_progress(s);
}

void op_expect_advance(struct scheduled_op *s, uint64_t until_ms)
{
	op_of(s)->advancing_ms = until_ms;
}

static void op_note_success(struct scheduled_op *s)
{
	struct persist_storage *st = s->storage;

	op_note_advance(s);
	st->progress_ms = persister_now_ms(s->p);
	st->failing_since_ms = st->failures_in_a_row = 0;
}

/* ---- its life ---- */

static enum op_extent op_extent_of(const struct persist_op_view *v)
{
	if (v->kind == PERSIST_OP_DELETE_TREE ||
	    (v->kind == PERSIST_OP_MOVE && S_ISDIR(v->mode)))
		return EXTENT_TREE;
	return v->kind != PERSIST_OP_DELETE && v->length > SMALL_BYTES
		       ? EXTENT_LARGE
		       : EXTENT_SMALL;
}

static void op_add_to_order(struct scheduled_op *s,
			    const struct persist_op_view *v)
{
	char buf[CONFLICT_PATH];
	const schema_bytes paths[] = { v->path, v->to,
				       persist_ops_conflict_path(
					       persister_tree(s->p), v, buf) };

	order_add(&s->p->order, &s->order, v->mount, paths,
		  paths[2].len ? 3
		  : v->to.len  ? 2
			       : 1);
}

/* The previous leader may have started it, but has renewed no fencing lease
 * since this term began.  Only a put, or the move of a file, can have overtaken
 * others. */
static void op_inherit(struct scheduled_op *s)
{
	if (s->order.blocked && s->kind != PERSIST_OP_PUT &&
	    (s->kind != PERSIST_OP_MOVE || S_ISDIR(s->mode)))
		return;
	op_of(s)->effect = EFFECT_UNKNOWN;
	op_of(s)->clear_ms = loop_clock_us(s->p->o.loop) / 1000 +
			     FENCING_LEASE_MS + LANDING_MS;
}

struct scheduled_op *op_new(struct persist_storage *st,
			    const struct persist_op_view *v, bool inherited)
{
	struct persister *p = st->p;
	struct namespace_totals totals;

	namespace_totals(persister_tree(p), &totals);

	const struct op initial = {
		.shared = { .p = p,
			    .storage = st,
			    .number = v->number,
			    .ino = v->ino,
			    .kind = v->kind,
			    .mode = v->mode,
			    .extent = op_extent_of(v),
			    .journal_only = v->journal_only,
			    .since = inherited ? 0 : totals.applied,
			    .made_ms = inherited ? 0 : persister_now_ms(p) },
		.checks_version = v->kind == PERSIST_OP_DELETE &&
				  S_ISREG(v->mode) && v->target.len,
	};
	struct op *op = mem_copy(&initial, sizeof(initial));
	struct scheduled_op *s = &op->shared;

	list_init(&s->link);
	list_init(&s->watch);
	list_init(&s->waits);
	list_init(&op->pause.link);
	if (!st->ops++)
		st->progress_ms = persister_now_ms(p);
	p->last_op = s->number;
	map_put(&p->ops, s->number, s);
	if (op_is_claimed(s)) {
		map_put(&p->by_ino, s->ino, s);
		op->priority = p->round_is_awaited ? PRIORITY_AWAITED
						   : PRIORITY_NORMAL;
	}
	op_add_to_order(s, v);
	if (inherited)
		op_inherit(s);
	return s;
}

void op_unblock(struct scheduled_op *s)
{
	if (!s->order.blocked && !op_is_held(s))
		op_queue_if_blocked(s);
}

static void op_on_unblocked(void *, struct order_entry *e)
{
	op_unblock(op_of_order(e));
}

/* Its result is known, so the clients that wait for it look again. */
static void op_wake_waits(struct scheduled_op *s)
{
	for (struct list *link; (link = list_pop_front(&s->waits));) {
		list_push_back(&s->p->active_waits, link);
		persister_wake(s->p);
	}
}

/* The namespace has dropped the operation's condition, or has given the move
 * another target. */
void op_resume(struct scheduled_op *s)
{
	const struct namespace *ns = persister_tree(s->p);
	struct persist_op_condition condition;
	struct persist_op_view v;
	uint64_t tag_op;

	assert(op_state(s) == OP_ENDED && !op_skipped(s));
	op_clear_result(s);
	op_wake_waits(s);
	if (op_view(s, &v) &&
	    (persist_ops_condition(ns, &v, &condition, &tag_op) ||
	     persist_ops_seen(ns, &v, &condition)))
		op_failed(s, EEXIST,
			  "another writer has changed a file in the storage, "
			  "and no conflict name is available for our "
			  "version: rename the file",
			  0);
	else
		op_queue(s, 0);
}

static void op_free(struct scheduled_op *s, order_fn freed)
{
	assert(!s->call);
	order_remove(&s->p->order, &s->order, freed, nullptr);
	list_remove(&s->link);
	list_remove(&s->watch);
	loop_timer_stop(&op_of(s)->pause);
	op_leave_backlog(s);
	op_clear_error(s);
	op_clear_result(s);
	s->storage->ops--;
	bytes_free(op_receipt(s));
	free(s->checks);
	free(s->part);
	free(s->history);
	free(op_of(s));
}

void op_forget(struct scheduled_op *s)
{
	struct persister *p = s->p;

	op_wake_waits(s);
	map_remove(&p->ops, s->number);
	if (map_get(&p->by_ino, s->ino) == s)
		map_remove(&p->by_ino, s->ino);
	p->observer->forgotten(s);
	op_free(s, op_on_unblocked);
}

void ops_stop(struct persister *p)
{
	struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&p->ops, &at));)
		loop_timer_stop(&op_of(slot->value)->pause);
}

void ops_close(struct persister *p)
{
	struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(&p->ops, &at));)
		op_free(slot->value, nullptr);
	map_close(&p->ops);
	map_close(&p->by_ino);
	order_close(&p->order);
}

/* ---- the commands of its step ---- */

void op_hold(struct scheduled_op *s)
{
	assert(op_state(s) == OP_BLOCKED);
	op_of(s)->is_held = true;
}

void op_release(struct scheduled_op *s, bool is_marker)
{
	struct op *op = op_of(s);

	assert(op->is_held);
	if (op->state == OP_BLOCKED) /* Its staging has not begun. */
		op->command = COMMAND_EXECUTE;
	op->is_held = false;
	op->is_marker = is_marker;
	op_unblock(s);
}

void op_plan_staging(struct scheduled_op *s, enum stage_mode mode)
{
	assert(mode != STAGE_NONE && !op_is_abandoned(s));
	op_of(s)->command = COMMAND_STAGE;
	op_of(s)->stage = mode;
}

void op_stage(struct scheduled_op *s)
{
	assert(op_command(s) == COMMAND_STAGE);
	op_queue_if_blocked(s);
}

void op_abandon(struct scheduled_op *s)
{
	struct op *op = op_of(s);

	assert(op_is_claimed(s));
	op->command = op->is_held || s->order.blocked
			      ? COMMAND_ABANDON
			      : COMMAND_ABANDON_RELEASED;
	op->is_held = false;
	op_queue_if_blocked(s);
}

void op_skip(struct scheduled_op *s, enum op_skip why, uint64_t heir)
{
	static const uint32_t results[] = {
		[SKIP_NEEDLESS] = PERSIST_OP_DONE,
		[SKIP_OVERTAKEN] = PERSIST_OP_DONE,
		[SKIP_DROPPED] = PERSIST_OP_CONFLICT,
		[SKIP_UNDONE] = PERSIST_OP_ABANDONED,
	};
	const struct persist_op_end end = { .result = results[why],
					    .heir = heir };

	assert(op_state(s) == OP_BLOCKED && why != SKIP_NONE);
	op_of(s)->is_held = false;
	op_of(s)->skipped = why;
	/* The put that has overtaken it has waited for its `clear_ms`. */
	op_ended(s, &end, why == SKIP_OVERTAKEN ? 0 : op_clear_ms(s));
}

void op_defer(struct scheduled_op *s)
{
	struct persist_op_view v;
	const bool exists = op_view(s, &v);

	assert(exists && op_is_held(s) && op_state(s) == OP_BLOCKED);
	order_remove(&s->p->order, &s->order, op_on_unblocked, nullptr);
	op_add_to_order(s, &v);
}

void op_set_receipt(struct scheduled_op *s, schema_bytes receipt)
{
	bytes_free(op_receipt(s));
	op_of(s)->receipt = bytes_copy(receipt);
}

/* ---- the reports of its attempts ---- */

/* One whose data is lost must not keep other entries from being claimed. */
void op_wait(struct scheduled_op *s, enum attempt_wait reason, uint64_t poll_ms)
{
	assert(poll_ms > 0);
	if (reason == WAIT_WORKER)
		op_leave_backlog(s);
	op_pause(s, OP_WAITING, poll_ms);
}

void op_leave_batch(struct scheduled_op *s)
{
	op_of(s)->checks_version = true;
	op_queue(s, 0);
}

void op_note_readers(struct scheduled_op *s, bool holds, uint64_t advancing_ms)
{
	struct op *op = op_of(s);

	op->advancing_ms = advancing_ms;
	if (advancing_ms || (op_awaits_readers(s) && !holds))
		op_note_progress(s);
	else
		op_watch(s);
	if (holds != op_awaits_readers(s))
		op->readers_since_ms = holds ? persister_now_ms(s->p) + 1 : 0;
}

void op_sent(struct scheduled_op *s, enum attempt_purpose purpose)
{
	struct op *op = op_of(s);

	op_enter(s, OP_RUNNING);
	op->advancing_ms = 0;
	if (purpose == PURPOSE_STAGE) {
		op->effect = MAX(op->effect, EFFECT_STAGED);
		op_watch(s);
	} else if (purpose != PURPOSE_ABANDON) {
		assert(!s->order.blocked && !op->is_held);
		op->effect = MAX(op->effect, EFFECT_TRIED);
	}
}

void op_staged(struct scheduled_op *s, schema_bytes receipt)
{
	struct op *op = op_of(s);

	if (receipt.len)
		op_note_success(s);
	op_set_receipt(s, receipt);
	op_leave_backlog(s);
	op_clear_error(s);
	list_remove(&s->watch);
	op->failures = 0;
	if (op->effect == EFFECT_STAGED && !receipt.len)
		op->effect = EFFECT_NONE;
	if (op->command == COMMAND_STAGE)
		op->command = COMMAND_EXECUTE;
	op_enter(s, OP_BLOCKED);
	s->p->observer->staged(s);
	if (op_is_abandoned(s))
		op_queue_if_blocked(s);
	else
		op_unblock(s);
}

void op_ended(struct scheduled_op *s, const struct persist_op_end *end,
	      uint64_t clear_ms)
{
	struct op *op = op_of(s);

	if (op->failures)
		s->storage->next_retry_ms = 0;
	s->storage->progress_ms = persister_now_ms(s->p);
	if (end->result != PERSIST_OP_ABANDONED)
		op_note_success(s);
	else
		op_note_progress(s);
	op_leave_backlog(s);
	op_clear_error(s);
	op->end = *end;
	op->end.step = s->number;
	if (end->result == PERSIST_OP_ABANDONED && op->effect != EFFECT_UNKNOWN)
		op->end.mode = 0; /* Any object with that name is not ours. */
	op->end.version = bytes_copy(end->version);
	op->end.was = bytes_copy(end->was);
	op->end.why = bytes_copy(end->why);
	op->clear_ms = clear_ms;
	op_enter(s, OP_FENCED);
	if (!s->p->stopped) {
		const uint64_t later_ms = s->p->observer->has_result(s);

		op->clear_ms = MAX(op->clear_ms, later_ms);
	}
	op_queue_result(s);
}

static void storage_note_failure(struct persist_storage *st, uint32_t error,
				 const char *why, bool of_retry)
{
	const uint64_t now_ms = persister_now_ms(st->p);

	if (!st->failures_in_a_row++)
		st->failing_since_ms = now_ms + 1;
	if (of_retry)
		st->next_retry_ms = now_ms + PAUSE_MS;
	st->failing++;
	st->full = persist_error_is_full(error);
	free(st->why);
	st->why = mem_str(why);
}

void op_failed(struct scheduled_op *s, uint32_t error, const char *why,
	       uint64_t clear_ms)
{
	struct op *op = op_of(s);
	const uint64_t pause_ms =
		backoff_ms(op->failures, PAUSE_MS,
			   op->priority == PRIORITY_NORMAL ? LONGEST_PAUSE_MS
							   : AWAITED_PAUSE_MS);

	if (!s->storage->failing && !s->p->stopped &&
	    !(error == ECANCELED && op_is_abandoned(s)))
		log_job_warn(LOG_JOB_NOT_STORED, "change not persisted",
			     "mount=%" PRIu32 " operation=%" PRIu64
			     " error=\"%s\" effect=\"it will be retried\"",
			     s->storage->mount, s->number, why);
	metric_add(METRIC_persist_failures, 1);
	op_watch(s);
	op_leave_backlog(s);
	op_clear_error(s);
	storage_note_failure(s->storage, error, why, op->failures > 0);
	op->failures++;
	op->error = error;
	op->why = mem_str(why);
	if (clear_ms && op->effect == EFFECT_TRIED)
		op->effect = EFFECT_UNKNOWN;
	op->clear_ms = clear_ms;
	op_queue(s, pause_ms);
}

void op_repeat(struct scheduled_op *s, uint64_t clear_ms)
{
	assert(op_state(s) == OP_RUNNING);
	op_of(s)->clear_ms = clear_ms;
	op_queue(s, 0);
}

/* ---- the requests of clients and workers ---- */

static void op_raise_priority(struct scheduled_op *s, enum op_priority priority)
{
	if (priority <= op_priority(s))
		return;
	op_of(s)->priority = priority;
	s->p->observer->awaited(s);
	if (!op_is_paused(s) &&
	    !(op_state(s) == OP_QUEUED && priority == PRIORITY_URGENT))
		return;
	loop_timer_stop(&op_of(s)->pause);
	list_remove(&s->link);
	op_continue(s);
}

/* Priority inheritance: a walk from an awaited operation to all that block
 * it. */
struct priority_inheritance {
	/* Operations whose blockers are yet to be visited. */
	struct number_list blocked;
	unsigned urgent_left; /* how many more may become urgent */
};

static void op_inherit_priority(void *owner, struct order_entry *e)
{
	struct scheduled_op *s = op_of_order(e);
	struct priority_inheritance *h = owner;
	const bool urgent = h->urgent_left && op_priority(s) != PRIORITY_URGENT;

	h->urgent_left -= urgent;
	if (e->blocked && (urgent || !op_of(s)->blockers_awaited))
		number_add(&h->blocked, s->number);
	op_of(s)->blockers_awaited = true;
	op_raise_priority(s, urgent ? PRIORITY_URGENT : PRIORITY_AWAITED);
}

void op_await(struct scheduled_op *s, bool urgent)
{
	struct priority_inheritance h = {
		.urgent_left = urgent ? URGENT_BLOCKERS : 0
	};

	op_inherit_priority(&h, &s->order);
	while (h.blocked.n) {
		const struct scheduled_op *next =
			map_get(&s->p->ops, h.blocked.at[--h.blocked.n]);

		order_each_blocker(&next->order, op_inherit_priority, &h);
	}
	free(h.blocked.at);
}

void op_limit_readers(struct scheduled_op *s, uint64_t until_ms)
{
	if (!op_of(s)->readers_until_ms)
		op_of(s)->readers_until_ms = until_ms;
}

void op_set_undoing(struct scheduled_op *s, bool undoing)
{
	op_of(s)->is_undoing = undoing;
}
