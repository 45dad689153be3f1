/*
 * The main loop of the persister, which schedules write-back to the storages,
 * and the journal records that it writes.
 *
 * Every event only schedules on_work().  That function replies to waiting
 * clients, starts the operations that are ready, and journals a *round*: one
 * record with the results that have arrived and the changed entries that get a
 * persist operation next (steps/claims.h).  One round is in flight at a time,
 * so a slower journal gets larger rounds.  A rejected round is retried.
 *
 * Operations that have ended are *settled* once every listing and lookup that
 * the loader started before their end has finished.  The namespace then trusts
 * the storage about their paths again.
 *
 * Known race: an older listing of a directory that is being written delays the
 * settling.  If that listing takes 10 s more, a refresh stops waiting, and can
 * miss a change of an object that has just been persisted.
 */

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/conditions/conflicts.h"
#include "master/persist/attempts/calls.h"
#include "master/persist/attempts/history.h"
#include "master/persist/attempts/link_races.h"
#include "master/persist/attempts/start.h"
#include "master/persist/checks/recheck.h"
#include "master/persist/checks/trees.h"
#include "master/persist/service/recovery.h"
#include "master/persist/service/refusals.h"
#include "master/persist/service/service.h"
#include "master/persist/steps/steps.h"

enum {
	REFUSED_MS = 500, /* delay after a rejected or useless round */
	SETTLE_MS = 100,  /* between attempts to settle operations */
};

/* ---- rounds ---- */

/* One `persist` journal record: a batch of results and new claims. */
struct persist_round {
	struct persister *p;
	struct journal_req req;
	struct list ended;
	struct round_claims claims;
};

/* Whether the namespace has ignored all claims, as it does when it is full. */
static bool claims_were_ignored(const struct persist_round *r)
{
	struct backlog_view b;
	size_t i;

	for (i = 0; i < r->claims.n_claimed; i++)
		if (!backlog_get(persister_tree(r->p), r->claims.claimed[i],
				 &b) ||
		    b.backlog != BACKLOG_QUEUED)
			return false;
	return r->claims.n_claimed > 0;
}

/* The refused move of a spilled file continues, to another name. */
static bool is_redirected(const struct scheduled_op *s)
{
	return op_result(s)->result == PERSIST_OP_REFUSED &&
	       !refusals_may_end(persister_tree(s->p), s->number);
}

static void on_round(struct journal_req *req,
		     const struct namespace_result *res)
{
	struct persist_round *r = container_of(req, struct persist_round, req);
	struct persister *p = r->p;
	bool refused = p->stopped || res->code || claims_were_ignored(r);
	bool is_back = false; /* a name whose removal was dropped */
	struct scheduled_op *s;
	struct persist_op_view v;
	struct list *link;

	assert(p->round == r);
	while ((link = list_pop_front(&r->ended))) {
		s = list_entry(link, struct scheduled_op, link);
		assert(op_state(s) == OP_ENDED);
		if (!p->stopped &&
		    !persist_ops_get(persister_tree(p), s->number, &v)) {
			is_back |=
				op_result(s)->result == PERSIST_OP_CONFLICT &&
				!op_is_claimed(s);
			op_forget(s);
			continue;
		}
		if (!p->stopped && !res->code && !op_skipped(s) &&
		    (op_result(s)->result == PERSIST_OP_CONFLICT ||
		     is_redirected(s))) {
			op_resume(s);
			continue;
		}
		list_push_back(&p->ended, link);
		refused = true;
	}
	if (is_back)
		loader_forget_absent(p->o.loader);
	if (refused)
		p->next_round_ms = persister_now_ms(p) + REFUSED_MS;
	p->health.refusal = !refused ? 0 : res->code ? res->code : -ENOSPC;
	p->round = NULL;
	p->round_is_awaited = false;
	free(r);
	persister_wake(p);
}

/* A delete that a put has overtaken ends in the same record as that put. */
static bool round_takes_end(struct persister *p, size_t n)
{
	if (n + 1 != PERSIST_BATCH || list_empty(&p->ended))
		return n < PERSIST_BATCH;
	return op_skipped(list_entry(p->ended.next, struct scheduled_op,
				     link)) != SKIP_OVERTAKEN;
}

