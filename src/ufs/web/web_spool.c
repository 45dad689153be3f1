/*
 * Serves reads from web servers that do not support range requests.  The whole
 * file is downloaded into an unlinked temporary file, called a spool, which all
 * reads of that version share.
 *
 * The temporary file is preallocated before the download starts.  Incoming data
 * is buffered, and written by the thread pool; the download pauses while the
 * disk lags.  A read waits until its range has been written, and then the
 * thread pool copies it.  A spool is deleted after an idle timeout.
 *
 * Failures: an interrupted download restarts, and skips the data that it
 * already has.  If the disk is full, idle spools are evicted.  Any other error
 * fails all waiting reads and deletes the spool.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/io.h"
#include "ufs/web/web.h"

enum {
	MAX_BUFFERED = 1 << 20,
	MAX_SPOOLS = 256,       /* above this, idle spools are evicted */
	LEAVE_FREE = 256 << 20, /* bytes to keep free in the file system */
	IDLE_MS = 600000,
	USED_UP_MS = 5000, /* idle timeout once `size` bytes have been served */
};

struct web_spool {
	struct list link; /* in web->spools, until the spool has ended */
	struct web_mount *web;
	/* One each for web->spools, the download and every running task. */
	unsigned references;
	char *path, *url;
	struct ufs_version version;
	uint64_t size;
	struct timer idle;

	int fd;
	int old_fd; /* of an evicted spool, for the thread pool to close */
	struct task task; /* creates, writes or closes the file */

	struct ufs_req req;      /* of the download */
	struct web_op *download; /* or NULL */
	struct text buffered, writing;
	uint64_t arrived, written, served; /* bytes */
	uint64_t arrived_before;           /* when the call began */

	struct list readers; /* ops that wait for their bytes */
};

static bool has_ended(const struct web_spool *s)
{
	return list_empty(&s->link);
}

static void spool_work(struct web_spool *s, struct task *t, task_work_fn work,
		       task_fn done)
{
	s->references++;
	workpool_submit(s->web->ufs.env.pool, s->web->ufs.env.loop, t, work,
			done);
}

/* ---- teardown ---- */

/* Runs on the thread pool while the mount is open, because freeing a large file
 * is slow. */
static ssize_t close_files(struct task *t)
{
	struct web_spool *s = container_of(t, struct web_spool, task);

	if (s->fd >= 0)
		close(s->fd);
	if (s->old_fd >= 0)
		close(s->old_fd);
	s->fd = s->old_fd = -1;
	return 0;
}

static void spool_free(struct task *t)
{
	struct web_spool *s = container_of(t, struct web_spool, task);

	close_files(t);
	web_unref(s->web);
	text_close(&s->buffered);
	text_close(&s->writing);
	free(s->path);
	free(s->url);
	free(s);
}

static void spool_unref(struct web_spool *s)
{
	if (--s->references)
		return;
	if (s->web->closed)
		loop_post(s->web->ufs.env.loop, &s->task, spool_free);
	else
		spool_work(s, &s->task, close_files, spool_free);
}

/* Ends the spool, and fails the waiting reads with `why`. */
static void spool_end(struct web_spool *s, const struct err *why)
{
	struct web_op *op;
	struct list *link;

	if (has_ended(s))
		return;
	list_remove(&s->link);
	loop_timer_stop(&s->idle);
	if (s->download)
		web_cancel(&s->web->ufs, &s->req);
	while ((link = list_pop_front(&s->readers))) {
		op = list_entry(link, struct web_op, link);
		op->http.call.err = *why;
		web_read_end(op, why->code);
	}
	spool_unref(s);
}

static const struct err unwanted = { .code = -ECANCELED };

static int disk_error(const struct web_spool *s, ssize_t code, struct err *err)
{
	return err_set(err, -EIO,
		       "the server does not support range requests, and the "
		       "file cannot be stored in %s: %s; set http.spool-dir to "
		       "another directory",
		       s->web->spool_dir, err_text((int)code));
}

void web_spools_close(struct web_mount *w)
{
	while (!list_empty(&w->spools))
		spool_end(list_entry(w->spools.next, struct web_spool, link),
			  &unwanted);
}

