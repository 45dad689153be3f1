/*
 * Handlers for the FUSE requests on files that are being written: open, write,
 * read, fallocate, fsync and close.
 *
 * The kernel sends every write at once, except writes through a mapping.
 * Descriptors use direct I/O wherever the kernel allows it (page_cache.h).
 */

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/falloc.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/metadata/metadata.h"
#include "fuse/read/reads.h"
#include "fuse/view/name_cache.h"
#include "fuse/write/commit_on_close.h"
#include "fuse/write/deferred.h"
#include "fuse/write/revalidate.h"
#include "fuse/write/warned.h"
#include "fuse/write/writable.h"
#include "fuse/write/write_handle.h"
#include "runtime/memory/buffer.h"

static struct node *written_node(fuse_req_t req, fuse_ino_t node)
{
	struct node *n = nodes_get(&view_of(req)->nodes, node);

	return n && n->write_handle ? n : NULL;
}

static void answer_done(struct request *r, const void *)
{
	if (!setattr_drops_privileges(r))
		fuse_reply_err(r->req, 0);
}

/* ---- opening ---- */

bool write_take_file_handle(struct request *r, struct node *n)
{
	struct open_files *open = &r->view->open;
	struct attr a = node_attr(n);
	const bool direct = coherence_writes_direct(r->req, r->fi.flags);
	const bool mappable = (r->fi.flags & O_ACCMODE) == O_RDWR;
	const unsigned how = OPEN_WRITES | (direct ? OPEN_DIRECT : 0) |
			     (mappable ? OPEN_MAPPABLE : 0);

	a.id = n->s.id;
	r->fi.fh = open_files_inherited(open, r->unique);
	if (!r->fi.fh)
		r->fi.fh = open_files_add(open, &a, (struct backing){ 0 },
					  r->unique);
	/* The previous process may have replied with its own choice.  It is
	 * harmless to take a direct descriptor for a cached one, but not the
	 * reverse.  An older release may have chosen direct I/O unsafely. */
	if (!direct || !open_files_how(open, r->fi.fh))
		open_files_mark(open, r->fi.fh, how);
	if (!r->fi.fh)
		return false;
	retry_end(&r->modules->coherence->retries, fuse_req_ctx(r->req)->pid);
	if (r->fi.flags & (O_TRUNC | O_CREAT))
		commit_on_close_note_opener(r->modules->writes, n,
					    fuse_req_ctx(r->req)->pid);
	if (n->base == NODE_BASE_TRUNCATING)
		node_set_base(n, NODE_BASE_EMPTY);
	nodes_save(&r->view->nodes, n);
	return true;
}

void write_reply_open(struct request *r, const struct node *n,
		      const struct fuse_entry_param *entry)
{
	struct open_files *open = &r->view->open;
	const bool direct = open_files_how(open, r->fi.fh) & OPEN_DIRECT;
	/* If the kernel drops the pages now, writes need not
	 * invalidate them. */
	const bool empties = (direct || (r->fi.flags & O_APPEND)) &&
			     open_files_count(open, n->s.id).all == 1 &&
			     open_files_knows_all(open);
	const struct fuse_file_info fi = {
		.fh = r->fi.fh,
		.direct_io = direct,
		.keep_cache = !node_has_outdated_pages(n) && !empties,
	};
	int rv;

	audit_opens_add(r->modules->reads->audit, r->req,
			view_id(r->view, n->s.id), r->fi.flags);
	rv = entry ? fuse_reply_create(r->req, entry, &fi)
		   : fuse_reply_open(r->req, &fi);
	if (empties && !rv)
		pages_note_empty(r->modules->coherence, n->s.id);
	if ((r->fi.flags & O_TRUNC) && !rv)
		pages_note_truncation(r->modules->coherence, n->s.id);
	/* ENOENT means that the open was interrupted, or that the previous
	 * process has already replied.  Only the kernel knows which, and it
	 * does not resend a request that was answered. */
	if (rv == -ENOENT &&
	    (r->resent || !open_files_inherited(open, r->unique)))
		open_files_remove(open, fi.fh);
}

static void open_ask(struct request *r)
{
	revalidate_for_write(r->modules->writes, r->node,
			     fuse_req_ctx(r->req)->pid, r->fi.flags & O_TRUNC,
			     request_go_on, request_hold(r));
}

