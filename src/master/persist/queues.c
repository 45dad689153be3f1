/*
 * Queues and retries persist operations on the leader.
 *
 * Normally an operation is blocked until the earlier operations that it
 * overlaps have ended.  It then waits in a queue of its storage for a free call
 * slot, runs on a worker, and has its result journalled.  Each storage has its
 * own call slots (call_limits.c), so one that hangs does not delay the others.
 *
 * A failed operation is retried with exponential backoff.  While retries keep
 * failing, only a few of them run at a time for each storage, and new
 * operations run alongside.  No operation is retried or ended while an earlier
 * attempt may still take effect (calls.c).
 */

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/conditions/seen.h"
#include "master/persist/link_races.h"
#include "master/persist/recheck.h"
#include "master/persist/refusals.h"
#include "master/persist/steps.h"
#include "master/persist/trees.h"
#include "runtime/report/metrics.h"
#include "wire/persist_errors.h"

#define LOG_MODULE "master"
#include "runtime/report/log_job.h"

enum {
	START_SLICE = 500, /* operations started per loop iteration */
	/* Urgent operations ignore the limit on calls, so one operation passes
	 * its urgency on to at most this many. */
	URGENT_BLOCKERS = 64,

	/* Entries of a mount are claimed until its operations fill all slots
	 * and one more round, and are at least BACKLOG_MIN.  The limit is
	 * lifted while none has ended for STALLED_MS. */
	BACKLOG_MIN = 2 * PERSIST_BATCH,
	STALLED_MS = 5000,

	PAUSE_MS = 100, /* first backoff, and the gap between failing retries */
	AWAITED_PAUSE_MS = 1000,
	LONGEST_PAUSE_MS = 10000,
};

/* ---- storages ---- */

struct persist_storage *persist_storage_get(struct persister *p, uint32_t mount)
{
	struct persist_storage *st = persist_storage_find(p, mount);
	unsigned i;

	if (st)
		return st;
	st = mem_alloc(sizeof(*st));
	st->mount = mount;
	slots_init(&st->slots);
	slots_configure(&st->slots, persister_tree(p), mount);
	list_init(&st->watched);
	list_init(&st->ready_steps);
	for (i = 0; i < QUEUES; i++)
		list_init(&st->queues[i]);
	list_push_back(&p->storages, &st->link);
	return st;
}

static void persist_storage_free(struct persist_storage *st)
{
	assert(!st->ops && !st->backlog && !st->failing && !st->held_removals);
	list_remove(&st->link);
	slots_close(&st->slots);
	free(st->why);
	free(st);
}

size_t queues_free_slots(const struct persister *p, uint32_t mount)
{
	const struct persist_storage *st = persist_storage_find(p, mount);
	size_t limit;

	if (!st || persister_now_ms(p) >= st->progress_ms + STALLED_MS)
		return BACKLOG_MIN;
	limit = slots_limit(&st->slots, p->o.workers->n_live) + PERSIST_BATCH;
	if (limit < BACKLOG_MIN)
		limit = BACKLOG_MIN;
	return st->backlog < limit ? limit - st->backlog : 0;
}

/* ---- state transitions ---- */

/* Whether the operation may be batched with other deletes.  After a batch has
 * failed, each is retried alone in case one of them is the cause, unless the
 * error concerns the whole storage. */
bool op_is_batchable(const struct scheduled_op *s)
{
	return s->kind == PERSIST_OP_DELETE && !S_ISDIR(s->mode) &&
	       !s->checks_version && !s->journal_only &&
	       (!s->failures || persist_error_is_transient(s->error));
}

static enum persist_queue queue_for(const struct scheduled_op *s)
{
	if (op_is_batchable(s))
		return QUEUE_DELETES;
	if (slots_exempt(&s->storage->slots, s))
		return QUEUE_URGENT;
	if (s->failures)
		return QUEUE_RETRIES;
	return s->kind == PERSIST_OP_PUT && S_ISREG(s->mode) &&
			       !s->hold.receipt.len && !s->hold.ends_step
		       ? QUEUE_FILES
		       : QUEUE_NAMES;
}

