/* Implements granted.h. */
#include "client/read/granted.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/uio.h>
#include <unistd.h>

#include "runtime/report/metrics.h"
#include "runtime/system/io.h"
#include "runtime/system/page_cache.h"

void client_grant_count(uint64_t len)
{
	metric_add(METRIC_reads_local, 1);
	metric_add(METRIC_bytes_local, len);
}

ssize_t client_grant_read(const struct client_grant *g, void *buf, size_t len,
			  uint64_t offset, uint64_t length)
{
	const ssize_t n = io_read_at(g->fd, buf, len, (off_t)offset);

	if (n < 0 || ((size_t)n < len && length != UINT64_MAX))
		return -EIO;
	client_grant_count((uint64_t)n);
	return n;
}

bool client_grant_try_read(struct client_grant *g, void *buf, size_t len,
			   uint64_t offset)
{
	const struct iovec iov = { buf, len };
	ssize_t n;

	if (!atomic_load(&g->lacks_nowait))
		n = preadv2(g->fd, &iov, 1, (off_t)offset, RWF_NOWAIT);
	else if (page_cache_is_ready(g->fd, offset, len))
		n = preadv(g->fd, &iov, 1, (off_t)offset);
	else
		return false;
	if (n < 0 && errno == EOPNOTSUPP)
		atomic_store(&g->lacks_nowait, true);
	if (n != (ssize_t)len)
		return false;
	client_grant_count(len);
	return true;
}

static int grant_read_byte_now(const struct client_grant *g, uint64_t offset)
{
	char byte;
	const struct iovec iov = { &byte, 1 };

	return preadv2(g->fd, &iov, 1, (off_t)offset, RWF_NOWAIT) < 0 ? -errno
								      : 0;
}

/* A read at the end of the file needs no page. */
bool client_grant_is_unreadable(const struct client_grant *g)
{
	return grant_read_byte_now(g, g->length) == -EIO;
}

/* A failed read leaves its page in the page cache, but without content. */
bool client_grant_may_have_failed(const struct client_grant *g)
{
	int rv;

	if (!page_cache_has(g->fd, 0, 1))
		return false;
	rv = grant_read_byte_now(g, 0);
	return rv == -EOPNOTSUPP ? !page_cache_is_ready(g->fd, 0, 1) : rv != 0;
}

int client_grant_open_direct(const struct client_grant *g)
{
	char path[32];
	int fd;

	snprintf(path, sizeof(path), "/proc/self/fd/%d", g->fd);
	fd = open(path, O_RDONLY | O_DIRECT | O_CLOEXEC);
	return fd < 0 ? -errno : fd;
}

bool client_grant_has_failed(const struct client_grant *g)
{
	enum { SECTOR_MAX = 4096 };
	alignas(SECTOR_MAX) char buf[SECTOR_MAX];
	const int fd = client_grant_open_direct(g);
	const bool failed =
		pread(fd < 0 ? g->fd : fd, buf, sizeof(buf), 0) < 0 &&
		errno != EINVAL && errno != ENOMEM;

	if (fd >= 0)
		close(fd);
	return failed;
}

int client_grant_try_send(const struct client_grant *g, uint64_t len,
			  uint64_t offset)
{
	const int fd = page_cache_seems_to_have(g->fd, offset, len) &&
				       !client_grant_is_unreadable(g)
			       ? fcntl(g->fd, F_DUPFD_CLOEXEC, 0)
			       : -1;

	if (fd < 0)
		return -EAGAIN;
	client_grant_count(len);
	return fd;
}

struct client_grant *client_grant_ref(struct client_grant *g)
{
	atomic_fetch_add(&g->refs, 1);
	return g;
}

void client_grant_put(struct client_grant *g)
{
	if (atomic_fetch_sub(&g->refs, 1) > 1)
		return;
	close(g->fd);
	free(g);
}
