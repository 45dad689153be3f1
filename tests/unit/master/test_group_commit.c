/* Tests how long a journal entry waits for more commands (group commit). */

#include "lib/test.h"

#include "master/journal/group_commit.h"

#define DISK_MS 8

static struct group_commit g;
static uint64_t now_ms;

static int setup(void **)
{
	g = (struct group_commit){ 0 };
	now_ms = 1000;
	return 0;
}

static int teardown(void **)
{
	return 0;
}

/* Proposes an entry with `n` commands without waiting, and commits it after
 * `waiting` more have arrived. */
static void write_entry(unsigned n, unsigned waiting)
{
	assert_int_equal(group_commit_delay(&g, n, now_ms), 0);
	now_ms += DISK_MS;
	group_commit_done(&g, n, waiting, now_ms);
}

static void a_single_client_does_not_wait(void **)
{
	int i;

	for (i = 0; i < 100; i++)
		write_entry(1, 0);
}

static void an_entry_waits_for_the_clients_of_the_previous_one(void **)
{
	write_entry(1, 7);
	assert_int_equal(group_commit_delay(&g, 7, now_ms), DISK_MS / 2);
	assert_false(group_commit_is_full(&g, 7));
	assert_true(group_commit_is_full(&g, 8));
	write_entry(8, 0);
	assert_int_equal(group_commit_delay(&g, 1, now_ms), DISK_MS / 2);
	write_entry(8, 0);
}

static void the_wait_is_at_most_half_of_the_last_commit_time(void **)
{
	write_entry(2, 0);
	now_ms += 1;
	assert_int_equal(group_commit_delay(&g, 1, now_ms), DISK_MS / 2 - 1);
	now_ms += DISK_MS / 2 - 1;
	assert_int_equal(group_commit_delay(&g, 1, now_ms), 0);
}

static void a_command_after_an_idle_period_does_not_wait(void **)
{
	write_entry(64, 0);
	now_ms += 1000;
	assert_int_equal(group_commit_delay(&g, 1, now_ms), 0);
}

static void a_fast_disk_is_not_waited_for(void **)
{
	assert_int_equal(group_commit_delay(&g, 8, now_ms), 0);
	now_ms += 1;
	group_commit_done(&g, 8, 0, now_ms);
	assert_int_equal(group_commit_delay(&g, 1, now_ms), 0);
}

/* No client sends its next command soon after its reply. */
static void useless_waits_back_off(void **)
{
	int i, waits = 0;

	for (i = 0; i < 1000; i++) {
		if (group_commit_delay(&g, 4, now_ms)) {
			waits++;
			now_ms += DISK_MS / 2;
			assert_int_equal(group_commit_delay(&g, 4, now_ms), 0);
		}
		now_ms += DISK_MS;
		group_commit_done(&g, 4, 4, now_ms);
	}
	assert_in_range(waits, 10, 25);
}

TEST_MAIN(TEST_WITH(a_single_client_does_not_wait),
	  TEST_WITH(an_entry_waits_for_the_clients_of_the_previous_one),
	  TEST_WITH(the_wait_is_at_most_half_of_the_last_commit_time),
	  TEST_WITH(a_command_after_an_idle_period_does_not_wait),
	  TEST_WITH(a_fast_disk_is_not_waited_for),
	  TEST_WITH(useless_waits_back_off))
