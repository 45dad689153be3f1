/*
 * Tests the limiters of many workers against one storage with a budget of
 * requests, in simulated time.  Each worker has the real slots and queue.
 */
#include "lib/test.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "lib/sim.h"
#include "runtime/report/log.h"
#include "ufs/http/http_slots.h"

struct reader {
	struct http_req req;
	struct node *node;
	struct timer answer;
	_Atomic bool awaited;
	bool sent, always_refused, is_checked;
	unsigned refusals, served;
};

struct node {
	struct http_slots_user user;
	struct reader *readers;
	unsigned served;
};

static struct fixture {
	struct loop *loop;
	struct node *nodes;
	unsigned n_nodes, n_readers, seed, latency_ms;
	double rate, tokens, burst_s;
	unsigned broken_percent; /* refused at any rate */
	bool has_checks;         /* Each attempt follows a HEAD, */
	bool free_checks;        /* which may be outside the budget, */
	bool free_writes;        /* or alone in it. */
	uint64_t filled_ms, begun;
	unsigned served, refused, overtaken;
} f;

static void on_answer(struct timer *t);

static void on_ready(struct http_slots_user *u)
{
	struct http_req *req;

	while ((req = http_slots_next(u))) {
		struct reader *r = container_of(req, struct reader, req);

		for (unsigned i = 0; f.n_nodes == 1 && i < f.n_readers; i++) {
			const struct reader *other = &r->node->readers[i];

			f.overtaken += !other->req.slot.granted &&
				       !other->req.suspect &&
				       other->req.began_us < req->began_us;
		}
		r->sent = true;
		req->sent_ms = loop_now_ms(f.loop);
		loop_timer_start(f.loop, &r->answer,
				 f.latency_ms + (unsigned)rand_r(&f.seed) % 10,
				 on_answer);
	}
}

static void reader_queue(struct reader *r)
{
	if (!r->refusals)
		r->req.began_us = ++f.begun;
	r->req.suspect = r->refusals >= HTTP_SUSPECT_REFUSALS;
	r->req.probe = f.has_checks && !r->is_checked;
	r->sent = false;
	http_slots_queue(&r->node->user, &r->req, false);
	on_ready(&r->node->user);
}

static bool storage_serves(void)
{
	const uint64_t now_ms = loop_now_ms(f.loop);

	f.tokens =
		MIN(f.rate * f.burst_s,
		    f.tokens + f.rate * (double)(now_ms - f.filled_ms) / 1000);
	f.filled_ms = now_ms;
	if (f.tokens < 1 || (unsigned)rand_r(&f.seed) % 100 < f.broken_percent)
		return false;
	f.tokens--;
	return true;
}

static void on_answer(struct timer *t)
{
	struct reader *r = container_of(t, struct reader, answer);
	const bool is_check = r->req.probe;
	const bool is_free = is_check ? f.free_checks : f.free_writes;
	const bool served = is_free || (!r->always_refused && storage_serves());
	const struct http_outcome o = {
		.what = served ? HTTP_ANSWERED : HTTP_THROTTLED,
		.for_pace = served           ? PACE_SERVED
			    : r->req.suspect ? PACE_FAILED
					     : PACE_REFUSED,
		.suspect = r->req.suspect,
		.answered = true,
		.sent_ms = r->req.sent_ms,
		.wait_us = f.latency_ms * 1000,
	};

	http_slots_release(&r->node->user, &r->req, &o);
	r->is_checked = is_check && served;
	if (is_free) {
		reader_queue(r);
		return;
	}
	f.served += served;
	f.refused += !served;
	r->served += served;
	r->node->served += served;
	r->refusals = served ? 0 : r->refusals + 1;
	reader_queue(r);
}

static void add_nodes(unsigned nodes, unsigned clock_error_ms)
{
	while (nodes--) {
		struct node *n = &f.nodes[f.n_nodes++];
		const struct http_config config = {
			.loop = f.loop,
			.min_in_flight = 1,
			.max_in_flight = 512,
			.wall_clock_ms =
				loop_now_ms(f.loop) + 1 +
				(unsigned)rand_r(&f.seed) % clock_error_ms,
		};

		http_slots_join(&n->user, &config, on_ready);
		n->readers = mem_array(f.n_readers, sizeof(*n->readers));
		for (struct reader *r = n->readers;
		     r < n->readers + f.n_readers; r++) {
			r->node = n;
			r->awaited = true;
			r->req.awaited = &r->awaited;
			reader_queue(r);
		}
	}
}

