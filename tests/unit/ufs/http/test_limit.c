#include "lib/test.h"

#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limit.h"
#include "base/mem.h"
#include "lib/sim.h"

/* A distribution of the time that a storage works on a request. */
struct latency {
	enum { EVEN, LOG_NORMAL, PARETO } shape;
	/* The ends of the range; the median and sigma; the least and alpha. */
	double a, b;
	double other_share, other_ms; /* a second peak */
};

/*
 * A storage on the simulated clock.  It works on `slots` requests at once, and
 * queues the others.  It is `far_ms` away, and refuses more than `refuses`
 * requests at once.  The client always has more requests than it may send.
 */
static struct fixture {
	struct loop *loop;
	struct limit limit;
	unsigned slots, far_ms, refuses;
	struct latency work;
	double overtaking; /* the share that is answered at once */
	double ms_each;    /* of delay for each request in flight */
	unsigned short dice[3];
	bool down;
	uint64_t *free_at; /* of each slot */
	unsigned in_flight, backlog;
	unsigned answered, refused, lowered;
	uint64_t waited_ms;
} f;

struct request {
	struct timer timer;
	uint64_t sent_ms;
	bool refused;
};

enum { MAX = 512, MAX_SLOTS = 1024 };

static void send_more(void);

static void on_answer(struct timer *t)
{
	struct request *r = container_of(t, struct request, timer);
	uint64_t now = loop_now_ms(f.loop);
	enum limit_change change;

	f.in_flight--;
	if (r->refused) {
		f.refused++;
		f.backlog++;
		change = limit_refused(&f.limit, now, r->sent_ms);
	} else {
		f.answered++;
		f.waited_ms += now - r->sent_ms;
		change = limit_answered(&f.limit, now, r->sent_ms,
					(uint32_t)(now - r->sent_ms) * 1000,
					f.backlog > 0);
	}
	f.lowered += change == LIMIT_SLOW || change == LIMIT_REFUSED;
	assert_in_range(f.limit.now, f.limit.min, f.limit.max);
	free(r);
	send_more();
}

static double between(double least, double most)
{
	return least + (most - least) * erand48(f.dice);
}

static uint64_t draw_work_ms(void)
{
	const struct latency *l = &f.work;
	const double u = 1 - between(0, 1);
	double ms = between(l->a, l->b);

	if (between(0, 1) < l->other_share)
		ms = l->other_ms;
	else if (l->shape == LOG_NORMAL)
		ms = l->a *
		     exp(l->b * sqrt(-2 * log(u)) * cos(between(0, M_PI)));
	else if (l->shape == PARETO)
		ms = l->a / pow(u, 1 / l->b);
	return (uint64_t)fmin(ceil(ms), 30000);
}

/* When a request that is sent now has its answer. */
static uint64_t serve(void)
{
	uint64_t start = loop_now_ms(f.loop) + f.far_ms / 2 +
			 (uint64_t)(f.ms_each * f.in_flight);
	unsigned i, best = 0;

	if (between(0, 1) < f.overtaking)
		return start + 1;
	if (f.slots > MAX)
		return start + draw_work_ms() + f.far_ms / 2;
	for (i = 1; i < f.slots; i++)
		if (f.free_at[i] < f.free_at[best])
			best = i;
	if (f.free_at[best] > start)
		start = f.free_at[best];
	f.free_at[best] = start + draw_work_ms();
	return f.free_at[best] + f.far_ms / 2;
}

static void send_more(void)
{
	uint64_t now = loop_now_ms(f.loop);
	struct request *r;

	while (f.backlog && f.in_flight < f.limit.now) {
		r = mem_alloc(sizeof(*r));
		r->sent_ms = now;
		r->refused = f.down || (f.refuses && f.in_flight >= f.refuses);
		f.in_flight++;
		f.backlog--;
		loop_timer_start(f.loop, &r->timer,
				 r->refused ? f.far_ms : serve() - now,
				 on_answer);
	}
}

