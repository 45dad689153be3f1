/*
 * Reading files.
 *
 * A file that lies whole on this host is read from its granted descriptor: at
 * once, if it is short and in the page cache, else on a pool, which splices it.
 * All else is read through client/, unless it has been read ahead (streams.h).
 *
 * No READ waits for a buffer, or those that wait for a storage that hangs would
 * hold up all others.  A READ takes its buffer when the first byte arrives,
 * even beyond the pool's limit, and each connection and each thread fills one
 * at a time.  So the same few buffers are reused while they are in the CPU's
 * cache.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "client/read/granted.h"
#include "fuse/read/direct_io.h"
#include "fuse/read/kernel_window.h"
#include "fuse/read/pager.h"
#include "fuse/read/reads.h"
#include "fuse/read/streams.h"
#include "fuse/session/receivers.h"
#include "fuse/session/splice.h"
#include "fuse/session/wait.h"
#include "runtime/memory/buffer.h"
#include "runtime/report/metrics.h"
#include "runtime/system/clock.h"
#include "runtime/system/page_cache.h"

/* A READ that was not answered at once. */
struct reading {
	struct fs_reads *reads;
	fuse_req_t req;
	fuse_ino_t node;
	uint64_t id, length; /* of the version that it stands for */
	int flags;           /* of open(2) */
	size_t len;
	uint64_t offset, began_us;

	/* From a grant, on a pool. */
	struct client_grant *grant;
	struct task task;
	uint64_t unique; /* of session_read_unique() */
	enum local_drop drop;
	bool direct;
	bool left_no_pages; /* Its file system has a cache of its own. */

	/* Through client/. */
	struct wait wait;
	struct loops_read remote;

	struct stream_read ahead; /* also uses `wait` and `task` */
};

static char *reads_locate(void *owner, uint64_t id, struct attr *a,
			  uint64_t *dir)
{
	const struct fs_view *view = owner;
	struct snapshot_entry entry;

	if (id == view->root || !view_known(view, id, a))
		return NULL;
	if (!view->snapshot)
		return names_copy_name(&view->names, id, dir);
	if (!snapshot_get(view->snapshot, id, &entry))
		return NULL;
	*dir = view_id(view, entry.parent);
	return mem_str(entry.name);
}

void fs_reads_init(struct fs_reads *reads, uint64_t stream_memory)
{
	reads->passthrough = (struct passthrough){
		.open = &reads->view->open,
		.client = reads->env->client,
		.device = reads->env->device,
		.least = reads->env->o.passthrough,
	};
	passthrough_init(&reads->passthrough);
	list_init(&reads->probing_opens);
	list_init(&reads->version_checks.ahead);
	reads->streams =
		read_streams_new(reads->env->loop, reads->loops, stream_memory);
	reads->direct_io = direct_io_new(reads->view);
	reads->kernel_window = kernel_window_new(reads->view);
	reads->pager = pager_new(reads->view, reads->direct_io);
	reads->across = across_new(&(struct across_options){
		reads->env->client, reads_locate, reads->view });
}

static void reading_free(struct reading *rd)
{
	if (rd->remote.read.buf)
		buffer_put(rd->remote.read.buf, rd->len);
	free(rd);
}

/* On any loop. */
static void *get_buffer(struct client_read *read)
{
	return buffer_get(read->len);
}

static void count_remote(const struct reading *rd, bool cached)
{
	if (rd->remote.read.opens)
		metric_add(cached ? METRIC_opens_remote : METRIC_opens_miss, 1);
	metric_observe_us(METRIC_fuse_read_us, clock_now_us() - rd->began_us);
}

/* On any loop. */
static void on_arrived(struct loops_read *r, size_t n)
{
	struct reading *rd = container_of(r, struct reading, remote);
	fuse_req_t req = wait_take(&rd->wait);

	count_remote(rd, !r->read.missed);
	if (req)
		fuse_reply_buf(req, r->read.buf, n);
	buffer_put(r->read.buf, rd->len);
	r->read.buf = NULL;
}

