/*
 * Files that are being written: opening, writing, reading, syncing, closing.
 *
 * The kernel keeps no written byte back but those of mappings.  Who only writes
 * passes its page cache, which saves a copy and keeps each write(2) in one
 * piece; so does who opens the file meanwhile.  If it is open through the page
 * cache already, all go through that.
 */

#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>

#include "fuse/closing.h"
#include "fuse/follow.h"
#include "fuse/known.h"
#include "fuse/pages.h"
#include "fuse/pen.h"
#include "fuse/writable.h"
#include "runtime/buffer.h"

static struct node *written_node(fuse_req_t req, fuse_ino_t node)
{
	struct node *n = nodes_get(&fs_of(req)->nodes, node);

	return n && n->pen ? n : NULL;
}

static void answer_done(struct request *r, const void *reply ATTR_UNUSED)
{
	if (!setattr_drops_privileges(r))
		fuse_reply_err(r->req, 0);
}

/* ---- opening ---- */

static bool goes_direct(const struct request *r, fuse_ino_t node)
{
	const struct open_counts opens = open_files_count(&r->fs->open, node);

	return opens.direct_writers ||
	       ((r->fi.flags & O_ACCMODE) == O_WRONLY &&
		opens.all == opens.direct && session_maps_direct(r->req) &&
		open_files_knows_all(&r->fs->open));
}

bool write_take_handle(struct request *r, struct node *n)
{
	struct open_files *open = &r->fs->open;
	struct attr a = node_attr(n);
	const unsigned how =
		OPEN_WRITES | (goes_direct(r, n->s.id) ? OPEN_DIRECT : 0);

	a.id = n->s.id;
	r->fi.fh = open_files_inherited(open, r->unique);
	if (!r->fi.fh)
		r->fi.fh = open_files_add(open, &a, (struct backing){ 0 },
					  r->unique);
	if (!open_files_how(open, r->fi.fh))
		open_files_mark(open, r->fi.fh, how);
	if (!r->fi.fh)
		return false;
	if (r->fi.flags & (O_TRUNC | O_CREAT))
		closing_note_author(r->fs, n->s.id, fuse_req_ctx(r->req)->pid);
	n->s.unopened = false;
	nodes_save(&r->fs->nodes, n);
	return true;
}

void write_reply_open(struct request *r, const struct node *n,
		      const struct fuse_entry_param *entry)
{
	struct open_files *open = &r->fs->open;
	const struct fuse_file_info fi = {
		.fh = r->fi.fh,
		.direct_io =
			(open_files_how(open, r->fi.fh) & OPEN_DIRECT) != 0,
		.keep_cache = !n->s.pages_old,
	};
	const int rv = entry ? fuse_reply_create(r->req, entry, &fi)
			     : fuse_reply_open(r->req, &fi);

	/* It was interrupted, unless a process before has answered: only the
	 * kernel knows that, and then does not send it again. */
	if (rv == -ENOENT &&
	    (r->resent || !open_files_inherited(open, r->unique)))
		open_files_remove(open, fi.fh);
}

static void open_ask(struct request *r)
{
	follow_to_write(r->fs, r->node, fuse_req_ctx(r->req)->pid,
			r->fi.flags & O_TRUNC, request_go_on, request_hold(r));
}

static void open_answer(struct request *r, const void *reply ATTR_UNUSED)
{
	struct node *n = nodes_get(&r->fs->nodes, r->node);

	if (write_take_handle(r, n))
		write_reply_open(r, n, NULL);
	else
		fuse_reply_err(r->req, ENFILE);
}

static void open_privileged(struct request *r, const void *reply);

/* The pen may have ended meanwhile. */
static void open_dropped(struct request *r, const void *reply)
{
	if (written_node(r->req, r->node))
		open_answer(r, reply);
	else
		open_privileged(r, reply);
}

/* The program must find the length of the version that it has opened. */
static void open_followed(struct request *r, const void *reply)
{
	static const struct request_ops next = { "open", NULL, open_dropped,
						 NULL };
	struct node *n = nodes_get(&r->fs->nodes, r->node);

	if (n->dropping && !(r->fi.flags & O_TRUNC)) {
		r->ops = &next;
		pages_drop(r->fs, n, request_go_on, request_hold(r));
	} else {
		open_answer(r, reply);
	}
}

/* The bits go first: a pen without a handle would not wait for the master. */
static void open_privileged(struct request *r, const void *reply ATTR_UNUSED)
{
	static const struct request_ops next = { "open", open_ask,
						 open_followed, NULL };

	r->ops = &next;
	open_ask(r);
}

static void open_begin(struct request *r)
{
	if (!setattr_drops_privileges(r))
		open_privileged(r, NULL);
}

static void refresh_ask(struct request *r)
{
	fs_refresh(r->fs, r->node, request_go_on, request_hold(r));
}

static void reader_answer(struct request *r, const void *reply ATTR_UNUSED)
{
	if (r->resent)
		passthrough_release(
			&r->fs->passthrough, r->node,
			open_files_inherited(&r->fs->open, r->unique));
	fs_reply_open(r->req, r->node, &r->fi, r->unique);
}