static void on_paused(struct timer *t);

void op_schedule(struct scheduled_op *s, uint64_t pause_ms)
{
	struct persister *p = s->p;
	const uint64_t now_ms = persister_now_ms(p);

	assert(!s->call && list_empty(&s->link));
	if (s->clear_ms > now_ms + pause_ms)
		pause_ms = s->clear_ms - now_ms;
	if (pause_ms) {
		s->state = PERSIST_PAUSED;
		if (!p->stopped)
			loop_timer_start(p->o.loop, &s->pause, pause_ms,
					 on_paused);
		return;
	}
	if (s->has_end && !p->stopped)
		steps_end_overtaken(s);
	s->state = s->has_end ? PERSIST_ENDED : PERSIST_QUEUED;
	list_push_back(s->has_end ? &p->ended
				  : &s->storage->queues[queue_for(s)],
		       &s->link);
	persister_wake(p);
}

static void on_paused(struct timer *t)
{
	op_schedule(container_of(t, struct scheduled_op, pause), 0);
}

static void op_queue_if_blocked(struct scheduled_op *s)
{
	if (s->state != PERSIST_BLOCKED)
		return;
	s->in_backlog = true;
	s->storage->backlog++;
	op_schedule(s, 0);
}

void op_unblock(struct scheduled_op *s)
{
	if (!s->order.blocked && !s->hold.held)
		op_queue_if_blocked(s);
}

void op_stage(struct scheduled_op *s)
{
	assert(s->hold.stage != STAGE_NONE);
	op_queue_if_blocked(s);
}

void op_abandon(struct scheduled_op *s)
{
	assert(op_is_claimed(s));
	s->hold.abandons = true;
	s->hold.was_released = !s->hold.held && !s->order.blocked;
	s->hold.stage = STAGE_NONE;
	op_queue_if_blocked(s);
}

