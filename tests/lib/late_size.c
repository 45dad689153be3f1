/*
 * A library for LD_PRELOAD that makes the kernel apply a file's new size in the
 * middle of a write, as it does if the thread that asked for it is delayed.
 *
 * The test controls it with files in the directory $LATE_SIZE.  If "queued" or
 * "received" exists, the library removes that file, and holds the next reply
 * with attributes until a WRITE request has reached that stage.  After sending
 * the reply, it pauses the fuse process until it can remove "applied".
 */
#define _GNU_SOURCE
#include <limits.h>
#include <linux/fuse.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { WAIT_MS = 60000 };

static struct {
	struct fuse_out_header head;
	struct fuse_attr_out body;
} held;

static bool take(const char *name)
{
	char path[PATH_MAX];

	snprintf(path, sizeof(path), "%s/%s", getenv("LATE_SIZE"), name);
	return unlink(path) == 0;
}

static bool is_reply(const struct iovec *iov, int n, size_t size)
{
	return n == 2 && iov[0].iov_len == sizeof(held.head) &&
	       iov[1].iov_len == size;
}

static void send_held(int fd)
{
	syscall(SYS_write, fd, &held, sizeof(held));
	held.head.len = 0;
	for (int ms = 0; ms < WAIT_MS && !take("applied"); ms++)
		usleep(1000);
}

ssize_t writev(int fd, const struct iovec *iov, int n)
{
	const bool has_attrs = is_reply(iov, n, sizeof(held.body));
	const bool until_queued = has_attrs && take("queued");

	if (until_queued || (has_attrs && take("received"))) {
		memcpy(&held.head, iov[0].iov_base, sizeof(held.head));
		memcpy(&held.body, iov[1].iov_base, sizeof(held.body));
		if (until_queued) {
			poll(&(struct pollfd){ fd, POLLIN, 0 }, 1, WAIT_MS);
			send_held(fd);
		}
		return sizeof(held);
	}
	if (is_reply(iov, n, sizeof(struct fuse_write_out)) && held.head.len)
		send_held(fd);
	return syscall(SYS_writev, fd, iov, n);
}