static void on_idle(struct timer *t)
{
	struct web_spool *s = container_of(t, struct web_spool, idle);

	if (list_empty(&s->readers))
		spool_end(s, &unwanted);
	else
		loop_timer_start(s->web->http.loop, t, IDLE_MS, on_idle);
}

static void spool_touch(struct web_spool *s)
{
	const bool used_up = s->served >= s->size && s->written == s->size;

	list_remove(&s->link);
	list_push_back(&s->web->spools, &s->link);
	loop_timer_stop(&s->idle);
	loop_timer_start(s->web->http.loop, &s->idle,
			 used_up ? USED_UP_MS : IDLE_MS, on_idle);
}

/* ---- readers ---- */

static size_t length_in(const struct web_spool *s, const struct ufs_req *req)
{
	const uint64_t left = req->offset < s->size ? s->size - req->offset : 0;

	return left < req->len ? (size_t)left : req->len;
}

/* Runs on the thread pool. */
static ssize_t copy_out(struct task *t)
{
	const struct web_op *op = container_of(t, struct web_op, task);
	const struct ufs_req *req = op->http.req;

	return io_read_at(op->spool->fd, req->buf, length_in(op->spool, req),
			  (off_t)req->offset);
}

static void on_copied(struct task *t)
{
	struct web_op *op = container_of(t, struct web_op, task);
	struct web_spool *s = op->spool;
	ssize_t rv = t->status;

	op->http.req->stat = s->req.stat;
	if (rv < 0) {
		rv = disk_error(s, rv, &op->http.call.err);
		spool_end(s, &op->http.call.err);
	}
	spool_unref(s);
	op->has_task = false;
	web_read_end(op, rv);
}

static void serve_readers(struct web_spool *s)
{
	struct list *link, *next;
	struct web_op *op;
	size_t len;

	for (link = s->readers.next; link != &s->readers; link = next) {
		next = link->next;
		op = list_entry(link, struct web_op, link);
		len = length_in(s, op->http.req);
		if (s->written < (len ? op->http.req->offset + len : 1))
			continue;
		list_remove(link);
		s->served += len;
		op->spool = s;
		op->has_task = true;
		spool_work(s, &op->task, copy_out, on_copied);
		spool_touch(s);
	}
}

/* ---- the download ---- */

/* Runs on the thread pool. */
static ssize_t write_out(struct task *t)
{
	const struct web_spool *s = container_of(t, struct web_spool, task);

	return io_write(s->fd, s->writing.at, s->writing.len);
}

static void on_written(struct task *t);

static void spool_flush(struct web_spool *s)
{
	if (s->writing.len || !s->buffered.len)
		return;
	s->writing = s->buffered;
	s->buffered = (struct text){ 0 };
	spool_work(s, &s->task, write_out, on_written);
}

static void on_written(struct task *t)
{
	struct web_spool *s = container_of(t, struct web_spool, task);
	struct err err;

	if (t->status < 0) {
		disk_error(s, t->status, &err);
		spool_end(s, &err);
	} else if (!has_ended(s)) {
		s->written += s->writing.len;
		text_close(&s->writing);
		serve_readers(s);
		spool_flush(s);
		if (s->download)
			http_resume(&s->download->http.call.req);
	}
	spool_unref(s);
}

static bool on_download_data(struct http_call *c, const void *data, size_t len)
{
	struct web_spool *s = web_op_of(http_op_of(c))->spool;
	const uint64_t known = s->arrived - c->received;

	if (known >= len)
		return true;
	text_addn(&s->buffered, (const char *)data + known, len - known);
	s->arrived += len - known;
	spool_flush(s);
	if (s->buffered.len >= MAX_BUFFERED)
		http_pause(&c->req);
	return true;
}

static void on_download_end(struct http_call *c, int rv)
{
	struct web_spool *s = web_op_of(http_op_of(c))->spool;

	if (!rv && s->arrived != s->size)
		rv = err_set(&c->err, -EIO, "the response body ended early");
	/* Restart after any progress: a long download may outlast the call's
	 * retry window before it is first interrupted. */
	if (rv == -EIO && s->arrived > s->arrived_before) {
		s->arrived_before = s->arrived;
		c->from = 0;
		http_call_start(c);
		return;
	}
	s->download = NULL;
	c->err.code = rv;
	if (rv)
		spool_end(s, &c->err);
	http_op_answer(http_op_of(c), 0);
}