static void start(unsigned nodes, unsigned readers)
{
	f = (struct fixture){ .loop = sim_new(),
			      .n_readers = readers,
			      .latency_ms = 20,
			      .burst_s = 1 };
	log_set_level(LOG_LEVEL_WARN);
	f.nodes = mem_array(1000, sizeof(*f.nodes));
	add_nodes(nodes, 50);
}

static void stop(void)
{
	const struct http_outcome o = { .what = HTTP_INCONCLUSIVE,
					.for_pace = PACE_OTHER };

	for (struct node *n = f.nodes; n < f.nodes + f.n_nodes; n++) {
		for (struct reader *r = n->readers;
		     r < n->readers + f.n_readers; r++) {
			if (r->sent) {
				loop_timer_stop(&r->answer);
				http_slots_release(&n->user, &r->req, &o);
			} else {
				http_slots_withdraw(&n->user, &r->req);
			}
		}
		http_slots_leave(&n->user);
		free(n->readers);
	}
	free(f.nodes);
	sim_free(f.loop);
}

/* Counts from zero.  Returns the part of the budget that was used. */
static double run(double rate, unsigned seconds)
{
	f.rate = rate;
	f.served = f.refused = f.overtaken = 0;
	for (struct node *n = f.nodes; n < f.nodes + f.n_nodes; n++) {
		n->served = 0;
		for (unsigned i = 0; i < f.n_readers; i++)
			n->readers[i].served = 0;
	}
	sim_run(f.loop, seconds * UINT64_C(1000));
	return rate ? f.served / rate / seconds : 0;
}

/* Returns the slowest worker's part of the mean. */
static double report(double rate, unsigned seconds)
{
	const double used = f.served / rate / seconds;
	unsigned least = UINT32_MAX;

	for (unsigned i = 0; i < f.n_nodes; i++)
		least = MIN(least, f.nodes[i].served);
	print_message("%u workers, %.1f/s: %.0f %% used, %.0f %% refused, "
		      "least share %.2f\n",
		      f.n_nodes, rate, 100 * used,
		      100.0 * f.refused / (f.served + f.refused),
		      (double)least * f.n_nodes / f.served);
	return (double)least * f.n_nodes / f.served;
}

static void assert_settles(double rate)
{
	run(rate, 60);
	assert_true(run(rate, 60) >= 0.8);
	assert_true(report(rate, 60) >= 0.5);
	assert_true(f.refused * 5 <= f.served + f.refused);
}

static void a_thousand_workers_share_a_changing_budget(void **)
{
	start(1000, 4);
	assert_settles(5500);
	assert_settles(11000);
	assert_settles(2000);
	stop();
}

/* To them, the others' throttling looks like a fixed share of refusals. */
static void late_workers_take_no_more_than_their_share(void **)
{
	start(90, 4);
	run(550, 60);
	add_nodes(10, 50);
	run(550, 60);
	assert_settles(550);
	stop();
}

static void workers_share_a_mild_shortage(void **)
{
	start(50, 4);
	f.burst_s = 0.1;
	assert_settles(1500);
	stop();
}

static void workers_with_wrong_clocks_use_the_budget(void **)
{
	start(0, 4);
	add_nodes(100, 60000);
	run(550, 300);
	assert_settles(550);
	stop();
}

static void a_fixed_share_of_refusals_is_not_paced(void **)
{
	static const unsigned percents[] = { 2, 5, 10, 20, 33, 50 };

	for (size_t i = 0; i < ARRAY_SIZE(percents); i++) {
		double unpaced = 0, first, later;

		/* Pacing takes three seconds to begin. */
		for (unsigned seed = 0; seed < 20; seed++) {
			start(1, 32);
			f.seed = seed;
			f.broken_percent = percents[i];
			run(1e6, 1);
			unpaced += run(1e6, 2) / 20;
			stop();
		}
		start(1, 32);
		f.broken_percent = percents[i];
		first = run(1e6, 30) / unpaced;
		later = run(1e6, 300) / unpaced;
		print_message(
			"%u %% refused: %.2f, then %.2f of the unpaced rate\n",
			percents[i], first, later);
		assert_true(first >= 0.6 && later >= 0.8);
		f.broken_percent = 0;
		assert_settles(i % 2 ? 5.5 : 25);
		stop();
	}
}

static void clock_jumps_count_only_before_pacing(void **)
{
	struct pace right = { 0 }, jumping = { 0 };

	pace_set_clock(&right, 0, 5000);
	pace_set_clock(&jumping, 0, 1000);
	pace_set_clock(&jumping, 100, 5100);
	right.rate = jumping.rate = 1;
	for (uint64_t ms = 1000; ms < 20000; ms += 500) {
		pace_set_clock(&jumping, ms, 7 * ms);
		pace_note_sent(&right, ms);
		pace_note_sent(&jumping, ms);
		assert_int_equal(pace_delay_ms(&jumping, ms),
				 pace_delay_ms(&right, ms));
	}
}