static void write_open(fuse_req_t req, fuse_ino_t ino,
		       struct fuse_file_info *fi)
{
	static const struct request_ops writer = { "open", open_begin,
						   open_privileged, NULL };
	static const struct request_ops reader = { "open", refresh_ask,
						   reader_answer, NULL };
	const bool writes =
		(fi->flags & O_ACCMODE) != O_RDONLY || (fi->flags & O_TRUNC);
	struct request *r;

	if (!writes && !written_node(req, ino)) {
		fs_open(req, ino, fi);
		return;
	}
	r = change_new(req, writes ? &writer : &reader, ino, NULL);
	r->fi = *fi;
	request_start(r);
}

/* ---- attributes ---- */

static void getattr_answer(struct request *r, const void *reply ATTR_UNUSED)
{
	fuse_req_interrupt_func(r->req, NULL, NULL);
	fs_getattr(r->req, r->node, NULL);
}

static void getattr_fail(struct request *r, int code ATTR_UNUSED)
{
	const struct attr nothing = { 0 };

	if (nodes_get(&r->fs->nodes, r->node))
		fs_reply_attr(r->req, r->node, &nothing,
			      (struct lease_stamp){ 0 });
	else
		fuse_reply_err(r->req, ESTALE);
}

static void reply_removed(fuse_req_t req, const struct attr *a)
{
	struct stat st;

	fs_stat(fs_of(req), a, &st);
	st.st_nlink = 0;
	fuse_reply_attr(req, &st, 0);
}

static void write_getattr(fuse_req_t req, fuse_ino_t ino,
			  struct fuse_file_info *fi)
{
	static const struct request_ops ops = { "getattr", refresh_ask,
						getattr_answer, getattr_fail };
	const struct node *n = nodes_get(&fs_of(req)->nodes, ino);
	const struct known_name *k = names_get_id(&fs_of(req)->names, ino);
	const struct attr nothing = { 0 };

	if (k && k->removed)
		reply_removed(req, &k->attr);
	else if (n && n->s.removed &&
		 open_files_count(&fs_of(req)->open, ino).all)
		fs_reply_attr(req, ino, &nothing, (struct lease_stamp){ 0 });
	else if (n && n->pen && !pen_is_dirty(n->pen) &&
		 !known_attrs(fs_of(req), n->s.version))
		request_start(change_new(req, &ops, ino, NULL));
	else
		fs_getattr(req, ino, fi);
}

/* ---- reading and writing ---- */

/* While the handler runs: the bytes of a write are the kernel's request's. */
static void work_ask(struct request *r)
{
	pen_run(r->fs, r->node, r->work, request_go_on, request_hold(r));
}

static void read_answer(struct request *r, const void *reply)
{
	const int *n = reply;

	fuse_reply_buf(r->req, r->buffer, (size_t)*n);
}

static void write_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		       struct fuse_file_info *fi)
{
	static const struct request_ops ops = { "read", work_ask, read_answer,
						NULL };
	struct pen_work work = { .verb = WRITER_READ,
				 .offset = (uint64_t)off,
				 .len = size };
	struct request *r;

	if (!written_node(req, ino)) {
		unopened_read(req, ino, size, off, fi);
		return;
	}
	r = change_new(req, &ops, ino, NULL);
	r->size = size;
	r->buffer = work.buf = buffer_get(size);
	r->work = &work;
	request_start(r);
}

static void write_answer(struct request *r, const void *reply ATTR_UNUSED)
{
	if (!setattr_drops_privileges(r))
		fuse_reply_write(r->req, r->size);
}

/* Past the page cache no FSYNC follows a write with O_SYNC or O_DSYNC.  Through
 * it, the kernel may keep a page locked until the answer. */
static void commit_write(struct request *r, const void *reply ATTR_UNUSED)
{
	static const struct request_ops next = { "write", NULL, write_answer,
						 NULL };

	if (setattr_drops_privileges(r))
		return;
	r->ops = &next;
	pen_commit_briefly(r->fs, r->node, request_go_on, request_hold(r));
}

static const struct request_ops *written_ops(const struct request *r)
{
	static const struct request_ops plain = { "write", work_ask,
						  write_answer, NULL };
	static const struct request_ops committing = { "write", work_ask,
						       commit_write, NULL };

	return (r->fi.flags & O_DSYNC) && !r->fi.writepage ? &committing
							   : &plain;
}

/* The kernel lets one append to a file run at a time. */
static void appended(struct request *r, const void *reply)
{
	struct node *n = nodes_get(&r->fs->nodes, r->node);
	const struct pages_append append = { .offset = r->offset,
					     .end = n->s.appended_end - r->size,
					     .len = r->size };

	r->ops = written_ops(r);
	if (append.end == append.offset)
		r->ops->answer(r, reply);
	else
		pages_drop_misplaced(r->fs, n, &append, request_go_on,
				     request_hold(r));
}