static void open_answer(struct request *r, const void *)
{
	struct node *n = nodes_get(&r->view->nodes, r->node);

	if (write_take_file_handle(r, n))
		write_reply_open(r, n, NULL);
	else
		fuse_reply_err(r->req, ENFILE);
}

static void open_privileged(struct request *r, const void *reply);

/* The write handle may have been closed during the invalidation. */
static void open_dropped(struct request *r, const void *reply)
{
	if (written_node(r->req, r->node))
		open_answer(r, reply);
	else
		open_privileged(r, reply);
}

/* Waits for invalidations, so that the program sees the size of the version
 * that it has opened. */
static void open_followed(struct request *r, const void *reply)
{
	static const struct request_ops next = { "open", NULL, open_dropped,
						 NULL };
	struct node *n = nodes_get(&r->view->nodes, r->node);

	if (node_is_invalidating(n) && !(r->fi.flags & O_TRUNC)) {
		r->ops = &next;
		pages_wait(r->modules->coherence, n, request_go_on,
			   request_hold(r));
	} else if (pages_is_raising_size(r->modules->coherence, r->node) &&
		   (r->fi.flags & O_TRUNC)) {
		r->ops = &next;
		pages_truncated(r->modules->coherence, r->node, request_go_on,
				request_hold(r));
	} else {
		open_answer(r, reply);
	}
}

/* Runs after the set-user-ID and set-group-ID bits were cleared.  A write
 * handle without a file handle would be closed during that call. */
static void open_privileged(struct request *r, const void *)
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

static void open_committed(struct request *r, const void *)
{
	static const struct request_ops next = { "open", open_begin,
						 open_privileged, NULL };

	r->ops = &next;
	open_begin(r);
}

struct checked_open {
	struct version_check check;
	struct request *request;
};

/* revalidate_for_write() finds out whether the version is stale. */
static void open_on_checked(struct version_check *c, bool)
{
	struct checked_open *o = container_of(c, struct checked_open, check);

	request_go_on(o->request, 0);
	free(o);
}

static void open_check_version(struct request *r)
{
	struct checked_open *o = mem_alloc(sizeof(*o));

	retry_end_if_missed(&r->modules->coherence->retries,
			    fuse_req_ctx(r->req)->pid);
	o->check = (struct version_check){ .reads = r->modules->reads,
					   .id = view_id(r->view, r->node),
					   .step = r->fi.flags & O_DIRECT
							   ? CHECK_COMPARE
							   : CHECK_READ,
					   .done = open_on_checked };
	if (version_check_begin(&o->check)) {
		o->request = request_hold(r);
		return;
	}
	free(o);
	open_committed(r, NULL);
}

/* Only a new write handle keeps the old content until the next close. */
static void open_await_commit(struct request *r)
{
	if ((r->fi.flags & O_TRUNC) &&
	    deferred_has_file(r->modules->writes, r->node))
		deferred_wait_file(r->modules->writes, r->node, request_go_on,
				   request_hold(r));
	else if ((r->fi.flags & (O_ACCMODE | O_TRUNC)) == O_RDWR &&
		 !nodes_get(&r->view->nodes, r->node))
		open_check_version(r);
	else
		open_committed(r, NULL);
}

static void refresh_ask(struct request *r)
{
	revalidate_node(r->modules->writes, r->node, request_go_on,
			request_hold(r));
}

static void reader_answer(struct request *r, const void *)
{
	if (r->resent)
		passthrough_release(
			&r->modules->reads->passthrough, r->node,
			open_files_inherited(&r->view->open, r->unique));
	fs_reply_open(r->req, r->node, &r->fi, r->unique);
}