static void on_read(struct loops_read *r, ssize_t n)
{
	struct reading *rd = container_of(r, struct reading, remote);
	fuse_req_t req = rd->wait.req;

	wait_over(&rd->wait);
	if (r->read.opens && (n < 0 || r->read.missed))
		deferred_open_missed(rd->reads, rd->id);
	prefetch_read_done(rd->reads->prefetch, rd->id, rd->offset + rd->len);
	if (n < 0)
		count_remote(rd, false);
	else
		read_streams_note_reply(rd->reads->streams, &r->read);
	if (req)
		fs_reply_error(req, rd->node, "read", (int)n, &r->read.err);
	reading_free(rd);
}

static void on_read_cancel(struct wait *w)
{
	loops_cancel(&container_of(w, struct reading, wait)->remote);
}

static void read_through_client(struct reading *rd)
{
	rd->remote.read.id = rd->id;
	rd->remote.read.length = rd->length;
	rd->remote.read.offset = rd->offset;
	rd->remote.read.get_buffer = get_buffer;
	rd->remote.read.len = rd->len;
	if (!wait_init(&rd->wait, rd->reads->env->loop, rd->req,
		       on_read_cancel)) {
		reading_free(rd);
		return;
	}
	wait_read_begun(&rd->wait, rd->flags);
	rd->remote.arrived = on_arrived;
	rd->remote.done = on_read;
	loops_read(rd->reads->loops, &rd->remote);
}

/* ---- with read-ahead ---- */

/* On any thread. */
static void copy_from_stream(const struct reading *rd)
{
	count_remote(rd, !rd->ahead.missed);
	fuse_reply_iov(rd->req, rd->ahead.parts, (int)rd->ahead.n_parts);
}

static void on_stream_over(struct task *t)
{
	struct reading *rd = container_of(t, struct reading, task);

	stream_read_end(&rd->ahead);
	if (rd->ahead.opens && rd->ahead.missed)
		deferred_open_missed(rd->reads, rd->id);
	prefetch_read_done(rd->reads->prefetch, rd->id, rd->offset + rd->len);
	reading_free(rd);
}

/* Outside the first loop. */
static void send_from_stream(struct task *t)
{
	struct reading *rd = container_of(t, struct reading, task);

	copy_from_stream(rd);
	receivers_post(rd->reads->env->receivers, t, on_stream_over);
}

/* A copy inside the first loop would hold up all receivers. */
static void reply_from_stream(struct reading *rd)
{
	if (receiver_defer_task(&rd->task, send_from_stream) ||
	    (receivers_are_active(rd->reads->env->receivers) &&
	     loops_offload(rd->reads->loops, &rd->task, send_from_stream,
			   rd->len)))
		return;
	copy_from_stream(rd);
	on_stream_over(&rd->task);
}

static void on_stream(struct stream_read *r, enum stream_result result)
{
	struct reading *rd = container_of(r, struct reading, ahead);

	wait_over(&rd->wait);
	fuse_req_interrupt_func(rd->req, NULL, NULL);
	if (result == STREAM_DECLINED) {
		read_through_client(rd);
		return;
	}
	if (result == STREAM_TIMED_OUT) {
		count_remote(rd, false);
		fs_reply_error(rd->req, rd->node, "read", -ETIMEDOUT, r->err);
		on_stream_over(&rd->task);
		return;
	}
	reply_from_stream(rd);
}

static void on_stream_cancel(struct wait *w)
{
	struct reading *rd = container_of(w, struct reading, wait);

	wait_over(w);
	stream_read_end(&rd->ahead);
	loop_post(rd->reads->env->loop, &rd->task, on_stream_over);
}

/* With O_DIRECT, a program asks for exactly its own reads. */
static bool may_read_ahead(const struct reading *rd)
{
	return rd->len &&
	       (rd->length > STREAM_PAGE ||
		read_streams_have_head(rd->reads->streams, rd->id)) &&
	       rd->length != UINT64_MAX && !(rd->flags & O_DIRECT) &&
	       !client_is_revoked(rd->reads->env->client);
}

static bool is_stream_near(const struct stream_read *r)
{
	const struct reading *rd = container_of(r, struct reading, ahead);

	return client_home_is_near(rd->reads->env->client, r->id, r->offset);
}

