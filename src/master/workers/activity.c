/* Implements activity.h. */

#include "master/workers/activity.h"

#include <stdlib.h>

#include "base/mem.h"

/* After a longer silence, nothing is known about when the counters grew. */
#define SILENCE_MS 9000
/* A point is final once the heartbeats that cover its end have arrived. */
#define FINAL_MS 2000

struct activity_source {
	uint64_t life, time_ms;
	uint64_t counters[ACTIVITY_COUNTERS];
};

void activity_close(struct activity *a)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&a->sources, &at)))
		free(slot->value);
	map_close(&a->sources);
}

static struct activity_slot *activity_slot_at(struct activity *a,
					      uint64_t time_ms)
{
	const uint64_t step = time_ms / ACTIVITY_STEP_MS;
	struct activity_slot *s = &a->slots[step % ACTIVITY_SLOTS];

	if (s->time_ms != step * ACTIVITY_STEP_MS)
		*s = (struct activity_slot){ .time_ms =
						     step * ACTIVITY_STEP_MS };
	return s;
}

void activity_note_unpersisted(struct activity *a, uint64_t time_ms,
			       uint64_t bytes)
{
	struct activity_slot *s = activity_slot_at(a, time_ms);

	if (bytes > s->unpersisted_bytes)
		s->unpersisted_bytes = bytes;
}

/* Divides an increase since `from_ms` between the one or two slots that the
 * time covers. */
static void activity_spread(struct activity *a, uint64_t from_ms,
			    const struct activity_sample *sample,
			    const uint64_t increase[ACTIVITY_COUNTERS])
{
	struct activity_slot *first = activity_slot_at(a, from_ms);
	struct activity_slot *last = activity_slot_at(a, sample->time_ms);
	uint64_t early;

	static_assert(SILENCE_MS <= ACTIVITY_STEP_MS, "at most two slots");
	for (int i = 0; i < ACTIVITY_COUNTERS; i++) {
		early = first == last
				? 0
				: increase[i] * (last->time_ms - from_ms) /
					  (sample->time_ms - from_ms);
		first->counts[i] += early;
		last->counts[i] += increase[i] - early;
	}
	if (sample->worker)
		first->has_workers = last->has_workers = true;
}

void activity_add(struct activity *a, const struct activity_sample *sample)
{
	struct activity_source *s = map_get(&a->sources, sample->worker);
	uint64_t increase[ACTIVITY_COUNTERS], now;
	const bool continues = s && sample->time_ms >= s->time_ms &&
			       sample->time_ms - s->time_ms <= SILENCE_MS;

	if (!sample->counters.n)
		return;
	if (!s) {
		s = mem_alloc(sizeof(*s));
		map_put(&a->sources, sample->worker, s);
	}
	for (size_t i = 0; i < ACTIVITY_COUNTERS; i++) {
		now = i < sample->counters.n ? sample->counters.at[i] : 0;
		/* A restarted process counts from zero. */
		increase[i] = s->life != sample->life ? now
			      : now > s->counters[i]  ? now - s->counters[i]
						      : 0;
		s->counters[i] = now;
	}
	if (continues)
		activity_spread(a, s->time_ms, sample, increase);
	s->life = sample->life;
	s->time_ms = sample->time_ms;
}

struct activity_reply activity_points(
	const struct activity *a, uint64_t since_ms, uint64_t now_ms,
	struct activity_point points[ACTIVITY_POINTS])
{
	const uint64_t end =
		now_ms > FINAL_MS ? (now_ms - FINAL_MS) / ACTIVITY_STEP_MS : 0;
	struct activity_reply reply = { .points = { points, 0 },
					.end_ms = end * ACTIVITY_STEP_MS };
	uint64_t step = end > ACTIVITY_POINTS ? end - ACTIVITY_POINTS : 1;
	const struct activity_slot *s;

	for (; step < end; step++) {
		s = &a->slots[step % ACTIVITY_SLOTS];
		if (s->time_ms != step * ACTIVITY_STEP_MS ||
		    s->time_ms < since_ms)
			continue;
		points[reply.points.n++] = (struct activity_point){
			.time_ms = s->time_ms,
			.counts = { s->counts,
				    s->has_workers ? ACTIVITY_COUNTERS : 0 },
			.unpersisted_bytes = s->unpersisted_bytes,
		};
	}
	return reply;
}