static void journal_round(struct persister *p)
{
	struct journal_record record = { .type = JOURNAL_persist };
	struct persist_op_end ends[PERSIST_BATCH];
	struct persist_round *r;
	struct list *link;
	size_t n = 0;

	if (p->round)
		return;
	if (persister_now_ms(p) < p->next_round_ms) {
		persister_wake_at(p, p->next_round_ms);
		return;
	}
	r = mem_resize(NULL, 1, sizeof(*r));
	r->p = p;
	r->claims.n_wanted = r->claims.n_claimed = 0;
	list_init(&r->ended);
	if (!p->claims.ended) {
		flushes_collect_claims(p, &r->claims);
		waits_collect_claims(p, &r->claims);
		p->round_is_awaited = r->claims.n_claimed > 0;
		claims_collect(p, &r->claims);
	}
	while (round_takes_end(p, n) && (link = list_pop_front(&p->ended))) {
		list_push_back(&r->ended, link);
		ends[n++] =
			*op_result(list_entry(link, struct scheduled_op, link));
	}
	if (!n && !r->claims.n_wanted && !r->claims.n_claimed) {
		free(r);
		return;
	}
	record.persist = (struct persist_record){
		.ends = { ends, n },
		.wanted = { r->claims.wanted, r->claims.n_wanted },
		.claimed = { r->claims.claimed, r->claims.n_claimed },
	};
	p->round = r;
	journal_submit(p->o.journal, &record, &r->req, on_round);
}

/* ---- settling ---- */

static void on_settled(struct journal_req *req,
		       const struct namespace_result *res)
{
	struct persister *p = container_of(req, struct persister, settle.req);

	p->settle.journalling = false;
	if (res->code)
		p->settle.next_ms = persister_now_ms(p) + REFUSED_MS;
	persister_wake(p);
}

static void settle_ops(struct persister *p)
{
	const struct persist_ops_totals totals =
		persist_ops_totals(persister_tree(p));
	struct journal_record record = { .type = JOURNAL_settle };

	if (p->settle.journalling || totals.settled >= totals.ended)
		return;
	if (persister_now_ms(p) < p->settle.next_ms) {
		persister_wake_at(p, p->settle.next_ms);
		return;
	}
	p->settle.next_ms = persister_now_ms(p) + SETTLE_MS;
	if (p->settle.ended <= totals.settled) {
		p->settle.ended = totals.ended;
		p->settle.asked = p->o.loader->n_asked;
	}
	if (loader_oldest(p->o.loader) <= p->settle.asked) {
		persister_wake_at(p, p->settle.next_ms);
		return;
	}
	record.settle.ended = p->settle.ended;
	p->settle.journalling = true;
	journal_submit(p->o.journal, &record, &p->settle.req, on_settled);
}

/* ---- events of operations ---- */

/* Acts on the result before the journal has it. */
static uint64_t on_result(const struct scheduled_op *s)
{
	const uint32_t result = op_result(s)->result;

	if (!op_is_claimed(s))
		link_races_note_vacated(s);
	if (s->kind == PERSIST_OP_DELETE || s->kind == PERSIST_OP_DELETE_TREE)
		not_removed_note(s);
	else if (result == PERSIST_OP_DONE && op_link_race(s) != LINK_GIVES_WAY)
		recheck_note_stored(s);
	else if (result == PERSIST_OP_CONFLICT)
		return steps_op_conflicts(s);
	return 0;
}

static const struct op_observer observer = {
	.awaited = steps_await_op,
	.advanced = steps_note_advance,
	.staged = steps_op_staged,
	.has_result = on_result,
	.ending = steps_end_overtaken,
	.forgotten = steps_remove_op,
};

/* ---- lifecycle ---- */

static void on_work(struct task *t)
{
	struct persister *p = container_of(t, struct persister, work);

	p->work_posted = false;
	if (p->stopped)
		return;
	waits_update(p);
	flushes_update(p);
	steps_update(p);
	tree_listings_update(p);
	queues_run(p, attempt_start);
	journal_round(p);
	settle_ops(p);
	health_update(p);
	recoveries_update(p);
}

