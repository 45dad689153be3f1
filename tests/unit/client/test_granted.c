/* Tests reads of a granted file.  preadv2(2) is a mock, so that the tests do
 * not depend on the file system. */
#include "lib/test.h"

#include <errno.h>
#include <sys/mman.h>
#include <sys/uio.h>
#include <unistd.h>

#include "client/read/granted.h"
#include "runtime/report/metrics.h"

static struct fixture {
	struct client_grant grant;
	char buf[16];
	size_t cached; /* bytes that preadv2(2) returns at most */
	int error;     /* of preadv2(2), or 0 */
	unsigned tries;
	uint64_t counted; /* before the test */
} f;

ssize_t __wrap_preadv2(int fd, const struct iovec *iov, int n, off_t offset,
		       int flags);

ssize_t __wrap_preadv2(int fd, const struct iovec *iov, int, off_t offset,
		       int flags)
{
	f.tries++;
	assert_int_equal(flags, RWF_NOWAIT);
	errno = f.error;
	if (f.error)
		return -1;
	return pread(fd, iov->iov_base,
		     iov->iov_len < f.cached ? iov->iov_len : f.cached, offset);
}

static int setup(void **)
{
	f = (struct fixture){
		.grant.fd = memfd_create("granted", MFD_CLOEXEC),
		.cached = 10,
		.counted = metric_value(METRIC_bytes_local),
	};
	return write(f.grant.fd, "0123456789", 10) != 10;
}

static int teardown(void **)
{
	return close(f.grant.fd);
}

static uint64_t counted(void)
{
	return metric_value(METRIC_bytes_local) - f.counted;
}

static void only_a_file_of_unknown_length_may_end_early(void **)
{
	assert_int_equal(client_grant_read(&f.grant, f.buf, 3, 6, 20), 3);
	assert_memory_equal(f.buf, "678", 3);
	assert_int_equal(client_grant_read(&f.grant, f.buf, 9, 6, 20), -EIO);
	assert_int_equal(client_grant_read(&f.grant, f.buf, 9, 6, UINT64_MAX),
			 4);
	assert_int_equal(counted(), 7);
}

static void a_try_needs_the_whole_range_in_memory(void **)
{
	f.cached = 7;
	assert_false(client_grant_try_read(&f.grant, f.buf, 8, 1));
	f.error = EAGAIN;
	assert_false(client_grant_try_read(&f.grant, f.buf, 7, 1));
	f.error = 0;
	assert_true(client_grant_try_read(&f.grant, f.buf, 7, 1));
	assert_memory_equal(f.buf, "1234567", 7);
	assert_int_equal(counted(), 7);
}

static void an_unsupported_file_system_is_tried_once(void **)
{
	f.error = EOPNOTSUPP;
	assert_false(client_grant_try_read(&f.grant, f.buf, 5, 0));
	/* From now on, mincore(2) shows what is in memory. */
	assert_true(client_grant_try_read(&f.grant, f.buf, 5, 0));
	assert_memory_equal(f.buf, "01234", 5);
	assert_int_equal(ftruncate(f.grant.fd, 8 << 20), 0);
	assert_false(client_grant_try_read(&f.grant, f.buf, 5, 4 << 20));
	assert_int_equal(f.tries, 1);
}

static void only_a_range_in_memory_is_sent(void **)
{
	const int fd = client_grant_try_send(&f.grant, 6, 2);

	assert_int_not_equal(fd, f.grant.fd);
	assert_int_equal(close(fd), 0);
	assert_int_equal(ftruncate(f.grant.fd, 0), 0);
	assert_int_equal(client_grant_try_send(&f.grant, 6, 2), -EAGAIN);
	assert_int_equal(counted(), 6);
}

TEST_MAIN(TEST_WITH(only_a_file_of_unknown_length_may_end_early),
	  TEST_WITH(a_try_needs_the_whole_range_in_memory),
	  TEST_WITH(an_unsupported_file_system_is_tried_once),
	  TEST_WITH(only_a_range_in_memory_is_sent))
