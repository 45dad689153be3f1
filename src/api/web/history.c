/* Implements history.h.  Runs on the event loop thread. */

#include "api/web/history.h"

#include "api/web/timed_call.h"
#include "runtime/system/clock.h"

/* The leader's next point is final 2 s after it ends. */
#define FETCH_OFFSET_MS 2100
#define RETRY_MS        2000

struct history_point {
	uint64_t time_ms;
	bool has_counts;
	uint64_t counts[ACTIVITY_COUNTERS];
	uint64_t unpersisted_bytes;
};

struct web_history {
	struct api *api;
	struct history_point points[ACTIVITY_POINTS]; /* a ring, by time */
	uint64_t end_ms;     /* from the leader's last reply; 0: none yet */
	uint64_t fetched_ms; /* loop time of that reply */
	struct timer next_fetch;
};

static size_t history_index(uint64_t time_ms)
{
	return time_ms / ACTIVITY_STEP_MS % ACTIVITY_POINTS;
}

static void history_fetch(struct timer *t);

static void history_on_points(void *arg, int code, const void *reply,
			      const struct err *)
{
	const struct activity_reply *r = reply;
	const struct activity_point *from;
	struct web_history *h = arg;
	struct history_point *to;
	uint64_t wait_ms = RETRY_MS;

	for (size_t i = 0; !code && i < r->points.n; i++) {
		from = &r->points.at[i];
		to = &h->points[history_index(from->time_ms)];
		*to = (struct history_point){
			.time_ms = from->time_ms,
			.has_counts = from->counts.n >= ACTIVITY_COUNTERS,
			.unpersisted_bytes = from->unpersisted_bytes,
		};
		for (int k = 0; to->has_counts && k < ACTIVITY_COUNTERS; k++)
			to->counts[k] = from->counts.at[k];
	}
	if (!code) {
		h->end_ms = r->end_ms;
		h->fetched_ms = loop_now_ms(h->api->loop);
		wait_ms =
			ACTIVITY_STEP_MS -
			(clock_wall_ms() - FETCH_OFFSET_MS) % ACTIVITY_STEP_MS;
	}
	loop_timer_start(h->api->loop, &h->next_fetch, wait_ms, history_fetch);
}

static void history_fetch(struct timer *t)
{
	struct web_history *h = container_of(t, struct web_history, next_fetch);

	timed_call(h->api, (struct call_target){ 0 },
		   client_activity(h->end_ms), history_on_points, h);
}

struct web_history *web_history_new(struct api *api)
{
	struct web_history *h = mem_alloc(sizeof(*h));

	h->api = api;
	history_fetch(&h->next_fetch);
	return h;
}

static json_t *history_ratio(uint64_t hits, uint64_t misses)
{
	return hits + misses ? json_real((double)hits / (double)(hits + misses))
			     : json_null();
}

static void history_put_rates(json_t *o, const uint64_t *n)
{
	const struct {
		const char *name;
		uint64_t count;
	} rates[] = {
		{ "served_bytes_per_s",
		  n[ACTIVITY_HIT_BYTES] + n[ACTIVITY_MISS_BYTES] },
		{ "direct_bytes_per_s", n[ACTIVITY_GRANTED_BYTES] },
		{ "fetched_bytes_per_s", n[ACTIVITY_STORAGE_READ_BYTES] },
		{ "written_bytes_per_s", n[ACTIVITY_STORAGE_WRITTEN_BYTES] },
		{ "requests_per_s", n[ACTIVITY_REQUESTS] },
		{ "failed_requests_per_s", n[ACTIVITY_FAILED_REQUESTS] },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rates); i++)
		json_object_set_new(o, rates[i].name,
				    json_real((double)rates[i].count * 1000 /
					      ACTIVITY_STEP_MS));
	json_object_set_new(
		o, "hit_ratio",
		history_ratio(n[ACTIVITY_HIT_OPENS], n[ACTIVITY_MISS_OPENS]));
	json_object_set_new(
		o, "byte_hit_ratio",
		history_ratio(n[ACTIVITY_HIT_BYTES] + n[ACTIVITY_GRANTED_BYTES],
			      n[ACTIVITY_MISS_BYTES]));
}

/* While no leader replies, the time goes on and the history has a gap. */
static uint64_t history_end_ms(const struct web_history *h)
{
	const uint64_t age_ms = loop_now_ms(h->api->loop) - h->fetched_ms;

	if (age_ms < CALL_TIMEOUT_MS)
		return h->end_ms;
	return h->end_ms +
	       (age_ms - CALL_TIMEOUT_MS) / ACTIVITY_STEP_MS * ACTIVITY_STEP_MS;
}

json_t *web_history_json(const struct web_history *h)
{
	const uint64_t span_ms = (uint64_t)ACTIVITY_POINTS * ACTIVITY_STEP_MS;
	const uint64_t end_ms = history_end_ms(h);
	const struct history_point *p;
	json_t *points, *o;

	if (h->end_ms <= span_ms)
		return json_null();
	points = json_array();
	for (uint64_t ms = end_ms - span_ms; ms < end_ms;
	     ms += ACTIVITY_STEP_MS) {
		p = &h->points[history_index(ms)];
		if (p->time_ms != ms)
			continue;
		o = json_pack("{s:o, s:o}", "time_ms", text_json_number(ms),
			      "unpersisted_bytes",
			      text_json_number(p->unpersisted_bytes));
		if (p->has_counts)
			history_put_rates(o, p->counts);
		json_array_append_new(points, o);
	}
	return json_pack("{s:o, s:o, s:i, s:o}", "start_ms",
			 text_json_number(end_ms - span_ms), "end_ms",
			 text_json_number(end_ms), "step_ms", ACTIVITY_STEP_MS,
			 "points", points);
}