static void on_download_gone(struct ufs_req *req, ssize_t)
{
	spool_unref(container_of(req, struct web_spool, req));
}

static void download_start(struct web_spool *s)
{
	struct web_op *op;

	s->references++;
	s->req = (struct ufs_req){ .path = s->path, .version = &s->version };
	s->download = op = web_op_new(&s->web->ufs, &s->req, on_download_gone);
	web_op_set_url(op, s->url);
	op->query = WEB_QUERY_BYTES;
	op->spool = s;
	op->http.call.on_data = on_download_data;
	op->http.call.done = on_download_end;
	http_call_start(&op->http.call);
}

/* ---- creation ---- */

/* Runs on the thread pool. */
static ssize_t make_file(struct task *t)
{
	struct web_spool *s = container_of(t, struct web_spool, task);
	char *name = mem_printf("%s/acached-spool-XXXXXX", s->web->spool_dir);
	struct statvfs fs;
	int rv = 0;

	close_files(t);
	s->fd = mkostemp(name, O_CLOEXEC);
	if (s->fd < 0 || unlink(name) || fstatvfs(s->fd, &fs))
		rv = -errno;
	else if ((uint64_t)fs.f_bavail * fs.f_frsize < s->size + LEAVE_FREE ||
		 (fallocate(s->fd, 0, 0, (off_t)s->size) && errno == ENOSPC))
		rv = -ENOSPC;
	free(name);
	return rv;
}

/* Evicts the longest-idle spool if there are more than `keep` spools. */
static bool evict_idle_spool(struct web_spool *s, unsigned keep)
{
	struct list *all = &s->web->spools, *link;
	struct web_spool *other, *oldest = NULL;
	unsigned n = 0;

	for (link = all->prev; link != all; link = link->prev, n++) {
		other = list_entry(link, struct web_spool, link);
		if (other != s && other->references == 1)
			oldest = other;
	}
	if (!oldest || n <= keep)
		return false;
	s->old_fd = oldest->fd;
	oldest->fd = -1;
	spool_end(oldest, &unwanted);
	return true;
}

static void on_file_made(struct task *t)
{
	struct web_spool *s = container_of(t, struct web_spool, task);
	struct err err;

	if (!has_ended(s) && !t->status) {
		download_start(s);
	} else if (!has_ended(s) && t->status == -ENOSPC &&
		   evict_idle_spool(s, 0)) {
		spool_work(s, t, make_file, on_file_made);
	} else {
		disk_error(s, t->status, &err);
		spool_end(s, &err);
	}
	spool_unref(s);
}

static struct web_spool *spool_new(const struct web_op *op)
{
	struct web_spool *s = mem_alloc(sizeof(*s));

	s->web = op->web;
	s->web->references++;
	s->references = 1;
	s->path = mem_str(op->http.req->path);
	s->url = mem_str(op->http.url.at);
	s->version = *op->http.req->version;
	s->size = (uint64_t)op->attrs.size;
	s->fd = s->old_fd = -1;
	list_init(&s->link);
	list_init(&s->idle.link);
	list_init(&s->readers);
	spool_touch(s);
	evict_idle_spool(s, MAX_SPOOLS);
	spool_work(s, &s->task, make_file, on_file_made);
	return s;
}

static struct web_spool *spool_find(const struct web_op *op)
{
	const struct ufs_req *req = op->http.req;
	struct list *all = &op->web->spools, *link;
	struct web_spool *s;

	for (link = all->prev; link != all; link = link->prev) {
		s = list_entry(link, struct web_spool, link);
		if (ufs_version_equal(&s->version, req->version) &&
		    strcmp(s->path, req->path) == 0)
			return s;
	}
	return NULL;
}

bool web_spool_exists(const struct web_op *op)
{
	return spool_find(op) != NULL;
}

void web_spool_read(struct web_op *op)
{
	struct web_spool *s = spool_find(op);

	if (!s)
		s = spool_new(op);
	list_push_back(&s->readers, &op->link);
	serve_readers(s);
}
