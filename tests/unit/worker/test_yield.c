/*
 * Tests when and for how long readers pause so that a new replica can cross a
 * saturated network link.
 */

#include "lib/test.h"

#include "lib/sim.h"
#include "worker/read/yield.h"

enum { HOT = 3, OTHER = HOT + YIELD_SLOTS };

static struct loop *loop;
static struct yield y;
static struct yield_wait reader;
static bool paused;

static void on_admitted(struct yield_wait *wait ATTR_UNUSED)
{
	paused = false;
}

static int setup(void **state ATTR_UNUSED)
{
	loop = sim_new();
	yield_init(&y, loop);
	reader.done = on_admitted;
	return 0;
}

static int teardown(void **state ATTR_UNUSED)
{
	yield_stop(&y);
	sim_free(loop);
	return 0;
}

/* How long a reader of `file` waits while a worker keeps asking for HOT. */
static unsigned pause_ms(uint64_t file)
{
	unsigned ms;

	yield_begin(&y, HOT);
	paused = !yield_admits(&y, file, &reader);
	for (ms = 0; paused && ms < 60000; ms++) {
		yield_begin(&y, HOT);
		sim_run(loop, 1);
	}
	return ms;
}

static void no_read_pauses_unless_the_link_is_saturated(
	void **state ATTR_UNUSED)
{
	yield_note_reply(&y, HOT, YIELD_MIN_MS - 1);
	assert_int_equal(pause_ms(HOT), 0);
	yield_note_reply(&y, HOT, 1000);
	sim_run(loop, 60000);
	assert_int_equal(pause_ms(HOT), 0);
}

static void a_slow_worker_leaves_readers_half_of_the_time(
	void **state ATTR_UNUSED)
{
	yield_note_reply(&y, HOT, 100);
	assert_int_equal(pause_ms(OTHER), 0);
	assert_int_equal(pause_ms(HOT), 100 * YIELD_REPLIES);
	sim_run(loop, 100 * YIELD_REPLIES - 1);
	assert_int_equal(pause_ms(HOT), 0);
	sim_run(loop, 1);
	yield_note_reply(&y, HOT, 30000);
	assert_int_equal(pause_ms(HOT), YIELD_MAX_MS);
}

static void readers_resume_when_the_range_is_sent(void **state ATTR_UNUSED)
{
	yield_note_reply(&y, HOT, 1000);
	yield_begin(&y, HOT);
	paused = !yield_admits(&y, HOT, &reader);
	yield_end(&y, OTHER);
	sim_run(loop, 1);
	assert_true(paused);
	yield_end(&y, HOT);
	sim_run(loop, 1);
	assert_false(paused);
}

TEST_MAIN(TEST_WITH(no_read_pauses_unless_the_link_is_saturated),
	  TEST_WITH(a_slow_worker_leaves_readers_half_of_the_time),
	  TEST_WITH(readers_resume_when_the_range_is_sent))