static void one_worker_finds_any_rate(void **)
{
	start(1, 64);
	assert_settles(5.5);
	assert_int_equal(f.overtaken, 0);
	assert_settles(300);
	f.latency_ms = 150;
	f.burst_s = 0.1;
	assert_settles(100);
	f.burst_s = 2;
	assert_settles(1);
	stop();
}

static void pacing_ends_with_throttling_or_an_outage(void **)
{
	start(1, 8);
	run(5.5, 30);
	assert_true(http_slots_are_paced(&f.nodes->user));
	run(1e6, 40);
	assert_false(http_slots_are_paced(&f.nodes->user));
	run(0, 4);
	run(1e6, 2);
	assert_false(http_slots_are_paced(&f.nodes->user));
	run(5.5, 30);
	run(0, 20);
	assert_false(http_slots_are_paced(&f.nodes->user));
	stop();
}

static void checks_before_uploads_count_as_admitted(void **)
{
	start(50, 4);
	f.has_checks = true;
	assert_settles(550);
	stop();
	start(1, 64);
	f.has_checks = true;
	f.broken_percent = 30;
	run(25, 60);
	assert_true(run(25, 60) >= 0.8);
	stop();
}

static void any_budget_of_checks_and_writes_is_paced(void **)
{
	enum { BOTH, WRITES, CHECKS, BUDGETS };
	static const struct {
		unsigned nodes, readers, rate;
	} clusters[] = { { 100, 4, 300 }, { 100, 4, 150 }, { 10, 64, 20 } };

	for (unsigned budget = 0; budget < BUDGETS; budget++) {
		for (size_t i = 0; i < ARRAY_SIZE(clusters); i++) {
			const double rate = clusters[i].rate;

			start(clusters[i].nodes, clusters[i].readers);
			f.has_checks = true;
			f.free_checks = budget == WRITES;
			f.free_writes = budget == CHECKS;
			run(rate, 120);
			assert_true(run(rate, 60) >= 0.8);
			report(rate, 60);
			assert_true(2 * f.refused <= f.served);
			stop();
		}
	}
}

static void refused_checks_alone_show_an_outage(void **)
{
	struct pace p = { .rate = 10 };

	for (uint64_t ms = 100; ms < 10000; ms += 200)
		pace_note_outcome(&p, ms, ms, PACE_CHECK, PACE_REFUSED);
	assert_true(p.rate == 0);
}

static void answered_checks_do_not_hide_an_outage(void **)
{
	struct pace p = { .rate = 10 };

	for (uint64_t ms = 100; ms < 10000; ms += 200) {
		pace_note_outcome(&p, ms, ms, PACE_CHECK, PACE_SERVED);
		pace_note_outcome(&p, ms + 100, ms + 100, PACE_WORK,
				  PACE_REFUSED);
	}
	assert_true(p.rate == 0);
}

static void keys_that_are_always_refused_block_no_other(void **)
{
	start(1, 32);
	run(20, 30);
	for (unsigned i = 0; i < 16; i++)
		f.nodes->readers[i].always_refused = true;
	run(20, 90);
	assert_true(run(20, 60) >= 0.8);
	stop();
}

static void read_ahead_gives_way_until_it_is_awaited(void **)
{
	struct reader *r;

	start(1, 64);
	r = f.nodes->readers;
	for (unsigned i = 2; i < 64; i++)
		r[i].awaited = false;
	run(5.5, 30);
	run(5.5, 60);
	assert_in_range(r[0].served + r[1].served, f.served * 95 / 100,
			f.served - 1);
	r[63].awaited = true;
	run(5.5, 2);
	assert_true(r[63].served > 0);
	stop();
}

TEST_MAIN(TEST(a_thousand_workers_share_a_changing_budget),
	  TEST(late_workers_take_no_more_than_their_share),
	  TEST(workers_share_a_mild_shortage),
	  TEST(workers_with_wrong_clocks_use_the_budget),
	  TEST(a_fixed_share_of_refusals_is_not_paced),
	  TEST(clock_jumps_count_only_before_pacing),
	  TEST(one_worker_finds_any_rate),
	  TEST(pacing_ends_with_throttling_or_an_outage),
	  TEST(checks_before_uploads_count_as_admitted),
	  TEST(any_budget_of_checks_and_writes_is_paced),
	  TEST(refused_checks_alone_show_an_outage),
	  TEST(answered_checks_do_not_hide_an_outage),
	  TEST(keys_that_are_always_refused_block_no_other),
	  TEST(read_ahead_gives_way_until_it_is_awaited))