static int setup(void **)
{
	f = (struct fixture){ .loop = sim_new(), .slots = MAX_SLOTS };
	f.free_at = mem_array(MAX_SLOTS, sizeof(*f.free_at));
	f.backlog = 1000000;
	limit_init(&f.limit, 2, 64, MAX);
	return 0;
}

static int teardown(void **)
{
	f.backlog = 0;
	while (f.in_flight)
		sim_run(f.loop, 100000);
	free(f.free_at);
	sim_free(f.loop);
	return 0;
}

static void storage(unsigned slots, unsigned work_ms, unsigned far_ms)
{
	f.slots = slots;
	f.work = (struct latency){ EVEN, work_ms, work_ms, 0, 0 };
	f.far_ms = far_ms;
}

/* What comes of the next `ms`. */
static void run(uint64_t ms)
{
	f.answered = f.refused = f.lowered = 0;
	f.waited_ms = 0;
	send_more();
	sim_run(f.loop, ms);
}

static void a_storage_far_away_gets_all_there_may_be(void **)
{
	storage(MAX_SLOTS, 5, 200);
	run(1000); /* some five round trips */
	assert_int_equal(f.limit.now, MAX);
	run(10000);
	assert_int_equal(f.lowered, 0);
	assert_true(f.answered > 20000);
}

static void a_busy_storage_gets_what_it_can_do(void **)
{
	storage(16, 20, 2); /* 800 a second */
	run(10000);
	run(10000);
	assert_true(f.answered > 7900);
	/* the queue there costs little more than what is worth waiting for */
	assert_in_range(f.waited_ms / f.answered, 40, 160);
	assert_in_range(f.limit.now, 33, 128);
}

static void a_single_slow_disk_keeps_the_floor(void **)
{
	storage(1, 50, 0); /* 20 a second: even the floor waits for long */
	run(60000);
	assert_int_equal(f.limit.now, 32);
}

static void who_refuses_is_asked_less(void **)
{
	storage(MAX_SLOTS, 20, 10);
	f.refuses = 40;
	run(5000);
	run(20000);
	assert_in_range(f.limit.now, 15, 48);
	/* nearly all are taken, and nearly as many as could be */
	assert_true(f.refused * 15 < f.answered);
	assert_true(f.answered > 20000 / 30 * 40 * 6 / 10);
}

static void who_is_down_is_hardly_asked_and_comes_back(void **)
{
	storage(MAX_SLOTS, 5, 5);
	f.down = true;
	run(1000);
	assert_int_equal(f.limit.now, 2);
	f.down = false;
	run(3000);
	assert_true(f.limit.now > 300);
}

static void what_was_sent_before_lowers_it_once(void **)
{
	struct limit l;
	unsigned i;

	limit_init(&l, 1, 100, 100);
	for (i = 0; i < 100; i++)
		limit_refused(&l, 1000 + i, 900 + i);
	/* those sent from 1001 on are the next flight's */
	assert_int_equal(l.now, 50);
	assert_int_equal(limit_refused(&l, 1200, 1001), LIMIT_REFUSED);
	assert_int_equal(l.now, 25);
}

static void what_does_not_wait_needs_no_more(void **)
{
	struct limit l;
	unsigned i;

	limit_init(&l, 1, 8, 100);
	for (i = 0; i < 1000; i++)
		assert_int_equal(limit_answered(&l, i, i, 1000, false),
				 LIMIT_SAME);
	assert_int_equal(l.now, 8);
	assert_int_equal(limit_answered(&l, i, i, 1000, true), LIMIT_MORE);
	assert_int_equal(l.now, 9);
}

static void a_storage_that_gets_slow_for_good_is_learnt(void **)
{
	storage(MAX_SLOTS, 10, 10);
	run(5000);
	assert_int_equal(f.limit.now, MAX);
	storage(MAX_SLOTS, 1000, 10);
	run(50000);
	assert_in_range(f.limit.now, 32, 200);
	run(240000); /* it is not that too much is asked */
	assert_true(f.limit.now > 300);
}