static void on_unblocked(void *, struct order_entry *e)
{
	op_unblock(container_of(e, struct scheduled_op, order));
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

void op_move_to_end(struct scheduled_op *s)
{
	struct persist_op_view v;
	const bool exists =
		persist_ops_get(persister_tree(s->p), s->number, &v);

	assert(exists && s->hold.held && s->state == PERSIST_BLOCKED);
	order_remove(&s->p->order, &s->order, on_unblocked, NULL);
	op_add_to_order(s, &v);
}

void queues_add_new(struct persister *p, bool inherited)
{
	struct namespace_totals totals;
	struct scheduled_op *s;
	struct persist_op_view v;

	while (persist_ops_next(persister_tree(p), p->last_op, &v)) {
		if (inherited)
			steps_before_inherited(p, v.number);
		namespace_totals(persister_tree(p), &totals);
		s = mem_alloc(sizeof(*s));
		*s = (struct scheduled_op){
			.p = p,
			.storage = persist_storage_get(p, v.mount),
			.number = v.number,
			.ino = v.ino,
			.kind = v.kind,
			.mode = v.mode,
			.extent = slots_extent_of(&v),
			.checks_version = v.kind == PERSIST_OP_DELETE &&
					  S_ISREG(v.mode) && v.target.len,
			.journal_only = v.journal_only,
			.since = inherited ? 0 : totals.applied,
			.made_ms = inherited ? 0 : persister_now_ms(p),
		};
		list_init(&s->link);
		list_init(&s->pause.link);
		list_init(&s->watch);
		list_init(&s->waits);
		if (!s->storage->ops++)
			s->storage->progress_ms = persister_now_ms(p);
		p->last_op = v.number;
		map_put(&p->ops, v.number, s);
		if (op_is_claimed(s)) {
			map_put(&p->by_ino, v.ino, s);
			s->awaited = p->round && p->round->awaited;
		}
		op_add_to_order(s, &v);
		/* The previous leader may have started it, but has renewed no
		 * fencing lease since this term began.  Only a put, or the move
		 * of a file, can have overtaken others. */
		if (inherited &&
		    (!s->order.blocked || v.kind == PERSIST_OP_PUT ||
		     (v.kind == PERSIST_OP_MOVE && !S_ISDIR(v.mode)))) {
			s->tried = s->may_have_landed = true;
			s->clear_ms = loop_clock_us(p->o.loop) / 1000 +
				      FENCING_LEASE_MS + LANDING_MS;
		}
		tree_listing_add(s);
		if (!inherited)
			vanished_note_source(s);
		steps_add_op(s, &v, inherited);
		op_unblock(s);
	}
}

static void op_mark_awaited(struct scheduled_op *s, bool urgent)
{
	if (s->urgent || (s->awaited && !urgent))
		return;
	s->awaited = true;
	s->urgent = urgent;
	steps_await_op(s);
	if (s->state != PERSIST_PAUSED &&
	    !(s->state == PERSIST_QUEUED && urgent))
		return;
	loop_timer_stop(&s->pause);
	list_remove(&s->link);
	op_schedule(s, 0);
}

/* Priority inheritance: a walk from an awaited operation to all that block
 * it. */
struct priority_inheritance {
	/* Operations whose blockers are yet to be visited. */
	struct number_list blocked;
	unsigned urgent_left; /* how many more may become urgent */
};

static void op_inherit(void *owner, struct order_entry *e)
{
	struct scheduled_op *s = container_of(e, struct scheduled_op, order);
	struct priority_inheritance *h = owner;
	const bool urgent = h->urgent_left && !s->urgent;

	h->urgent_left -= urgent;
	if (e->blocked && (urgent || !s->blockers_awaited))
		number_add(&h->blocked, s->number);
	s->blockers_awaited = true;
	op_mark_awaited(s, urgent);
}

void op_await(struct scheduled_op *s, bool urgent)
{
	struct priority_inheritance h = {
		.urgent_left = urgent ? URGENT_BLOCKERS : 0
	};
	const struct scheduled_op *next;

	op_inherit(&h, &s->order);
	while (h.blocked.n) {
		next = map_get(&s->p->ops, h.blocked.at[--h.blocked.n]);
		order_each_blocker(&next->order, op_inherit, &h);
	}
	free(h.blocked.at);
}

void op_leave_backlog(struct scheduled_op *s)
{
	s->storage->backlog -= s->in_backlog;
	s->in_backlog = false;
}

static void clear_error(struct scheduled_op *s)
{
	s->storage->failing -= s->error != 0;
	s->error = 0;
	free(s->why);
	s->why = NULL;
}

static schema_bytes bytes_copy(schema_bytes b)
{
	return (schema_bytes){ b.len ? mem_copy(b.ptr, b.len) : NULL, b.len };
}

void op_note_advance(const struct scheduled_op *s)
{
	s->storage->advanced_ms = persister_now_ms(s->p);
	if (s->hold.change)
		s->storage->uploaded_ms = s->storage->advanced_ms;
	steps_note_advance(s);
}

static void op_note_success(const struct scheduled_op *s)
{
	struct persist_storage *st = s->storage;

	op_note_advance(s);
	st->progress_ms = persister_now_ms(s->p);
	st->failing_since_ms = st->failures_in_a_row = 0;
}

/* Acts on the result before the journal has it. */
static void op_note_result(struct scheduled_op *s)
{
	uint64_t clear_ms = 0;

	if (!op_is_claimed(s))
		link_races_note_vacated(s);
	if (s->kind == PERSIST_OP_DELETE || s->kind == PERSIST_OP_DELETE_TREE)
		not_removed_note(s);
	else if (s->end.result == PERSIST_OP_DONE &&
		 s->link_race != LINK_GIVES_WAY)
		recheck_note_stored(s);
	else if (s->end.result == PERSIST_OP_CONFLICT)
		clear_ms = steps_op_conflicts(s);
	if (s->clear_ms < clear_ms)
		s->clear_ms = clear_ms;
}

void op_ended(struct scheduled_op *s, const struct persist_op_end *end,
	      uint64_t clear_ms)
{
	if (s->failures)
		s->storage->next_retry_ms = 0;
	s->storage->progress_ms = persister_now_ms(s->p);
	if (end->result != PERSIST_OP_ABANDONED)
		op_note_success(s);
	health_progress(s);
	op_leave_backlog(s);
	clear_error(s);
	s->has_end = true;
	s->end = *end;
	s->end.step = s->number;
	if (end->result == PERSIST_OP_ABANDONED && !s->may_have_landed)
		s->end.mode = 0; /* any object with that name is not ours */
	s->end.version = bytes_copy(end->version);
	s->end.was = bytes_copy(end->was);
	s->end.why = bytes_copy(end->why);
	s->clear_ms = clear_ms;
	if (!s->p->stopped)
		op_note_result(s);
	op_schedule(s, 0);
}

void op_skip(struct scheduled_op *s, uint32_t result)
{
	assert(s->state == PERSIST_BLOCKED);
	steps_remove_op(s);
	op_ended(s, &(struct persist_op_end){ .result = result }, s->clear_ms);
}

void op_set_receipt(struct scheduled_op *s, schema_bytes receipt)
{
	free((void *)(uintptr_t)s->hold.receipt.ptr);
	s->hold.receipt = bytes_copy(receipt);
}

void op_staged(struct scheduled_op *s, schema_bytes receipt)
{
	if (receipt.len) {
		op_note_success(s);
		s->hold.declined = STAGE_NONE;
	}
	op_set_receipt(s, receipt);
	op_leave_backlog(s);
	clear_error(s);
	list_remove(&s->watch);
	s->failures = 0;
	s->may_have_landed &= s->tried;
	s->hold.stage = STAGE_NONE;
	s->hold.stage_tried = receipt.len;
	s->state = PERSIST_BLOCKED;
	steps_op_staged(s);
	if (s->hold.abandons)
		op_queue_if_blocked(s);
	else
		op_unblock(s);
}

void op_failed(struct scheduled_op *s, uint32_t error, const char *why,
	       uint64_t clear_ms)
{
	const uint64_t now_ms = persister_now_ms(s->p);
	const uint64_t longest =
		s->awaited ? AWAITED_PAUSE_MS : LONGEST_PAUSE_MS;
	const uint64_t pause = backoff_ms(s->failures, PAUSE_MS, longest);
	struct persist_storage *st = s->storage;

	if (!st->failing && !s->p->stopped &&
	    !(error == ECANCELED && s->hold.abandons))
		log_job_warn(LOG_JOB_NOT_STORED, "change not persisted",
			     "mount=%" PRIu32 " operation=%" PRIu64
			     " error=\"%s\" effect=\"it will be retried\"",
			     st->mount, s->number, why);
	metric_add(METRIC_persist_failures, 1);
	if (list_empty(&s->watch))
		health_progress(s);
	if (!st->failures_in_a_row++)
		st->failing_since_ms = now_ms + 1;
	if (s->failures++)
		st->next_retry_ms = now_ms + PAUSE_MS;
	op_leave_backlog(s);
	clear_error(s);
	s->error = error;
	s->may_have_landed |= clear_ms != 0;
	s->why = mem_str(why);
	st->failing++;
	st->full = persist_error_is_full(error);
	free(st->why);
	st->why = mem_str(why);
	s->clear_ms = clear_ms;
	op_schedule(s, pause);
}

/* The namespace has dropped the operation's condition, or has given the move
 * another target. */
void op_resume(struct scheduled_op *s)
{
	struct persist_op_condition condition;
	struct persist_op_view v;
	uint64_t tag_op;

	free((void *)(uintptr_t)s->end.version.ptr);
	free((void *)(uintptr_t)s->end.was.ptr);
	free((void *)(uintptr_t)s->end.why.ptr);
	s->end = (struct persist_op_end){ 0 };
	s->has_end = false;
	waits_wake(s);
	if (persist_ops_get(persister_tree(s->p), s->number, &v) &&
	    (persist_ops_condition(persister_tree(s->p), &v, &condition,
				   &tag_op) ||
	     persist_ops_seen(persister_tree(s->p), &v, &condition)))
		op_failed(s, EEXIST,
			  "another writer has changed a file in the storage, "
			  "and no conflict name is available for our "
			  "version: rename the file",
			  0);
	else
		op_schedule(s, 0);
}

static void op_free(struct scheduled_op *s, order_fn freed)
{
	assert(!s->call);
	op_set_receipt(s, (schema_bytes){ 0 });
	order_remove(&s->p->order, &s->order, freed, NULL);
	list_remove(&s->link);
	list_remove(&s->watch);
	loop_timer_stop(&s->pause);
	op_leave_backlog(s);
	clear_error(s);
	s->storage->ops--;
	free((void *)(uintptr_t)s->end.version.ptr);
	free((void *)(uintptr_t)s->end.was.ptr);
	free((void *)(uintptr_t)s->end.why.ptr);
	free(s->copy);
	free(s->listing_error);
	free(s);
}

void op_forget(struct scheduled_op *s)
{
	struct persister *p = s->p;

	waits_wake(s);
	map_remove(&p->ops, s->number);
	if (map_get(&p->by_ino, s->ino) == s)
		map_remove(&p->by_ino, s->ino);
	steps_remove_op(s);
	op_free(s, on_unblocked);
}

void queues_close(struct persister *p)
{
	struct map_slot *slot;
	struct list *link;
	size_t at = 0;

	while ((slot = map_next(&p->ops, &at)))
		op_free(slot->value, NULL);
	while ((link = list_pop_front(&p->storages)))
		persist_storage_free(
			list_entry(link, struct persist_storage, link));
	map_close(&p->ops);
	map_close(&p->by_ino);
	order_close(&p->order);
}

/* ---- starting operations ---- */

/* Returns the first operation of the queue if that is due, or else NULL. */
static struct scheduled_op *queue_head(struct persister *p,
				       struct persist_storage *st,
				       enum persist_queue q)
{
	const bool awaited = !list_empty(&p->waits);
	const uint64_t from_ms[QUEUES] = {
		[QUEUE_RETRIES] = st->next_retry_ms,
		[QUEUE_DELETES] = awaited ? 0 : st->next_deletes_ms,
	};
	struct scheduled_op *parked;

	if (q == QUEUE_FILES && (parked = slots_next_parked(&st->slots)))
		return parked;
	if (list_empty(&st->queues[q]))
		return NULL;
	if (persister_now_ms(p) < from_ms[q]) {
		persister_wake_at(p, from_ms[q]);
		return NULL;
	}
	return list_entry(st->queues[q].next, struct scheduled_op, link);
}

/* Returns the storage's next operation to start now, or NULL.  One that waits
 * for a slot is not overtaken, since it may need several. */
static struct scheduled_op *queues_next(struct persister *p,
					struct persist_storage *st)
{
	struct scheduled_op *s = NULL;

	st->slots.is_held = false;
	if (persister_suspends(p, st->mount))
		return NULL;
	for (unsigned q = 0; q < QUEUES && !s; q++)
		s = queue_head(p, st, q);
	if (!s || !slots_admit(&st->slots, s, p->o.workers->n_live))
		return NULL;
	list_remove(&s->link);
	return s;
}

void queues_run(struct persister *p)
{
	struct scheduled_op *s;
	unsigned n;

	FOR_EACH (struct persist_storage, st, &p->storages, link) {
		for (n = 0; p->o.workers->n_live && n < START_SLICE &&
			    (s = queues_next(p, st));
		     n++)
			op_start(s);
		if (n == START_SLICE)
			persister_wake(p);
		if (!st->ops && !st->slots.calls &&
		    list_empty(&st->ready_steps) &&
		    !claims_has_backlog(p, st->mount))
			persist_storage_free(st);
	}
}
