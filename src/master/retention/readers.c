/*
 * Polls workers for the readers of file versions (readers.h).
 *
 * Each worker has at most one `readers` call in flight, and versions are
 * batched meanwhile.  So a silent worker delays only the versions that it is
 * asked about.  A call without a reply marks its polls as failed.
 */
#include "master/retention/readers.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"

enum {
	POLL_TIMEOUT_MS = 1000,
	IDS_PER_CALL = 10000,
	QUESTIONS_MAX = 1 << 21, /* 8 bytes each */
	HOLDERS_MAX = 64,

	/* A worker knows of a reader for up to this long after it has last
	 * announced it, or after the set has changed. */
	KNOWN_MS = ANNOUNCE_MS + READERS_MS,
	SILENT_MS = 2 * WORKERS_HEARTBEAT_MS, /* makes a worker unsettled */
	REPORT_MS = 4000, /* in this time, every running client reports */
	DIVIDE_MS = 250,  /* how long the division of the workers is reused */
	ANNOUNCED_MAX = 1 << 20, /* versions */
};

struct polled_worker {
	struct readers *r;
	struct known_worker *known;

	/* Its state at the last change of the set. */
	bool live;
	uint64_t weight, life;
	uint64_t settles_ms;
	/* Until then, the reports that it has lost are not repeated yet. */
	uint64_t blind_until_ms;
	/* The process with `announcer_life` makes announcements. */
	bool announces;
	uint64_t announcer_life;

	/* The versions to ask about.  The first `n_sent` are in flight. */
	uint64_t *ids;
	size_t n, capacity, n_sent;
	struct timer send;
	struct rpc_pending pending;
};

/* The workers that have announced a reader of one version. */
struct announcement {
	struct list link;
	uint64_t id, until_ms;
	struct worker_ids workers;
};

static uint64_t now_ms(const struct readers *r)
{
	return loop_now_ms(r->workers->o.loop);
}

static void worker_ids_append(struct worker_ids *s, uint32_t id)
{
	if (s->n == s->capacity) {
		s->capacity = s->capacity ? 2 * s->capacity : 2;
		s->at = mem_resize(s->at, s->capacity, sizeof(*s->at));
	}
	s->at[s->n++] = id;
}

static void worker_ids_add(struct worker_ids *s, uint32_t id)
{
	for (unsigned i = 0; i < s->n; i++)
		if (s->at[i] == id)
			return;
	worker_ids_append(s, id);
}

/* ---- settled and unsettled workers ---- */

static struct polled_worker *polled_worker_get(struct readers *r,
					       struct known_worker *k)
{
	struct polled_worker *w = map_get(&r->polled_workers, k->id);

	if (w)
		return w;
	w = mem_alloc(sizeof(*w));
	w->r = r;
	w->known = k;
	list_init(&w->send.link);
	map_put(&r->polled_workers, k->id, w);
	return w;
}

static void unsettle(struct polled_worker *w)
{
	w->settles_ms = now_ms(w->r) + KNOWN_MS;
	w->r->divided_ms = 0;
}

void readers_workers_changed(struct readers *r)
{
	struct known_worker *k;
	struct polled_worker *w;

	for (size_t i = 0; i < r->workers->n; i++) {
		k = r->workers->at[i];
		w = polled_worker_get(r, k);
		if (w->live == k->live && w->life == k->life &&
		    w->weight == workers_weight(k))
			continue;
		if (w->live && (!k->live || w->life != k->life))
			w->blind_until_ms = now_ms(r) + REPORT_MS;
		w->live = k->live;
		w->life = k->life;
		w->weight = workers_weight(k);
		unsettle(w);
	}
}

static bool is_settled(const struct polled_worker *w)
{
	const uint64_t now = now_ms(w->r);

	return w->announces && w->announcer_life == w->known->life &&
	       now >= w->settles_ms && now < w->known->seen_ms + SILENT_MS;
}

static void divide_workers(struct readers *r)
{
	const size_t n = r->workers->n;
	const struct polled_worker *w;
	struct placement_worker place;
	struct known_worker *k;

	if (r->divided_ms && now_ms(r) < r->divided_ms + DIVIDE_MS)
		return;
	r->divided_ms = now_ms(r);
	r->settled = mem_resize(r->settled, n + 1, sizeof(*r->settled));
	r->homes = mem_resize(r->homes, n + 1, sizeof(*r->homes));
	r->n_settled = r->n_homes = r->unsettled.n = 0;
	for (size_t i = 0; i < n; i++) {
		k = r->workers->at[i];
		w = polled_worker_get(r, k);
		place = (struct placement_worker){ .id = k->id,
						   .weight =
							   workers_weight(k) };
		if (k->live || now_ms(r) < w->blind_until_ms)
			r->homes[r->n_homes++] = place;
		if (k->live && is_settled(w))
			r->settled[r->n_settled++] = place;
		else if (k->live)
			worker_ids_append(&r->unsettled, k->id);
	}
}

