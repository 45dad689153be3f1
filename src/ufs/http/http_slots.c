/*
 * Counts the HTTP requests in flight to a storage, and enforces the adaptive
 * concurrency limit.
 */
#include "ufs/http/http_slots.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "base/limit.h"
#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "runtime/system/clock.h"
#include "runtime/system/rlimits.h"
#include "runtime/threads/background.h"
#include "ufs/http/http_sockets.h"
#include "ufs/ufs.h"

#define LOG_MODULE "ufs"
#include "runtime/report/log.h"

enum {
	START_IN_FLIGHT = 64,
	LOG_EVERY_MS = 10000,
	/* In two of so many paced turns, read-ahead does not give way. */
	UNAWAITED_EVERY = 64,
	/* So often, a blocked queue is searched for a read that is awaited. */
	SEARCH_EVERY_MS = 50,
	/* A longer time without a refusal ends a period of throttling. */
	THROTTLING_GAP_MS = 6000,
	PACED_GAP_MS = 30000,
};

struct http_slots {
	struct mutex mutex; /* protects all that follows */
	unsigned users;
	struct list alertable; /* of users */
	struct limit limit;
	struct backlog backlog;
	struct outage outage;
	struct list queue; /* of requests that wait for a slot */
	unsigned taken;
	unsigned awaited;     /* of those, by requests with slot.awaited */
	uint64_t search_ms;   /* Until then, the queue is not searched again. */
	bool excess_failed;   /* in the request that ended last */
	uint64_t max_sockets; /* of the process, for the limit to grow */
	unsigned first;       /* limit until the host name is resolved */
	bool answered; /* a response has arrived, so the name is resolved */
	char *name;    /* of the storage */
	/* The latest time of any user.  The clock of a busy loop lags. */
	uint64_t now_ms;
	uint64_t logged_ms;

	bool may_pace, has_system_clock;
	struct pace pace;
	unsigned turn;           /* counts paced requests */
	_Atomic uint64_t served; /* may be read without the mutex */
	/* The last refusal that followed a served request, and `served` then.
	 */
	uint64_t throttled_ms, throttled_served;
	struct ufs_throttling *throttling; /* or NULL */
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
	list_init(&s->alertable);
	s->first = c->first_in_flight ? c->first_in_flight : max;
	s->name = mem_str(c->name ? c->name : "");
	s->may_pace = c->min_in_flight == 1;
	s->has_system_clock = !c->wall_clock_ms;
	pace_set_clock(&s->pace, loop_clock_us(c->loop) / 1000,
		       c->wall_clock_ms);
	s->throttling = c->throttling;
	s->max_sockets = rlimits_descriptors() / 2;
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
	list_init(&u->paced.link);
	mutex_lock(&s->mutex);
	s->users++;
	list_push_back(&s->alertable, &u->link);
	mutex_unlock(&s->mutex);
}

void http_slots_stop_alerts(struct http_slots_user *u)
{
	mutex_lock(&u->slots->mutex);
	list_remove(&u->link);
	mutex_unlock(&u->slots->mutex);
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

	loop_timer_stop(&u->paced);
	mutex_lock(&s->mutex);
	assert(list_empty(&u->granted) && !u->waking);
	list_remove(&u->link);
	last = --s->users == 0;
	mutex_unlock(&s->mutex);
	if (!last)
		return;
	assert(s->taken == 0 && s->awaited == 0 && list_empty(&s->queue));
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
	if (http_is_awaited_read(r) &&
	    (queued->upload || (queued->awaited && !*queued->awaited)))
		return queued->slot.overtaken++ < BACKGROUND_OVERTAKEN_MAX;
	if (r->background == queued->background)
		return !r->suspect && r->began_us &&
		       r->began_us < queued->began_us;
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
	if (http_is_awaited_read(r))
		s->search_ms = 0;
	mutex_unlock(&s->mutex);
}

