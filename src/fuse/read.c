/*
 * Opening and reading files.
 *
 * A file that lies whole on this host is read from its granted descriptor: at
 * once, if it is short and in the page cache, else on a pool.  All else is
 * read through client/.
 */

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>

#include "base/mem.h"
#include "client/operations.h"
#include "fuse/fs.h"
#include "fuse/wait.h"
#include "runtime/io.h"
#include "runtime/metrics.h"

/* An OPEN that waits: for the master, if the attributes of the file are not
 * known, then for the worker. */
struct opening {
	struct fs *fs;
	struct wait wait;
	struct fuse_file_info fi;
	fuse_ino_t node;
	bool asking; /* `getattr` runs; else `open` does */
	struct cluster_call getattr;
	struct client_open open;
};

/* A READ that was not answered at once. */
struct reading {
	struct fs *fs;
	fuse_req_t req;
	fuse_ino_t node;
	bool exact; /* `len` ends within the file: that many must come */
	void *buf;
	size_t len;
	uint64_t offset, began_us;

	/* From a grant, on a pool. */
	struct client_grant *grant;
	struct task task;

	/* Through client/. */
	struct wait wait;
	struct client_read read;
};

static uint64_t now_us(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

/* The handle is for the end: a node id is all that a read needs. */
static void reply_open(struct fs *fs, fuse_req_t req, fuse_ino_t node,
		       struct fuse_file_info *fi)
{
	struct attr a;

	fi->fh = fs_known(fs, node, &a) ? open_files_add(&fs->open, &a) : 0;
	fi->keep_cache = 1;
	fi->noflush = 1;
	if (fuse_reply_open(req, fi) == -ENOENT) /* was interrupted */
		open_files_remove(&fs->open, fi->fh);
}

static bool is_granted(struct fs *fs, uint64_t id)
{
	struct client_grant *g = client_grant_get(fs->o.client, id);

	if (g)
		client_grant_put(g);
	return g != NULL;
}

static void on_open(struct client_open *open, int code)
{
	struct opening *o = container_of(open, struct opening, open);
	fuse_req_t req = o->wait.req;

	wait_over(&o->wait);
	if (req && code) {
		fs_reply_error(req, o->node, "open", code, &open->err);
	} else if (req) {
		metric_add(is_granted(o->fs, o->node) ? METRIC_opens_local
			   : open->complete           ? METRIC_opens_remote
						      : METRIC_opens_miss,
			   1);
		reply_open(o->fs, req, o->node, &o->fi);
	}
	free(o);
}

static void open_at_worker(struct opening *o)
{
	o->open.id = o->node;
	o->open.length = fs_length(o->fs, o->node);
	client_open(o->fs->o.client, &o->open, on_open);
}

/* A file can be opened without its attributes, but not if it is no more. */
static void on_attr(struct cluster_call *call, int code, const void *reply)
{
	struct opening *o = container_of(call, struct opening, getattr);
	const struct getattr_reply *p = reply;
	struct stat st;

	o->asking = false;
	if (o->wait.req && code != -ESTALE) {
		if (!code)
			fs_stat(o->fs, &p->attr, &st);
		open_at_worker(o);
		return;
	}
	wait_over(&o->wait);
	if (o->wait.req)
		fs_reply_error(o->wait.req, o->node, "open", code, &call->err);
	free(o);
}

static void on_open_cancel(struct wait *w)
{
	struct opening *o = container_of(w, struct opening, wait);

	if (o->asking)
		client_cancel(&o->getattr);
	else
		client_open_cancel(&o->open);
}

void fs_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	struct fs *fs = fs_of(req);
	struct opening *o;
	struct attr a;

	if ((fi->flags & O_ACCMODE) != O_RDONLY) {
		fuse_reply_err(req, EROFS);
		return;
	}
	prefetch_opened(fs->prefetch, ino);
	if (fs_known(fs, ino, &a) && client_grant_open(fs->o.client, ino)) {
		metric_add(METRIC_opens_local, 1);
		reply_open(fs, req, ino, fi);
		return;
	}
	o = mem_alloc(sizeof(*o));
	o->fs = fs;
	o->fi = *fi;
	o->node = ino;
	if (!wait_init(&o->wait, fs->loop, req, on_open_cancel)) {
		free(o);
		return;
	}
	wait_begun(&o->wait);
	o->asking = !fs_known(fs, ino, &a);
	if (o->asking)
		client_run(fs->o.client, &o->getattr, client_getattr(ino, 0),
			   on_attr);
	else
		open_at_worker(o);
}

