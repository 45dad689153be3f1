/* Tests the table of leases against a plain array. */

#include "lib/test.h"

#include <malloc.h>
#include <stdlib.h>
#include <string.h>

#include "master/leases/lease_table.h"

enum { DIRS = 24, HOLDERS = 200 };

static struct lease_table table;

static bool exists(void *missing, uint64_t dir)
{
	return !missing || dir != *(uint64_t *)missing;
}

static void sweep(void)
{
	while (!lease_table_sweep(&table, 5, exists, NULL))
		;
}

static void expect_set(uint64_t dir, const bool has[HOLDERS])
{
	struct holder_set set = { 0 };
	int next = -1;

	lease_table_collect(&table, dir, LEASE_NAMES, &set);
	for (int h = 0; h < HOLDERS; h++) {
		if (!has[h])
			continue;
		next = holder_set_next(&set, (unsigned)(next + 1));
		assert_int_equal(next, h);
	}
	assert_int_equal(holder_set_next(&set, (unsigned)(next + 1)), -1);
	lease_table_exclude(&table, dir, LEASE_NAMES, &set);
	assert_int_equal(holder_set_next(&set, 0), -1);
}

/* A reused number must not bring back the leases of its former holder. */
static void sets_are_exact_while_holders_come_and_go(void **)
{
	static bool has[DIRS][HOLDERS], live[HOLDERS];
	unsigned seed = 1, taken = 0, d, h;
	int joined;

	lease_table_init(&table);
	for (unsigned step = 0; step < 50000; step++) {
		d = (unsigned)rand_r(&seed) % DIRS;
		/* The first directories have few holders. */
		h = (unsigned)rand_r(&seed) % (d < 12 ? d + 1 : HOLDERS);
		if (step % 7 == 0 && taken < HOLDERS) {
			joined = lease_table_join(&table);
			assert_in_range(joined, 0, HOLDERS - 1);
			assert_false(live[joined]);
			live[joined] = true;
			taken++;
		} else if (step % 31 == 0 && live[h]) {
			lease_table_leave(&table, h);
			live[h] = false;
			for (unsigned i = 0; i < DIRS; i++)
				has[i][h] = false;
		} else if (step % 5 == 0) {
			lease_table_sweep(&table, 3, exists, NULL);
			taken = 0;
			for (unsigned i = 0; i < table.taken.words; i++)
				taken += (unsigned)__builtin_popcountll(
					table.taken.bits[i]);
		} else if (step % 2 && live[h]) {
			assert_int_equal(
				lease_table_add(&table, d + 1, LEASE_NAMES, h),
				!has[d][h]);
			has[d][h] = true;
		} else if (live[h]) {
			lease_table_remove(&table, d + 1, LEASE_NAMES, h);
			has[d][h] = false;
		}
		expect_set(d + 1, has[d]);
	}
	for (h = 0; h < HOLDERS; h++)
		lease_table_leave(&table, h);
	sweep();
	sweep();
	assert_int_equal(table.by_dir.used, 0);
	assert_int_equal(lease_table_join(&table), 0);
	lease_table_close(&table);
}

static void a_sweep_removes_missing_directories(void **)
{
	uint64_t missing = 2;

	lease_table_init(&table);
	assert_int_equal(lease_table_join(&table), 0);
	lease_table_add(&table, 1, LEASE_BELOW, 0);
	lease_table_add(&table, 2, LEASE_BELOW, 0);
	assert_true(lease_table_sweep(&table, 2, exists, &missing));
	assert_true(lease_table_has(&table, 1, LEASE_BELOW, 0));
	assert_false(lease_table_has(&table, 2, LEASE_BELOW, 0));
	lease_table_close(&table);
}

static void a_filter_belongs_to_one_holder(void **)
{
	static struct lease_set filter;
	struct holder_set set = { 0 };

	lease_table_init(&table);
	for (int h = 0; h < HOLDERS_MAX; h++)
		assert_int_equal(lease_table_join(&table), h);
	assert_int_equal(lease_table_join(&table), -1);
	lease_set_add(&filter, 42);
	lease_table_add_filter(&table, 1, filter.bits);
	lease_table_add_filter(&table, 2, filter.bits);
	lease_table_add_filter(&table, HOLDERS_MAX - 1, filter.bits);
	lease_table_leave(&table, 1);
	lease_table_collect_filters(&table, 43, &set);
	assert_int_equal(holder_set_next(&set, 0), -1);
	lease_table_collect_filters(&table, 42, &set);
	assert_int_equal(holder_set_next(&set, 0), 2);
	assert_int_equal(holder_set_next(&set, 3), HOLDERS_MAX - 1);
	lease_table_close(&table);
}

/* The bytes for each directory that `holders` sessions have all listed. */
static size_t bytes_per_directory(unsigned holders)
{
	enum { N = 300 };
	const size_t before = mallinfo2().uordblks;
	size_t after;

	lease_table_init(&table);
	for (unsigned h = 0; h < holders; h++) {
		assert_int_equal(lease_table_join(&table), h);
		for (unsigned i = 0; i < 3 * N; i++)
			lease_table_add(&table, 1 + i / 3, i % 3, h);
	}
	after = mallinfo2().uordblks;
	lease_table_close(&table);
	print_message("%u holders: %zu bytes per directory\n", holders,
		      (after - before) / N);
	return (after - before) / N;
}

static void a_lease_takes_less_than_a_byte(void **)
{
	assert_true(bytes_per_directory(4) < 200);
	assert_true(bytes_per_directory(1000) < 700);
}

TEST_MAIN(TEST(sets_are_exact_while_holders_come_and_go),
	  TEST(a_sweep_removes_missing_directories),
	  TEST(a_filter_belongs_to_one_holder),
	  TEST(a_lease_takes_less_than_a_byte))
