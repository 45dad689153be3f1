/* Tests file_write_through(), which bypasses the page cache. */

#include "lib/test.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/tempdir.h"
#include "store/file_io.h"

enum { SIZE = 6 << 20 };

static void write_in_parts_and_compare(int fd)
{
	static const size_t parts[] = { 1, 300001, 4095, 2500000, 1 << 20 };
	char *bytes = mem_alloc(SIZE), *back = mem_alloc(SIZE);
	size_t at = 0;

	for (size_t i = 0; i < SIZE; i++)
		bytes[i] = (char)(i % 251 + i / 4096);
	for (size_t i = 0; i < ARRAY_SIZE(parts); at += parts[i++])
		assert_int_equal(
			file_write_through(fd, bytes + at, parts[i], at), 0);
	assert_false(fcntl(fd, F_GETFL) & O_DIRECT);
	assert_int_equal(pread(fd, back, SIZE, 0), at);
	assert_true(memcmp(back, bytes, at) == 0);
	free(bytes);
	free(back);
	close(fd);
}

static void any_range_is_written_through(void **state ATTR_UNUSED)
{
	char *dir = tempdir_make(), *path = mem_printf("%s/f", dir);

	write_in_parts_and_compare(open(path, O_RDWR | O_CREAT, 0600));
	free(path);
	tempdir_remove(dir);
}

static void write_through_also_works_in_memory(void **state ATTR_UNUSED)
{
	write_in_parts_and_compare(memfd_create("f", 0));
}

TEST_MAIN(TEST(any_range_is_written_through),
	  TEST(write_through_also_works_in_memory))
