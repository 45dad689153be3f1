/*
 * Chooses the workers that store a draft (the data of a file being written),
 * drops those that fail, and waits when no worker is available.  draft.c
 * describes the rules.
 */
#include "client/draft_private.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/internal.h"
#include "runtime/secret.h"

enum {
	WATCH_MS = 250,  /* between checks for unreachable workers */
	CANDIDATES = 16, /* workers considered from the placement order */
};

/* ---- choosing and dropping workers ---- */

static bool is_among(uint32_t worker, const uint32_t *ids, unsigned n)
{
	while (n--)
		if (ids[n] == worker)
			return true;
	return false;
}

bool draft_worker_is_up(const struct draft *d, uint32_t worker)
{
	const struct peer *p =
		peer_set_get_live(&d->client->cluster.set, worker);

	return p && !p->away && peer_has_address(p);
}

static bool is_candidate(const struct draft *d, uint32_t worker, bool stopping)
{
	return draft_worker_is_up(d, worker) &&
	       draft_worker_is_stopping(d, worker) == stopping &&
	       !is_among(worker, d->s.place.workers, d->s.place.n_workers) &&
	       !is_among(worker, d->excluded, d->n_excluded);
}

static uint32_t best_worker(const struct draft *d, bool stopping)
{
	const struct peer_set *set = &d->client->cluster.set;
	const struct draft_location *base = &d->s.version_place;
	const uint64_t group = d->affinity.group;
	uint32_t order[CANDIDATES], with_base = 0;
	unsigned i, n;

	for (i = 0; i < set->live.n; i++) {
		const struct placement_worker *w = &set->live.workers[i];

		if (!w->weight || !is_candidate(d, w->id, stopping))
			continue;
		if (group ? w->id == d->affinity.worker
			  : peer_is_near(peer_set_get(set, w->id)))
			return w->id;
		if (is_among(w->id, base->workers, base->n_workers))
			with_base = w->id;
	}
	if (with_base)
		return with_base;
	n = placement_order(&set->live,
			    (struct block_id){ group ? group : d->s.ino, 0 },
			    order, CANDIDATES);
	for (i = 0; i < n; i++)
		if (is_candidate(d, order[i], stopping))
			return order[i];
	return 0;
}

uint32_t draft_next_worker(const struct draft *d)
{
	const uint32_t worker = best_worker(d, false);

	return worker ? worker : best_worker(d, true);
}

static void exclude_worker(struct draft *d, uint32_t worker)
{
	if (d->n_excluded < DRAFT_EXCLUDED_MAX)
		d->excluded[d->n_excluded++] = worker;
	if (d->failed_target == worker)
		d->failed_target = 0;
}

void draft_readmit_target(struct draft *d)
{
	for (unsigned i = 0; i < d->n_excluded; i++)
		if (d->excluded[i] == d->failed_target) {
			d->excluded[i] = d->excluded[--d->n_excluded];
			break;
		}
	d->failed_target = 0;
}

void draft_add_worker(struct draft *d, uint32_t worker, uint64_t has)
{
	struct draft_location *p = &d->s.place;

	d->feeds[p->n_workers] =
		(struct draft_feed){ .sent = has, .acked = has };
	p->workers[p->n_workers++] = worker;
}

struct draft_feed *draft_feed_of(struct draft *d, uint32_t worker)
{
	for (unsigned i = 0; i < d->s.place.n_workers; i++)
		if (d->s.place.workers[i] == worker)
			return &d->feeds[i];
	return NULL;
}

void draft_cancel_calls(struct draft *d, uint32_t worker)
{
	struct list *at, *next;
	struct draft_call *c;
	struct draft_feed *f;

	for (at = d->calls.next; at != &d->calls; at = next) {
		next = at->next;
		c = list_entry(at, struct draft_call, link);
		if (worker && c->worker != worker)
			continue;
		list_remove(at);
		c->draft = NULL;
		cluster_cancel(&c->call);
	}
	for (unsigned i = 0; i < d->s.place.n_workers; i++) {
		f = &d->feeds[i];
		if (!worker || d->s.place.workers[i] == worker)
			*f = (struct draft_feed){ .sent = f->acked,
						  .acked = f->acked,
						  .sync_sent = f->synced,
						  .synced = f->synced,
						  .synced_ms = f->synced_ms };
	}
	if (!worker || worker == d->copy_target)
		d->copy_target = 0;
}

void draft_report_closed(struct draft *d, uint32_t worker)
{
	const struct commit_intent *intent = &d->s.intent;

	if (!state_has_intent(&d->s) || intent->place.draft != d->s.place.draft)
		open_drafts_close(d->client, worker, d->s.place.draft);
}

void draft_forget_spilled(struct draft *d)
{
	free((void *)(uintptr_t)d->spilled.path.ptr);
	free((void *)(uintptr_t)d->spilled.version.ptr);
	d->spilled = (struct spilled){ 0 };
}

