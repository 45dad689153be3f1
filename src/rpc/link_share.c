/*
 * Implements link_share.h.
 *
 * Each tick checks the latest writers for a saturated link.  Only then are all
 * flows sampled.  A flow that starves in consecutive samples starts a period of
 * pacing, which ends when that flow has nothing more to send.
 */

#include "rpc/link_share.h"

#include <assert.h>

#include "rpc/tcp_flow.h"
#include "runtime/report/metrics.h"

enum {
	PROBES = 2,         /* flows that a tick checks for saturation */
	SLOW_RTT_US = 2000, /* a shorter queue hardly shrinks the packets */
	STARVED_TICKS = 2,
	IDLE_MS = 2000,       /* without a write; then a flow is forgotten */
	MIN_LIMIT = 32 << 10, /* bytes per second */
};

/* Returns the flow after `f`, the first one if `f` is NULL, or NULL. */
static struct link_flow *flow_after(const struct link_share *s,
				    const struct link_flow *f)
{
	struct list *link = f ? f->link.next : s->flows.next;

	return link == &s->flows ? NULL
				 : list_entry(link, struct link_flow, link);
}

/* ---- measuring ---- */

/* False on a long-distance path or behind a slow receiver, where the bytes in
 * flight are elsewhere. */
static bool waits_for_link(const struct tcp_flow_state *st)
{
	return st->queued > st->in_flight / 2 && st->rtt_us >= SLOW_RTT_US;
}

static bool link_is_saturated(const struct link_share *s)
{
	const struct link_flow *f = NULL;
	struct tcp_flow_state st;

	for (unsigned i = 0; i < PROBES && (f = flow_after(s, f)); i++) {
		st = tcp_flow_state(f->fd);
		if (waits_for_link(&st))
			return true;
	}
	return false;
}

static void flow_sample(struct link_flow *f, uint64_t passed_ms)
{
	const struct tcp_flow_state st = tcp_flow_state(f->fd);
	uint64_t rate;

	if (f->sampled) {
		rate = (st.acked - f->acked) * 1000 / passed_ms;
		f->rate = f->rate ? (f->rate + rate) / 2 : rate;
	}
	f->waiting = f->sampled && waits_for_link(&st);
	f->backlog = st.unsent > 0;
	f->acked = st.acked;
	f->sampled = true;
}

static void flow_forget_samples(struct link_flow *f)
{
	f->sampled = f->waiting = f->backlog = false;
	f->starved_ticks = 0;
	f->rate = 0;
}

/* The mean rate, weighted by rate, so that flows with little to send do not
 * lower it. */
static uint64_t typical_rate(const struct link_share *s)
{
	double sum = 0, squares = 0;
	const struct link_flow *f;

	for (f = NULL; (f = flow_after(s, f));) {
		sum += (double)f->rate;
		squares += (double)f->rate * (double)f->rate;
	}
	return sum > 0 ? (uint64_t)(squares / sum) : 0;
}

/* Marks the starved flows as favoured, and returns their number. */
static unsigned find_starved(struct link_share *s)
{
	const uint64_t half = typical_rate(s) / 2;
	struct link_flow *f;
	unsigned n = 0;

	for (f = NULL; (f = flow_after(s, f));) {
		if (f->waiting && f->backlog && f->rate < half &&
		    loop_now_ms(s->loop) >= f->ignored_until_ms)
			f->starved_ticks++;
		else
			f->starved_ticks = 0;
		f->favoured = f->starved_ticks >= STARVED_TICKS;
		f->starved_rate = f->rate;
		n += f->favoured;
	}
	return n;
}

/* ---- pacing ---- */

/* The total rate of the flows that are not favoured, under that limit. */
static uint64_t total_under(const struct link_share *s, uint64_t limit)
{
	const struct link_flow *f;
	uint64_t total = 0;

	for (f = NULL; (f = flow_after(s, f));)
		if (!f->favoured)
			total += f->rate < limit ? f->rate : limit;
	return total;
}

/* The max-min fair limit that frees the share of the starved flows, and an
 * eighth of the link to drain its queue, but no more than half. */
