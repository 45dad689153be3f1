/* Tests what silent requests cost, whether or not the server is full. */
#include "lib/test.h"

#include <limits.h>

#include "ufs/http/backlog.h"

enum { NOW_MS = 1000 };

/* A new connection is silent while the server answers others. */
static bool note_silent(struct backlog *b)
{
	struct backlog_request r = { .state = BACKLOG_NEW };

	return backlog_note_silent(b, &r, 0, NOW_MS, NOW_MS);
}

/* Returns how many connections `n` silent ones cost in 30 s. */
static unsigned count_closed(struct backlog *b, unsigned n, bool answers)
{
	struct backlog_request r[64] = { 0 };
	unsigned closed = 0;

	for (unsigned i = 0; i < n; i++)
		r[i].state = BACKLOG_NEW;
	for (uint64_t ms = 0; ms < 30000; ms += 250) {
		for (unsigned i = 0; i < n; i++)
			backlog_note_silent(b, &r[i], 0, answers ? ms : 0, ms);
		while (backlog_take_idle(b, ms, ms))
			closed++;
	}
	return closed;
}

static void a_slow_server_is_not_full(void **)
{
	struct backlog b = { 0 };

	assert_int_equal(count_closed(&b, 64, false), 0);
	b.kept = 8;
	assert_int_equal(count_closed(&b, 56, false), 6);
	assert_false(backlog_take_idle(&b, 0, NOW_MS));
	assert_int_equal(backlog_max_requests(&b, NOW_MS), UINT_MAX);
	backlog_note_end(&b, BACKLOG_NEW, 2000, NOW_MS);
	assert_int_equal(backlog_patience_ms(&b), 6000);
}

static void a_long_silence_costs_few_connections(void **)
{
	struct backlog b = { .kept = 200 };

	assert_int_equal(count_closed(&b, 1, true), 6);
	assert_false(backlog_wants_idle(&b, 11000));
}

static void a_server_that_answers_needs_no_probe(void **)
{
	struct backlog b = { .kept = 8, .answered_ms = NOW_MS };
	struct backlog_request r = { .state = BACKLOG_NEW };

	assert_false(backlog_note_silent(&b, &r, 0, 0, NOW_MS));
}

static void a_straggler_costs_one_connection(void **)
{
	struct backlog b = { .kept = 8 };

	assert_true(note_silent(&b));
	assert_true(backlog_take_idle(&b, NOW_MS, NOW_MS));
	assert_false(backlog_take_idle(&b, NOW_MS, NOW_MS));
	backlog_note_end(&b, BACKLOG_WAITING, 5000, NOW_MS);
	assert_true(backlog_max_requests(&b, NOW_MS) > 256);
}

static void a_full_server_gets_few_new_connections(void **)
{
	struct backlog b = { .kept = 100 };

	backlog_note_end(&b, BACKLOG_NEW, 200, NOW_MS);
	for (unsigned i = 0; i < 50; i++)
		assert_true(note_silent(&b));
	for (unsigned i = 0; i < 50; i++)
		backlog_note_end(&b, BACKLOG_WAITING, 3000, NOW_MS);
	assert_int_equal(backlog_max_requests(&b, NOW_MS), 102);
	backlog_note_end(&b, BACKLOG_NEW, 550, NOW_MS);
	assert_int_equal(backlog_max_requests(&b, NOW_MS), 103);
	assert_int_equal(backlog_patience_ms(&b), 600);
	assert_false(backlog_take_idle(&b, NOW_MS, NOW_MS));
	assert_true(backlog_take_idle(&b, 0, NOW_MS));
	assert_false(backlog_take_idle(&b, 0, NOW_MS + 10000));
	assert_int_equal(backlog_max_requests(&b, NOW_MS + 10000), UINT_MAX);
}

TEST_MAIN(TEST(a_slow_server_is_not_full),
	  TEST(a_long_silence_costs_few_connections),
	  TEST(a_server_that_answers_needs_no_probe),
	  TEST(a_straggler_costs_one_connection),
	  TEST(a_full_server_gets_few_new_connections))
