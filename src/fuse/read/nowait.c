/* Reads with RWF_NOWAIT, and remembers the file systems that reject it. */
#include "fuse/read/nowait.h"

#include <errno.h>
#include <stdbool.h>
#include <sys/uio.h>

#include "base/err.h"

static bool is_able(const struct nowait *n, dev_t device)
{
	unsigned i;

	for (i = 0; i < n->n && i < ARRAY_SIZE(n->unable); i++)
		if (n->unable[i] == device)
			return false;
	return true;
}

ssize_t nowait_read(struct nowait *n, int fd, dev_t device, void *buf,
		    size_t len, uint64_t offset)
{
	const struct iovec iov = { buf, len };
	ssize_t got;

	if (!is_able(n, device))
		return -EAGAIN;
	got = preadv2(fd, &iov, 1, (off_t)offset, RWF_NOWAIT);
	if (got < 0 && errno == EOPNOTSUPP)
		n->unable[n->n++ % ARRAY_SIZE(n->unable)] = device;
	return got == (ssize_t)len ? got : -EAGAIN;
}
