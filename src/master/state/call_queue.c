/* Implements call_queue.h. */
#include "master/state/call_queue.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

/* For each kind in each loop iteration, plus at most one call. */
#define SLICE_US 5000

struct queued_call {
	struct list link;
	struct rpc_call *call;
	const void *req;
	rpc_handler handler;
};

/* The waiting calls of one kind and one connection.  It is never empty. */
struct connection_calls {
	struct list link;
	uint64_t connection;
	struct list calls;
};

/* Calls whose order matters are of one kind: all calls for locks, and the
 * reports that a worker's next heartbeat vouches for. */
static enum call_kind call_kind_of(const struct rpc_call *call)
{
	switch (rpc_call_method(call)->number) {
	case MASTER_CALL_renew:
	case MASTER_CALL_renew_locks:
	case MASTER_CALL_set_locks:
	case MASTER_CALL_test_lock:
	case MASTER_CALL_register_worker:
	case MASTER_CALL_heartbeat:
	case MASTER_CALL_holds:
	case MASTER_CALL_announce_readers:
	case MASTER_CALL_announce_face:
	case MASTER_CALL_permit:
		return CALLS_LIVENESS;
	case MASTER_CALL_list:
	case MASTER_CALL_share_page:
	case MASTER_CALL_scan:
		return CALLS_LISTING;
	default:
		return CALLS_ORDINARY;
	}
}

/* Dispatches a call of the connection whose turn it is.  That may flush the
 * queue. */
static void call_queue_run_one(struct call_queue *q, struct kind_queue *k)
{
	struct connection_calls *c = list_entry(list_pop_front(&k->turns),
						struct connection_calls, link);
	struct queued_call *next;

	assert(!list_empty(&c->calls));
	next = list_entry(list_pop_front(&c->calls), struct queued_call, link);
	if (list_empty(&c->calls)) {
		map_remove(&k->by_connection, c->connection);
		free(c);
	} else {
		list_push_back(&k->turns, &c->link);
	}
	if (list_empty(&k->turns)) {
		map_close(&k->by_connection);
		map_init(&k->by_connection);
	}
	if (rpc_call_is_abandoned(next->call))
		rpc_fail_err(next->call, -ECANCELED, NULL);
	else
		q->dispatch(q->owner, next->call, next->req, next->handler);
	free(next);
}

static void call_queue_on_slice(struct timer *t);

static void call_queue_schedule(struct call_queue *q)
{
	for (unsigned i = 0; i < CALL_KINDS; i++)
		if (!list_empty(&q->kinds[i].turns) &&
		    list_empty(&q->slice.link))
			loop_timer_start(q->loop, &q->slice, 0,
					 call_queue_on_slice);
}

static void call_queue_on_slice(struct timer *t)
{
	struct call_queue *q = container_of(t, struct call_queue, slice);

	for (unsigned i = 0; i < CALL_KINDS; i++) {
		const uint64_t end_us = loop_clock_us(q->loop) + SLICE_US;

		while (!list_empty(&q->kinds[i].turns)) {
			call_queue_run_one(q, &q->kinds[i]);
			if (loop_clock_us(q->loop) >= end_us)
				break;
		}
	}
	call_queue_schedule(q);
}

void call_queue_init(struct call_queue *q)
{
	for (unsigned i = 0; i < CALL_KINDS; i++) {
		list_init(&q->kinds[i].turns);
		map_init(&q->kinds[i].by_connection);
	}
	list_init(&q->slice.link);
}

void call_queue_add(struct call_queue *q, struct rpc_call *call,
		    const void *req, rpc_handler handler)
{
	const uint64_t connection = rpc_session_number(rpc_call_session(call));
	struct kind_queue *k = &q->kinds[call_kind_of(call)];
	struct connection_calls *c;
	struct queued_call *queued;

	/* The loop's cached time is that of the start of this iteration. */
	if (list_empty(&k->turns) &&
	    loop_clock_us(q->loop) < loop_now_ms(q->loop) * 1000 + SLICE_US) {
		q->dispatch(q->owner, call, req, handler);
		return;
	}
	c = map_get(&k->by_connection, connection);
	if (!c) {
		c = mem_alloc(sizeof(*c));
		c->connection = connection;
		list_init(&c->calls);
		list_push_back(&k->turns, &c->link);
		map_put(&k->by_connection, connection, c);
	}
	queued = mem_alloc(sizeof(*queued));
	queued->call = call;
	queued->req = req;
	queued->handler = handler;
	list_push_back(&c->calls, &queued->link);
	call_queue_schedule(q);
}

void call_queue_flush(struct call_queue *q)
{
	for (unsigned i = 0; i < CALL_KINDS; i++)
		while (!list_empty(&q->kinds[i].turns))
			call_queue_run_one(q, &q->kinds[i]);
	loop_timer_stop(&q->slice);
}
