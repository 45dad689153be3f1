/* Tests the writes that leave long runs of zeros as holes in a cached file. */

#include "lib/test.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/tempdir.h"
#include "store/dirs/sparse.h"

enum { KIB = 1024, SIZE = 1024 * KIB };

static struct fixture {
	char *dir, *bytes;
	int fd;
} f;

static int setup(void **)
{
	char *path;

	f.dir = tempdir_make();
	path = mem_printf("%s/f", f.dir);
	f.fd = open(path, O_RDWR | O_CREAT, 0600);
	f.bytes = mem_alloc(SIZE);
	free(path);
	return f.fd < 0;
}

static int teardown(void **)
{
	close(f.fd);
	free(f.bytes);
	tempdir_remove(f.dir);
	return 0;
}

/* Returns the bytes that the file takes on disk. */
static uint64_t write_and_compare(size_t len)
{
	const struct sparse_range r = { f.bytes, len, 0, len };
	char *back = mem_alloc(SIZE + 1);
	struct stat st;

	assert_int_equal(sparse_write(f.fd, &r, 100 * KIB), 0);
	assert_int_equal(pread(f.fd, back, SIZE + 1, 0), len);
	assert_true(memcmp(back, f.bytes, len) == 0);
	free(back);
	assert_int_equal(fstat(f.fd, &st), 0);
	return (uint64_t)st.st_blocks * 512;
}

static void only_long_runs_of_zeros_are_holes(void **)
{
	assert_int_equal(sparse_data_bytes(f.bytes, SIZE), 0);
	assert_int_equal(sparse_data_bytes(f.bytes, 28 * KIB), 28 * KIB);
	assert_int_equal(sparse_data_bytes(f.bytes, 64 * KIB + 5), 5);
	f.bytes[4 * KIB - 1] = f.bytes[32 * KIB] = f.bytes[500 * KIB + 1] = 1;
	assert_int_equal(sparse_data_bytes(f.bytes, SIZE), 40 * KIB);
	assert_in_range(write_and_compare(SIZE), 40 * KIB, 64 * KIB);
}

static void any_length_is_written_exactly(void **)
{
	size_t len;

	for (len = 1; len < SIZE; len = 2 * len + 4095) {
		memset(f.bytes, 0, SIZE);
		write_and_compare(len);
		f.bytes[len - 1] = f.bytes[len / 2] = 1;
		write_and_compare(len);
	}
}

static void a_hole_replaces_stale_bytes(void **)
{
	memset(f.bytes, 'x', SIZE);
	assert_true(write_and_compare(SIZE) >= SIZE);
	memset(f.bytes + 100, 0, SIZE - 200);
	assert_in_range(write_and_compare(SIZE), 8 * KIB, 32 * KIB);
}

TEST_MAIN(TEST_WITH(only_long_runs_of_zeros_are_holes),
	  TEST_WITH(any_length_is_written_exactly),
	  TEST_WITH(a_hole_replaces_stale_bytes))