/* ---- polls ---- */

static void on_send(struct timer *t);

static void schedule_call(struct polled_worker *w)
{
	if (w->n && !w->n_sent && !w->r->stopped && list_empty(&w->send.link))
		loop_timer_start(w->r->workers->o.loop, &w->send, 0, on_send);
}

static void poll_add_worker(struct readers *r, struct reader_poll *p,
			    uint32_t worker)
{
	struct polled_worker *w = map_get(&r->polled_workers, worker);

	/* One poll may name a worker for several reasons. */
	if (!w || !w->known->live ||
	    (w->n > w->n_sent && w->ids[w->n - 1] == p->id))
		return;
	if (w->n == w->capacity) {
		w->capacity = w->capacity ? 2 * w->capacity : 16;
		w->ids = mem_resize(w->ids, w->capacity, sizeof(*w->ids));
	}
	w->ids[w->n++] = p->id;
	p->unanswered++;
	r->questions++;
	schedule_call(w);
}

static void poll_add_workers(struct readers *r, struct reader_poll *p,
			     const struct worker_ids *workers)
{
	for (unsigned i = 0; i < workers->n; i++)
		poll_add_worker(r, p, workers->at[i]);
}

void readers_poll(struct readers *r, struct reader_poll *p)
{
	const struct announcement *a = map_get(&r->announced, p->id);
	const struct block_id first = { .file = p->id };
	const struct polled_worker *home;
	struct worker_set settled, all;

	divide_workers(r);
	settled =
		(struct worker_set){ .workers = r->settled, .n = r->n_settled };
	all = (struct worker_set){ .workers = r->homes, .n = r->n_homes };
	p->home = placement_home(&all, first);
	home = p->home ? map_get(&r->polled_workers, p->home) : NULL;
	p->failed = p->blind = !r->workers->n_live ||
			       (home && now_ms(r) < home->blind_until_ms);
	p->open = false;
	p->reported_ms = 0;
	poll_add_worker(r, p,
			all.n == settled.n ? p->home
					   : placement_home(&settled, first));
	poll_add_workers(r, p, &p->concerned);
	poll_add_workers(r, p, &r->unsettled);
	if (a && now_ms(r) < a->until_ms)
		poll_add_workers(r, p, &a->workers);
	for (unsigned i = 0; p->concerns_all && i < settled.n; i++)
		poll_add_worker(r, p, settled.workers[i].id);
	if (p->unanswered) {
		map_put(&r->polls, p->id, p);
		return;
	}
	r->polled(r, p);
}

static void take_reply(struct polled_worker *w,
		       const struct readers_reply *reply)
{
	const uint64_t now = now_ms(w->r);
	struct reader_poll *p;
	uint32_t age_ms;

	for (size_t i = 0; i < reply->ids.n && i < reply->named_ms.n; i++) {
		p = map_get(&w->r->polls, reply->ids.at[i]);
		if (!p)
			continue;
		p->open = true;
		worker_ids_add(&p->concerned, w->known->id);
		age_ms = reply->named_ms.at[i];
		if (age_ms != UINT32_MAX && p->reported_ms + age_ms < now)
			p->reported_ms = now - age_ms;
	}
}

/* Ends the first `n_sent` questions to the worker.  The callback of a poll may
 * append further ones. */
static void end_questions(struct polled_worker *w, bool failed)
{
	struct readers *r = w->r;
	/* Later, its clients have turned to another worker. */
	const bool blind = failed && now_ms(r) < w->known->seen_ms + READERS_MS;
	struct reader_poll *p;

	for (size_t i = 0; i < w->n_sent; i++) {
		p = map_get(&r->polls, w->ids[i]);
		p->failed |= failed;
		p->blind |= blind && p->home == w->known->id;
		r->questions--;
		if (--p->unanswered == 0)
			r->polled(r, map_remove(&r->polls, p->id));
	}
	w->n -= w->n_sent;
	memmove(w->ids, w->ids + w->n_sent, w->n * sizeof(*w->ids));
	w->n_sent = 0;
	schedule_call(w);
}

