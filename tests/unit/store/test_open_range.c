/* Tests opening ranges of cached files for sendfile. */
#include "store_fixture.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/sim.h"

static ssize_t result;

static void on_opened(struct store_req *, ssize_t n)
{
	result = n;
}

static ssize_t open_range(struct store_range *range, uint64_t file,
			  uint64_t offset, size_t len)
{
	struct store_req req = {
		.loop = f.loop,
		.file = file,
		.offset = offset,
		.len = len,
	};

	result = 1;
	store_open_range(f.store, &req, range, on_opened);
	assert_int_equal(result, 1);
	sim_run(f.loop, 0);
	return result;
}

/* The bytes that would be sent are the file's. */
static void compare(const struct store_range *range, uint64_t file,
		    uint64_t offset, size_t len)
{
	char *want = mem_alloc(len), *got = mem_alloc(len);

	pattern(file, offset, want, len);
	assert_int_equal(pread(range->fd, got, len, (off_t)offset), len);
	assert_memory_equal(got, want, len);
	free(want);
	free(got);
}

static void a_cached_range_can_be_opened(void **)
{
	const uint64_t size = 3 * MIB + 7;
	struct store_range range;

	assert_int_equal(open_range(&range, 1, 0, 10), -ENOENT);
	fill_range(1, size, 0, 2 * MIB);
	assert_int_equal(open_range(&range, 1, 100, MIB), MIB);
	compare(&range, 1, 100, MIB);
	store_close_range(&range);
	assert_int_equal(open_range(&range, 1, MIB, 2 * MIB), -EAGAIN);
	fill_range(1, size, 2 * MIB, MIB + 7);
	assert_int_equal(open_range(&range, 1, 0, size), size);
	compare(&range, 1, 0, size);
	store_close_range(&range);
}

/* More than is compared at once where a grant is asked for. */
static void a_file_opened_whole_can_be_granted(void **)
{
	struct store_range range;

	fill(1, 300 * KIB);
	store_stop();
	store_start();
	assert_int_equal(store_try_grant(f.store, 1), -EAGAIN);
	sim_run(f.loop, 100);
	assert_int_equal(store_try_grant(f.store, 1), -EAGAIN);
	assert_int_equal(open_range(&range, 1, 128 * KIB, 172 * KIB),
			 172 * KIB);
	store_close_range(&range);
	assert_int_equal(store_try_grant(f.store, 1), -EAGAIN);
	assert_int_equal(open_range(&range, 1, 0, 300 * KIB), 300 * KIB);
	store_close_range(&range);
	close(store_try_grant(f.store, 1));
	store_release(f.store, 1);
}

static void trying_a_grant_verifies_no_file(void **)
{
	struct store_file_state st;

	fill(1, 100 * KIB);
	store_stop();
	store_start();
	assert_int_equal(store_try_grant(f.store, 1), -EAGAIN);
	assert_int_equal(store_file_state(f.store, 1, &st), 0);
	assert_false(st.verified);
}

static void a_corrupt_range_cannot_be_opened(void **)
{
	struct store_range range;

	fill(1, 3 * MIB);
	flip_bit(backing_path(1), 2 * MIB + 5);
	/* In the chunk around the range. */
	assert_int_equal(open_range(&range, 1, 2 * MIB + 100, 10), -ENOENT);
	assert_null(backing_path(1));
	assert_int_equal(read_all(1, 3 * MIB), -ENOENT);
}

static void an_open_range_stays_readable(void **)
{
	struct store_range range;
	uint64_t i;

	fill(1, 10 * MIB);
	assert_int_equal(open_range(&range, 1, 0, 10 * MIB), 10 * MIB);
	for (i = 2; i < 20; i++)
		fill(i, 10 * MIB);
	compare(&range, 1, 0, 10 * MIB);
	assert_non_null(backing_path(1));
	store_drop(f.store, 1);
	compare(&range, 1, 0, 10 * MIB);
	store_close_range(&range);
	sim_run(f.loop, 1000);
	assert_null(backing_path(1));
	assert_true(disk_usage() <= 64 * MIB);
}

/* As a worker does it: what cannot be had at once is asked of a thread. */
static ssize_t open_range_soon(struct store_range *range, uint64_t offset,
			       size_t len)
{
	const struct store_req req = { .file = 1,
				       .offset = offset,
				       .len = len };
	const ssize_t n = store_try_open_range(f.store, &req, range);

	return n == -EAGAIN ? open_range(range, 1, offset, len) : n;
}

static void whole_pages_are_always_verified(void **)
{
	static const struct {
		uint64_t size, offset, len;
	} reads[] = {
		{ MIB, 0, MIB },
		{ MIB, STORE_PAGE, STORE_PAGE },
		{ MIB, 5, STORE_PAGE },
		{ 100000, 0, 100000 },
		{ MIB + 20000, MIB - 7, 20007 },
	};
	struct store_range range;

	for (size_t i = 0; i < ARRAY_SIZE(reads); i++) {
		fill(1, reads[i].size);
		flip_bit(backing_path(1), reads[i].offset + reads[i].len - 1);
		assert_int_equal(
			open_range_soon(&range, reads[i].offset, reads[i].len),
			-ENOENT);
		sim_run(f.loop, 1000);
	}
}

static void after_a_start_a_part_is_checked_too(void **)
{
	struct store_range range;

	fill(1, MIB);
	store_stop();
	flip_bit(backing_path(1), 100);
	store_start();
	assert_int_equal(open_range_soon(&range, 0, 64 * KIB), -ENOENT);
}

static void a_truncated_file_cannot_be_opened(void **)
{
	struct store_range range;

	fill(1, MIB);
	assert_int_equal(open_range_soon(&range, 0, 64 * KIB), 64 * KIB);
	assert_int_equal(truncate(backing_path(1), 64 * KIB - 1), 0);
	store_close_range(&range);
	assert_int_equal(open_range_soon(&range, 0, 64 * KIB), -ENOENT);
}

static void open_ranges_share_a_descriptor(void **)
{
	struct store_range a, b;

	fill(1, MIB);
	assert_int_equal(open_range_soon(&a, 0, KIB), KIB);
	assert_int_equal(open_range_soon(&b, 0, MIB), MIB);
	assert_int_equal(a.fd, b.fd);
	store_close_range(&a);
	compare(&b, 1, 0, MIB);
	store_close_range(&b);
	assert_int_equal(lseek(b.fd, 0, SEEK_CUR), -1);
}

TEST_MAIN(TEST_WITH(whole_pages_are_always_verified),
	  TEST_WITH(after_a_start_a_part_is_checked_too),
	  TEST_WITH(a_truncated_file_cannot_be_opened),
	  TEST_WITH(open_ranges_share_a_descriptor),
	  TEST_WITH(a_cached_range_can_be_opened),
	  TEST_WITH(a_file_opened_whole_can_be_granted),
	  TEST_WITH(trying_a_grant_verifies_no_file),
	  TEST_WITH(a_corrupt_range_cannot_be_opened),
	  TEST_WITH(an_open_range_stays_readable))
