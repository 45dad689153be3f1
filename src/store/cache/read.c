/* Reads: of what is present, checked. */

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/io.h"
#include "store/disk.h"

#define LOG_MODULE "store"
#include "runtime/report/log.h"

/* Up to here a copy out of the page cache costs less than a thread. */
#define AT_ONCE (UINT64_C(256) << 10)

struct entry *store_use(struct store *s, const struct store_req *req,
			size_t *len, bool *verified)
{
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, req->file);
	*len = e ? (size_t)entry_present(e, req->offset, req->len) : 0;
	if (!*len && req->len)
		e = NULL;
	if (e) {
		e->users++;
		*verified = e->verified;
		residency_note_read_locked(e, req->offset, *len);
	}
	mutex_unlock(&s->mutex);
	return e;
}

void store_unuse(struct entry *e, bool at_once)
{
	struct dir *d = e->dir;
	struct list gone;

	list_init(&gone);
	mutex_lock(&d->store->mutex);
	dir_put_locked(e, &gone);
	mutex_unlock(&d->store->mutex);
	if (!at_once)
		dir_remove_all(&gone);
	else if (!list_empty(&gone))
		dir_reap(d, &gone);
}

/* What a failure to open or read means: we are out of descriptors, or the bytes
 * are no more. */
static ssize_t failed(struct entry *e, int code, uint64_t offset)
{
	if (dir_is_shortage(code))
		return code;
	check_failed(e, code, offset);
	return -ENOENT;
}

/* `n` bytes were read into `buf`, of `len`. */
static ssize_t checked(struct entry *e, const void *buf, uint64_t offset,
		       size_t len, ssize_t n, bool verified)
{
	uint64_t bad;

	if (n < 0)
		return failed(e, (int)n, offset);
	bad = offset + (uint64_t)n;
	if (n != (ssize_t)len || !entry_check(e, buf, offset, len, &bad)) {
		check_bad(e, bad);
		return -ENOENT;
	}
	if (!verified) /* Such a file is read in whole pages. */
		on_demand_note_read(e, offset, len);
	return n;
}

static ssize_t read_around(struct entry *e, int fd, const struct store_req *req,
			   size_t len)
{
	uint64_t bad;
	const int rv = read_pages(e, fd, req, len, &bad);

	if (rv != -ENODATA)
		return rv ? failed(e, rv, bad) : (ssize_t)len;
	check_bad(e, bad);
	return -ENOENT;
}

static bool is_whole(const struct entry *e, const struct store_req *req,
		     size_t len)
{
	uint64_t to = req->offset + len;

	return req->offset % STORE_PAGE == 0 &&
	       (to % STORE_PAGE == 0 || to == e->size);
}

static ssize_t read_entry(struct entry *e, const struct store_req *req,
			  size_t len, bool verified)
{
	int fd = entry_open_file(e, O_RDONLY);
	ssize_t n;

	if (fd < 0)
		return failed(e, fd, req->offset);
	/* Short reads depend on the kernel's read-ahead. */
	if (verified && entry_is_less_than_a_page(e, req->offset, len)) {
		n = io_read_at(fd, req->buf, len, (off_t)req->offset);
		n = checked(e, req->buf, req->offset, len, n, verified);
	} else {
		n = read_around(e, fd, req, len);
		if (n > 0 && !verified && !req->sums_sent)
			on_demand_note_read(e, req->offset, len);
	}
	close(fd);
	return n;
}

static void on_done(struct task *t)
{
	struct store_req *req = container_of(t, struct store_req, task);

	req->done(req, t->status);
}

static void on_missing(struct task *t)
{
	struct store_req *req = container_of(t, struct store_req, task);

	req->done(req, -ENOENT);
}

void store_submit(struct store *s, struct store_req *req, task_work_fn work,
		  store_done_fn done)
{
	struct workpool *pool;
	struct entry *e;

	req->done = done;
	req->store = s;
	mutex_lock(&s->mutex);
	e = map_get(&s->files, req->file);
	pool = e ? e->dir->pool : NULL;
	mutex_unlock(&s->mutex);
	if (pool)
		workpool_submit(pool, req->loop, &req->task, work, on_done);
	else
		loop_post(req->loop, &req->task, on_missing);
}

/* Out of the page cache, or -EAGAIN.  Closes `fd`, which may be an error. */
static ssize_t read_cached(struct entry *e, int fd, const struct store_req *req,
			   size_t len, bool verified)
{
	struct iovec to = { .iov_base = req->buf, .iov_len = len };
	struct dir *d = e->dir;
	ssize_t n = 0;

	if (fd < 0)
		return -EAGAIN; /* the long way finds out why */
	if (entry_is_less_than_a_page(e, req->offset, len) ||
	    residency_of(e, fd, req->offset, len) != NOT_RESIDENT)
		n = preadv2(fd, &to, 1, (off_t)req->offset, RWF_NOWAIT);
	if (n < 0 && (errno == EOPNOTSUPP || errno == ENOSYS))
		atomic_store_explicit(&d->may_not_wait, false,
				      memory_order_relaxed);
	close(fd);
	if (n != (ssize_t)len)
		return -EAGAIN;
	return checked(e, req->buf, req->offset, len, n, verified);
}

bool read_verifies(struct entry *e)
{
	struct store_req req = { .offset = 0 };
	ssize_t n;

	if (e->size > AT_ONCE ||
	    !atomic_load_explicit(&e->dir->may_not_wait, memory_order_relaxed))
		return false;
	req.buf = mem_alloc(e->size);
	n = read_cached(e, entry_open_file(e, O_RDONLY), &req, e->size, false);
	free(req.buf);
	return n == (ssize_t)e->size;
}

static ssize_t read_present(struct store *s, const struct store_req *req,
			    bool at_once)
{
	ssize_t n = -EAGAIN;
	bool verified;
	size_t len;
	struct entry *e = req->len ? store_use(s, req, &len, &verified) : NULL;

	if (!e)
		return -ENOENT;
	if (!at_once)
		n = read_entry(e, req, len, verified);
	else if (len <= AT_ONCE && (verified || is_whole(e, req, len)) &&
		 atomic_load_explicit(&e->dir->may_not_wait,
				      memory_order_relaxed))
		n = read_cached(e, residency_try_open(e), req, len, verified);
	store_unuse(e, at_once);
	return n;
}

static ssize_t read_work(struct task *t)
{
	struct store_req *req = container_of(t, struct store_req, task);

	return read_present(req->store, req, false);
}

void store_read(struct store *s, struct store_req *req, store_done_fn done)
{
	store_submit(s, req, read_work, done);
}

ssize_t store_try_read(struct store *s, struct store_req *req)
{
	return read_present(s, req, true);
}