void persister_init(struct persister *p, const struct persister_options *o)
{
	*p = (struct persister){ .o = *o,
				 .observer = &observer,
				 .work.run = on_work };
	list_init(&p->storages);
	list_init(&p->waits);
	list_init(&p->active_waits);
	list_init(&p->searches);
	list_init(&p->not_removed);
	rechecks_init(p);
	link_races_init(p);
	list_init(&p->waiting_listings);
	recoveries_init(p);
	list_init(&p->ended);
	list_init(&p->alarm.link);
	p->conflicts_logged = conflicts_count(persister_tree(p));
	p->refusals_logged = refusals_count(persister_tree(p));
	steps_init(p);
	persister_wake(p);
}

/* Operations that are running or have ended are freed later, when their call or
 * round completes. */
static void forget_unmounted(struct persister *p)
{
	struct scheduled_op **gone =
		mem_array(p->ops.used + 1, sizeof(struct scheduled_op *));
	struct scheduled_op *s;
	struct map_slot *slot;
	struct persist_op_view v;
	size_t at = 0, n = 0;

	while ((slot = map_next(&p->ops, &at))) {
		s = slot->value;
		if (op_state(s) != OP_RUNNING && op_state(s) != OP_ENDED &&
		    !persist_ops_get(persister_tree(p), s->number, &v))
			gone[n++] = s;
	}
	while (n)
		op_forget(gone[--n]);
	free(gone);
}

static void configure_storages(struct persister *p)
{
	FOR_EACH (struct persist_storage, st, &p->storages, link) {
		slots_configure(&st->slots, persister_tree(p), st->mount);
	}
}

void persister_applied(struct persister *p, const struct journal_record *r,
		       const struct namespace_result *res)
{
	if (p->stopped)
		return;
	if (r->type == JOURNAL_unmount)
		forget_unmounted(p);
	if (r->type == JOURNAL_mount)
		configure_storages(p);
	if (r->type == JOURNAL_learn)
		recheck_note_listed(p, &r->learn);
	persister_log_conflicts(p);
	persister_log_refusals(p);
	steps_applied(p, r, res);
	persister_wake(p);
}

void persister_workers_changed(struct persister *p)
{
	steps_rescan(p);
	claims_rescan(p);
}

void persister_hurry(struct persister *p, uint32_t worker)
{
	claims_hurry(p, worker);
}

void persister_before_rename(struct persister *p, const struct rename_record *r)
{
	steps_before_rename(p, r);
}

uint64_t *persister_renew_lease(struct persister *p,
				const struct permit_request *req,
				struct permit_reply *reply)
{
	return calls_renew_lease(p, req, reply);
}

bool persister_drain(struct persister *p)
{
	p->claims.ended = true;
	for (struct list *l = p->storages.next; l != &p->storages; l = l->next)
		if (list_entry(l, struct persist_storage, link)->backlog ||
		    list_entry(l, struct persist_storage, link)->failing)
			return false;
	return !p->calls && !p->work_posted && list_empty(&p->ended) &&
	       !p->round && !p->step_records;
}

void persister_stop(struct persister *p)
{
	if (p->stopped)
		return;
	p->stopped = true;
	loop_timer_stop(&p->alarm);
	ops_stop(p);
	waits_stop(p);
	flushes_stop(p);
	unstored_stop(p);
	rechecks_stop(p);
	tree_listings_stop(p);
	recoveries_stop(p);
	calls_cancel_all(p);
	probes_cancel_all(p);
	health_stop();
}

bool persister_idle(const struct persister *p)
{
	return !p->work_posted && !p->round && !p->settle.journalling &&
	       !p->calls && !p->step_records && rechecks_idle(p) &&
	       !p->tree_tasks && list_empty(&p->recoveries.queue);
}

void persister_close(struct persister *p)
{
	steps_close(p);
	ops_close(p);
	queues_close(p);
	calls_close(p);
	probes_close(p);
	rechecks_close(p);
	not_removed_close(p);
	link_races_close(p);
}
