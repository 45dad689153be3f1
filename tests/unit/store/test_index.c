/* What a restart finds. */

#include "store_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/cpu_time.h"
#include "lib/sim.h"

static char *index_path(void)
{
	static char path[512];

	snprintf(path, sizeof(path), "%s/index", f.dir);
	return path;
}

static uint64_t index_size(void)
{
	struct stat st;

	assert_int_equal(stat(index_path(), &st), 0);
	return (uint64_t)st.st_size;
}

static struct store_totals totals(void)
{
	struct store_totals t;

	store_totals(f.store, &t);
	return t;
}

static void a_clean_stop_keeps_the_trust(void **)
{
	uint64_t before;

	fill(1, 100 * KIB);
	fill_range(2, 5 * MIB + 3, MIB, 2 * MIB);
	fill_range(2, 5 * MIB + 3, 5 * MIB, 3);
	fill(3, 4096);
	store_drop(f.store, 3);
	sim_run(f.loop, 0);
	before = totals().used;
	store_stop();
	store_start();
	assert_int_equal(totals().files, 2);
	assert_int_equal(totals().unverified, 0);
	assert_in_range(totals().used, before - 8 * KIB, before + 8 * KIB);
	assert_int_equal(read_all(1, 100 * KIB), 100 * KIB);
	assert_int_equal(store_present(f.store, 2, 0, 5 * MIB), 0);
	assert_int_equal(read_range(2, 5 * MIB + 3, MIB, 4 * MIB), 2 * MIB);
	assert_int_equal(read_range(2, 5 * MIB + 3, 5 * MIB, 9), 3);
	assert_int_equal(read_all(3, 4096), -ENOENT);
	assert_int_equal(close(store_grant(f.store, 1)), 0);
	store_release(f.store, 1);
}

static void a_file_goes_on_growing_after_a_restart(void **)
{
	fill_range(1, 2 * MIB, 0, MIB);
	store_stop();
	store_start();
	assert_int_equal(fill_range(1, 2 * MIB, MIB, MIB), MIB);
	assert_true(is_complete(1));
	store_stop();
	store_start();
	assert_int_equal(read_all(1, 2 * MIB), 2 * MIB);
}

static void a_crash_loses_nothing_that_was_filled(void **)
{
	uint64_t i;

	for (i = 0; i < 20; i++)
		fill(i, 50 * KIB + i);
	fill_range(99, 3 * MIB, 2 * MIB, MIB);
	store_crash();
	store_start();
	for (i = 0; i < 20; i++)
		assert_int_equal(read_all(i, 50 * KIB + i), 50 * KIB + i);
	assert_int_equal(read_range(99, 3 * MIB, 2 * MIB, MIB), MIB);
}

static void a_dropped_file_stays_dropped(void **)
{
	fill(1, 4096);
	store_drop(f.store, 1);
	sim_run(f.loop, 0);
	store_crash();
	store_start();
	assert_int_equal(totals().files, 0);
	fill(1, 4096);
	store_crash();
	store_start();
	assert_int_equal(read_all(1, 4096), 4096);
}

/* Every length that a crash may have left of the last record. */
static void a_torn_record_costs_one_file(void **)
{
	uint64_t before, len, cut;

	fill(1, 4096);
	before = index_size();
	fill(2, 4096);
	len = index_size() - before;
	for (cut = 0; cut < len; cut++) {
		store_crash();
		before = index_size() - len;
		assert_int_equal(truncate(index_path(), (off_t)(before + cut)),
				 0);
		store_start();
		assert_int_equal(read_all(1, 4096), 4096);
		assert_int_equal(read_all(2, 4096), -ENOENT);
		/* What the index does not know must not take room. */
		assert_null(backing_path(2));
		assert_int_equal(fill(2, 4096), 4096);
	}
}

static void a_damaged_record_costs_its_file(void **)
{
	uint64_t i, at[5];

	for (i = 0; i < 5; i++) {
		at[i] = index_size();
		fill(i, 4096);
	}
	for (i = 1; i < 4; i++) {
		store_crash();
		flip_bit(index_path(), at[2] + i * 13);
		store_start();
		assert_int_equal(read_all(1, 4096), 4096);
		assert_int_equal(read_all(2, 4096), -ENOENT);
		assert_int_equal(read_all(3, 4096), 4096);
		assert_int_equal(read_all(4, 4096), 4096);
		store_stop();
		store_start();
		at[2] = index_size();
		fill(2, 4096);
	}
}

