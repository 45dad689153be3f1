/*
 * Counts the HTTP requests in flight to a storage, and enforces the adaptive
 * concurrency limit.
 */
#include "ufs/http/http_slots.h"

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/background.h"
#include "runtime/metrics.h"
#include "ufs/http/limit.h"

#define LOG_MODULE "ufs"
#include "runtime/log.h"

enum {
	START_IN_FLIGHT = 64,
	LOG_EVERY_MS = 10000,
};

struct http_slots {
	struct mutex mutex; /* protects all that follows */
	unsigned users;
	struct limit limit;
	struct list queue; /* of requests that wait for a slot */
	unsigned taken;
	unsigned first; /* limit until the host name is resolved */
	bool answered;  /* a response has arrived, so the name is resolved */
	char *name;     /* of the storage */
	/* The latest time of any user.  The clock of a busy loop lags. */
	uint64_t now_ms;
	uint64_t logged_ms;
};

static bool adapts(const struct limit *l)
{
	return l->min < l->max;
}

static struct http_slots *slots_new(const struct http_config *c)
{
	struct http_slots *s = mem_alloc(sizeof(*s));
	unsigned max = c->max_in_flight;
	unsigned min = c->min_in_flight ? c->min_in_flight : max;

	mutex_init(&s->mutex);
	list_init(&s->queue);
	s->first = c->first_in_flight ? c->first_in_flight : max;
	s->name = mem_str(c->name ? c->name : "");
	limit_init(&s->limit, min,
		   min > START_IN_FLIGHT ? min : START_IN_FLIGHT, max);
	if (adapts(&s->limit))
		metric_add(METRIC_ufs_limit, s->limit.now);
	return s;
}

void http_slots_join(struct http_slots_user *u, const struct http_config *c,
		     void (*ready)(struct http_slots_user *u))
{
	struct http_slots *s = c->slots ? *c->slots : NULL;

	if (!s) {
		s = slots_new(c);
		if (c->slots)
			*c->slots = s;
	}
	*u = (struct http_slots_user){ .slots = s,
				       .loop = c->loop,
				       .ready = ready };
	list_init(&u->granted);
	mutex_lock(&s->mutex);
	s->users++;
	mutex_unlock(&s->mutex);
}

bool http_slots_is_waking(struct http_slots_user *u)
{
	bool waking;

	mutex_lock(&u->slots->mutex);
	waking = u->waking;
	mutex_unlock(&u->slots->mutex);
	return waking;
}

void http_slots_leave(struct http_slots_user *u)
{
	struct http_slots *s = u->slots;
	bool last;

	mutex_lock(&s->mutex);
	assert(list_empty(&u->granted) && !u->waking);
	last = --s->users == 0;
	mutex_unlock(&s->mutex);
	if (!last)
		return;
	assert(s->taken == 0 && list_empty(&s->queue));
	if (adapts(&s->limit))
		metric_add(METRIC_ufs_limit, -(uint64_t)s->limit.now);
	mutex_close(&s->mutex);
	free(s->name);
	free(s);
}

/* ---- the queue ---- */

/* Returns whether `r` goes before the queued request, and counts that. */
static bool queue_overtake(const struct http_req *r, struct http_req *queued)
{
	if (r->urgent || queued->urgent)
		return !queued->urgent;
	return !r->background && queued->background &&
	       queued->slot.overtaken++ < BACKGROUND_OVERTAKEN_MAX;
}

void http_slots_queue(struct http_slots_user *u, struct http_req *r,
		      bool by_name)
{
	struct http_slots *s = u->slots;
	struct list *before = &s->queue;

	r->slot = (struct http_slot_wait){ .user = u, .by_name = by_name };
	mutex_lock(&s->mutex);
	while (before->prev != &s->queue &&
	       queue_overtake(r,
			      list_entry(before->prev, struct http_req, link)))
		before = before->prev;
	list_push_back(before, &r->link);
	mutex_unlock(&s->mutex);
}

void http_slots_withdraw(struct http_slots_user *u, struct http_req *r)
{
	mutex_lock(&u->slots->mutex);
	list_remove(&r->link);
	u->slots->taken -= r->slot.granted;
	mutex_unlock(&u->slots->mutex);
}

static void on_wake(struct task *t)
{
	struct http_slots_user *u =
		container_of(t, struct http_slots_user, wake);

	mutex_lock(&u->slots->mutex);
	u->waking = false;
	mutex_unlock(&u->slots->mutex);
	u->ready(u);
}

static void grant_locked(struct http_slots *s,
			 const struct http_slots_user *caller)
{
	struct http_slots_user *u;
	struct http_req *r;

	while (!list_empty(&s->queue) && s->taken < s->limit.now) {
		r = list_entry(s->queue.next, struct http_req, link);
		if (s->taken >= s->first && !s->answered && r->slot.by_name)
			return;
		u = r->slot.user;
		s->taken++;
		r->slot.granted = true;
		list_remove(&r->link);
		list_push_back(&u->granted, &r->link);
		if (u != caller && !u->waking) {
			u->waking = true;
			loop_post(u->loop, &u->wake, on_wake);
		}
	}
}

struct http_req *http_slots_next(struct http_slots_user *u)
{
	struct list *link;

	mutex_lock(&u->slots->mutex);
	grant_locked(u->slots, u);
	link = list_pop_front(&u->granted);
	mutex_unlock(&u->slots->mutex);
	return link ? list_entry(link, struct http_req, link) : NULL;
}

/* ---- adapting the limit ---- */

static enum limit_change adapt_locked(struct http_slots *s,
				      const struct http_outcome *o)
{
	const bool held = !list_empty(&s->queue);

	if (!adapts(&s->limit) || o->what == HTTP_INCONCLUSIVE)
		return LIMIT_SAME;
	if (o->what == HTTP_REFUSED)
		return limit_refused(&s->limit, s->now_ms, o->sent_ms);
	if (o->what == HTTP_WRITTEN)
		return limit_written(&s->limit, held);
	return limit_answered(&s->limit, s->now_ms, o->sent_ms, o->wait_us,
			      held);
}

void http_slots_release(struct http_slots_user *u, const struct http_outcome *o)
{
	const uint64_t now_ms = loop_now_ms(u->loop);
	struct http_slots *s = u->slots;
	enum limit_change change;
	unsigned before, after;
	bool logs;

	mutex_lock(&s->mutex);
	s->taken--;
	s->answered |= o->answered;
	if (s->now_ms < now_ms)
		s->now_ms = now_ms;
	before = s->limit.now;
	change = adapt_locked(s, o);
	after = s->limit.now;
	logs = after < before &&
	       (!s->logged_ms || s->now_ms - s->logged_ms >= LOG_EVERY_MS);
	if (logs)
		s->logged_ms = s->now_ms;
	mutex_unlock(&s->mutex);

	if (after != before)
		metric_add(METRIC_ufs_limit, (uint64_t)after - before);
	if (after < before)
		metric_add(change == LIMIT_SLOW ? METRIC_ufs_lowered_slow
						: METRIC_ufs_lowered_refused,
			   1);
	if (logs)
		log_info("reducing concurrent requests to the storage",
			 "storage=%s reason=%s limit=%u", s->name,
			 change == LIMIT_SLOW ? "slow" : "refused", after);
}