void draft_leave_workers(struct draft *d)
{
	draft_cancel_calls(d, 0);
	for (unsigned i = 0; i < d->s.place.n_workers; i++)
		draft_report_closed(d, d->s.place.workers[i]);
	d->s.place = (struct draft_location){ 0 };
	d->s.before_draft = d->s.committed;
	d->s.baseless = d->s.diverged;
	d->s.draft_bytes = 0;
	draft_forget_spilled(d);
}

void draft_reset(struct draft *d)
{
	draft_leave_workers(d);
	draft_set_spill(d, SPILL_NONE);
}

bool draft_can_restart(const struct draft *d)
{
	return d->s.released <= d->s.committed && !state_has_intent(&d->s);
}

bool draft_drop_worker(struct draft *d, uint32_t worker)
{
	struct draft_location *p = &d->s.place;
	const unsigned i = (unsigned)(draft_feed_of(d, worker) - d->feeds);
	const unsigned n_after = p->n_workers - i - 1;
	bool another = false;

	for (unsigned k = 0; k < p->n_workers; k++)
		another |= k != i && draft_worker_is_up(d, p->workers[k]);
	if (another) {
		draft_cancel_calls(d, worker);
		draft_report_closed(d, worker);
		memmove(p->workers + i, p->workers + i + 1,
			n_after * sizeof(*p->workers));
		memmove(d->feeds + i, d->feeds + i + 1,
			n_after * sizeof(*d->feeds));
		p->n_workers--;
	} else if (draft_can_restart(d) && d->n_excluded < DRAFT_EXCLUDED_MAX &&
		   draft_next_worker(d)) {
		draft_reset(d);
	} else {
		return false;
	}
	exclude_worker(d, worker);
	draft_save(d);
	return true;
}

void draft_drop_copy_target(struct draft *d)
{
	const uint32_t worker = d->copy_target;

	draft_cancel_calls(d, worker);
	exclude_worker(d, worker);
	/* A move may try this worker again.  A report of the draft as closed
	 * could overtake that copy, and the worker would then delete it. */
	if (d->moving)
		d->failed_target = worker;
	else
		draft_report_closed(d, worker);
}

void draft_fail(struct draft *d, int code)
{
	draft_cancel_calls(d, 0);
	d->failed = code;
	d->workerless_ms = 0;
}

/* ---- waiting for workers ---- */

void draft_continue(struct draft *d)
{
	draft_send(d);
	d->on_progress(d);
}

void draft_on_worker_set(struct peer_set_wait *wait, int code ATTR_UNUSED,
			 const struct err *err ATTR_UNUSED)
{
	struct draft *d = container_of(wait, struct draft, set_wait);

	if (draft_next_worker(d) || d->client->cluster.stopped)
		draft_continue(d);
}

static void on_watch(struct timer *t)
{
	struct draft *d = container_of(t, struct draft, watch);

	if (d->copy_target && !draft_worker_is_up(d, d->copy_target))
		draft_drop_copy_target(d);
	for (unsigned i = 0; i < d->s.place.n_workers; i++)
		if (d->feeds[i].calls &&
		    !draft_worker_is_up(d, d->s.place.workers[i]) &&
		    draft_drop_worker(d, d->s.place.workers[i]))
			break;
	draft_continue(d);
}

void draft_watch_workers(struct draft *d)
{
	if (list_empty(&d->watch.link))
		loop_timer_start(d->client->loop, &d->watch, WATCH_MS,
				 on_watch);
}

static void wait_for_workers(struct draft *d)
{
	struct cluster *c = &d->client->cluster;
	const uint64_t now_ms = loop_now_ms(d->client->loop) + 1;

	if (!d->workerless_ms)
		d->workerless_ms = now_ms;
	if (c->stopped) {
		draft_fail(d, err_set(&d->err, -ECANCELED,
				      "the client was closed"));
	} else if (now_ms - d->workerless_ms >= c->o.wait_ms) {
		draft_fail(d, err_set(&d->err, -ETIMEDOUT,
				      "waited %" PRIu64
				      " ms for a worker to accept the "
				      "written data: start a worker",
				      c->o.wait_ms));
	} else {
		if (list_empty(&d->set_wait.link))
			peer_set_wait(&c->set, &d->set_wait, 0);
		cluster_refresh(c);
		draft_watch_workers(d);
	}
}

void draft_choose_workers(struct draft *d)
{
	struct draft_location *p = &d->s.place;
	uint32_t worker;

	while (p->n_workers < d->s.durable && (worker = draft_next_worker(d)))
		draft_add_worker(d, worker, d->s.before_draft);
	if (!p->n_workers) {
		wait_for_workers(d);
		return;
	}
	/* More workers may have joined since the last refresh. */
	if (p->n_workers < d->s.durable)
		cluster_refresh(&d->client->cluster);
	list_remove(&d->set_wait.link);
	d->workerless_ms = 0;
	while (!p->draft)
		secret_random(&p->draft, sizeof(p->draft));
	draft_save(d);
}
