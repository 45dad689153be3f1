/* Tests non-blocking reads from the page cache, with a mock of preadv2(2). */
#include "lib/test.h"

#include <errno.h>
#include <sys/uio.h>

#include "fuse/read/nowait.h"

enum { ABLE = 1, UNABLE = 100 };

static unsigned asked;

ssize_t __wrap_preadv2(int fd, const struct iovec *iov, int n, off_t offset,
		       int flags);

/* The descriptor determines the type of the file system; 7 bytes are in the
 * page cache. */
ssize_t __wrap_preadv2(int fd, const struct iovec *iov, int n ATTR_UNUSED,
		       off_t offset ATTR_UNUSED, int flags)
{
	asked++;
	assert_int_equal(flags, RWF_NOWAIT);
	if (fd < UNABLE)
		return iov->iov_len < 7 ? (ssize_t)iov->iov_len : 7;
	errno = EOPNOTSUPP;
	return -1;
}

static ssize_t read_some(struct nowait *n, int fd, size_t len)
{
	char buf[16];

	asked = 0;
	return nowait_read(n, fd, (dev_t)fd, buf, len, 0);
}

static void an_unsupported_file_system_is_tried_once(void **state ATTR_UNUSED)
{
	struct nowait n = { 0 };

	assert_int_equal(read_some(&n, UNABLE, 5), -EAGAIN);
	assert_int_equal(asked, 1);
	assert_int_equal(read_some(&n, UNABLE, 5), -EAGAIN);
	assert_int_equal(asked, 0);
	assert_int_equal(read_some(&n, UNABLE + 1, 5), -EAGAIN);
	assert_int_equal(asked, 1);
}

static void supported_file_systems_are_still_tried(void **state ATTR_UNUSED)
{
	struct nowait n = { 0 };
	int fd;

	for (fd = UNABLE; fd < UNABLE + 20; fd++)
		read_some(&n, fd, 5);
	assert_int_equal(read_some(&n, ABLE, 5), 5);
	assert_int_equal(read_some(&n, ABLE, 7), 7);
	assert_int_equal(read_some(&n, ABLE, 8), -EAGAIN);
	assert_int_equal(read_some(&n, ABLE, 5), 5);
}

TEST_MAIN(TEST(an_unsupported_file_system_is_tried_once),
	  TEST(supported_file_systems_are_still_tried))