static void write_open(fuse_req_t req, fuse_ino_t ino,
		       struct fuse_file_info *fi)
{
	static const struct request_ops writer = { "open", open_await_commit,
						   open_committed, NULL };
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

/* getattr_fail() can answer without a leader. */
static void getattr_ask(struct request *r)
{
	revalidate_node_hurried(r->modules->writes, r->node, request_go_on,
				request_hold(r));
}

static void getattr_answer(struct request *r, const void *)
{
	fuse_req_interrupt_func(r->req, NULL, NULL);
	fs_getattr(r->req, r->node, NULL);
}

static void getattr_await_quiet(struct request *r)
{
	pages_before_read(r->modules->coherence, r->node,
			  fuse_req_ctx(r->req)->pid, request_go_on,
			  request_hold(r));
}

/* Answers the GETATTR that precedes a cached read. */
static void getattr_for_read(fuse_req_t req, fuse_ino_t ino)
{
	static const struct request_ops ops = { "getattr", getattr_await_quiet,
						getattr_answer, NULL };

	if (session_direct_is_safe(req) && written_node(req, ino) &&
	    pages_size_may_be_too_large(coherence_of(req), ino))
		request_start(change_new(req, &ops, ino, NULL));
	else
		fs_getattr(req, ino, NULL);
}

static void getattr_answer_read(struct request *r, const void *)
{
	fuse_req_interrupt_func(r->req, NULL, NULL);
	getattr_for_read(r->req, r->node);
}

static void getattr_fail(struct request *r, int)
{
	const struct attr nothing = { 0 };

	if (nodes_get(&r->view->nodes, r->node))
		coherence_reply_attr(r->req, r->node, &nothing,
				     (struct lease_stamp){ 0 });
	else
		fuse_reply_err(r->req, ESTALE);
}

static void reply_removed(fuse_req_t req, const struct attr *a)
{
	struct stat st;

	view_stat(view_of(req), a, &st);
	st.st_nlink = 0;
	fuse_reply_attr(req, &st, 0);
}

/* The kernel ignores the size in a reply if the node changed version during the
 * request.  So a GETATTR for a read (which has `fi`) first gets the size from
 * the last change of version; otherwise the read would end at an older size. */
static void write_getattr(fuse_req_t req, fuse_ino_t ino,
			  struct fuse_file_info *fi)
{
	static const struct request_ops ops = { "getattr", getattr_ask,
						getattr_answer, getattr_fail };
	static const struct request_ops reading = { "getattr", getattr_ask,
						    getattr_answer_read,
						    getattr_fail };
	const struct node *n = nodes_get(&view_of(req)->nodes, ino);
	struct known_name room;
	const struct known_name *k =
		names_get_id(&view_of(req)->names, ino, &room);
	const bool stays =
		n && pages_take_unreported_size(coherence_of(req), ino) && fi;
	const struct attr nothing = { 0 };

	if (n && n->write_handle &&
	    name_cache_has_attrs(view_of(req), n->s.version))
		pages_note_size_reported(coherence_of(req), ino,
					 fuse_req_ctx(req)->pid);
	if (k && k->removed)
		reply_removed(req, &k->attr);
	else if (n && node_is_removed(n) &&
		 open_files_count(&view_of(req)->open, ino).all)
		coherence_reply_attr(req, ino, &nothing,
				     (struct lease_stamp){ 0 });
	else if (n && n->write_handle && !stays &&
		 !write_handle_has_edits(n->write_handle) &&
		 !name_cache_has_attrs(view_of(req), n->s.version))
		request_start(change_new(req, fi ? &reading : &ops, ino, NULL));
	else if (fi)
		getattr_for_read(req, ino);
	else
		fs_getattr(req, ino, NULL);
}

/* ---- reading and writing ---- */

/* Must run inside the handler, while the request's bytes are still valid. */
static void work_ask(struct request *r)
{
	write_handle_run(r->modules->writes, r->node, r->work, request_go_on,
			 request_hold(r));
}

/* Only direct I/O names a lock owner. */
static bool is_cached(const struct fuse_file_info *fi)
{
	return !fi->lock_owner;
}

static struct pages_io io_of(const struct request *r)
{
	return (struct pages_io){
		.node = r->node,
		.offset = r->offset,
		.len = r->size,
		.thread = fuse_req_ctx(r->req)->pid,
		.cached = is_cached(&r->fi),
		.append = r->fi.flags & O_APPEND,
	};
}

static void read_ask(struct request *r)
{
	const struct pages_io io = io_of(r);
	const struct write_handle_work work = { .verb = WRITER_READ,
						.offset = r->offset,
						.len = r->size,
						.buf = r->buffer };

	if (io.cached)
		write_handle_run(
			r->modules->writes, r->node, &work, pages_read_ends,
			pages_read_begins(r->modules->coherence, &io,
					  request_go_on, request_hold(r)));
	else
		write_handle_run(r->modules->writes, r->node, &work,
				 request_go_on, request_hold(r));
}

static void read_answer(struct request *r, const void *reply)
{
	const int *n = reply;

	fuse_reply_buf(r->req, r->buffer, (size_t)*n);
}

/* The kernel repeats a failed read-ahead, so that is not worth a warning. */
static void read_fail(struct request *r, int code)
{
	if (code == -EAGAIN)
		fuse_reply_err(r->req, EIO);
	else
		fs_reply_error(r->req, r->node, "read", code, &r->call.err);
}

static const struct request_ops read_ops = { "read", read_ask, read_answer,
					     read_fail };

static void read_refreshed(struct request *r, const void *)
{
	r->ops = &read_ops;
	if (written_node(r->req, r->node)) {
		read_ask(r);
	} else {
		fuse_req_interrupt_func(r->req, NULL, NULL);
		deferred_open_read(r->req, r->node, r->size, (off_t)r->offset,
				   &r->fi);
	}
}

static void read_not_refreshed(struct request *r, int)
{
	read_refreshed(r, NULL);
}

/* The kernel sends no GETATTR before a direct read beyond the end of the file,
 * so such a read checks for a later version itself. */
static void write_read(fuse_req_t req, fuse_ino_t ino, size_t size, off_t off,
		       struct fuse_file_info *fi)
{
	static const struct request_ops refreshing = { "read", refresh_ask,
						       read_refreshed,
						       read_not_refreshed };
	const struct node *n = written_node(req, ino);
	struct request *r;