void http_slots_withdraw(struct http_slots_user *u, struct http_req *r)
{
	mutex_lock(&u->slots->mutex);
	list_remove(&r->link);
	u->slots->taken -= r->slot.granted;
	u->slots->awaited -= r->slot.awaited;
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

static void wake_locked(struct http_slots_user *u)
{
	if (u->waking)
		return;
	u->waking = true;
	loop_post(u->loop, &u->wake, on_wake);
}

void http_slots_alert(struct http_slots_user *u)
{
	struct http_slots *s = u->slots;

	mutex_lock(&s->mutex);
	for (struct list *l = s->alertable.next; l != &s->alertable;
	     l = l->next)
		if (l != &u->link)
			wake_locked(
				list_entry(l, struct http_slots_user, link));
	mutex_unlock(&s->mutex);
}

static void on_paced(struct timer *t)
{
	struct http_slots_user *u =
		container_of(t, struct http_slots_user, paced);

	u->ready(u);
}

/* The lowest rank goes first.  Suspects give way in every second turn, so keys
 * that are always refused cannot take all turns. */
static unsigned paced_rank(const struct http_slots *s, const struct http_req *r)
{
	const bool awaited = r->awaited ? *r->awaited : !r->background;

	if (r->suspect && s->turn % 2 == 0)
		return awaited && s->turn % UNAWAITED_EVERY ? 2 : 4;
	if (!awaited && s->turn % UNAWAITED_EVERY > 1)
		return 3;
	return !r->urgent;
}

/* A program may begin to wait at any time, so the queue cannot be kept in this
 * order. */
static struct http_req *choose_paced_locked(struct http_slots *s)
{
	struct http_req *best =
		list_entry(s->queue.next, struct http_req, link);
	unsigned best_rank = paced_rank(s, best);

	for (struct list *l = best->link.next; l != &s->queue; l = l->next) {
		struct http_req *r = list_entry(l, struct http_req, link);
		const unsigned rank = paced_rank(s, r);

		if (rank < best_rank ||
		    (rank == best_rank && r->began_us < best->began_us)) {
			best = r;
			best_rank = rank;
		}
	}
	s->turn++;
	return best;
}

/* Returns the first queued read that a program waits for, or NULL.  Nobody
 * reports that a program has begun to wait, so the search is repeated. */
static struct http_req *search_awaited_locked(struct http_slots *s)
{
	if (s->now_ms < s->search_ms)
		return NULL;
	for (struct list *l = s->queue.next; l != &s->queue; l = l->next)
		if (http_is_awaited_read(list_entry(l, struct http_req, link)))
			return list_entry(l, struct http_req, link);
	s->search_ms = s->now_ms + SEARCH_EVERY_MS;
	return NULL;
}

static void grant_later(struct http_slots_user *u, uint64_t delay_ms)
{
	loop_timer_stop(&u->paced);
	loop_timer_start(u->loop, &u->paced, delay_ms, on_paced);
}

static void grant_locked(struct http_slots *s, struct http_slots_user *caller)
{
	const unsigned room = backlog_max_requests(&s->backlog, s->now_ms);
	const unsigned limit = MAX(MIN(s->limit.now, room), s->limit.min);
	const unsigned bound = MAX(MIN(s->limit.max, room), s->limit.min);
	struct http_slots_user *u;
	struct http_req *r;
	uint64_t delay_ms;

	while (!list_empty(&s->queue) &&
	       s->taken < (s->awaited || s->excess_failed ? limit : bound)) {
		delay_ms = pace_delay_ms(&s->pace, s->now_ms);
		if (delay_ms) {
			grant_later(caller, delay_ms);
			return;
		}
		if (s->taken >= limit)
			r = search_awaited_locked(s);
		else if (s->pace.rate || room < s->limit.now)
			r = choose_paced_locked(s);
		else
			r = list_entry(s->queue.next, struct http_req, link);
		if (!r) {
			grant_later(caller, s->search_ms - s->now_ms);
			return;
		}
		if (s->taken >= s->first && !s->answered && r->slot.by_name)
			return;
		pace_note_sent(&s->pace, s->now_ms);
		r->slot.paced = s->pace.rate > 0;
		u = r->slot.user;
		r->slot.excess = s->taken >= limit;
		s->taken++;
		r->slot.granted = true;
		r->slot.awaited = http_is_awaited_read(r);
		s->awaited += r->slot.awaited;
		list_remove(&r->link);
		list_push_back(&u->granted, &r->link);
		if (u != caller)
			wake_locked(u);
	}
}

struct http_req *http_slots_next(struct http_slots_user *u)
{
	struct list *link;

	mutex_lock(&u->slots->mutex);
	u->slots->now_ms = MAX(u->slots->now_ms, loop_now_ms(u->loop));
	grant_locked(u->slots, u);
	if (!list_empty(&u->slots->queue))
		pace_note_held(&u->slots->pace);
	link = list_pop_front(&u->granted);
	mutex_unlock(&u->slots->mutex);
	return link ? list_entry(link, struct http_req, link) : NULL;
}

/* ---- adapting the limit ---- */

static enum limit_change adapt_locked(struct http_slots *s,
				      const struct http_outcome *o)
{
	const bool held = !list_empty(&s->queue);
	const unsigned before = s->limit.now;
	enum limit_change change;

	if (!adapts(&s->limit) || o->what == HTTP_INCONCLUSIVE)
		return LIMIT_SAME;
	if (o->what == HTTP_THROTTLED && (s->pace.rate || o->suspect))
		return LIMIT_SAME;
	if (o->what == HTTP_REFUSED || o->what == HTTP_THROTTLED)
		return limit_refused(&s->limit, s->now_ms, o->sent_ms);
	if (o->what == HTTP_WRITTEN)
		change = limit_written(&s->limit, held);
	else
		change = limit_answered(&s->limit, s->now_ms, o->sent_ms,
					o->wait_us, held);
	if (change != LIMIT_MORE || http_sockets_count() < s->max_sockets)
		return change;
	s->limit.now = before;
	return LIMIT_SAME;
}

/* Throttling lasts from one refusal to the next, if a request was served in
 * between, and for as long as a driver holds requests back. */
static void time_throttling_locked(struct http_slots *s)
{
	const uint64_t gap_ms = s->now_ms - s->throttled_ms;

	if (!s->throttling)
		return;
	if (s->throttled_ms &&
	    gap_ms <= (s->pace.rate ? PACED_GAP_MS : THROTTLING_GAP_MS))
		metric_add(METRIC_ufs_throttled_us, gap_ms * 1000);
	else
		s->throttling->began_ms = s->now_ms;
	s->throttling->last_ms = s->throttled_ms = s->now_ms;
	s->throttled_served = s->served;
}

void http_slots_note_hold(struct http_slots_user *u)
{
	mutex_lock(&u->slots->mutex);
	u->slots->now_ms = MAX(u->slots->now_ms, loop_now_ms(u->loop));
	time_throttling_locked(u->slots);
	mutex_unlock(&u->slots->mutex);
}

struct backlog *http_slots_lock_backlog(struct http_slots_user *u)
{
	mutex_lock(&u->slots->mutex);
	return &u->slots->backlog;
}

void http_slots_unlock_backlog(struct http_slots_user *u)
{
	mutex_unlock(&u->slots->mutex);
}

struct outage *http_slots_lock_outage(struct http_slots_user *u)
{
	mutex_lock(&u->slots->mutex);
	return &u->slots->outage;
}

void http_slots_unlock_outage(struct http_slots_user *u)
{
	mutex_unlock(&u->slots->mutex);
}

uint64_t http_slots_served(struct http_slots_user *u)
{
	return u->slots->served;
}

bool http_slots_are_paced(struct http_slots_user *u)
{
	bool paced;

	mutex_lock(&u->slots->mutex);
	paced = u->slots->pace.rate > 0;
	mutex_unlock(&u->slots->mutex);
	return paced;
}

void http_slots_release(struct http_slots_user *u, const struct http_req *r,
			const struct http_outcome *o)
{
	const uint64_t now_ms = loop_now_ms(u->loop);
	const bool refused = o->for_pace == PACE_REFUSED;
	struct http_slots *s = u->slots;
	enum limit_change change;
	unsigned before, after;
	bool logs;

	mutex_lock(&s->mutex);
	s->taken--;
	s->awaited -= r->slot.awaited;
	s->excess_failed =
		r->slot.excess && (refused || o->for_pace == PACE_FAILED);
	s->answered |= o->answered;
	if (s->now_ms < now_ms)
		s->now_ms = now_ms;
	if (o->for_pace == PACE_SERVED)
		outage_note_data(&s->outage, now_ms);
	if (r->upload && (o->for_pace == PACE_FAILED ||
			  (o->for_pace == PACE_SERVED && !r->probe)))
		outage_note_upload(&s->outage, o->for_pace == PACE_FAILED,
				   o->sent_ms, now_ms);
	s->served += o->for_pace == PACE_SERVED && !r->probe;
	if (o->what == HTTP_THROTTLED && s->served != s->throttled_served)
		time_throttling_locked(s);
	/* The clock may have been set since the storage was opened. */
	if (refused && s->has_system_clock)
		pace_set_clock(&s->pace, loop_clock_us(u->loop) / 1000,
			       clock_wall_ms());
	if (s->may_pace)
		pace_note_outcome(&s->pace, s->now_ms, o->sent_ms,
				  r->probe ? PACE_CHECK : PACE_WORK,
				  o->for_pace);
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