static uint64_t fair_limit(const struct link_share *s, unsigned starved)
{
	const uint64_t total = total_under(s, UINT64_MAX);
	uint64_t low = MIN_LIMIT, high = total, middle, freed;
	const struct link_flow *f;
	unsigned others = 0;

	for (f = NULL; (f = flow_after(s, f));)
		others += !f->favoured && f->rate > 0;
	freed = total / 8 + total / (starved + others) * starved;
	if (freed > total / 2)
		freed = total / 2;
	while (low < high) {
		middle = low + (high - low) / 2;
		if (total_under(s, middle) < total - freed)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void flow_limit(struct link_flow *f, uint64_t limit)
{
	if (f->limited != (limit > 0))
		tcp_flow_limit(f->fd, limit);
	f->limited = limit > 0;
}

static void pacing_begin(struct link_share *s, unsigned starved)
{
	s->limit = fair_limit(s, starved);
	s->pacing_until_ms = loop_now_ms(s->loop) + LINK_SHARE_PACING_MS;
	metric_add(METRIC_link_pacings, 1);
}

static bool pacing_is_needed(const struct link_share *s)
{
	const struct link_flow *f;

	for (f = NULL; (f = flow_after(s, f));)
		if (f->favoured && f->backlog)
			return loop_now_ms(s->loop) < s->pacing_until_ms;
	return false;
}

/* A flow that has not become faster is slow for another reason, such as other
 * programs' traffic, and must not slow the others again and again. */
static void pacing_end(struct link_share *s)
{
	struct link_flow *f;

	s->pacing_until_ms = s->limit = 0;
	for (f = NULL; (f = flow_after(s, f));) {
		if (f->favoured && f->backlog &&
		    f->rate <= f->starved_rate + f->starved_rate / 2)
			f->ignored_until_ms =
				loop_now_ms(s->loop) + LINK_SHARE_BACKOFF_MS;
		f->favoured = false;
		f->starved_ticks = 0;
	}
}

/* ---- ticks ---- */

static void share_link(struct link_share *s)
{
	const uint64_t now_ms = loop_now_ms(s->loop);
	struct link_flow *f;
	unsigned starved;

	for (f = NULL; (f = flow_after(s, f));)
		flow_sample(f, now_ms - s->sampled_ms);
	s->sampled_ms = now_ms;
	if (!s->limit && (starved = find_starved(s)))
		pacing_begin(s, starved);
	else if (s->limit && !pacing_is_needed(s))
		pacing_end(s);
	for (f = NULL; (f = flow_after(s, f));)
		flow_limit(f, f->favoured ? 0 : s->limit);
}

static void on_tick(struct timer *t)
{
	struct link_share *s = container_of(t, struct link_share, tick);
	const bool several = s->flows.next != s->flows.prev;
	const bool samples = s->limit || (several && link_is_saturated(s));
	struct link_flow *f, *next;

	if (samples)
		share_link(s);
	for (f = flow_after(s, NULL); f; f = next) {
		next = flow_after(s, f);
		if (!samples)
			flow_forget_samples(f);
		if (!s->limit && !f->backlog &&
		    loop_now_ms(s->loop) - f->wrote_ms >= IDLE_MS) {
			flow_forget_samples(f);
			list_remove(&f->link);
		}
	}
	if (s->limit || !list_empty(&s->flows))
		loop_timer_start(s->loop, t, LINK_SHARE_TICK_MS, on_tick);
}

void link_share_note_write(struct link_share *s, struct link_flow *f, int fd)
{
	f->fd = fd;
	f->wrote_ms = loop_now_ms(s->loop);
	list_remove(&f->link);
	list_push_front(&s->flows, &f->link);
	if (list_empty(&s->tick.link))
		loop_timer_start(s->loop, &s->tick, LINK_SHARE_TICK_MS,
				 on_tick);
}

void link_flow_init(struct link_flow *f)
{
	list_init(&f->link);
}

void link_flow_close(struct link_flow *f)
{
	list_remove(&f->link);
}

void link_share_init(struct link_share *s, struct loop *loop)
{
	*s = (struct link_share){ .loop = loop };
	list_init(&s->flows);
	list_init(&s->tick.link);
}

void link_share_close(struct link_share *s)
{
	assert(list_empty(&s->flows));
	loop_timer_stop(&s->tick);
}
