/* Tests when the tail of a file in the pool is cut. */

#include "store_fixture.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "store/pool/unshared.h"

enum { UNITS = 8 };

static uint64_t unit;

/* Fills every `step`th unit of the file "file", and returns its directory. */
static int make_file(unsigned step)
{
	const int pool = open(f.parent, O_RDONLY | O_DIRECTORY);
	const int fd = openat(pool, "file", O_WRONLY | O_CREAT, 0600);
	char page[4096];

	unit = unshared_cut_unit();
	memset(page, 'x', sizeof(page));
	assert_int_equal(ftruncate(fd, (off_t)(UNITS * unit)), 0);
	for (uint64_t at = 0; at < UNITS * unit; at += sizeof(page))
		if (at / unit % step == 0)
			assert_int_equal(
				pwrite(fd, page, sizeof(page), (off_t)at),
				sizeof(page));
	futimens(fd, (struct timespec[]){ { 5, 0 }, { 5, 0 } });
	if (!unshared_is_only_descriptor(fd))
		skip();
	close(fd);
	return pool;
}

static void only_the_needed_tail_goes(void **)
{
	const int pool = make_file(2);
	struct stat st;
	char byte;
	int fd;

	assert_int_equal(unshared_cut(pool, "file", 4 * unit), 0);
	assert_in_range(unshared_cut(pool, "file", 1), unit, unit + unit / 2);
	fd = openat(pool, "file", O_RDONLY);
	for (unsigned i = 0; i < UNITS; i += 2) {
		assert_int_equal(
			pread(fd, &byte, 1, (off_t)((i + 1) * unit - 1)), 1);
		assert_int_equal(byte, i < UNITS - 2 ? 'x' : 0);
	}
	assert_int_equal(fstat(fd, &st), 0);
	assert_int_equal(st.st_size, UNITS * unit);
	assert_int_equal(st.st_mtime, 5);
	close(fd);
	close(pool);
}

static void a_complete_file_is_not_cut(void **)
{
	const int pool = make_file(1);

	assert_int_equal(unshared_cut(pool, "file", unit), 0);
	close(pool);
}

static void a_linked_open_or_mapped_file_is_not_cut(void **)
{
	const int pool = make_file(2);
	void *mapped;
	int fd;

	assert_int_equal(linkat(pool, "file", pool, "link", 0), 0);
	assert_int_equal(unshared_cut(pool, "file", unit), -EBUSY);
	fd = openat(pool, "link", O_RDONLY);
	assert_int_equal(unlinkat(pool, "link", 0), 0);
	assert_int_equal(unshared_cut(pool, "file", unit), -EBUSY);
	mapped = mmap(NULL, unit, PROT_READ, MAP_SHARED, fd, 0);
	close(fd);
	assert_int_equal(unshared_cut(pool, "file", unit), -EBUSY);
	munmap(mapped, unit);
	assert_true(unshared_cut(pool, "file", unit) >= (int64_t)unit);
	close(pool);
}

TEST_MAIN(TEST_WITH(only_the_needed_tail_goes),
	  TEST_WITH(a_complete_file_is_not_cut),
	  TEST_WITH(a_linked_open_or_mapped_file_is_not_cut))