static char *copy_stream_name(struct stream_read *r, uint64_t *at)
{
	const struct reading *rd = container_of(r, struct reading, ahead);
	const struct fs_view *view = rd->reads->view;
	struct snapshot_entry entry;

	if (!view->snapshot ||
	    !snapshot_get(view->snapshot, *at ? *at : rd->node, &entry))
		return names_copy_name(&view->names, *at ? *at : r->id, at);
	*at = entry.parent;
	return mem_str(entry.name);
}

static void read_from_stream(struct reading *rd,
			     const struct fuse_file_info *fi)
{
	struct fs_reads *reads = rd->reads;
	enum stream_result result;

	rd->ahead.id = rd->id;
	rd->ahead.length = rd->length;
	rd->ahead.offset = rd->offset;
	rd->ahead.len = rd->len;
	rd->ahead.opens = rd->remote.read.opens;
	rd->ahead.paged = !fi->lock_owner;
	rd->ahead.is_near = is_stream_near;
	rd->ahead.excess = rd->remote.read.intent.speculative;
	rd->ahead.copy_name = copy_stream_name;
	rd->ahead.done = on_stream;
	result = stream_read_begin(reads->streams, &rd->ahead);
	rd->remote.read.intent.run = rd->ahead.prediction;
	if (rd->length > STREAM_PAGE)
		direct_io_note_read(reads->direct_io, &rd->ahead, fi);
	if (result == STREAM_DECLINED)
		read_through_client(rd);
	else if (result == STREAM_READY)
		reply_from_stream(rd);
	else if (wait_init(&rd->wait, reads->env->loop, rd->req,
			   on_stream_cancel))
		wait_read_begun(&rd->wait, rd->flags);
	else
		on_stream_over(&rd->task);
}

/* ---- from a grant ---- */

/* One unit of a granted file that is read before a stream reaches it. */
struct disk_ahead {
	struct task task;
	struct client_grant *grant;
	uint64_t offset, len;
};

static ssize_t disk_ahead_read(struct task *t)
{
	const struct disk_ahead *a = container_of(t, struct disk_ahead, task);

	page_cache_load(a->grant->fd, a->offset, a->len);
	return 0;
}

static void disk_ahead_free(struct task *t)
{
	struct disk_ahead *a = container_of(t, struct disk_ahead, task);

	client_grant_put(a->grant);
	free(a);
}

/* The kernel's window alone would keep too few bytes in flight to the disk.  So
 * a stream that enters a unit starts the next one, and so does one that has
 * read half of the first.  `run` is its length, including this READ. */
static void disk_ahead_start(const struct reading *rd, uint64_t run)
{
	const struct fs_env *env = rd->reads->env;
	const uint64_t end = rd->offset + rd->len, unit = PAGE_CACHE_UNIT;
	const uint64_t step = end < unit ? unit / 2 : unit;
	struct disk_ahead a = { .offset = (end / unit + 1) * unit }, *copy;

	if (run < step || end / step == rd->offset / step ||
	    a.offset >= rd->length)
		return;
	a.len = least(unit, rd->length - a.offset);
	if (page_cache_has(rd->grant->fd, a.offset + a.len - 1, 1))
		return;
	a.grant = client_grant_get(env->client, rd->id);
	if (!a.grant)
		return;
	copy = mem_alloc(sizeof(*copy));
	*copy = a;
	workpool_submit(env->disk, env->loop, &copy->task, disk_ahead_read,
			disk_ahead_free);
}

/* For long direct READs it is enough to double the kernel's own window until
 * the end of the pass. */
static void granted_widen_window(const struct reading *rd)
{
	if (!rd->offset || rd->offset + rd->len == rd->length)
		(void)posix_fadvise(rd->grant->fd, 0, 0,
				    rd->offset ? POSIX_FADV_NORMAL
					       : POSIX_FADV_SEQUENTIAL);
}

static bool granted_drop_is_due(const struct reading *rd)
{
	return rd->drop == LOCAL_DROP_ALL ||
	       (rd->drop == LOCAL_DROP_BEHIND &&
		rd->offset % PAGE_CACHE_UNIT + rd->len >= PAGE_CACHE_UNIT);
}

