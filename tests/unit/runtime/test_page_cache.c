/* Tests the mincore(2) fallback for kernels without cachestat(2), on an
 * in-memory file with a hole. */
#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "runtime/system/page_cache.h"

enum { MIB = 1 << 20 };

long __wrap_syscall(long number, ...);
long __wrap_syscall(long, ...)
{
	errno = ENOSYS;
	return -1;
}

static void an_old_kernel_falls_back_to_mincore(void **)
{
	static const char block[MIB] = "x";
	const int fd = memfd_create("file", MFD_CLOEXEC);

	for (int i = 0; i < 18; i++)
		assert_int_equal(write(fd, block, MIB), MIB);
	assert_int_equal(ftruncate(fd, 20 * MIB), 0);
	assert_false(page_cache_has(fd, 0, 1));
	assert_true(page_cache_seems_to_have(fd, 5, 1));
	assert_true(page_cache_seems_to_have(fd, 5, 18 * MIB - 5));
	assert_false(page_cache_seems_to_have(fd, 5, 18 * MIB - 4));
	assert_false(page_cache_seems_to_have(fd, 19 * MIB, 1));
	close(fd);
	assert_false(page_cache_seems_to_have(fd, 0, 1));
}

TEST_MAIN(TEST(an_old_kernel_falls_back_to_mincore))