	if (!n) {
		if (is_cached(fi))
			pages_note_read(coherence_of(req), ino,
					(uint64_t)off + size);
		deferred_open_read(req, ino, size, off, fi);
		return;
	}
	r = change_new(req, &read_ops, ino, NULL);
	if (!is_cached(fi) && (uint64_t)off + size > n->s.size &&
	    !write_handle_has_edits(n->write_handle) &&
	    !name_cache_has_attrs(r->view, n->s.version))
		r->ops = &refreshing;
	r->fi = *fi;
	r->offset = (uint64_t)off;
	r->size = size;
	r->buffer = buffer_get(size);
	request_start(r);
}

/* A mapping may dirty a page that lacks the bytes of a direct write.  The
 * invalidation before the write's reply then writes that page back, which would
 * undo the write.  So its bytes are kept until the reply.  An append needs no
 * such copy, because writeback stops at the kernel's end of file. */
static void direct_write_keep(struct request *r, const struct pages_io *io)
{
	if (io->cached || io->append ||
	    !pages_may_be_cached(r->modules->coherence, r->node, r->offset))
		return;
	assert(!r->buffer);
	r->buffer = buffer_get(r->size);
	memcpy(r->buffer, r->work->buf, r->size);
	list_push_back(&r->modules->writes->direct_writes, &r->link);
}

/* Copies the kept bytes into the pages that are being written back. */
static void direct_writes_overlay(struct fs_writes *writes, fuse_ino_t node,
				  struct write_handle_work *pages)
{
	const uint64_t end = pages->offset + pages->len;
	const struct request *w;
	uint64_t from, to;
	struct list *l;

