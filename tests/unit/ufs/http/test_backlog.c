/* Tests what silent requests cost, whether or not the server is full. */
#include "lib/test.h"

#include <limits.h>

#include "ufs/http/backlog.h"

enum { NOW_MS = 1000 };

static bool note_silent(struct backlog *b, unsigned kept, unsigned new)
{
	const unsigned silent[] = { kept, new, 0 };

	return backlog_note_silent(b, silent, NOW_MS);
}

static void a_slow_server_is_not_full(void **state ATTR_UNUSED)
{
	struct backlog b = { 0 };

	assert_false(note_silent(&b, 0, 64));
	b.kept = 8;
	assert_false(note_silent(&b, 8, 56));
	assert_false(backlog_take_idle(&b, 0, NOW_MS));
	assert_int_equal(backlog_max_requests(&b, NOW_MS), UINT_MAX);
	backlog_note_end(&b, BACKLOG_NEW, 2000);
	assert_int_equal(backlog_patience_ms(&b), 6000);
}

static void a_straggler_costs_one_connection(void **state ATTR_UNUSED)
{
	struct backlog b = { .kept = 8 };

	assert_true(note_silent(&b, 0, 1));
	assert_true(backlog_take_idle(&b, NOW_MS, NOW_MS));
	assert_false(backlog_take_idle(&b, NOW_MS, NOW_MS));
	backlog_note_end(&b, BACKLOG_WAITING, 5000);
	assert_true(backlog_max_requests(&b, NOW_MS) > 256);
}

static void a_full_server_gets_few_new_connections(void **state ATTR_UNUSED)
{
	struct backlog b = { .kept = 100 };

	backlog_note_end(&b, BACKLOG_NEW, 200);
	assert_true(note_silent(&b, 1, 50));
	for (unsigned i = 0; i < 50; i++)
		backlog_note_end(&b, BACKLOG_WAITING, 3000);
	assert_int_equal(backlog_max_requests(&b, NOW_MS), 102);
	backlog_note_end(&b, BACKLOG_NEW, 550);
	assert_int_equal(backlog_max_requests(&b, NOW_MS), 103);
	assert_int_equal(backlog_patience_ms(&b), 600);
	assert_false(backlog_take_idle(&b, NOW_MS, NOW_MS));
	assert_true(backlog_take_idle(&b, 0, NOW_MS));
	assert_false(backlog_take_idle(&b, 0, NOW_MS + 10000));
	assert_int_equal(backlog_max_requests(&b, NOW_MS + 10000), UINT_MAX);
}

TEST_MAIN(TEST(a_slow_server_is_not_full),
	  TEST(a_straggler_costs_one_connection),
	  TEST(a_full_server_gets_few_new_connections))
