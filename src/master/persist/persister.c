/*
 * The main loop of the persister, which schedules write-back to the storages,
 * and the journal records that it writes.
 *
 * Every event only schedules on_work().  That function replies to waiting
 * clients, starts the operations that are ready, and journals a *round*: one
 * record with the results that have arrived and the changed entries that get a
 * persist operation next (claims.c).  One round is in flight at a time, so a
 * slower journal gets larger rounds.  A rejected round is retried.
 *
 * Operations that have ended are *settled* once every listing and lookup that
 * the loader started before their end has finished.  The namespace then trusts
 * the storage about their paths again.
 */

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/conditions/conflicts.h"
#include "master/persist/link_races.h"
#include "master/persist/recheck.h"
#include "master/persist/recovery.h"
#include "master/persist/refusals.h"
#include "master/persist/steps.h"
#include "master/persist/trees.h"

enum {
	REFUSED_MS = 500, /* delay after a rejected or useless round */
	SETTLE_MS = 100,  /* between attempts to settle operations */
};

/* ---- rounds ---- */

/* Whether the namespace has ignored all claims, as it does when it is full. */
static bool claims_were_ignored(const struct persist_round *r)
{
	struct backlog_view b;
	size_t i;

	for (i = 0; i < r->n_claimed; i++)
		if (!backlog_get(persister_tree(r->p), r->claimed[i], &b) ||
		    b.backlog != BACKLOG_QUEUED)
			return false;
	return r->n_claimed > 0;
}

/* The refused move of a spilled file continues, to another name. */
static bool is_redirected(const struct scheduled_op *s)
{
	return s->end.result == PERSIST_OP_REFUSED &&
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
		assert(s->state == PERSIST_ENDED && s->has_end);
		if (!p->stopped &&
		    !persist_ops_get(persister_tree(p), s->number, &v)) {
			is_back |= s->end.result == PERSIST_OP_CONFLICT &&
				   !op_is_claimed(s);
			op_forget(s);
			continue;
		}
		if (!p->stopped && !res->code && !s->hold.is_dropped &&
		    (s->end.result == PERSIST_OP_CONFLICT ||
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
	free(r);
	persister_wake(p);
}

/* A delete that a put has overtaken ends in the same record as that put. */
static bool round_takes_end(struct persister *p, size_t n)
{
	if (n + 1 != PERSIST_BATCH || list_empty(&p->ended))
		return n < PERSIST_BATCH;
	return !list_entry(p->ended.next, struct scheduled_op, link)
			->hold.is_overtaken;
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
	r->n_wanted = r->n_claimed = 0;
	list_init(&r->ended);
	r->awaited = false;
	if (!p->claims.ended) {
		flushes_collect_claims(p, r);
		waits_collect_claims(p, r);
		r->awaited = r->n_claimed > 0;
		claims_collect(p, r);
	}
	while (round_takes_end(p, n) && (link = list_pop_front(&p->ended))) {
		list_push_back(&r->ended, link);
		ends[n++] = list_entry(link, struct scheduled_op, link)->end;
	}
	if (!n && !r->n_wanted && !r->n_claimed) {
		free(r);
		return;
	}
	record.persist = (struct persist_record){
		.ends = { ends, n },
		.wanted = { r->wanted, r->n_wanted },
		.claimed = { r->claimed, r->n_claimed },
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
	queues_run(p);
	journal_round(p);
	settle_ops(p);
	health_update(p);
	recoveries_update(p);
}

void persister_init(struct persister *p, const struct persister_options *o)
{
	*p = (struct persister){ .o = *o, .work.run = on_work };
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
	queues_add_new(p, true);
	steps_end_inherited(p);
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
		if (s->state != PERSIST_RUNNING && s->state != PERSIST_ENDED &&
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
	struct map_slot *slot;
	size_t at = 0;

	if (p->stopped)
		return;
	p->stopped = true;
	loop_timer_stop(&p->alarm);
	while ((slot = map_next(&p->ops, &at)))
		loop_timer_stop(&((struct scheduled_op *)slot->value)->pause);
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
	queues_close(p);
	calls_close(p);
	probes_close(p);
	rechecks_close(p);
	not_removed_close(p);
	link_races_close(p);
}
