/* Tests how long a journal entry waits for more commands (group commit). */

#include "lib/test.h"

#include "master/journal/group_commit.h"

#define DISK_MS 8

static struct gather g;
static uint64_t now_ms;

static int setup(void **state ATTR_UNUSED)
{
	g = (struct gather){ 0 };
	now_ms = 1000;
	return 0;
}

static int teardown(void **state ATTR_UNUSED)
{
	return 0;
}

/* Proposes an entry with `n` commands without waiting, and commits it after
 * `waiting` more have arrived. */
static void write_entry(unsigned n, unsigned waiting)
{
	assert_int_equal(gather_wait(&g, n, now_ms), 0);
	now_ms += DISK_MS;
	gather_committed(&g, n, waiting, now_ms);
}

static void who_is_alone_does_not_wait(void **state ATTR_UNUSED)
{
	int i;

	for (i = 0; i < 100; i++)
		write_entry(1, 0);
}

static void an_entry_waits_for_those_that_were_answered(
	void **state ATTR_UNUSED)
{
	write_entry(1, 7);
	assert_int_equal(gather_wait(&g, 7, now_ms), DISK_MS / 2);
	assert_false(gather_enough(&g, 7));
	assert_true(gather_enough(&g, 8));
	write_entry(8, 0);
	assert_int_equal(gather_wait(&g, 1, now_ms), DISK_MS / 2);
	write_entry(8, 0);
}

static void half_the_time_of_the_last_entry_is_the_most(
	void **state ATTR_UNUSED)
{
	write_entry(2, 0);
	now_ms += 1;
	assert_int_equal(gather_wait(&g, 1, now_ms), DISK_MS / 2 - 1);
	now_ms += DISK_MS / 2 - 1;
	assert_int_equal(gather_wait(&g, 1, now_ms), 0);
}

static void who_comes_long_after_does_not_wait(void **state ATTR_UNUSED)
{
	write_entry(64, 0);
	now_ms += 1000;
	assert_int_equal(gather_wait(&g, 1, now_ms), 0);
}

static void a_fast_disk_is_not_waited_for(void **state ATTR_UNUSED)
{
	assert_int_equal(gather_wait(&g, 8, now_ms), 0);
	now_ms += 1;
	gather_committed(&g, 8, 0, now_ms);
	assert_int_equal(gather_wait(&g, 1, now_ms), 0);
}

/* No client sends its next command soon after its reply. */
static void waiting_in_vain_becomes_rare(void **state ATTR_UNUSED)
{
	int i, waits = 0;

	for (i = 0; i < 1000; i++) {
		if (gather_wait(&g, 4, now_ms)) {
			waits++;
			now_ms += DISK_MS / 2;
			assert_int_equal(gather_wait(&g, 4, now_ms), 0);
		}
		now_ms += DISK_MS;
		gather_committed(&g, 4, 4, now_ms);
	}
	assert_in_range(waits, 10, 25);
}

TEST_MAIN(TEST_WITH(who_is_alone_does_not_wait),
	  TEST_WITH(an_entry_waits_for_those_that_were_answered),
	  TEST_WITH(half_the_time_of_the_last_entry_is_the_most),
	  TEST_WITH(who_comes_long_after_does_not_wait),
	  TEST_WITH(a_fast_disk_is_not_waited_for),
	  TEST_WITH(waiting_in_vain_becomes_rare))