/* With the old latency as the usual one, the limit stays just above the floor.
 */
static void a_latency_that_rises_under_load_is_learnt(void **)
{
	f.ms_each = 0.5;
	storage(MAX_SLOTS, 20, 0);
	run(10000);
	storage(MAX_SLOTS, 100, 0);
	run(80000);
	assert_in_range(f.limit.now, 150, 400);
}

static void a_minimum_above_the_floor_is_left_again(void **)
{
	limit_init(&f.limit, 64, 64, MAX);
	storage(MAX_SLOTS, 20, 0);
	run(5000);
	storage(MAX_SLOTS, 150, 0);
	run(80000);
	assert_int_equal(f.limit.now, MAX);
}

static void measuring_again_costs_little(void **)
{
	storage(200, 1000, 0);
	run(100000);
	run(600000);
	assert_true(f.answered > 600 * 200 * 90 / 100);
}

static void bounds_may_be_equal(void **)
{
	struct limit l;

	limit_init(&l, 2, 64, 1);
	assert_int_equal(l.now, 1);
	assert_int_equal(limit_refused(&l, 5, 4), LIMIT_SAME);
	assert_int_equal(limit_answered(&l, 9, 8, 1, true), LIMIT_SAME);
	assert_int_equal(l.now, 1);
}

/* ---- uneven latencies ---- */

static const struct latency measured[] = {
	{ EVEN, 20, 400, 0, 0 },        { EVEN, 30, 100, 0, 0 },
	{ EVEN, 30, 100, 0.01, 1000 },  { LOG_NORMAL, 60, 0.5, 0, 0 },
	{ LOG_NORMAL, 100, 0.5, 0, 0 }, { EVEN, 150, 150, 0.1, 10 },
};

static double log_between(double least, double most)
{
	return exp(between(log(least), log(most)));
}

static struct latency generate(unsigned kind)
{
	const double ms = log_between(30, 500), rare = log_between(0.001, 0.5);
	const double wide = ms * (between(0, 1) < 0.5 ? 1 : between(1, 2));

	switch (kind % 6) {
	case 0:
		return (struct latency){ EVEN, ms / 20, ms * 2, 0, 0 };
	case 1:
		return (struct latency){ LOG_NORMAL, ms, between(0.2, 1.5), 0,
					 0 };
	case 2:
		return (struct latency){ PARETO, ms, between(1.1, 3), 0, 0 };
	case 3: /* The quick peak is the smaller one. */
		return (struct latency){ EVEN, ms, wide, rare, ms / 15 };
	case 4:
		return (struct latency){ EVEN, ms, wide, rare, ms * 10 };
	default:
		return (struct latency){ LOG_NORMAL, ms, 0.5, rare, ms / 15 };
	}
}

/* Checks the measured latencies, and then SEEDS generated ones. */
static void for_each_latency(bool (*holds)(double mean_ms))
{
	const char *seeds = getenv("SEEDS");
	const unsigned n = seeds ? (unsigned)strtoul(seeds, NULL, 10) : 18;
	unsigned failed = 0;

	for (unsigned i = 0; i < ARRAY_SIZE(measured) + n; i++) {
		double mean_ms = 0;

		setup(NULL);
		f.dice[1] = f.dice[2] = (unsigned short)(i * 40503);
		f.work = i < ARRAY_SIZE(measured) ? measured[i] : generate(i);
		for (int k = 0; k < 10000; k++)
			mean_ms += (double)draw_work_ms() / 10000;
		if (!holds(mean_ms)) {
			printf("# latency %u: shape %d (%g, %g), %g take %g "
			       "ms; "
			       "%u slots: limit %u\n",
			       i, f.work.shape, f.work.a, f.work.b,
			       f.work.other_share, f.work.other_ms, f.slots,
			       f.limit.now);
			failed++;
		}
		teardown(NULL);
	}
	assert_int_equal(failed, 0);
}