void fs_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	prefetch_released(fs_of(req)->prefetch, ino);
	open_files_remove(&fs_of(req)->open, fi->fh);
	fuse_reply_err(req, 0);
}

static void reading_free(struct reading *rd)
{
	buffers_put(&rd->fs->buffers, rd->buf, rd->len);
	free(rd);
}

static void on_read(struct client_read *read, ssize_t n)
{
	struct reading *rd = container_of(read, struct reading, read);
	fuse_req_t req = rd->wait.req;

	wait_over(&rd->wait);
	if (req && n < 0)
		fs_reply_error(req, rd->node, "read", (int)n, &read->err);
	else if (req)
		fuse_reply_buf(req, rd->buf, (size_t)n);
	metric_observe_us(METRIC_fuse_read_us, now_us() - rd->began_us);
	reading_free(rd);
}

static void on_read_cancel(struct wait *w)
{
	client_read_cancel(&container_of(w, struct reading, wait)->read);
}

static void read_through_client(struct reading *rd)
{
	rd->read.id = rd->node;
	rd->read.length = fs_length(rd->fs, rd->node);
	rd->read.offset = rd->offset;
	rd->read.buf = rd->buf;
	rd->read.len = rd->len;
	if (!wait_init(&rd->wait, rd->fs->loop, rd->req, on_read_cancel)) {
		reading_free(rd);
		return;
	}
	wait_begun(&rd->wait);
	client_read(rd->fs->o.client, &rd->read, on_read);
}

static void count_local(size_t n)
{
	metric_add(METRIC_reads_local, 1);
	metric_add(METRIC_bytes_local, n);
}

/* On a pool's thread: answers by itself if all came that should. */
static ssize_t read_granted(struct task *t)
{
	struct reading *rd = container_of(t, struct reading, task);
	ssize_t n = io_read_at(client_grant_fd(rd->grant), rd->buf, rd->len,
			       (off_t)rd->offset);

	if (n < 0 || (rd->exact && (size_t)n < rd->len))
		return -EIO;
	fuse_reply_buf(rd->req, rd->buf, (size_t)n);
	count_local((size_t)n);
	return n;
}

static void on_granted(struct task *t)
{
	struct reading *rd = container_of(t, struct reading, task);

	client_grant_put(rd->grant);
	rd->grant = NULL;
	if (t->status < 0) { /* the disk failed: the worker has ways */
		read_through_client(rd);
		return;
	}
	metric_observe_us(METRIC_fuse_read_us, now_us() - rd->began_us);
	reading_free(rd);
}

/* Answers from the page cache, if all of it is there. */
static bool read_hot(struct fs *fs, fuse_req_t req, struct client_grant *g,
		     size_t len, uint64_t offset)
{
	if (len > FS_HOT ||
	    nowait_read(&fs->nowait, client_grant_fd(g), client_grant_device(g),
			fs->hot, len, offset) < 0)
		return false;
	fuse_reply_buf(req, fs->hot, len);
	count_local(len);
	return true;
}

void fs_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
	     struct fuse_file_info *fi ATTR_UNUSED)
{
	struct fs *fs = fs_of(req);
	uint64_t offset = (uint64_t)off, length = fs_length(fs, ino);
	struct client_grant *g;
	struct reading *rd;

	if (offset >= length) {
		fuse_reply_buf(req, NULL, 0);
		return;
	}
	if (size > length - offset)
		size = (size_t)(length - offset);
	g = client_grant_get(fs->o.client, ino);
	if (g && read_hot(fs, req, g, size, offset)) {
		client_grant_put(g);
		return;
	}
	rd = mem_alloc(sizeof(*rd));
	rd->fs = fs;
	rd->req = req;
	rd->node = ino;
	rd->offset = offset;
	rd->len = size;
	rd->exact = length != UINT64_MAX;
	rd->buf = buffers_get(&fs->buffers, size);
	rd->began_us = now_us();
	rd->grant = g;
	if (g)
		workpool_submit(fs->o.disk, fs->loop, &rd->task, read_granted,
				on_granted);
	else
		read_through_client(rd);
}