static void on_readers(struct rpc_pending *pending, int code, const void *reply)
{
	struct polled_worker *w =
		container_of(pending, struct polled_worker, pending);

	w->r->calls--;
	if (w->r->stopped)
		return;
	if (!pending->answered && code != -ETIMEDOUT)
		peer_unreached(&w->known->peer, pending, code);
	if (!code)
		take_reply(w, reply);
	end_questions(w, !pending->answered);
}

static void on_send(struct timer *t)
{
	struct polled_worker *w = container_of(t, struct polled_worker, send);
	struct readers_request req = { .ids.at = w->ids };

	w->n_sent = req.ids.n = w->n < IDS_PER_CALL ? w->n : IDS_PER_CALL;
	if (!w->known->live) {
		end_questions(w, true);
		return;
	}
	w->r->calls++;
	w->pending = (struct rpc_pending){
		.deadline_ms = now_ms(w->r) + timeout_scaled(POLL_TIMEOUT_MS),
		.fd = -1,
	};
	rpc_call(peer_rpc(&w->known->peer), RPC_WORKER_METHOD(readers),
		 &w->pending, &req, on_readers);
}

bool readers_are_busy(const struct readers *r)
{
	return r->questions >= QUESTIONS_MAX;
}

void reader_poll_init(struct reader_poll *p, const struct readers *r,
		      uint64_t id)
{
	uint32_t holders[HOLDERS_MAX];
	const unsigned n = holders_get(&r->workers->o.reports->holders, id,
				       holders, HOLDERS_MAX);

	*p = (struct reader_poll){ .id = id, .concerns_all = n == HOLDERS_MAX };
	for (unsigned i = 0; i < n; i++)
		worker_ids_append(&p->concerned, holders[i]);
}

void reader_poll_close(struct reader_poll *p)
{
	free(p->concerned.at);
}

/* ---- announcements ---- */

/* Frees up to `max` announcements that have expired by `at_ms`. */
static void expire_announcements(struct readers *r, uint64_t at_ms, size_t max)
{
	struct announcement *a;

	for (; max && !list_empty(&r->expiry); max--) {
		a = list_entry(r->expiry.next, struct announcement, link);
		if (a->until_ms > at_ms)
			return;
		list_remove(&a->link);
		map_remove(&r->announced, a->id);
		free(a->workers.at);
		free(a);
	}
}

static void take_announcement(struct polled_worker *w, uint64_t id)
{
	struct readers *r = w->r;
	struct announcement *a = map_get(&r->announced, id);
	struct reader_poll *p = map_get(&r->polls, id);

	if (p)
		poll_add_worker(r, p, w->known->id);
	if (!a && r->announced.used == ANNOUNCED_MAX) {
		unsettle(w);
		return;
	}
	if (a) {
		list_remove(&a->link);
	} else {
		a = mem_alloc(sizeof(*a));
		a->id = id;
		map_put(&r->announced, id, a);
	}
	a->until_ms = now_ms(r) + KNOWN_MS;
	list_push_back(&r->expiry, &a->link);
	worker_ids_add(&a->workers, w->known->id);
}

void readers_announced(struct readers *r,
		       const struct announce_readers_request *req)
{
	struct known_worker *k = workers_get(r->workers, req->worker);
	struct polled_worker *w;

	if (!k || r->stopped)
		return;
	w = polled_worker_get(r, k);
	w->announces = true;
	w->announcer_life = k->life;
	if (req->incomplete)
		unsettle(w);
	expire_announcements(r, now_ms(r), 2 * req->ids.n + 100);
	for (size_t i = 0; i < req->ids.n; i++)
		take_announcement(w, req->ids.at[i]);
}

/* ---- lifecycle ---- */

void readers_init(struct readers *r, struct workers *workers,
		  void (*polled)(struct readers *r, struct reader_poll *p))
{
	*r = (struct readers){ .workers = workers, .polled = polled };
	list_init(&r->expiry);
}

void readers_stop(struct readers *r)
{
	const struct map_slot *slot;
	size_t at = 0;

	r->stopped = true;
	while ((slot = map_next(&r->polled_workers, &at)))
		loop_timer_stop(&((struct polled_worker *)slot->value)->send);
}

bool readers_idle(const struct readers *r)
{
	return !r->calls;
}

void readers_close(struct readers *r)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&r->polled_workers, &at))) {
		free(((struct polled_worker *)slot->value)->ids);
		free(slot->value);
	}
	expire_announcements(r, UINT64_MAX, SIZE_MAX);
	map_close(&r->polled_workers);
	map_close(&r->polls);
	map_close(&r->announced);
	free(r->settled);
	free(r->homes);
	free(r->unsettled.at);
}
