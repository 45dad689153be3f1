/* Tests that killing the fuse process leaks no passthrough backing file, and
 * what follows when the kernel refuses one. */
#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "mounted.h"

#define BACKING_CLOSE _IOW(FUSE_DEV_IOC_MAGIC, 2, uint32_t)

static struct mounted m;

/* The point at which the next fuse process is killed. */
static enum death { NOWHERE, BEFORE_ANSWER, BEFORE_CLOSE } death;
static bool answered;
static int refusal; /* the errno for the next process's first backing file */

int __real_ioctl(int fd, unsigned long request, void *arg);
int __wrap_ioctl(int fd, unsigned long request, void *arg);
int __real_fuse_reply_buf(void *req, const char *buf, size_t len);
int __wrap_fuse_reply_buf(void *req, const char *buf, size_t len);

int __wrap_ioctl(int fd, unsigned long request, void *arg)
{
	if (death == BEFORE_CLOSE && answered && request == BACKING_CLOSE)
		raise(SIGKILL);
	if (refusal && _IOC_TYPE(request) == FUSE_DEV_IOC_MAGIC &&
	    request != BACKING_CLOSE) {
		errno = refusal;
		refusal = 0;
		return -1;
	}
	return __real_ioctl(fd, request, arg);
}

int __wrap_fuse_reply_buf(void *req, const char *buf, size_t len)
{
	if (death == BEFORE_ANSWER)
		raise(SIGKILL);
	answered = true;
	return __real_fuse_reply_buf(req, buf, len);
}

static int setup(void **)
{
	m = (struct mounted){ .passthrough = true };
	mounted_setup(&m);
	return 0;
}

static int teardown(void **)
{
	mounted_teardown(&m);
	return 0;
}

/* Closes the backing files that the kernel has, and counts them. */
static int close_backings(void)
{
	int id, n = 0;

	for (id = 1; id < 16; id++)
		n += __real_ioctl(m.device, BACKING_CLOSE, &id) == 0;
	return n;
}

/* close() does not wait for RELEASE, but requests are taken in order. */
static void await_releases(void)
{
	struct statvfs v;

	assert_int_equal(statvfs(m.point, &v), 0);
}

static void skip_without_passthrough(void)
{
	int fd, n;

	if (!m.dir)
		skip();
	fd = open(mounted_path(&m, "granted"), O_RDONLY);
	assert_true(fd >= 0);
	n = close_backings();
	close(fd);
	await_releases();
	if (!n)
		skip();
}

static void check_death(enum death where)
{
	pid_t opener;
	int status;

	skip_without_passthrough();
	mounted_kill(&m);
	death = where;
	mounted_serve(&m);
	death = NOWHERE;
	opener = fork();
	if (opener == 0) {
		mounted_forked(&m);
		_exit(close(open(mounted_path(&m, "granted"), O_RDONLY)) != 0);
	}
	assert_int_equal(waitpid(m.child, &status, 0), m.child);
	mounted_serve(&m);
	assert_int_equal(waitpid(opener, &status, 0), opener);
	assert_int_equal(status, 0);
	/* The first may overtake a RELEASE that is sent again. */
	await_releases();
	await_releases();
	assert_int_equal(close_backings(), 0);
}

static void a_kill_within_open_leaves_no_backing(void **)
{
	check_death(BEFORE_ANSWER);
}

static void nor_where_the_kernel_cannot_resend(void **)
{
	m.no_resend = true;
	check_death(BEFORE_ANSWER);
}

static void a_kill_within_release_leaves_no_backing(void **)
{
	check_death(BEFORE_CLOSE);
}

static int backings_after_refusal(int error)
{
	int fd, n;

	mounted_kill(&m);
	refusal = error;
	mounted_serve(&m);
	refusal = 0;
	assert_int_equal(close(open(mounted_path(&m, "granted"), O_RDONLY)), 0);
	await_releases();
	fd = open(mounted_path(&m, "granted"), O_RDONLY);
	n = close_backings();
	assert_int_equal(close(fd), 0);
	await_releases();
	return n;
}

static void only_a_lack_of_privilege_is_final(void **)
{
	skip_without_passthrough();
	assert_int_equal(backings_after_refusal(ELOOP), 1);
	assert_int_equal(backings_after_refusal(EPERM), 0);
}

TEST_MAIN(TEST_WITH(only_a_lack_of_privilege_is_final),
	  TEST_WITH(a_kill_within_open_leaves_no_backing),
	  TEST_WITH(nor_where_the_kernel_cannot_resend),
	  TEST_WITH(a_kill_within_release_leaves_no_backing))
