/*
 * Limits the calls that each storage has in flight.
 *
 * A storage has CALLS_PER_WORKER slots for each live worker.  Small operations
 * mostly wait for round trips, so they may use up to WINDOW_MAX slots however
 * few workers there are.  That *window* grows only while their calls take no
 * longer for it (base/limit.h).  Otherwise they would queue in the driver or in
 * a small server, where they delay reads and urgent uploads, and time out.
 *
 * A mount may also limit its requests.  A call counts as one, and that of a
 * tree as many (core/namespace/persist/width.h).
 *
 * Only a worker that has the draft uploads it, so the slots are not divided
 * evenly.  One worker may take up to LANE_CALLS of them.  Its further uploads
 * are *parked* in its *lane*, where they do not block the queues for other
 * workers.
 */

#include "master/persist/ops/call_limits.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "core/namespace/persist/width.h"
#include "master/metadata/own_options.h"
#include "master/persist/ops/op.h"

enum {
	CALLS_PER_WORKER = 64,
	WINDOW_MAX = 256,
	/* A quarter of the calls that a connection accepts, which leaves some
	 * for other mounts. */
	LANE_CALLS = 1024,
};

/* The calls of one storage to one worker. */
struct persist_lane {
	unsigned calls;
	struct list parked; /* operations */
	/* In the storage's `open_lanes`, if it may have parked operations and a
	 * free slot. */
	struct list link;
};

void slots_init(struct persist_slots *s)
{
	*s = (struct persist_slots){ 0 };
	limit_init(&s->window, CALLS_PER_WORKER, CALLS_PER_WORKER, WINDOW_MAX);
	list_init(&s->open_lanes);
}

void slots_configure(struct persist_slots *s, const struct namespace *ns,
		     uint32_t mount)
{
	s->configured = own_options_of(ns, mount).background_requests;
}

void slots_close(struct persist_slots *s)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&s->lanes, &at)))
		free(slot->value);
	map_close(&s->lanes);
}

static unsigned slots_window(const struct persist_slots *s,
			     unsigned live_workers)
{
	return MAX(s->window.now, CALLS_PER_WORKER * live_workers);
}

unsigned slots_limit(const struct persist_slots *s, unsigned live_workers)
{
	const unsigned limit = slots_window(s, live_workers);

	return s->configured && s->configured < limit ? s->configured : limit;
}

static unsigned slots_requests_of(const struct persist_slots *s,
				  const struct scheduled_op *op)
{
	return op->extent == EXTENT_TREE ? persist_width(s->configured) : 1;
}

bool slots_admit(struct persist_slots *s, const struct scheduled_op *op,
		 unsigned live_workers)
{
	if (op_ignores_limits(op))
		return true;
	if (s->configured &&
	    s->requests + slots_requests_of(s, op) > s->configured)
		return false;
	s->is_held = s->calls >= slots_window(s, live_workers);
	return !s->is_held && (op->extent == EXTENT_SMALL ||
			       s->long_calls < CALLS_PER_WORKER * live_workers);
}

void slots_adapt(struct persist_slots *s, uint64_t sent_ms, uint64_t now_ms,
		 bool failed)
{
	const uint64_t us = MIN((now_ms - sent_ms) * 1000, UINT32_MAX);

	if (failed)
		limit_refused(&s->window, now_ms, sent_ms);
	else
		limit_answered(&s->window, now_ms, sent_ms, (uint32_t)us,
			       s->is_held);
}

struct persist_slot slots_take(struct persist_slots *s,
			       const struct scheduled_op *op, uint32_t worker)
{
	const struct persist_slot slot = {
		.worker = worker,
		.requests = slots_requests_of(s, op),
		.is_long = op->extent != EXTENT_SMALL,
	};
	struct persist_lane *lane = map_get(&s->lanes, worker);

	if (!lane) {
		lane = mem_alloc(sizeof(*lane));
		list_init(&lane->parked);
		list_init(&lane->link);
		map_put(&s->lanes, worker, lane);
	}
	lane->calls++;
	s->calls++;
	s->long_calls += slot.is_long;
	s->requests += slot.requests;
	return slot;
}

void slots_release(struct persist_slots *s, const struct persist_slot *slot)
{
	struct persist_lane *lane = map_get(&s->lanes, slot->worker);

	lane->calls--;
	s->calls--;
	s->long_calls -= slot->is_long;
	s->requests -= slot->requests;
	if (!list_empty(&lane->parked) && list_empty(&lane->link))
		list_push_back(&s->open_lanes, &lane->link);
}

bool slots_park(struct persist_slots *s, uint32_t worker,
		struct scheduled_op *op)
{
	struct persist_lane *lane = map_get(&s->lanes, worker);

	if (!lane || lane->calls < LANE_CALLS)
		return false;
	list_push_back(&lane->parked, &op->link);
	return true;
}

struct scheduled_op *slots_next_parked(struct persist_slots *s)
{
	struct persist_lane *lane;
	struct list *link;

	while ((link = list_pop_front(&s->open_lanes))) {
		lane = list_entry(link, struct persist_lane, link);
		if (lane->calls >= LANE_CALLS || list_empty(&lane->parked))
			continue;
		list_push_back(&s->open_lanes, link);
		return list_entry(lane->parked.next, struct scheduled_op, link);
	}
	return NULL;
}
