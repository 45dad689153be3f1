/*
 * Tests worker.scan-rate: fetches of a data set that has used up its quota are
 * slowed while another data set, its neighbour, is being read.
 */

#include "worker_fixture.h"

#include "worker/fetch/quota_throttle.h"

#define SIZE (100 * KIB)

enum { OURS = 1, THEIRS = 20, UNREAD = 30, AT_ONCE = 10 };

static struct reading readings[AT_ONCE];

/* Restarts the worker, and uses up the quota of THEIRS but not that of OURS. */
static void start_with(uint64_t scan_rate)
{
	uint64_t id;

	node_stop(0);
	f.scan_rate = scan_rate;
	node_start(0);
	run(100);
	for (id = OURS; id < UNREAD + AT_ONCE; id++) {
		put_file(id, SIZE);
		f.files[id].rules.quota_dir = id < THEIRS ? 7 : 8;
		f.files[id].rules.quota = id < THEIRS ? 30 * SIZE : 3 * SIZE;
	}
	read_file(OURS);
	for (id = THEIRS; id < UNREAD; id++)
		read_file(id);
}

/* Reads files in parallel, and returns how many have arrived after `ms`. */
static unsigned read_within(uint64_t first, uint64_t ms)
{
	unsigned i, n = 0;

	for (i = 0; i < AT_ONCE; i++)
		read_begin(&readings[i], 0, first + i, 0, SIZE);
	run(ms);
	for (i = 0; i < AT_ONCE; i++)
		n += readings[i].calls > 0;
	run(SCANS_DELAY_MAX_MS);
	for (i = 0; i < AT_ONCE; i++) {
		read_end(&readings[i]);
		assert_int_equal(readings[i].n, SIZE);
	}
	return n;
}

static void a_scan_is_limited_while_a_neighbour_reads(void **)
{
	start_with(4 * SIZE);
	open_file(OURS);
	assert_int_equal(read_within(UNREAD, 900), 4);
}

static void read_ahead_is_limited_too(void **)
{
	uint64_t before;
	unsigned i;

	start_with(SIZE);
	put_file(UNREAD + AT_ONCE, 64 * MIB);
	f.files[UNREAD + AT_ONCE].rules = f.files[UNREAD].rules;
	open_file(OURS);
	before = numbers()->reads;
	for (i = 0; i < 3; i++) {
		read_begin(&readings[i], 0, UNREAD + AT_ONCE, i * MIB, MIB);
		run(100);
		read_end(&readings[i]);
	}
	run(SCANS_DELAY_MAX_MS + 1000);
	assert_int_equal(numbers()->reads - before, 1);
}

static void the_neighbours_misses_do_not_wait(void **)
{
	start_with(SIZE);
	open_file(OURS);
	assert_int_equal(read_within(OURS + 1, 200), AT_ONCE);
}

static void a_scan_is_unlimited_once_the_neighbour_is_idle(void **)
{
	start_with(SIZE);
	open_file(OURS);
	run(5000);
	open_file(THEIRS);
	assert_int_equal(read_within(UNREAD, 200), AT_ONCE);
}

static void without_a_rate_no_fetch_is_delayed(void **)
{
	start_with(0);
	open_file(OURS);
	assert_int_equal(read_within(UNREAD, 200), AT_ONCE);
}

static void delays_do_not_make_reads_time_out(void **)
{
	start_with(1);
	open_file(OURS);
	assert_int_equal(read_within(UNREAD, 200), 1);
}

static void shutdown_cancels_delayed_fetches(void **)
{
	start_with(1);
	open_file(OURS);
	read_begin(&readings[0], 0, UNREAD, 0, SIZE);
	read_begin(&readings[1], 0, UNREAD + 1, 0, SIZE);
	run(200);
	rpc_cancel(&readings[1].pending);
	run(10);
	node_stop(0);
	read_end(&readings[0]);
	read_end(&readings[1]);
	assert_int_not_equal(readings[1].code, 0);
}

TEST_MAIN(TEST_WITH(a_scan_is_limited_while_a_neighbour_reads),
	  TEST_WITH(read_ahead_is_limited_too),
	  TEST_WITH(the_neighbours_misses_do_not_wait),
	  TEST_WITH(a_scan_is_unlimited_once_the_neighbour_is_idle),
	  TEST_WITH(without_a_rate_no_fetch_is_delayed),
	  TEST_WITH(delays_do_not_make_reads_time_out),
	  TEST_WITH(shutdown_cancels_delayed_fetches))
