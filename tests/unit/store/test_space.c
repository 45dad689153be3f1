/* The directory never takes more than it may. */

#include "store_fixture.h"

#include <errno.h>
#include <ftw.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "lib/sim.h"

/* Of the disk, which has any number if this is 0. */
static uint64_t inodes, others;
static bool is_full; /* so it has no room for inodes either */

static uint64_t counted;

static int count_one(const char *, const struct stat *, int, struct FTW *)
{
	counted++;
	return 0;
}

static uint64_t count_inodes(void)
{
	counted = 0;
	nftw(f.dir, count_one, 8, FTW_PHYS);
	return counted;
}

int __real_fstatvfs(int fd, struct statvfs *st);
int __wrap_fstatvfs(int fd, struct statvfs *st);

/* The backing files, and what lies beside them, take one each. */
int __wrap_fstatvfs(int fd, struct statvfs *st)
{
	int rv = __real_fstatvfs(fd, st);
	uint64_t taken;

	if (rv || !inodes)
		return rv;
	taken = count_inodes() + others;
	st->f_files = inodes;
	st->f_ffree = st->f_favail = inodes > taken ? inodes - taken : 0;
	if (is_full)
		st->f_bavail = st->f_favail = 0;
	return 0;
}

static struct store_totals totals(void)
{
	struct store_totals t;

	store_totals(f.store, &t);
	return t;
}

/* Some capacity, and some policy. */
static void restart_with(uint64_t capacity, const char *evictor)
{
	store_stop();
	f.capacity = capacity;
	f.evictor = evictor;
	store_start();
}

static void is_within(void)
{
	uint64_t du = disk_usage();

	assert_true(du <= f.capacity);
	/* And it is known: inodes are more than du sees. */
	assert_true(du <= totals().used);
}

static void a_stream_of_small_files_stays_within(void **)
{
	uint64_t i;

	restart_with(8 * MIB, "lru");
	for (i = 0; i < 300; i++) {
		assert_int_equal(fill(i, 100 * KIB), 100 * KIB);
		is_within();
	}
	assert_in_range(totals().files, 60, 80);
	assert_int_equal(totals().evictions, 300 - totals().files);
	/* Well used, too. */
	assert_true(disk_usage() > 6 * MIB);
	for (i = 299; i > 260; i--)
		assert_int_equal(read_all(i, 100 * KIB), 100 * KIB);
}

static void a_stream_of_large_files_stays_within(void **)
{
	uint64_t i, at;

	restart_with(20 * MIB, "lru");
	for (i = 0; i < 12; i++)
		for (at = 0; at < 5; at++) {
			assert_int_equal(fill_range(i, 5 * MIB, at * MIB, MIB),
					 MIB);
			is_within();
		}
	assert_int_equal(totals().files, 3);
	assert_int_equal(read_all(11, 5 * MIB), 5 * MIB);
}

static void a_file_larger_than_the_cache_is_not_cached_whole(void **)
{
	uint64_t at, n = 0;
	ssize_t rv;

	restart_with(4 * MIB, "lru");
	for (at = 0; at < 10; at++) {
		rv = fill_range(1, 10 * MIB, at * MIB, MIB);
		n += rv > 0;
		is_within();
	}
	assert_int_equal(n, 3);
	assert_int_equal(store_present(f.store, 1, 0, 10 * MIB), 3 * MIB);
	assert_int_equal(fill(2, 5 * MIB), ERR_NOT_ADMITTED);
}

static void retention_admits_until_full(void **)
{
	uint64_t i, n = 0;

	restart_with(4 * MIB, "retain");
	for (i = 0; i < 100; i++) {
		store_touch(f.store, i);
		n += fill(i, 100 * KIB) > 0;
	}
	assert_in_range(n, 30, 40);
	assert_int_equal(totals().files, n);
	assert_int_equal(totals().not_admitted, 100 - n);
	assert_int_equal(totals().evictions, 0);
	for (i = 0; i < n; i++)
		assert_int_equal(read_all(i, 100 * KIB), 100 * KIB);
}

static void touching_keeps_a_file(void **)
{
	uint64_t i;

	restart_with(4 * MIB, "lru");
	for (i = 0; i < 100; i++) {
		fill(i, 100 * KIB);
		store_touch(f.store, 0);
	}
	assert_int_equal(read_all(0, 100 * KIB), 100 * KIB);
	assert_int_equal(read_all(1, 100 * KIB), -ENOENT);
}