	for (l = writes->direct_writes.next; l != &writes->direct_writes;
	     l = l->next) {
		w = list_entry(l, struct request, link);
		from = w->offset > pages->offset ? w->offset : pages->offset;
		to = w->offset + w->size < end ? w->offset + w->size : end;
		if (w->node == node && from < to)
			memcpy((char *)pages->buf + (from - pages->offset),
			       (char *)w->buffer + (from - w->offset),
			       to - from);
	}
}

static void write_ask(struct request *r)
{
	const struct pages_io io = io_of(r);
	const struct node *n = written_node(r->req, r->node);
	/* The previous process may have applied a resent append. */
	const bool applied = n && n->s.appended == r->unique;

	if (!applied &&
	    !pages_admit_write(r->modules->coherence, &io, r->work->buf)) {
		pages_refuse_write(r->modules->coherence, &io, request_go_on,
				   request_hold(r));
		return;
	}
	direct_write_keep(r, &io);
	write_handle_run(r->modules->writes, r->node, r->work, pages_write_ends,
			 pages_write_begins(r->modules->coherence, &io,
					    request_go_on, request_hold(r)));
}

static void write_answer(struct request *r, const void *)
{
	fuse_reply_write(r->req, r->size);
}

static void write_fail(struct request *r, int code)
{
	pages_abandon_write(r->modules->coherence, r->node);
	fs_reply_error(r->req, r->node, "write", code, &r->call.err);
}

static void write_committed(struct request *r, const void *)
{
	static const struct request_ops next = { "write", NULL, write_answer,
						 NULL };
	const struct pages_io io = io_of(r);

	r->ops = &next;
	pages_finish_write(r->modules->coherence, &io, request_go_on,
			   request_hold(r));
}

/* With O_SYNC or O_DSYNC an FSYNC follows the last request of a cached write,
 * so its pieces are committed together.  None follows a direct write. */
static void write_applied(struct request *r, const void *reply)
{
	static const struct request_ops next = { "write", NULL, write_committed,
						 write_fail };

	if (setattr_drops_privileges(r))
		return;
	r->ops = &next;
	if ((r->fi.flags & O_DSYNC) && !is_cached(&r->fi))
		write_handle_commit_no_wait(r->modules->writes, r->node,
					    request_go_on, request_hold(r));
	else
		write_committed(r, reply);
}

/* Whether the kernel may have split the write(2) after this request.  It splits
 * at 256 pages, and a cached write also after a partly filled page. */
static bool write_may_continue(const struct request *r)
{
	const uint64_t page = (uint64_t)getpagesize();

	return r->size + page > SESSION_MAX_WRITE ||
	       (is_cached(&r->fi) && r->offset % page &&
		(r->offset + r->size) % page == 0);
}

static void mapped_answer(struct request *r, const void *reply)
{
	if (!setattr_drops_privileges(r))
		write_answer(r, reply);
}

/* A mapping cannot extend a file.  Its pages reach beyond the end if another
 * host has made the file shorter. */
static void write_back_mapping(struct request *r,
			       struct write_handle_work *work)
{
	static const struct request_ops ops = { "write", work_ask,
						mapped_answer, NULL };
	const struct node *n = written_node(r->req, r->node);

	if (n && work->offset >= n->s.size) {
		write_answer(r, NULL);
		request_free(r);
		return;
	}
	if (n && work->len > n->s.size - work->offset)
		work->len = n->s.size - work->offset;
	direct_writes_overlay(r->modules->writes, r->node, work);
	work->mapped = true;
	r->ops = &ops;
	commit_on_close_note_author(r->modules->writes, r->node, 0);
	request_start(r);
}

static void write_write(fuse_req_t req, fuse_ino_t ino, const char *buf,
			size_t size, off_t off, struct fuse_file_info *fi)
{
	static const struct request_ops ops = { "write", write_ask,
						write_applied, write_fail };
	struct request *r = change_new(req, &ops, ino, NULL);
	struct write_handle_work work = {
		.verb = WRITER_WRITE,
		.offset = (uint64_t)off,
		.len = size,
		.buf = (void *)(uintptr_t)buf,
		.unique = r->unique,
	};

	r->fi = *fi;
	r->offset = (uint64_t)off;
	r->size = size;
	r->work = &work;
	if (fi->writepage) {
		write_back_mapping(r, &work);
		return;
	}
	if (fi->flags & O_APPEND)
		work.verb = WRITER_APPEND;
	work.may_continue = write_may_continue(r);
	commit_on_close_note_author(r->modules->writes, ino,
				    commit_on_close_author(req, fi));
	request_start(r);
}

/* ---- fallocate: files are sparse, and no space is reserved ---- */

static void extend_answer(struct request *r, const void *)
{
	static const struct request_ops last = { "fallocate", NULL, answer_done,
						 NULL };

	r->ops = &last;
	pages_before_extension(r->modules->coherence, r->node, r->offset,
			       request_go_on, request_hold(r));
}

static void extend_ask(struct request *r)
{
	static const struct request_ops last = { "fallocate", NULL,
						 extend_answer, NULL };
	const struct write_handle_work work = { .verb = WRITER_RESIZE,
						.offset = r->offset };
	const struct node *n = nodes_get(&r->view->nodes, r->node);

	r->ops = &last;
	if ((r->kind & FALLOC_FL_KEEP_SIZE) || (n && r->offset <= n->s.size))
		extend_answer(r, NULL);
	else
		write_handle_run(r->modules->writes, r->node, &work,
				 request_go_on, request_hold(r));
}

static void zeroed_answer(struct request *r, const void *)
{
	extend_ask(r);
}

static void write_fallocate(fuse_req_t req, fuse_ino_t ino, int mode, off_t off,
			    off_t len, struct fuse_file_info *)
{
	enum { ZEROES = FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE };
	static const struct request_ops zero = { "fallocate", work_ask,
						 zeroed_answer, NULL };
	static const struct request_ops extend = { "fallocate", extend_ask,
						   NULL, NULL };
	const struct node *n = nodes_get(&view_of(req)->nodes, ino);
	const uint64_t size = n ? n->s.size : 0,
		       end = (uint64_t)off + (uint64_t)len;
	struct write_handle_work work = { .verb = WRITER_ZERO,
					  .offset = (uint64_t)off };
	struct request *r;

	if (mode & ~(ZEROES | FALLOC_FL_KEEP_SIZE)) {
		fuse_reply_err(req, EOPNOTSUPP);
		return;
	}
	if ((mode & ZEROES) && work.offset < size)
		work.len = (end < size ? end : size) - work.offset;
	r = change_new(req, work.len ? &zero : &extend, ino, NULL);
	commit_on_close_note_author(r->modules->writes, ino,
				    fuse_req_ctx(req)->pid);
	r->kind = (unsigned)mode;
	r->offset = end;
	r->work = &work;
	request_start(r);
}

/* ---- syncing and closing ---- */

static void commit_ask(struct request *r)
{
	fs_commit(r->modules->writes, r->node, request_go_on, request_hold(r));
}

static void flush_ask(struct request *r)
{
	commit_on_close(r->modules->writes, r->node,
			commit_on_close_author(r->req, &r->fi), request_go_on,
			request_hold(r));
}

static void flush_synced(struct request *r, const void *)
{
	static const struct request_ops last = { "flush", NULL, answer_done,
						 NULL };

	r->ops = &last;
	warned_await_storage(r->modules->writes, view_ino(r->view, r->node),
			     request_go_on, request_hold(r));
}

/* After a warning signal, even a deferred commit must reach the storage. */
static void flush_answer(struct request *r, const void *reply)
{
	static const struct request_ops next = { "flush", NULL, flush_synced,
						 NULL };

	if (!warned_is_active(r->modules->writes)) {
		answer_done(r, reply);
		return;
	}
	r->ops = &next;
	deferred_sync_file(r->modules->writes, r->node, request_go_on,
			   request_hold(r));
}

static void write_flush(fuse_req_t req, fuse_ino_t ino,
			struct fuse_file_info *fi)
{
	static const struct request_ops ops = { "flush", flush_ask,
						flush_answer, NULL };

