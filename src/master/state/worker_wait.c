/*
 * Delays calls until the workers have registered with a new leader and sent
 * their block reports (worker_wait.h).
 */
#include "master/state/worker_wait.h"

#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/cluster/worker_ids.h"
#include "master/state/term.h"
#include "runtime/loop/timeout.h"

#define TIMEOUT_MS timeout_scaled(3000) /* three heartbeats */
#define QUIET_MS   500
#define FETCH_MS   timeout_scaled(1000)

struct delayed_call {
	struct list link;
	struct rpc_call *call;
	const void *request;
	rpc_handler handler;
};

static void delay_call(struct list *queue, struct rpc_call *call,
		       const void *request, rpc_handler handler)
{
	struct delayed_call *d = mem_alloc(sizeof(*d));

	d->call = call;
	d->request = request;
	d->handler = handler;
	list_push_back(queue, &d->link);
}

static void resume_calls(struct term *t, struct list *queue)
{
	struct delayed_call *d;
	struct list *link;

	while ((link = list_pop_front(queue))) {
		d = list_entry(link, struct delayed_call, link);
		if (t->state != TERM_SERVES) /* workers may still be missing */
			rpc_fail(d->call, ERR_NOT_LEADER, "%s",
				 err_text(ERR_NOT_LEADER));
		else
			d->handler(t, d->call, d->request);
		free(d);
	}
}

static bool in_progress(const struct worker_wait *w)
{
	return !list_empty(&w->timeout.timer.link);
}

static void end_registration(struct term *t)
{
	if (t->state == TERM_SERVES)
		workers_give_up_missing(&t->workers);
	t->worker_wait.registering = false;
	durable_schedule_scan(&t->retention.durable, 0);
	replicator_workers_changed(&t->replicator);
	resume_calls(t, &t->worker_wait.calls);
}

static void on_timeout(struct timer *timer)
{
	struct term *t =
		container_of(timer, struct term, worker_wait.timeout.timer);
	const uint64_t now_ms = loop_now_ms(t->o.loop);

	/* In a large cluster, workers may still be queueing to connect.  Each
	 * that came after the wait would be a change for everyone. */
	if (t->worker_wait.registering &&
	    now_ms < t->worker_wait.registered_ms + QUIET_MS &&
	    now_ms < t->began_ms + WORKERS_DEAD_MS)
		loop_timer_start(t->o.loop, timer, QUIET_MS, on_timeout);
	else
		worker_wait_end(t);
}

void worker_wait_init(struct worker_wait *w)
{
	list_init(&w->timeout.timer.link);
	list_init(&w->calls);
	list_init(&w->commands);
}

void worker_wait_begin(struct term *t)
{
	struct worker_wait *w = &t->worker_wait;
	struct namespace_totals totals;

	namespace_totals(journal_namespace(t->o.journal), &totals);
	w->known = totals.workers;
	w->next = 1;
	w->registering = totals.workers > 0;
	if (w->registering)
		awake_timer_start(&w->timeout, t->workers.o.clock, TIMEOUT_MS,
				  on_timeout);
	else if (term_may_list_unasked(t))
		jobs_resume(&t->jobs);
}

void worker_wait_end(struct term *t)
{
	loop_timer_stop(&t->worker_wait.timeout.timer);
	end_registration(t);
	if (t->state == TERM_SERVES && term_may_list_unasked(t))
		jobs_resume(&t->jobs);
	resume_calls(t, &t->worker_wait.commands);
}

static bool is_awaited(const struct term *t, uint32_t id)
{
	const struct worker_wait *w = &t->worker_wait;
	const struct worker_entry *e = worker_table_get(&t->workers.table, id);

	if (workers_get(&t->workers, id) ||
	    worker_id_is_forgotten(journal_namespace(t->o.journal), id))
		return false;
	if (!w->has_heartbeat || w->inherited_epoch < w->newest_epoch)
		return true;
	if (e)
		return e->info.live;
	return id > w->inherited_last_id &&
	       !namespace_worker_retired(journal_namespace(t->o.journal), id);
}

static void check_registration(struct term *t)
{
	struct worker_wait *w = &t->worker_wait;

	if (!w->registering)
		return;
	while (w->next <= w->known && !is_awaited(t, w->next))
		w->next++;
	if (w->next > w->known ||
	    (t->o.most_workers && t->workers.n_live >= t->o.most_workers))
		end_registration(t);
}

static void check_stages(struct term *t)
{
	check_registration(t);
	if (in_progress(&t->worker_wait) && !t->worker_wait.registering &&
	    workers_have_reported(&t->workers))
		worker_wait_end(t);
}

static void on_previous_set(struct rpc_pending *p, int code, const void *reply);

static void fetch_previous_set(struct term *t)
{
	struct worker_wait *w = &t->worker_wait;
	struct known_worker *k = workers_get(&t->workers, w->source);
	const struct known_set_request whole = { 0 };

	if (w->fetching || w->inherited_epoch >= w->newest_epoch || !k ||
	    !k->live)
		return;
	w->source = 0;
	w->fetching = true;
	w->fetch = (struct rpc_pending){
		.deadline_ms = loop_now_ms(t->o.loop) + FETCH_MS,
		.fd = -1,
	};
	rpc_call(peer_rpc(&k->peer), RPC_WORKER_METHOD(known_set), &w->fetch,
		 &whole, on_previous_set);
}

/* After a failure, the next worker with that epoch is asked. */
static void on_previous_set(struct rpc_pending *p, int code, const void *reply)
{
	struct term *t = container_of(p, struct term, worker_wait.fetch);
	struct worker_wait *w = &t->worker_wait;
	const struct known_set_reply *set = reply;

	w->fetching = false;
	if (!w->registering)
		return;
	if (!code && set->epoch > w->inherited_epoch) {
		workers_inherit(&t->workers, &KNOWN_SET_AS(workers_reply, set));
		w->inherited_epoch = set->epoch;
		w->inherited_last_id = set->last_id;
		w->next = 1;
	}
	fetch_previous_set(t);
	check_stages(t);
}

void worker_wait_on_register(struct term *t)
{
	t->worker_wait.registered_ms = loop_now_ms(t->o.loop);
	check_registration(t);
}

void worker_wait_on_heartbeat(struct term *t, uint32_t worker, uint64_t epoch)
{
	struct worker_wait *w = &t->worker_wait;

	/* A worker that is new to the journal may have another cluster's set.
	 */
	if (w->registering && worker <= w->known) {
		if (workers_is_earlier_term(&t->workers, epoch) &&
		    epoch >= w->newest_epoch) {
			if (epoch > w->newest_epoch)
				w->next = 1;
			w->newest_epoch = epoch;
			w->source = worker;
			fetch_previous_set(t);
		}
		w->has_heartbeat = true;
	}
	check_stages(t);
}

bool wait_for_workers(struct term *t, struct rpc_call *call,
		      const void *request, rpc_handler handler)
{
	if (!t->worker_wait.registering)
		return false;
	delay_call(&t->worker_wait.calls, call, request, handler);
	return true;
}

bool wait_for_reports(struct term *t, struct rpc_call *call,
		      const void *request, rpc_handler handler)
{
	if (!in_progress(&t->worker_wait))
		return false;
	delay_call(&t->worker_wait.commands, call, request, handler);
	return true;
}
