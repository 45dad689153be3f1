/* Tests the record cache, and its growth from memory into a file. */

#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <signal.h>
#include <string.h>
#include <sys/vfs.h>

#include "lib/tempdir.h"
#include "runtime/memory/record_cache.h"

enum { MIB = 1 << 20, RECORD = 100, STORED = 120 /* with its header */ };

static struct fixture {
	struct record_cache cache;
	char *dir;
	long fs_type;
	uint64_t free_percent;
	size_t allocatable; /* bytes until fallocate() fails */
	int write_error;    /* that the kernel reports for the file */
} f;

int __real_fallocate(int fd, int mode, off_t offset, off_t len);
int __wrap_fallocate(int fd, int mode, off_t offset, off_t len);
int __wrap_statfs(const char *path, struct statfs *st);
int __wrap_sync_file_range(int fd, off_t offset, off_t len, unsigned flags);

int __wrap_fallocate(int fd, int mode, off_t offset, off_t len)
{
	if ((size_t)len > f.allocatable) {
		errno = ENOSPC;
		return -1;
	}
	f.allocatable -= (size_t)len;
	return __real_fallocate(fd, mode, offset, len);
}

/* A disk of 10 GiB. */
int __wrap_statfs(const char *, struct statfs *st)
{
	*st = (struct statfs){ .f_type = f.fs_type,
			       .f_bsize = MIB,
			       .f_blocks = 10240,
			       .f_bavail = 10240 * f.free_percent / 100 };
	return 0;
}

int __wrap_sync_file_range(int, off_t, off_t, unsigned)
{
	errno = f.write_error;
	return f.write_error ? -1 : 0;
}

static int setup(void **)
{
	f = (struct fixture){ .dir = tempdir_make(),
			      .fs_type = EXT4_SUPER_MAGIC,
			      .free_percent = 50,
			      .allocatable = SIZE_MAX };
	record_cache_init(&f.cache, &(struct region_options){ .memory = MIB,
							      .disk = 12 * MIB,
							      .dir = f.dir });
	return 0;
}

static int teardown(void **)
{
	record_cache_close(&f.cache);
	tempdir_remove(f.dir);
	return 0;
}

/* Different for each key. */
static uint32_t hash(uint32_t key)
{
	return key * 2654435761U;
}

static void add(uint32_t first, uint32_t n, bool prefetched)
{
	uint32_t *r;

	for (uint32_t key = first; key < first + n; key++) {
		r = record_cache_add(&f.cache, RECORD, prefetched);
		assert_int_equal((uintptr_t)r % 8, 0);
		r[0] = r[RECORD / sizeof(*r) - 1] = key;
		record_cache_link(&f.cache, r, 0, hash(key));
		record_cache_link(&f.cache, r, 1, hash(key / 2));
	}
}

/* Counts the keys below `n` that are stored, which must be the newest. */
static uint32_t count_stored(uint32_t n)
{
	const uint32_t *r;
	uint32_t found = 0;

	for (uint32_t key = 0; key < n; key++) {
		r = record_cache_find(&f.cache, 0, hash(key), NULL);
		assert_true(r || !found);
		if (!r)
			continue;
		assert_true(r[0] == key && r[RECORD / sizeof(*r) - 1] == key);
		found++;
		/* Of two records with one hash, the later one comes first. */
		if (key % 2)
			assert_ptr_equal(record_cache_find(&f.cache, 1,
							   hash(key / 2), NULL),
					 r);
	}
	return found;
}

static void it_grows_into_a_file_up_to_its_limit(void **)
{
	add(0, 90000, false);
	assert_int_equal(count_stored(90000), 90000);
	assert_int_equal(f.cache.n_buckets, 90000);
	add(90000, 60000, false);
	assert_in_range(count_stored(150000), 11 * MIB / STORED,
			13 * MIB / STORED);
	assert_in_range(record_cache_bytes(&f.cache), 12 * MIB, 13 * MIB);
}

static void a_full_disk_gives_a_smaller_cache(void **)
{
	f.allocatable = 4 * MIB;
	add(0, 100000, false);
	assert_in_range(count_stored(100000), 4 * MIB / STORED,
			5 * MIB / STORED);
	f.allocatable = SIZE_MAX;
	add(100000, 150000, false);
	assert_true(count_stored(250000) > 11 * MIB / STORED);
}

static void the_end_of_the_disk_is_left_to_others(void **)
{
	f.free_percent = 16;
	add(0, 20000, false);
	assert_in_range(count_stored(20000), 1, MIB / STORED);
}

/* References would overflow beyond 32 GiB. */
static void a_huge_share_of_memory_is_cut(void **)
{
	const struct region_options o = { .memory = (size_t)64 << 30,
					  .disk = (size_t)8 << 30,
					  .dir = f.dir };

	record_cache_close(&f.cache);
	record_cache_init(&f.cache, &o);
	assert_true(f.cache.ring.size + f.cache.ring.o.disk < (size_t)32 << 30);
}

static void no_file_is_made_in_memory(void **)
{
	f.fs_type = TMPFS_MAGIC;
	add(0, 20000, false);
	assert_in_range(count_stored(20000), 1, MIB / STORED);
}

static void unused_prefetches_are_thrashing(void **)
{
	f.allocatable = 0;
	add(0, 5000, true);
	assert_false(record_cache_is_thrashing(&f.cache));
	add(5000, 15000, true);
	assert_true(record_cache_is_thrashing(&f.cache));
	for (uint32_t key = 20000; key < 40000; key++) {
		add(key, 1, true);
		record_cache_note_use(
			record_cache_find(&f.cache, 0, hash(key), NULL));
	}
	assert_false(record_cache_is_thrashing(&f.cache));
}

static volatile sig_atomic_t bus_errors;

static void on_bus_error(int)
{
	bus_errors++;
}

/* Whether a lookup raises SIGBUS once the kernel reports this error. */
static bool is_fatal(int error)
{
	void (*before)(int) = signal(SIGBUS, on_bus_error);

	bus_errors = 0;
	f.write_error = error;
	f.cache.ring.checked_ns = 0; /* as after a clock tick */
	record_cache_find(&f.cache, 0, hash(0), NULL);
	signal(SIGBUS, before);
	f.write_error = 0;
	return bus_errors > 0;
}

/* The kernel would read the page back with its previous contents. */
static void a_failed_write_is_not_ignored(void **)
{
	add(0, 100, false);
	assert_false(is_fatal(EIO)); /* there is no file yet */
	add(100, 20000, false);
	assert_false(is_fatal(0));
	assert_false(is_fatal(ENOSYS));
	assert_true(is_fatal(EIO));
	assert_true(is_fatal(ENOSPC));
}

TEST_MAIN(TEST_WITH(a_failed_write_is_not_ignored),
	  TEST_WITH(it_grows_into_a_file_up_to_its_limit),
	  TEST_WITH(a_full_disk_gives_a_smaller_cache),
	  TEST_WITH(the_end_of_the_disk_is_left_to_others),
	  TEST_WITH(a_huge_share_of_memory_is_cut),
	  TEST_WITH(no_file_is_made_in_memory),
	  TEST_WITH(unused_prefetches_are_thrashing))
