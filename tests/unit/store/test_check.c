/* What an unclean stop leaves to be checked. */

#include "store_fixture.h"

#include <errno.h>
#include <unistd.h>

#include "lib/sim.h"
#include "store/verify/on_demand.h"

static struct store_totals totals(void)
{
	struct store_totals t;

	store_totals(f.store, &t);
	return t;
}

static void unclean_files_are_not_granted_until_checked(void **)
{
	fill(1, 300 * KIB);
	store_crash();
	store_start();
	assert_int_equal(totals().unverified, 1);
	assert_int_equal(store_grant(f.store, 1), -EAGAIN);
	sim_run(f.loop, 0);
	assert_int_equal(totals().unverified, 0);
	assert_int_equal(close(store_grant(f.store, 1)), 0);
	store_release(f.store, 1);
}

static void small_files_are_checked_when_they_are_wanted(void **)
{
	int fd;

	fill(1, 4096);
	fill(2, 4096);
	store_crash();
	flip_bit(backing_path(2), 100);
	store_start();
	fd = store_grant(f.store, 1);
	assert_true(fd >= 0);
	close(fd);
	store_release(f.store, 1);
	assert_int_equal(store_grant(f.store, 2), -EAGAIN);
	assert_int_equal(totals().corrupt, 1);
	assert_int_equal(totals().unverified, 0);
}

static void after_a_clean_stop_nothing_is_lent_unseen(void **)
{
	fill(1, 3 * MIB);
	fill(2, 3 * MIB);
	fill(3, MIB);
	store_stop();
	flip_bit(backing_path(2), 2 * MIB + 7);
	store_start();
	sim_run(f.loop, 1000);
	/* Nobody reads all of a large cache at each start. */
	assert_int_equal(totals().corrupt, 0);
	assert_int_equal(store_grant(f.store, 1), -EAGAIN);
	assert_int_equal(store_grant(f.store, 2), -EAGAIN);
	sim_run(f.loop, 0);
	assert_int_equal(close(store_grant(f.store, 1)), 0);
	store_release(f.store, 1);
	assert_int_equal(store_grant(f.store, 2), -EAGAIN);
	assert_int_equal(totals().corrupt, 1);
	/* Who reads all of it sees all of it. */
	assert_int_equal(read_all(3, MIB), MIB);
	assert_int_equal(close(store_grant(f.store, 3)), 0);
	store_release(f.store, 3);
}

static void the_check_drops_what_is_wrong(void **)
{
	uint64_t i;

	for (i = 0; i < 30; i++)
		fill(i, 1300 * KIB);
	store_crash();
	flip_bit(backing_path(7), 1200 * KIB);
	flip_bit(backing_path(8), 1);
	store_start();
	sim_run(f.loop, 0);
	assert_int_equal(totals().unverified, 0);
	assert_int_equal(totals().corrupt, 2);
	assert_int_equal(totals().files, 28);
	assert_null(backing_path(7));
	for (i = 9; i < 30; i++)
		assert_int_equal(read_all(i, 1300 * KIB), 1300 * KIB);
}

/* A read of a few bytes, whose chunk is damaged elsewhere. */
static void until_then_each_read_checks_whole_chunks(void **)
{
	struct store_req req = { .file = 1, .offset = 100, .len = 10 };
	char buf[10];

	fill(1, 500 * KIB);
	store_crash();
	flip_bit(backing_path(1), 100 * KIB);
	store_start();
	req.buf = buf;
	assert_int_equal(store_try_read(f.store, &req), -EAGAIN);
	/* Not yet seen by the check, which runs behind it. */
	assert_int_equal(totals().corrupt, 0);
	assert_int_equal(read_range(1, 500 * KIB, 100, 10), -ENOENT);
	assert_int_equal(totals().corrupt, 1);
}

static void what_is_lost_is_found_out_at_the_start(void **)
{
	fill(1, 4096);
	fill(2, 4096);
	store_crash();
	unlink(backing_path(1));
	store_start();
	assert_int_equal(totals().files, 1);
	assert_int_equal(store_present(f.store, 1, 0, 1), 0);
	assert_int_equal(read_all(2, 4096), 4096);
	assert_int_equal(totals().corrupt, 0);
}

static void a_stop_before_the_end_of_the_check_is_not_clean(void **)
{
	uint64_t i;

	for (i = 0; i < 30; i++)
		fill(i, MIB);
	store_crash();
	store_start();
	assert_true(totals().unverified > 0);
	store_stop();
	store_start();
	assert_int_equal(totals().unverified, 30);
	sim_run(f.loop, 0);
	store_stop();
	store_start();
	assert_int_equal(totals().unverified, 0);
}