static void a_damaged_header_starts_empty(void **)
{
	fill(1, 4096);
	store_stop();
	flip_bit(index_path(), 30);
	store_start();
	assert_int_equal(read_all(1, 4096), -ENOENT);
	assert_true(disk_usage() < 64 * KIB);
	assert_int_equal(fill(1, 4096), 4096);
	store_stop();
	store_start();
	assert_int_equal(read_all(1, 4096), 4096);
}

static int start_with(uint64_t block_size, const uint8_t *cluster,
		      struct err *err)
{
	const struct store_dir dir = { .path = f.dir, .capacity = f.capacity };
	const struct store_options options = {
		.dirs = &dir,
		.n_dirs = 1,
		.block_size = block_size,
		.cluster = cluster,
		.evictor = f.evictor,
		.loop = f.loop,
	};

	return store_open(&f.store, &options, err);
}

static void another_block_size_starts_empty(void **)
{
	struct err err = { 0 };

	fill(1, 4096);
	store_stop();
	assert_int_equal(start_with(MIB, NULL, &err), 0);
	assert_int_equal(read_all(1, 4096), -ENOENT);
}

static void another_clusters_store_is_refused(void **)
{
	const uint8_t other[16] = "another cluster";
	struct err err = { 0 };

	fill(1, 4096);
	store_stop();
	assert_int_equal(start_with(256 * MIB, other, &err), -EEXIST);
	assert_non_null(strstr(err.msg, "belongs to another cluster"));
	f.store = NULL;
	store_start();
	assert_int_equal(totals().unverified, 0);
	assert_int_equal(read_all(1, 4096), 4096);
}

static void a_store_learns_and_keeps_its_cluster(void **)
{
	const uint8_t one[16] = "one", other[16] = "other";
	struct err err = { 0 };

	store_stop();
	unlink(index_path());
	assert_int_equal(start_with(256 * MIB, NULL, &err), 0);
	fill(1, 4096);
	assert_false(store_bind(f.store, one));
	fill(2, 4096);
	store_stop();
	assert_int_equal(start_with(256 * MIB, NULL, &err), 0);
	assert_int_equal(totals().unverified, 0);
	assert_false(store_bind(f.store, one));
	assert_int_equal(read_all(1, 4096), 4096);
	assert_int_equal(read_all(2, 4096), 4096);
	/* The same ids are other files there. */
	assert_true(store_bind(f.store, other));
	assert_int_equal(read_all(1, 4096), -ENOENT);
	assert_null(backing_path(2));
	fill(1, 100);
	store_stop();
	assert_int_equal(start_with(256 * MIB, one, &err), -EEXIST);
	assert_int_equal(start_with(256 * MIB, other, &err), 0);
	assert_int_equal(read_all(1, 100), 100);
}

static void the_index_is_rewritten_when_it_is_stale(void **)
{
	uint64_t i, largest = 0;

	fill_range(1, 3 * MIB, MIB, MIB);
	for (i = 0; i < 30000; i++) {
		fill(2 + i % 50, 10);
		store_drop(f.store, 2 + i % 50);
		sim_run(f.loop, 0);
		if (i % 1000 == 0 && index_size() > largest)
			largest = index_size();
	}
	fill(7, 10);
	assert_in_range(largest, 100 * KIB, 1100 * KIB);
	assert_true(index_size() < largest);
	store_crash();
	store_start();
	assert_int_equal(totals().files, 2);
	assert_int_equal(read_all(7, 10), 10);
	assert_int_equal(read_range(1, 3 * MIB, MIB, MIB), MIB);
}

static void less_capacity_evicts_at_the_start(void **)
{
	uint64_t i;

	for (i = 0; i < 30; i++)
		fill(i, MIB);
	store_stop();
	f.capacity = 10 * MIB;
	store_start();
	assert_in_range(totals().files, 8, 10);
	assert_true(disk_usage() <= f.capacity);
}

static void a_share_of_the_disk(void **)
{
	const struct store_dir dir = { .path = f.dir, .percent = 10 };
	const struct store_options options = {
		.dirs = &dir,
		.n_dirs = 1,
		.block_size = 256 * MIB,
		.evictor = "lru",
	};
	struct statvfs st;
	uint64_t free_bytes;
	struct err err;

	fill(1, 10 * MIB);
	store_stop();
	assert_int_equal(store_open(&f.store, &options, &err), 0);
	assert_int_equal(statvfs(f.dir, &st), 0);
	free_bytes = (uint64_t)st.f_bavail * st.f_frsize;
	/* Others write to that disk too. */
	assert_in_range(totals().capacity, free_bytes / 12, free_bytes / 8);
	assert_int_equal(read_all(1, 10 * MIB), 10 * MIB);
}

