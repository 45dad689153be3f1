/*
 * Chooses the workers that store a draft (the data of a file being written),
 * drops those that fail, and waits when no worker is available.  draft.c
 * describes the rules.
 */
#include "client/write/draft_private.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/internal.h"
#include "runtime/loop/timeout.h"
#include "runtime/secrets/secret.h"

enum {
	WATCH_MS = 250, /* between checks for unreachable workers */
	/* An optional replica may delay the writer for LAG_MS, plus the time to
	 * copy or sync the file at this rate.  A busy disk is not a hung one,
	 * so this is as long as the kernel's timeout for a disk request. */
	LAG_MS = 30000,
	LAG_BYTES_PER_MS = 20000,
	LAG_AVOID_MS = 300000,
	OPTIONAL_TRIES = 3,     /* workers that may fail between two commits */
	SET_WAIT_MS = 1000,     /* for a newer worker set */
	SET_REFRESH_MS = 10000, /* while an optional replica has no worker */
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

void draft_avoid_worker(struct draft *d, uint32_t worker, uint64_t ms)
{
	struct peer *p = peer_set_get(&d->client->cluster.set, worker);

	if (p)
		p->avoided_until_ms = loop_now_ms(d->client->loop) + ms;
}

struct worker_search {
	const struct draft *draft;
	uint64_t now_ms;
	uint32_t favorite;
	struct failure_domain used[DURABLE_MAX];
};

static unsigned worker_cost(const void *context,
			    const struct placement_worker *w)
{
	const struct worker_search *search = context;
	const struct draft *d = search->draft;
	const struct draft_location *base = &d->s.version_place;
	const struct peer *p = peer_set_get(&d->client->cluster.set, w->id);
	unsigned cost = 0;

	if (!w->weight || !draft_worker_is_up(d, w->id) ||
	    is_among(w->id, d->s.place.workers, d->s.place.n_workers) ||
	    is_among(w->id, d->excluded, d->n_excluded))
		return COST_EXCLUDED;
	if (w->id != search->favorite)
		cost = (search->favorite != 0) +
		       (base->n_workers &&
			!is_among(w->id, base->workers, base->n_workers));
	for (unsigned i = 0; i < d->s.place.n_workers; i++)
		cost += placement_overlap(search->used[i], p->domain);
	if (peer_is_stopping(p))
		return cost + 2 * COST_UNHEALTHY;
	return cost +
	       (search->now_ms < p->avoided_until_ms ? COST_UNHEALTHY : 0);
}

/* Returns 0 unless the best worker costs less than `limit`. */
static uint32_t best_worker(const struct draft *d, unsigned limit)
{
	const struct peer_set *set = &d->client->cluster.set;
	const uint64_t group = d->affinity.group;
	struct worker_search search = { d, .now_ms = loop_now_ms(
						   d->client->loop) };
	const struct placement_worker *w;
	const struct peer *p;

	for (unsigned i = 0; i < d->s.place.n_workers; i++)
		if ((p = peer_set_get(set, d->s.place.workers[i])))
			search.used[i] = p->domain;
	for (unsigned i = 0; i < set->live.n && !search.favorite; i++) {
		w = &set->live.workers[i];
		p = peer_set_get(set,
				 w->id); /* NULL once the client is closed */
		if ((group ? w->id == d->affinity.worker
			   : p && peer_is_near(p)) &&
		    worker_cost(&search, w) < COST_UNHEALTHY)
			search.favorite = w->id;
	}
	if (search.favorite && !d->s.place.n_workers)
		return search.favorite;
	w = placement_cheapest(&set->live,
			       (struct block_id){ group ? group : d->s.ino, 0 },
			       worker_cost, &search);
	return w && worker_cost(&search, w) < limit ? w->id : 0;
}

uint32_t draft_next_worker(const struct draft *d)
{
	return best_worker(d, COST_EXCLUDED);
}

uint32_t draft_next_healthy(const struct draft *d)
{
	return best_worker(d, COST_UNHEALTHY);
}

uint32_t draft_next_replica(const struct draft *d)
{
	if (d->s.place.n_workers < d->s.durable)
		return draft_next_worker(d);
	if (d->s.place.n_workers < state_replicas(&d->s) &&
	    d->n_excluded < OPTIONAL_TRIES)
		return best_worker(d, COST_SAME_HOST);
	return 0;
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

void draft_on_worker_set(struct peer_set_wait *wait, int, const struct err *)
{
	struct draft *d = container_of(wait, struct draft, set_wait);

	if (d->s.place.draft || draft_next_worker(d) ||
	    d->client->cluster.stopped)
		draft_continue(d);
}

void draft_expect_epoch(struct draft *d, uint64_t epoch)
{
	struct cluster *c = &d->client->cluster;

	d->epoch = epoch;
	d->refreshed_ms = loop_now_ms(d->client->loop);
	if (c->set.live.n && c->set.live.epoch < epoch)
		cluster_refresh(c);
}

bool draft_awaits_worker_set(struct draft *d)
{
	struct cluster *c = &d->client->cluster;

	if (d->s.place.n_workers < d->s.durable)
		return false;
	if (loop_now_ms(c->o.loop) - d->refreshed_ms >= SET_REFRESH_MS)
		draft_expect_epoch(d, UINT64_MAX);
	if (!c->refreshing || c->set.live.epoch >= d->epoch ||
	    loop_now_ms(c->o.loop) - d->refreshed_ms >= SET_WAIT_MS)
		return false;
	if (list_empty(&d->set_wait.link))
		peer_set_wait(&c->set, &d->set_wait, 0);
	draft_watch_workers(d);
	return true;
}

/* Whether a dispensable worker has delayed the writer for too long.  If so, it
 * is avoided from now on. */
static bool note_lag(struct draft *d, uint32_t worker, uint64_t since_ms,
		     uint64_t bytes)
{
	if (loop_now_ms(d->client->loop) - since_ms <
	    timeout_scaled(LAG_MS) + bytes / LAG_BYTES_PER_MS)
		return false;
	draft_avoid_worker(d, worker, LAG_AVOID_MS);
	return true;
}

/* A worker with a hung disk stays reachable. */
static bool feed_lags(struct draft *d, unsigned i)
{
	struct draft_feed *f = &d->feeds[i];
	/* The first call reads the base. */
	const bool whole_file =
		f->acked == d->s.before_draft || f->sync_sent > f->synced;
	unsigned idle = 0;

	for (unsigned k = 0; k < d->s.place.n_workers; k++)
		idle += !d->feeds[k].calls;
	if (idle < d->s.durable)
		return false;
	if (!f->behind_ms)
		f->behind_ms = loop_now_ms(d->client->loop);
	return note_lag(d, d->s.place.workers[i], f->behind_ms,
			whole_file ? d->s.length : 0);
}

static bool copy_lags(struct draft *d)
{
	return !d->moving && d->s.place.n_workers >= d->s.durable &&
	       note_lag(d, d->copy_target, d->copy_began_ms, d->s.length);
}

static void on_watch(struct timer *t)
{
	struct draft *d = container_of(t, struct draft, watch);

	if (d->copy_target &&
	    (!draft_worker_is_up(d, d->copy_target) || copy_lags(d)))
		draft_drop_copy_target(d);
	for (unsigned i = 0; i < d->s.place.n_workers; i++)
		if (d->feeds[i].calls &&
		    (!draft_worker_is_up(d, d->s.place.workers[i]) ||
		     feed_lags(d, i)) &&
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

	if (!d->workerless_ms) {
		d->workerless_ms = now_ms;
		d->hurried = false;
	}
	if (c->stopped) {
		draft_fail(d, err_set(&d->err, -ECANCELED,
				      "the client was closed"));
	} else if (now_ms - d->workerless_ms >= c->o.wait_ms &&
		   (d->hurried ||
		    !cluster_awaits_leader(c, d->workerless_ms))) {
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

	while ((worker = draft_next_replica(d)))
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
	while (!p->draft) {
		secret_random(&p->draft, sizeof(p->draft));
		p->draft = draft_id_from(p->draft, d->s.is_scratch);
	}
	draft_save(d);
}
