/* Tests reads of data that is not in the page cache. */
#include "store_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "lib/sim.h"
#include "runtime/system/page_cache.h"
#include "store/drafts/drafts.h"
#include "store/tiers/medium.h"

#define WRAP(name) extern typeof(name) __wrap_##name, __real_##name

WRAP(preadv);
WRAP(medium_suits_direct_reads);
WRAP(page_cache_seems_to_have);

static unsigned direct_reads;
static bool refuses, resident;
static int *probed; /* If set, it gets the next file that is probed. */

/* Checks the alignment itself, since not all file systems do. */
ssize_t __wrap_preadv(int fd, const struct iovec *iov, int n, off_t offset)
{
	assert_true(fcntl(fd, F_GETFL) & O_DIRECT);
	assert_int_equal(offset % 4096, 0);
	for (int i = 0; i < n; i++)
		assert_int_equal(((uintptr_t)iov[i].iov_base | iov[i].iov_len) %
					 4096,
				 0);
	direct_reads++;
	errno = EINVAL;
	return refuses ? -1 : __real_preadv(fd, iov, n, offset);
}

bool __wrap_medium_suits_direct_reads(int)
{
	return true;
}

/* The pages are really in memory, and dirty at first. */
bool __wrap_page_cache_seems_to_have(int fd, uint64_t, uint64_t)
{
	if (probed)
		*probed = fcntl(fd, F_DUPFD_CLOEXEC, 0);
	probed = NULL;
	return resident;
}

static void start_with_memory(uint64_t bytes)
{
	int fd;

	store_stop();
	f.page_cache_bytes = bytes;
	store_start();
	direct_reads = 0;
	refuses = resident = false;
	fill(99, 1);
	fd = open(backing_path(99), O_RDONLY | O_DIRECT | O_CLOEXEC);
	if (fd < 0)
		skip();
	close(fd);
}

/* Returns how many of its reads were direct. */
static unsigned epoch(uint64_t size)
{
	direct_reads = 0;
	for (uint64_t at = 0; at < size; at += 200 * KIB)
		assert_true(read_range(1, size, at, 200 * KIB) > 0);
	return direct_reads;
}

static void any_range_takes_one_request(void **)
{
	static const struct {
		uint64_t size, offset, len;
	} reads[] = {
		{ 1, 0, 1 },
		{ 4096, 0, 4096 },
		{ 100000, 0, 100000 },
		{ 3 * STORE_PAGE, STORE_PAGE, 2 * STORE_PAGE },
		{ 3 * STORE_PAGE, 4096, 2 * STORE_PAGE },
		{ 3 * STORE_PAGE, STORE_PAGE - 1, STORE_PAGE + 2 },
		{ 2 * STORE_PAGE + 9, 1, 2 * STORE_PAGE + 3 },
		{ STORE_PAGE + 5, STORE_PAGE - 7, 12 },
	};
	static const size_t shifts[] = { 0, 1, 4095 };
	static alignas(4096) char got[3 * STORE_PAGE], want[3 * STORE_PAGE];
	uint64_t file = 0;

	start_with_memory(0);
	for (size_t i = 0; i < ARRAY_SIZE(reads); i++)
		for (size_t k = 0; k < 2 * ARRAY_SIZE(shifts); k++) {
			const size_t at = 4096 + shifts[k / 2];

			refuses = k % 2;
			fill(++file, reads[i].size);
			memset(got, 'x', sizeof(got));
			memset(want, 'x', sizeof(want));
			pattern(file, reads[i].offset, want + at, reads[i].len);
			assert_int_equal(read_into(got + at, file,
						   reads[i].offset,
						   reads[i].len),
					 reads[i].len);
			assert_true(memcmp(got, want, sizeof(got)) == 0);
			assert_int_equal(direct_reads, file);
		}
}

static void a_few_bytes_of_an_unverified_file_are_read(void **)
{
	fill(1, STORE_PAGE + 50);
	start_with_memory(0);
	assert_int_equal(read_range(1, 0, 5, 3), 3);
	assert_int_equal(read_range(1, 0, STORE_PAGE + 40, 99), 10);
	assert_int_equal(direct_reads, 2);
}

static void damage_in_any_part_is_found(void **)
{
	static const uint64_t places[] = { 0, 5000, STORE_PAGE, 299990,
					   299999 };

	start_with_memory(0);
	for (size_t i = 0; i < ARRAY_SIZE(places); i++) {
		fill(1, 300000);
		flip_bit(backing_path(1), places[i]);
		assert_int_equal(read_range(1, 0, 5000, 294991), -ENOENT);
		assert_null(backing_path(1));
	}
	fill(1, 300000);
	assert_int_equal(truncate(backing_path(1), 299999), 0);
	assert_int_equal(read_all(1, 300000), -ENOENT);
	assert_int_equal(f.failures, 0);
}

