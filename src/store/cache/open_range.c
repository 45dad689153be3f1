/*
 * Opens ranges of cached files for sendfile: verifies a range, and gives the
 * caller a descriptor from which to send it.
 */

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "runtime/system/io.h"
#include "store/disk.h"

/* ---- the descriptor ---- */

/* Returns the descriptor that all open ranges of the file share, or -1. */
static int range_fd_get(struct entry *e, bool at_once, bool *send_failed)
{
	struct mutex *mutex = &e->dir->store->mutex;
	int fd, own = -1;

	mutex_lock(mutex);
	if (!e->open_ranges) {
		mutex_unlock(mutex);
		own = at_once ? residency_try_open(e)
			      : entry_open_file(e, O_RDONLY);
		if (own < 0)
			return -1;
		mutex_lock(mutex);
	}
	if (e->open_ranges++ == 0)
		e->range_fd = own;
	fd = e->range_fd;
	*send_failed = e->send_failed;
	mutex_unlock(mutex);
	if (own >= 0 && own != fd)
		close(own);
	return fd;
}

static void range_fd_put(struct entry *e)
{
	int fd;

	mutex_lock(&e->dir->store->mutex);
	fd = --e->open_ranges ? -1 : e->range_fd;
	mutex_unlock(&e->dir->store->mutex);
	if (fd >= 0)
		close(fd);
}

/* ---- checks ---- */

/* All `len` bytes out of memory, or -EAGAIN. */
static ssize_t read_at_once(const struct entry *e, int fd, void *buf,
			    size_t len, uint64_t at)
{
	const struct iovec to = { .iov_base = buf, .iov_len = len };
	const ssize_t n = preadv2(fd, &to, 1, (off_t)at,
				  e->dir->in_memory ? 0 : RWF_NOWAIT);

	return n == (ssize_t)len ? n : -EAGAIN;
}

/* All pages around the range: then they are in the page cache too. */
static ssize_t compare(struct entry *e, int fd, const struct store_req *req,
		       bool at_once)
{
	uint64_t at = req->offset / STORE_PAGE * STORE_PAGE,
		 end = req->offset + req->len;
	uint64_t bad;
	size_t len;
	alignas(64) char buf[STORE_PAGE];
	ssize_t n = 0;

	if (!at_once && req->len > STORE_PAGE)
		(void)posix_fadvise(fd, (off_t)at, (off_t)(end - at),
				    POSIX_FADV_WILLNEED);
	for (; at < end && n >= 0; at += len) {
		len = e->size - at < STORE_PAGE ? (size_t)(e->size - at)
						: STORE_PAGE;
		n = at_once ? read_at_once(e, fd, buf, len, at)
			    : io_read_at(fd, buf, len, (off_t)at);
		if (n < 0 && at_once)
			break;
		if (n < 0)
			check_failed(e, (int)n, at);
		else if (n < (ssize_t)len ||
			 !entry_check(e, buf, at, len, &bad))
			check_bad(e, at);
		else
			continue;
		n = -ENOENT;
	}
	return n < 0 ? n : (ssize_t)req->len;
}

/* Whether less than a page can be sent without a wait for the disk. */
static ssize_t probe(const struct entry *e, int fd, const struct store_req *req)
{
	alignas(64) char buf[STORE_PAGE];

	return read_at_once(e, fd, buf, req->len, req->offset);
}

/* Verifies as much as is needed of a range that is in memory, else -EAGAIN. */
static ssize_t check_at_once(struct entry *e, int fd,
			     const struct store_req *req, bool verified,
			     bool send_failed)
{
	const enum residency residency =
		residency_of(e, fd, req->offset, req->len);
	const bool is_part =
		verified && entry_is_less_than_a_page(e, req->offset, req->len);
	char last;

	if (residency == NOT_RESIDENT)
		return -EAGAIN;
	/* The page cache also counts what is still being read ahead, of which
	 * the last byte comes last. */
	if (residency == RESIDENT && (req->sums_sent || is_part) &&
	    !send_failed &&
	    read_at_once(e, fd, &last, 1, req->offset + req->len - 1) == 1)
		return (ssize_t)req->len;
	return is_part ? probe(e, fd, req) : compare(e, fd, req, true);
}

/* ---- opening and closing ranges ---- */

/* The caller uses the entry, of which the range is present. */
static ssize_t open_range(struct entry *e, const struct store_req *req,
			  struct store_range *range, bool verified,
			  bool at_once)
{
	bool send_failed;
	ssize_t n;

	range->fd = range_fd_get(e, at_once, &send_failed);
	if (range->fd < 0)
		return -EAGAIN; /* a read finds out why */
	n = at_once ? check_at_once(e, range->fd, req, verified, send_failed)
		    : compare(e, range->fd, req, false);
	if (n < 0) {
		range_fd_put(e);
		return n;
	}
	range->entry = e;
	if (!verified && !req->sums_sent)
		on_demand_note_read(e, req->offset, req->len);
	return n;
}

/* The entry stays in use until the range is closed. */
static ssize_t open_cached_range(struct store *s, const struct store_req *req,
				 struct store_range *range, bool at_once)
{
	struct entry *e;
	bool verified;
	size_t len;
	ssize_t n;

	e = store_use(s, req, &len, &verified);
	if (!e)
		return -ENOENT;
	n = len == req->len ? open_range(e, req, range, verified, at_once)
			    : -EAGAIN;
	if (n < 0)
		store_unuse(e, at_once);
	return n;
}

/* On a disk thread. */
static ssize_t open_range_work(struct task *t)
{
	struct store_req *req = container_of(t, struct store_req, task);

	return open_cached_range(req->store, req, req->range, false);
}

void store_open_range(struct store *s, struct store_req *req,
		      struct store_range *range, store_done_fn done)
{
	req->range = range;
	store_submit(s, req, open_range_work, done);
}

ssize_t store_try_open_range(struct store *s, const struct store_req *req,
			     struct store_range *range)
{
	return open_cached_range(s, req, range, true);
}

size_t store_sums(struct store *s, const struct store_req *req, uint32_t *sums,
		  size_t most)
{
	size_t n = (size_t)entry_pages(req->len);
	const struct entry *e;

	if (req->offset % STORE_PAGE || n > most)
		return 0;
	mutex_lock(&s->mutex);
	e = map_get(&s->files, req->file);
	if (e && e->verified &&
	    entry_present(e, req->offset, req->len) == req->len &&
	    (req->len % STORE_PAGE == 0 || req->offset + req->len == e->size))
		memcpy(sums, e->words + req->offset / STORE_PAGE,
		       n * sizeof(*sums));
	else
		n = 0;
	mutex_unlock(&s->mutex);
	return n;
}

void store_range_send_failed(const struct store_range *range)
{
	struct entry *e = range->entry;

	mutex_lock(&e->dir->store->mutex);
	e->send_failed = true;
	mutex_unlock(&e->dir->store->mutex);
}

void store_close_range(struct store_range *range)
{
	range_fd_put(range->entry);
	store_unuse(range->entry, true);
	range->entry = NULL;
}