/* By Little's law. */
static double run_for_mean_in_flight(double ms)
{
	run((uint64_t)ms);
	return (double)f.waited_ms / ms;
}

/* A slow storage with a wide spread can look like a queue that many requests
 * overtake.  That must last only until the usual latency is measured again. */
static bool recovers_if_slow(double mean_ms)
{
	if (mean_ms < 350)
		return false;
	f.backlog = 1000000;
	run(200000);
	return f.limit.now == MAX;
}

static bool gets_all(double mean_ms)
{
	run((uint64_t)(10 * mean_ms));
	if (f.limit.now == MAX) {
		run((uint64_t)(40 * mean_ms));
		if (!f.lowered)
			return true;
	}
	return recovers_if_slow(mean_ms);
}

static void a_spread_is_no_queue(void **)
{
	for_each_latency(gets_all);
}

/* After a pause, the quickest responses arrive first. */
static bool gets_all_in_bursts(double mean_ms)
{
	for (int i = 0; i < 8; i++) {
		f.backlog = (unsigned)log_between(MAX, 8 * MAX);
		run((uint64_t)(between(5, 20) * mean_ms));
	}
	return f.limit.now >= MAX - MAX / 8 || recovers_if_slow(mean_ms);
}

static void a_spread_is_no_queue_in_bursts(void **)
{
	for_each_latency(gets_all_in_bursts);
}

/* The storage stays busy, and its queue short, for minutes.  The more requests
 * overtake a queue, the longer it must be to differ from a spread. */
static bool backs_off(double mean_ms)
{
	const double ms = 200 * mean_ms;
	const double worth_ms = 4 * mean_ms + 200;
	bool holds = true;

	f.slots = (unsigned)log_between(4, 48);
	run((uint64_t)(ms + 8000 * mean_ms / f.slots));
	for (int i = 0; i < 2; i++) {
		holds &= run_for_mean_in_flight(ms) <
			 fmax(96, f.slots * worth_ms / mean_ms) *
				 (1 + 2 * f.overtaking) / (1 - f.overtaking);
		holds &= f.answered > 0.75 * f.slots * ms / mean_ms;
		run(100000);
	}
	return holds;
}

static void a_queue_is_found_despite_a_spread(void **)
{
	for_each_latency(backs_off);
}

static bool backs_off_with_overtaking(double mean_ms)
{
	f.overtaking = between(0.01, 0.7);
	return backs_off(mean_ms);
}

static void a_queue_is_found_although_some_overtake_it(void **)
{
	for_each_latency(backs_off_with_overtaking);
}

TEST_MAIN(TEST_WITH(a_storage_far_away_gets_all_there_may_be),
	  TEST_WITH(a_busy_storage_gets_what_it_can_do),
	  TEST_WITH(a_single_slow_disk_keeps_the_floor),
	  TEST_WITH(who_refuses_is_asked_less),
	  TEST_WITH(who_is_down_is_hardly_asked_and_comes_back),
	  TEST_WITH(what_was_sent_before_lowers_it_once),
	  TEST_WITH(what_does_not_wait_needs_no_more),
	  TEST_WITH(a_storage_that_gets_slow_for_good_is_learnt),
	  TEST_WITH(a_latency_that_rises_under_load_is_learnt),
	  TEST_WITH(a_minimum_above_the_floor_is_left_again),
	  TEST_WITH(measuring_again_costs_little),
	  TEST_WITH(bounds_may_be_equal), TEST(a_spread_is_no_queue),
	  TEST(a_spread_is_no_queue_in_bursts),
	  TEST(a_queue_is_found_despite_a_spread),
	  TEST(a_queue_is_found_although_some_overtake_it))