/* Stays one unit behind, since earlier READs may still be running. */
static void granted_drop_behind(const struct reading *rd)
{
	const uint64_t unit = rd->offset / PAGE_CACHE_UNIT;
	const int fd = rd->grant->fd;

	if (rd->drop == LOCAL_DROP_ALL)
		(void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
	else if (unit)
		(void)posix_fadvise(fd, (off_t)((unit - 1) * PAGE_CACHE_UNIT),
				    PAGE_CACHE_UNIT, POSIX_FADV_DONTNEED);
}

static bool granted_splice(const struct reading *rd)
{
	const struct splice_reply reply = { .req = rd->req,
					    .unique = rd->unique,
					    .fd = rd->grant->fd,
					    .offset = rd->offset,
					    .len = rd->len };

	/* This doubles the kernel's window, and with it the size of folios. */
	if (rd->direct && !rd->offset && rd->len > FS_HOT)
		(void)posix_fadvise(reply.fd, 0, 0, POSIX_FADV_SEQUENTIAL);
	if (!splice_reply(&reply))
		return false;
	client_grant_count(rd->len);
	return true;
}

static ssize_t granted_copy(const struct reading *rd)
{
	void *buf = buffer_get(rd->len);
	const ssize_t n = client_grant_read(rd->grant, buf, rd->len, rd->offset,
					    rd->length);

	if (n >= 0)
		fuse_reply_buf(rd->req, buf, (size_t)n);
	buffer_put(buf, rd->len);
	return n;
}

/* On a pool's thread: replies to the kernel unless the read fails. */
static ssize_t read_granted(struct task *t)
{
	struct reading *rd = container_of(t, struct reading, task);
	const ssize_t n =
		granted_splice(rd) ? (ssize_t)rd->len : granted_copy(rd);

	rd->left_no_pages = n > 0 && rd->direct && !rd->offset &&
			    !page_cache_seems_to_have(rd->grant->fd, 0, 1);
	if (granted_drop_is_due(rd))
		granted_drop_behind(rd);
	return n;
}

static void on_granted(struct task *t)
{
	struct reading *rd = container_of(t, struct reading, task);

	client_grant_put(rd->grant);
	rd->grant = NULL;
	/* As on ZFS, the file would never seem to be in memory. */
	if (rd->left_no_pages)
		direct_io_forbid(rd->reads->direct_io, rd->id);
	if (t->status < 0) {
		read_through_client(rd);
		return;
	}
	metric_observe_us(METRIC_fuse_read_us, clock_now_us() - rd->began_us);
	reading_free(rd);
}

/* On any thread. */
static void read_on_disk_thread(struct task *t)
{
	const struct fs_env *env =
		container_of(t, struct reading, task)->reads->env;

	workpool_submit(env->disk, env->loop, t, read_granted, on_granted);
}

/* On any thread: answers from the page cache, if that has the bytes. */
static void read_hot(struct task *t)
{
	struct reading *rd = container_of(t, struct reading, task);
	void *buf = buffer_get(rd->len);
	const bool cached =
		client_grant_try_read(rd->grant, buf, rd->len, rd->offset);

	if (cached)
		fuse_reply_buf(rd->req, buf, rd->len);
	buffer_put(buf, rd->len);
	if (!cached) {
		read_on_disk_thread(t);
		return;
	}
	client_grant_put(rd->grant);
	free(rd);
}

static void read_from_grant(struct reading *rd)
{
	const task_fn read = rd->len > FS_HOT || granted_drop_is_due(rd)
				     ? read_on_disk_thread
				     : read_hot;

	if (!receiver_defer_task(&rd->task, read))
		read(&rd->task);
}

/* ---- the handler ---- */

enum { LONG_READ = 512 << 10 };

static struct read_run *read_run_at(const struct reading *rd, uint64_t end)
{
	const uint64_t odd = UINT64_C(0x9e3779b97f4a7c15);

	return &rd->reads->runs[(rd->id * odd + end) * odd >>
				(64 - READ_RUN_BITS)];
}

/* Returns the run that the READ extends.  The classifier of
 * streams.h would cost too much for reads that mostly hit the page cache. */
static struct read_run read_run_extend(const struct reading *rd)
{
	struct read_run *r = read_run_at(rd, rd->offset);
	struct read_run run = { .id = rd->id,
				.end = rd->offset + rd->len,
				.len = rd->len,
				.longest = (uint32_t)rd->len,
				.readers = 1 };

	/* Later random reads must not seem to continue this run. */
	if (r->id == rd->id && r->end == rd->offset && r->readers) {
		run.len += r->len;
		if (r->longest > run.longest)
			run.longest = r->longest;
		r->readers--;
	}
	r = read_run_at(rd, run.end);
	if (r->id == run.id && r->end == run.end)
		run.readers += r->readers;
	*r = run;
	return run;
}

static void read_note_large(struct reading *rd, const struct fuse_file_info *fi)
{
	struct fs_reads *reads = rd->reads;
	const struct read_run run = read_run_extend(rd);

	rd->direct = fi->lock_owner || (fi->flags & O_DIRECT);
	rd->unique = session_read_unique(rd->req);
	/* A direct descriptor was mapped, which drops the mountpoint's pages.
	 * Page faults look like long reads, so this is not forgotten. */
	if (!rd->direct &&
	    open_files_how(&reads->view->open, fi->fh) == OPEN_DIRECT)
		direct_io_forbid(reads->direct_io, rd->id);
	if (!rd->direct)
		pager_note_read(
			reads->pager,
			&(struct pager_read){ .req = rd->req,
					      .node = rd->node,
					      .offset = rd->offset,
					      .len = rd->len,
					      .is_granted = rd->grant });
	rd->drop = direct_io_note_large_read(
		reads->direct_io, rd->req, rd->grant,
		(struct local_read){ .offset = rd->offset,
				     .len = rd->len,
				     .id = rd->id,
				     .length = rd->length,
				     .direct = rd->direct,
				     .in_order = run.len > rd->len });
	if (fi->flags & O_DIRECT)
		rd->drop = LOCAL_DROP_NONE;
	else if (rd->grant && rd->direct && run.longest > LONG_READ)
		granted_widen_window(rd);
	else if (rd->grant)
		disk_ahead_start(rd, run.len);
}

void fs_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
	     struct fuse_file_info *fi, bool opens)
{
	struct fs_reads *reads = reads_of(req);
	const uint64_t offset = (uint64_t)off, id = view_id(reads->view, ino);
	struct attr a;
	const uint64_t length =
		view_known_node(reads->view, ino, &a) ? a.length : UINT64_MAX;
	struct client_grant *g;
	struct reading *rd;