static void new_files_need_no_check(void **)
{
	fill(1, 4096);
	store_crash();
	store_start();
	fill(2, 3 * MIB); /* too large to be checked by the grant itself */
	assert_int_equal(close(store_grant(f.store, 2)), 0);
	store_release(f.store, 2);
}

static void a_half_filled_file_is_checked_and_completed(void **)
{
	fill_range(1, 2 * MIB + 1, 0, MIB);
	store_crash();
	store_start();
	assert_int_equal(fill_range(1, 2 * MIB + 1, MIB, MIB + 1), MIB + 1);
	sim_run(f.loop, 0);
	assert_int_equal(close(store_grant(f.store, 1)), 0);
	store_release(f.store, 1);
	assert_int_equal(read_all(1, 2 * MIB + 1), 2 * MIB + 1);
}

#define LARGE (32 * MIB + 5)

static void restart_with_a_large_file(void)
{
	for (uint64_t at = 0; at < LARGE; at += MIB)
		fill_range(1, LARGE, at, LARGE - at < MIB ? LARGE - at : MIB);
	store_stop();
	store_start();
}

static bool is_verified_after_reading(uint64_t offset, size_t len)
{
	struct store_file_state st;

	assert_int_equal(read_range(1, LARGE, offset, len), len);
	sim_run(f.loop, 100);
	return !store_file_state(f.store, 1, &st) && st.verified;
}

static void the_rest_is_verified_after_an_eighth(void **)
{
	restart_with_a_large_file();
	assert_false(store_verify_on_demand(f.store, 1));
	assert_false(is_verified_after_reading(0, MIB));
	assert_false(is_verified_after_reading(LARGE - MIB, MIB));
	assert_true(store_verify_on_demand(f.store, 1));
	assert_true(is_verified_after_reading(9 * MIB, 2 * MIB));
}

static void damage_between_reads_is_found(void **)
{
	restart_with_a_large_file();
	flip_bit(backing_path(1), 2 * MIB);
	store_verify_on_demand(f.store, 1);
	assert_false(is_verified_after_reading(0, 2 * MIB));
	assert_false(is_verified_after_reading(9 * MIB, MIB));
	assert_false(is_verified_after_reading(2 * MIB + STORE_PAGE, 2 * MIB));
	assert_int_equal(totals().corrupt, 1);
}

static void a_hot_page_pays_for_the_rest(void **)
{
	unsigned reads = 0;

	restart_with_a_large_file();
	store_verify_on_demand(f.store, 1);
	while (reads < 1000 && !is_verified_after_reading(7, 100))
		reads++;
	assert_int_equal(reads, LARGE / STORE_PAGE);
}

static void random_reads_count_more_than_a_scan(void **)
{
	restart_with_a_large_file();
	store_verify_on_demand(f.store, 1);
	for (unsigned i = 0; i < 28; i++)
		assert_false(is_verified_after_reading(i * MIB, 512));
	assert_true(is_verified_after_reading(MIB / 4, 512));
}

static void reads_alone_verify_only_with_every_page(void **)
{
	restart_with_a_large_file();
	for (unsigned i = 0; i < 64; i++)
		assert_false(is_verified_after_reading(i % 32 * MIB, MIB));
	assert_true(is_verified_after_reading(LARGE - 1, 1));
}

TEST_MAIN(TEST_WITH(the_rest_is_verified_after_an_eighth),
	  TEST_WITH(damage_between_reads_is_found),
	  TEST_WITH(random_reads_count_more_than_a_scan),
	  TEST_WITH(a_hot_page_pays_for_the_rest),
	  TEST_WITH(reads_alone_verify_only_with_every_page),
	  TEST_WITH(unclean_files_are_not_granted_until_checked),
	  TEST_WITH(small_files_are_checked_when_they_are_wanted),
	  TEST_WITH(after_a_clean_stop_nothing_is_lent_unseen),
	  TEST_WITH(the_check_drops_what_is_wrong),
	  TEST_WITH(until_then_each_read_checks_whole_chunks),
	  TEST_WITH(what_is_lost_is_found_out_at_the_start),
	  TEST_WITH(a_stop_before_the_end_of_the_check_is_not_clean),
	  TEST_WITH(new_files_need_no_check),
	  TEST_WITH(a_half_filled_file_is_checked_and_completed))
