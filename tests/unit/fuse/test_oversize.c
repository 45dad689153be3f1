/* Tests that no append is answered while a READ may hold the page at the
 * kernel's end of file. */
#include "lib/test.h"

#include <errno.h>

#include "fuse/coherence/oversize.h"
#include "fuse/session/receivers.h"
#include "lib/sim.h"

enum : uint8_t { READER = 1, WRITER = 2, SIZE = 100 };

/* These replace receivers.c: the first loop receives all requests. */
uint64_t receivers_position(const struct receivers *)
{
	return 0;
}

bool receivers_keep_up(const struct receivers *, uint64_t)
{
	return true;
}

bool receivers_are_active(const struct receivers *)
{
	return false;
}

void receivers_recall(struct receivers *)
{
}

static struct oversize_queue queue;
static struct oversize o;
static struct oversize_read request;
static int answers, last_result;

static void on_resumed(struct oversize *)
{
}

static void on_answer(struct oversize_read *, int result)
{
	answers++;
	last_result = result;
}

/* An append has just been answered, with a size that is too large. */
static int setup(void **)
{
	queue = (struct oversize_queue){ .loop = sim_new(), .device = -1 };
	oversize_init(&o, &queue, on_resumed);
	o.suspected = true;
	oversize_write_ends(&o, WRITER);
	request = (struct oversize_read){ .thread = READER, .done = on_answer };
	answers = 0;
	return 0;
}

static int teardown(void **)
{
	oversize_close(&o);
	sim_free(queue.loop);
	return 0;
}

static void finish_the_write(void)
{
	oversize_note_thread(&o, WRITER);
	sim_run(queue.loop, OVERSIZE_QUIET_MS / 4);
}

static void no_write_overtakes_a_read_past_the_last_page(void **)
{
	oversize_read_begins(&o, &request, READ_PAST_LAST_PAGE);
	assert_true(oversize_is_guarding(&o));
	oversize_read_ends(&o, &request, SIZE, READ_TO_END);
	assert_int_equal(answers, 0);
	assert_true(oversize_is_guarding(&o));
	finish_the_write();
	assert_int_equal(last_result, -EAGAIN);
	assert_true(oversize_is_guarding(&o));

	oversize_read_begins(&o, &request, READ_INTO_LAST_PAGE); /* the retry */
	oversize_read_ends(&o, &request, SIZE, READ_TO_END);
	assert_int_equal(last_result, SIZE);
	sim_run(queue.loop, OVERSIZE_QUIET_MS);
	assert_false(oversize_is_paused(&o));
}

/* A busy reader would otherwise starve the writer. */
static void a_write_overtakes_a_read_of_the_last_page(void **)
{
	oversize_read_begins(&o, &request, READ_INTO_LAST_PAGE);
	oversize_read_ends(&o, &request, SIZE, READ_TO_END);
	assert_true(oversize_is_paused(&o));
	assert_false(oversize_is_guarding(&o));
	finish_the_write();
	assert_int_equal(last_result, -EAGAIN);
}

static void a_getattr_waits_for_the_write_and_pauses_the_next(void **)
{
	oversize_await_quiet(&o, &request);
	sim_run(queue.loop, OVERSIZE_QUIET_MS / 2);
	assert_int_equal(answers, 0);
	finish_the_write();
	assert_int_equal(answers, 1);
	assert_true(oversize_is_guarding(&o));

	oversize_read_begins(&o, &request, READ_PAST_LAST_PAGE);
	oversize_read_ends(&o, &request, SIZE, READ_TO_END);
	assert_int_equal(last_result, SIZE);
}

static void a_getattr_without_a_write_is_answered_at_once(void **)
{
	finish_the_write();
	oversize_await_quiet(&o, &request);
	assert_int_equal(answers, 1);
	assert_true(oversize_is_guarding(&o));
}

TEST_MAIN(TEST_WITH(no_write_overtakes_a_read_past_the_last_page),
	  TEST_WITH(a_write_overtakes_a_read_of_the_last_page),
	  TEST_WITH(a_getattr_waits_for_the_write_and_pauses_the_next),
	  TEST_WITH(a_getattr_without_a_write_is_answered_at_once))