	if (offset >= length) {
		fuse_reply_buf(req, NULL, 0);
		return;
	}
	if (size > length - offset)
		size = (size_t)(length - offset);
	metric_add(METRIC_fuse_read_bytes, size);
	across_note_read(reads->across, id, size);
	if (length <= SMALL_FILE_MAX)
		direct_io_note_small_read(reads->direct_io,
					  (struct client_file){ id, length },
					  size, fi);
	if (prefetch_serve(reads->prefetch, req, ino, size, offset, fi))
		return;
	g = client_grant_get(reads->env->client, id);
	rd = mem_alloc(sizeof(*rd));
	rd->reads = reads;
	rd->req = req;
	rd->node = ino;
	rd->id = id;
	rd->length = length;
	rd->flags = fi->flags;
	rd->offset = offset;
	rd->len = size;
	rd->began_us = clock_now_us();
	rd->grant = g;
	rd->remote.read.opens = opens;
	if (length > SMALL_FILE_MAX && length != UINT64_MAX)
		read_note_large(rd, fi);
	if (!g && !fi->lock_owner) /* Only direct I/O names one. */
		rd->remote.read.intent.speculative = kernel_window_excess(
			reads->kernel_window, id, offset, size);
	if (g)
		read_from_grant(rd);
	else if (may_read_ahead(rd))
		read_from_stream(rd, fi);
	else
		read_through_client(rd);
}
