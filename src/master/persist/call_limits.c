/*
 * Limits the calls that each storage has in flight.
 *
 * A storage has CALLS_PER_WORKER slots for each live worker, unless its mount
 * configures fewer.  Only a worker that has the draft uploads it, so the slots
 * are not divided evenly.  One worker may take up to LANE_CALLS of them.  Its
 * further uploads are *parked* in its *lane*, where they do not block the
 * queues for other workers.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "master/metadata/own_options.h"
#include "master/persist/state.h"

enum {
	CALLS_PER_WORKER = 64,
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

unsigned slots_limit(const struct persist_slots *s, unsigned live_workers)
{
	const unsigned limit = CALLS_PER_WORKER * live_workers;

	return s->configured && s->configured < limit ? s->configured : limit;
}

void slots_take(struct persist_slots *s, uint32_t worker)
{
	struct persist_lane *lane = map_get(&s->lanes, worker);

	if (!lane) {
		lane = mem_alloc(sizeof(*lane));
		list_init(&lane->parked);
		list_init(&lane->link);
		map_put(&s->lanes, worker, lane);
	}
	lane->calls++;
	s->calls++;
}

void slots_release(struct persist_slots *s, uint32_t worker)
{
	struct persist_lane *lane = map_get(&s->lanes, worker);

	lane->calls--;
	s->calls--;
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

struct scheduled_op *slots_unpark(struct persist_slots *s)
{
	struct persist_lane *lane;
	struct list *link;

	while ((link = list_pop_front(&s->open_lanes))) {
		lane = list_entry(link, struct persist_lane, link);
		if (lane->calls >= LANE_CALLS || list_empty(&lane->parked))
			continue;
		list_push_back(&s->open_lanes, link);
		return list_entry(list_pop_front(&lane->parked),
				  struct scheduled_op, link);
	}
	return NULL;
}