static void write_write(fuse_req_t req, fuse_ino_t ino, const char *buf,
			size_t size, off_t off, struct fuse_file_info *fi)
{
	static const struct request_ops append = { "write", work_ask, appended,
						   NULL };
	struct request *r = change_new(req, &append, ino, NULL);
	const bool appends = (fi->flags & O_APPEND) && !fi->writepage;
	const struct pen_work work = {
		.verb = appends ? WRITER_APPEND : WRITER_WRITE,
		.offset = (uint64_t)off,
		.len = size,
		.buf = (void *)(uintptr_t)buf,
		.unique = r->unique,
		.mapped = fi->writepage,
	};

	closing_note_author(r->fs, ino,
			    fi->writepage ? 0 : fuse_req_ctx(req)->pid);
	r->fi = *fi;
	r->offset = (uint64_t)off;
	r->size = size;
	r->work = &work;
	if (!appends)
		r->ops = written_ops(r);
	request_start(r);
}

/* ---- fallocate: files are sparse, and no room is set aside ---- */

static void extend_ask(struct request *r)
{
	static const struct request_ops last = { "fallocate", NULL, answer_done,
						 NULL };
	const struct pen_work work = { .verb = WRITER_RESIZE,
				       .offset = r->offset };
	const struct node *n = nodes_get(&r->fs->nodes, r->node);

	r->ops = &last;
	if ((r->kind & FALLOC_FL_KEEP_SIZE) || (n && r->offset <= n->s.size))
		answer_done(r, NULL);
	else
		pen_run(r->fs, r->node, &work, request_go_on, request_hold(r));
}

static void zeroed_answer(struct request *r, const void *reply ATTR_UNUSED)
{
	extend_ask(r);
}

static void write_fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t off,
			    off_t len, struct fuse_file_info *fi ATTR_UNUSED)
{
	enum { ZEROES = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE };
	static const struct request_ops zero = { "fallocate", work_ask,
						 zeroed_answer, NULL };
	static const struct request_ops extend = { "fallocate", extend_ask,
						   NULL, NULL };
	const struct node *n = nodes_get(&fs_of(req)->nodes, ino);
	const uint64_t size = n ? n->s.size : 0,
		       end = (uint64_t)off + (uint64_t)len;
	struct pen_work work = { .verb = WRITER_ZERO, .offset = (uint64_t)off };
	struct request *r;

	if (mode & ~(ZEROES | FALLOC_FL_KEEP_SIZE)) {
		fuse_reply_err(req, EOPNOTSUPP);
		return;
	}
	if ((mode & ZEROES) && work.offset < size)
		work.len = (end < size ? end : size) - work.offset;
	r = change_new(req, work.len ? &zero : &extend, ino, NULL);
	closing_note_author(r->fs, ino, fuse_req_ctx(req)->pid);
	r->kind = (unsigned)mode;
	r->offset = end;
	r->work = &work;
	request_start(r);
}

/* ---- syncing and closing ---- */

static void commit_ask(struct request *r)
{
	fs_commit(r->fs, r->node, request_go_on, request_hold(r));
}

static void flush_ask(struct request *r)
{
	closing_commit(r->fs, r->node, fuse_req_ctx(r->req)->pid, request_go_on,
		       request_hold(r));
}

static void write_flush(fuse_req_t req, fuse_ino_t ino,
			struct fuse_file_info *fi)
{
	static const struct request_ops ops = { "flush", flush_ask, answer_done,
						NULL };

	if (open_files_how(&fs_of(req)->open, fi->fh) & OPEN_WRITES)
		request_start(change_new(req, &ops, ino, NULL));
	else
		fuse_reply_err(req, 0);
}

/* A write with O_SYNC has committed by itself, and could not wait for the pages
 * that a merge has made old.  Its FSYNC does. */
static void synced(struct request *r, const void *reply)
{
	static const struct request_ops next = { "fsync", NULL, answer_done,
						 NULL };
	struct node *n = nodes_get(&r->fs->nodes, r->node);

	r->ops = &next;
	if (n && n->dropping)
		pages_drop(r->fs, n, request_go_on, request_hold(r));
	else
		answer_done(r, reply);
}

static void write_fsync(fuse_req_t req, fuse_ino_t ino,
			int datasync ATTR_UNUSED,
			struct fuse_file_info *fi ATTR_UNUSED)
{
	static const struct request_ops ops = { "fsync", commit_ask, synced,
						NULL };

	request_start(change_new(req, &ops, ino, NULL));
}

static void write_release(fuse_req_t req, fuse_ino_t ino,
			  struct fuse_file_info *fi)
{
	struct fs *fs = fs_of(req);
	struct node *n = nodes_get(&fs->nodes, ino);

	fs_release(req, ino, fi);
	if (!n)
		return;
	pages_released(fs, n);
	pen_settle(n);
}

void write_ops(struct fuse_lowlevel_ops *ops)
{
	ops->open = write_open;
	ops->getattr = write_getattr;
	ops->read = write_read;
	ops->write = write_write;
	ops->fallocate = write_fallocate;
	ops->flush = write_flush;
	ops->fsync = write_fsync;
	ops->release = write_release;
}