	pages_note_thread(coherence_of(req), ino, fuse_req_ctx(req)->pid);
	if (open_files_how(&view_of(req)->open, fi->fh) & OPEN_WRITES) {
		struct request *r = change_new(req, &ops, ino, NULL);

		r->fi = *fi;
		r->wait.watches_exit = true;
		request_start(r);
	} else {
		fuse_reply_err(req, 0);
	}
}

/* An earlier commit may have merged another host's changes without waiting for
 * the invalidation of the stale pages. */
static void synced(struct request *r, const void *reply)
{
	static const struct request_ops next = { "fsync", NULL, answer_done,
						 NULL };
	struct node *n = nodes_get(&r->view->nodes, r->node);

	r->ops = &next;
	if (n && node_is_invalidating(n))
		pages_wait(r->modules->coherence, n, request_go_on,
			   request_hold(r));
	else
		answer_done(r, reply);
}

static void fsync_committed(struct request *r, const void *)
{
	static const struct request_ops next = { "fsync", NULL, synced, NULL };

	r->ops = &next;
	deferred_sync_file(r->modules->writes, r->node, request_go_on,
			   request_hold(r));
}

static void write_fsync(fuse_req_t req, fuse_ino_t ino, int,
			struct fuse_file_info *)
{
	static const struct request_ops ops = { "fsync", commit_ask,
						fsync_committed, NULL };

	pages_note_thread(coherence_of(req), ino, fuse_req_ctx(req)->pid);
	request_start(change_new(req, &ops, ino, NULL));
}

static void write_release(fuse_req_t req, fuse_ino_t ino,
			  struct fuse_file_info *fi)
{
	struct fs_writes *writes = writes_of(req);
	struct node *n = nodes_get(&writes->view->nodes, ino);

	fs_release(req, ino, fi);
	if (!n)
		return;
	pages_released(writes->coherence, n);
	write_handle_settle(n);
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