static void data_that_fits_enters_the_page_cache(void **)
{
	start_with_memory(2000 * KIB);
	fill(1, 2000 * KIB);
	assert_int_equal(epoch(2000 * KIB), 10);
	assert_int_equal(epoch(2000 * KIB), 0);
	resident = true;
	assert_int_equal(epoch(2000 * KIB), 0);
	resident = false;
	assert_int_equal(epoch(2000 * KIB), 10);
}

static void only_the_hot_part_of_larger_data_does(void **)
{
	start_with_memory(MIB);
	fill(1, 2000 * KIB);
	for (int i = 0; i < 3; i++)
		assert_int_equal(epoch(2000 * KIB), 10);
	assert_int_equal(epoch(400 * KIB), 2);
	assert_int_equal(epoch(400 * KIB), 0);
}

/* A simulated store uses the fallback for kernels without RESOLVE_CACHED. */
static void an_inode_unused_for_long_is_left_to_a_thread(void **)
{
	int fd;

	start_with_memory(MIB);
	fill(1, KIB);
	fill(2, 2 * MIB);
	assert_int_equal(store_try_grant(f.store, 1), -EAGAIN);
	read_all(1, KIB);
	fd = store_try_grant(f.store, 1);
	assert_true(fd >= 0);
	close(fd);
	store_release(f.store, 1);
}

static void on_draft(struct store_draft_req *, int code)
{
	assert_int_equal(code, 0);
}

static void an_upload_bypasses_the_page_cache(void **)
{
	static alignas(4096) char got[4 * MIB], want[4 * MIB];
	const struct store_draft_start start = { .draft = 1, .ino = 1 };
	const struct store_edit edit = { STORE_WRITE, 0, sizeof(want), want };
	struct store_draft_req req = { 1, &edit, 1, .first = 1 };

	start_with_memory(0);
	pattern(1, 0, want, sizeof(want));
	assert_int_equal(store_draft_begin(f.store, &start, NULL), 0);
	store_draft_write(f.store, &req, on_draft);
	sim_run(f.loop, 0);
	for (int i = 0; i < 3; i++) {
		refuses = i == 1;
		resident = i == 2;
		direct_reads = 0;
		memset(got, 0, sizeof(got));
		req = (struct store_draft_req){ .draft = 1,
						.edit_seq = 1,
						.buf = got,
						.len = sizeof(got) };
		store_draft_read(f.store, &req, on_draft);
		sim_run(f.loop, 0);
		assert_true(memcmp(got, want, sizeof(got)) == 0);
		assert_int_equal(direct_reads, !resident);
	}
}

static void read_start_of_draft(void *to, size_t len)
{
	struct store_draft_req req = {
		.draft = 1, .edit_seq = 1, .buf = to, .len = len
	};

	store_draft_read(f.store, &req, on_draft);
	sim_run(f.loop, 0);
}

static void a_partly_cached_range_starts_no_read_ahead(void **)
{
	static alignas(4096) char bytes[5 * MIB];
	const struct store_draft_start start = { .draft = 1, .ino = 1 };
	const struct store_edit edit = { STORE_WRITE, 0, sizeof(bytes), bytes };
	struct store_draft_req req = { 1, &edit, 1, .first = 1 };
	const size_t len = 4 * MIB + STORE_PAGE;
	static int fd;

	start_with_memory(0);
	assert_int_equal(store_draft_begin(f.store, &start, NULL), 0);
	store_draft_write(f.store, &req, on_draft);
	sim_run(f.loop, 0);
	resident = true;
	probed = &fd;
	read_start_of_draft(bytes, len);
	assert_int_equal(fdatasync(fd), 0);
	assert_int_equal(posix_fadvise(fd, 4 * MIB, 0, POSIX_FADV_DONTNEED), 0);
	if (__real_page_cache_seems_to_have(fd, len, 1)) { /* as on tmpfs */
		close(fd);
		skip();
	}
	read_start_of_draft(bytes, len);
	assert_false(__real_page_cache_seems_to_have(fd, len, 1));
	close(fd);
}

TEST_MAIN(TEST_WITH(any_range_takes_one_request),
	  TEST_WITH(a_few_bytes_of_an_unverified_file_are_read),
	  TEST_WITH(an_upload_bypasses_the_page_cache),
	  TEST_WITH(a_partly_cached_range_starts_no_read_ahead),
	  TEST_WITH(damage_in_any_part_is_found),
	  TEST_WITH(data_that_fits_enters_the_page_cache),
	  TEST_WITH(only_the_hot_part_of_larger_data_does),
	  TEST_WITH(an_inode_unused_for_long_is_left_to_a_thread))
