/*
 * Delays calls until the workers have registered with a new leader and sent
 * their block reports (worker_wait.h).
 */
#include "master/state/worker_wait.h"

#include <stdlib.h>

#include "base/mem.h"
#include "master/state/term.h"

#define TIMEOUT_MS 3000 /* three heartbeats */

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
	return !list_empty(&w->timeout.link);
}

static void end_registration(struct term *t)
{
	t->worker_wait.registering = false;
	durable_schedule_scan(&t->retention.durable, 0);
	replicator_schedule_scan(&t->replicator, 0);
	resume_calls(t, &t->worker_wait.calls);
}

static void on_timeout(struct timer *timer)
{
	worker_wait_end(container_of(timer, struct term, worker_wait.timeout));
}

void worker_wait_init(struct worker_wait *w)
{
	list_init(&w->timeout.link);
	list_init(&w->calls);
	list_init(&w->commands);
}

void worker_wait_begin(struct term *t)
{
	struct worker_wait *w = &t->worker_wait;
	struct namespace_totals totals;

	namespace_totals(journal_namespace(t->o.journal), &totals);
	w->known = totals.workers;
	w->registering = totals.workers > 0;
	if (w->registering)
		loop_timer_start(t->o.loop, &w->timeout, TIMEOUT_MS,
				 on_timeout);
	else
		jobs_resume(&t->jobs);
}

void worker_wait_end(struct term *t)
{
	loop_timer_stop(&t->worker_wait.timeout);
	end_registration(t);
	if (t->state == TERM_SERVES)
		jobs_resume(&t->jobs);
	resume_calls(t, &t->worker_wait.commands);
}

void worker_wait_on_register(struct term *t)
{
	if (t->workers.n_live >= t->worker_wait.known)
		end_registration(t);
}

void worker_wait_on_heartbeat(struct term *t)
{
	if (in_progress(&t->worker_wait) && !t->worker_wait.registering &&
	    workers_have_reported(&t->workers))
		worker_wait_end(t);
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