/* Restarts the store, and returns the CPU time of the start in ms. */
static uint64_t restart_ms(void)
{
	uint64_t began_us, ms;

	store_stop();
	began_us = cpu_time_us(CLOCK_PROCESS_CPUTIME_ID);
	store_start();
	ms = (cpu_time_us(CLOCK_PROCESS_CPUTIME_ID) - began_us) / 1000;
	assert_int_equal(totals().files, 20000);
	print_message("a restart took %u ms\n", (unsigned)ms);
	return ms;
}

/* 1,000,000 files may take 5 s. */
static void a_restart_is_fast(void **)
{
	store_stop();
	f.capacity = 1024 * MIB;
	store_start();
	for (uint64_t i = 0; i < 20000; i++)
		fill(i, 16);
	assert_true(measures_below(100, restart_ms));
}

/* A store that the released program has left, which wrote version 1: whole
 * files, and 9 MiB of which two reads were made.  A unit of 4096 bytes has one
 * value. */
static void unpack_released(void)
{
	const char *top = getenv("top_srcdir");
	char command[1024];

	snprintf(command, sizeof(command),
		 "rm -r %s && mkdir %s && "
		 "tar -xzf %s/tests/unit/store/released-1.tar.gz -C %s",
		 f.dir, f.dir, top ? top : ".", f.dir);
	assert_int_equal(system(command), 0);
}

static void has_released(uint64_t file, uint64_t size, uint64_t from,
			 uint64_t to)
{
	unsigned char buf[STORE_PAGE];
	size_t i, len;

	for (; from < to; from += len) {
		len = to - from < sizeof(buf) ? (size_t)(to - from)
					      : sizeof(buf);
		assert_int_equal(read_into(buf, file, from, len), len);
		for (i = 0; i < len; i++)
			if (buf[i] != ((from + i) / 4096 + size) % 251)
				fail_msg("file %d, byte %d", (int)file,
					 (int)(from + i));
	}
}

static void has_all_released(void)
{
	static const struct {
		uint64_t file, size;
	} whole[] = { { 2, 1 },
		      { 3, 300001 },
		      { 4, 100000 },
		      { 5, 128 * KIB },
		      { 6, 5 * MIB + 7 } };
	size_t i;

	assert_int_equal(totals().files, 6);
	assert_int_equal(totals().corrupt, 0);
	for (i = 0; i < ARRAY_SIZE(whole); i++) {
		assert_true(is_complete(whole[i].file));
		has_released(whole[i].file, whole[i].size, 0, whole[i].size);
	}
	has_released(7, 9 * MIB, 3 * MIB, 4 * MIB);
	has_released(7, 9 * MIB, 5 * MIB, 6 * MIB);
	assert_int_equal(store_present(f.store, 7, 0, 1), 0);
}

static void what_the_released_program_has_cached_stays(void **)
{
	char magic[16];
	FILE *index;

	store_stop();
	unpack_released();
	f.cluster = NULL;
	f.block_size = 0;
	store_start();
	assert_int_equal(totals().unverified, 0);
	has_all_released();
	assert_int_equal(store_present(f.store, 7, 3 * MIB, 9 * MIB), MIB);
	/* The old program would take a page of ours for eight. */
	index = fopen(index_path(), "r");
	assert_int_equal(fread(magic, 1, sizeof(magic), index), sizeof(magic));
	fclose(index);
	assert_string_equal(magic, "acached store 2");

	/* Then it grows by pages, and survives a crash as any other. */
	assert_int_equal(fill_range(7, 9 * MIB, 4 * MIB, STORE_PAGE),
			 STORE_PAGE);
	store_crash();
	store_start();
	has_all_released();
	assert_int_equal(store_present(f.store, 7, 3 * MIB, 9 * MIB),
			 MIB + STORE_PAGE);
}

TEST_MAIN(TEST_WITH(a_clean_stop_keeps_the_trust),
	  TEST_WITH(what_the_released_program_has_cached_stays),
	  TEST_WITH(a_file_goes_on_growing_after_a_restart),
	  TEST_WITH(a_crash_loses_nothing_that_was_filled),
	  TEST_WITH(a_dropped_file_stays_dropped),
	  TEST_WITH(a_torn_record_costs_one_file),
	  TEST_WITH(a_damaged_record_costs_its_file),
	  TEST_WITH(a_damaged_header_starts_empty),
	  TEST_WITH(another_block_size_starts_empty),
	  TEST_WITH(another_clusters_store_is_refused),
	  TEST_WITH(a_store_learns_and_keeps_its_cluster),
	  TEST_WITH(the_index_is_rewritten_when_it_is_stale),
	  TEST_WITH(less_capacity_evicts_at_the_start),
	  TEST_WITH(a_share_of_the_disk), TEST_WITH(a_restart_is_fast))