static void granted_files_stay_and_are_asked_for(void **)
{
	uint64_t i;
	size_t j;

	restart_with(8 * MIB, "lru");
	for (i = 0; i < 3; i++) {
		fill(i, MIB);
		assert_int_equal(close(store_grant(f.store, i)), 0);
	}
	for (i = 10; i < 40; i++) {
		assert_int_equal(fill(i, MIB), MIB);
		is_within();
	}
	for (i = 0; i < 3; i++)
		assert_int_equal(read_all(i, MIB), MIB);
	/* Asked once each, the coldest ones first. */
	assert_in_range(f.n_let_go, 1, 3);
	for (j = 0; j < f.n_let_go; j++)
		assert_int_equal(f.let_go[j], j);

	for (i = 0; i < 3; i++)
		store_release(f.store, i);
	for (i = 40; i < 50; i++)
		fill(i, MIB);
	assert_int_equal(read_all(0, MIB), -ENOENT);
	is_within();
}

/* However many they are, and though nothing is colder. */
static void files_that_are_kept_do_not_stop_eviction(void **)
{
	enum { KEPT = 5000 };
	uint64_t i;

	restart_with(48 * MIB, "lru");
	for (i = 0; i < KEPT; i++) {
		assert_int_equal(fill(i, 100), 100);
		store_set_eviction(f.store, i, STORE_EVICTS_NEVER);
	}
	for (; i < KEPT + 50; i++)
		assert_int_equal(fill(i, MIB), MIB);
	assert_in_range(totals().evictions, 20, 50);
	for (i = 0; i < KEPT; i += 100)
		assert_int_equal(read_all(i, 100), 100);
	store_set_eviction(f.store, 0, STORE_EVICTS_BY_POLICY);
	store_touch(f.store, 0);
	assert_int_equal(fill(KEPT + 50, MIB), MIB);
	assert_int_equal(read_all(0, 100), 100);
}

static void space_held_by_grants_alone_is_enospc(void **)
{
	restart_with(4 * MIB, "lru");
	fill(1, 1900 * KIB);
	assert_int_equal(close(store_grant(f.store, 1)), 0);
	assert_int_equal(fill(2, 3 * MIB), -ENOSPC);
	assert_int_equal(f.failures, 0);
	store_release(f.store, 1);
	assert_int_equal(fill(2, 3 * MIB), 3 * MIB);
}

static void fill_some(uint64_t from, uint64_t to)
{
	for (; from < to; from++) {
		assert_int_equal(fill(from, 4 * KIB), 4 * KIB);
		assert_true(count_inodes() + others <= inodes);
	}
	assert_int_equal(read_all(to - 1, 4 * KIB), 4 * KIB);
}

static void files_go_where_a_disk_has_few_inodes(void **)
{
	uint64_t files, i;

	inodes = 400;
	restart_with(60 * MIB, "lru");
	fill_some(0, 300);
	files = totals().files;
	assert_in_range(files, 110, 128);
	assert_int_equal(totals().evictions, 300 - files);

	/* Somebody else takes all that is free, until he has enough. */
	for (i = 1000; others < 50; i++) {
		others += inodes - others - count_inodes();
		fill_some(i, i + 1);
	}
	files -= others;
	fill_some(i, i + 100);
	assert_in_range(totals().files, files - 16, files + 16);
	others = 0;
	fill_some(2000, 2200);
	assert_in_range(totals().files, 110, 128);
	assert_int_equal(f.failures, 0);

	files = totals().files;
	is_full = true;
	restart_with(60 * MIB, "lru");
	assert_int_equal(totals().files, files);
	is_full = false;
	inodes = 0;
}

TEST_MAIN(TEST_WITH(a_stream_of_small_files_stays_within),
	  TEST_WITH(files_go_where_a_disk_has_few_inodes),
	  TEST_WITH(a_stream_of_large_files_stays_within),
	  TEST_WITH(a_file_larger_than_the_cache_is_not_cached_whole),
	  TEST_WITH(retention_admits_until_full),
	  TEST_WITH(touching_keeps_a_file),
	  TEST_WITH(granted_files_stay_and_are_asked_for),
	  TEST_WITH(files_that_are_kept_do_not_stop_eviction),
	  TEST_WITH(space_held_by_grants_alone_is_enospc))
