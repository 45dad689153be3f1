/*
 * Implements write handles: runs the edits and commits of a file that is open
 * for writing, and keeps its node up to date.
 *
 * An edit updates the node's mtime and size, and a commit its version.  After
 * each operation the handle checks whether it is still needed.
 *
 * The node is saved before the writer acts, and after a crash the next process
 * takes size and version from the writer.  The final commit is retried for as
 * long as it times out because a master or worker is unreachable.  After any
 * other failure the node reverts to its last committed version.
 */
#include "fuse/write/write_handle.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/session/memory_file.h"
#include "fuse/view/name_cache.h"
#include "fuse/write/deferred.h"
#include "fuse/write/lock.h"
#include "fuse/write/mappings.h"
#include "fuse/write/writeback.h"
#include "fuse/write/writer_slots.h"
#include "runtime/memory/job_memory.h"
#include "runtime/system/clock.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log_job.h"

/* When all handles together use more memory than this, the least recently
 * written one releases its buffers. */
#define WEIGHT_MAX job_memory_cap(JOB_WRITE_BUFFERS, UINT64_C(128) << 20)

/* A copy of a node's authors (commit_on_close.h) in the memory file. */
struct saved_authors {
	uint64_t node;
	_Atomic uint32_t n; /* 0 while the other fields change */
	pid_t threads[NODE_AUTHORS];
	uint32_t
		mapped; /* It is in `mapped_nodes`; padding in release 0.4.0. */
};

struct write_handles {
	struct writer_slots memory;
	struct saved_authors *authors; /* one for each slot of `memory` */
	size_t n;
	/* The handles with a weight, least recently written first. */
	struct list heavy;
	uint64_t weight; /* their sum */
	unsigned lost;

	/* State of write_handles_finish(). */
	struct fs_writes *writes;
	size_t finishing; /* commits in flight */
	struct task last;
	bool unmounted;
	void (*finished)(void *writes);
};

struct write_handle {
	struct fs_writes *writes;
	struct node *node; /* NULL: this handle was replaced, and is closing */
	struct writer *writer;
	struct writeback *writeback;
	uint32_t memory;
	uint64_t weight; /* upper bound of the bytes of memory in use */
	struct list heavy;
	unsigned ops, commits; /* in flight; `ops` includes the commits */
	/* The number of edits started, and its value at the last commit. */
	uint64_t edits, committing;
	/* Appends wait for commits, which may move the end of the file. */
	struct list appends;
	bool mapped; /* a mapping was written since the last commit began */
	bool in_background; /* A background commit is in flight. */
	bool commit_failed; /* The final commit has failed. */
	int logged;         /* the error that was logged last */
};

struct write_handle_op {
	struct writer_op op;
	struct write_handle *write_handle;
	fs_done_fn done;
	void *arg;
	uint64_t unique;     /* of an append */
	struct list link;    /* in `appends` */
	void *copy;          /* of the bytes of a queued append */
	uint64_t edits;      /* the number of edits that a commit covers */
	int result;          /* of the edit that waits for WRITER_DRAIN */
	bool skip_page_wait; /* a commit that does not wait for pages */
	bool may_continue;   /* of an edit, as in writeback.h */
	bool mapped;         /* an edit by a mapping */
	bool ctime_seen;     /* before the commit began */
};

static void settle(struct write_handle *p);

/* Records whether the node has uncommitted writes to a mapping. */
static void set_mapped(const struct write_handle *p, bool mapped)
{
	p->writes->write_handles->authors[p->memory].mapped = mapped;
	if (mapped)
		map_put(&p->writes->mapped_nodes, p->node->s.id, p->node);
	else
		map_remove(&p->writes->mapped_nodes, p->node->s.id);
}

/* ---- operations ---- */

static struct write_handle_op *op_new(struct write_handle *p, fs_done_fn done,
				      void *arg)
{
	struct write_handle_op *o = mem_alloc(sizeof(*o));

	o->write_handle = p;
	o->done = done;
	o->arg = arg;
	p->ops++;
	return o;
}

static void op_end(struct write_handle_op *o, ssize_t result)
{
	struct write_handle *p = o->write_handle;

	if (result < 0 && result != p->logged && p->node) {
		p->logged = (int)result;
		log_job_warn(LOG_JOB_CANNOT_WRITE, "cannot write file",
			     "ino=%" PRIu64 " error=\"%s\"", p->node->s.ino,
			     o->op.err.msg[0] ? o->op.err.msg
					      : err_text((int)result));
	}
	if (o->done)
		o->done(o->arg, (int)result);
	free(o->copy);
	free(o);
	p->ops--;
	settle(p);
}

static void on_read(struct writer_op *op, ssize_t result)
{
	op_end(container_of(op, struct write_handle_op, op), result);
}

static void set_weight(struct write_handle *p, uint64_t weight)
{
	struct write_handles *write_handles = p->writes->write_handles;

	write_handles->weight -= p->weight;
	p->weight = weight < WRITER_MEMORY ? weight : WRITER_MEMORY;
	write_handles->weight += p->weight;
	list_remove(&p->heavy);
	if (weight)
		list_push_back(&write_handles->heavy, &p->heavy);
}

static void on_shed(struct writer_op *op, ssize_t result)
{
	struct write_handle_op *o =
		container_of(op, struct write_handle_op, op);

	if (result == 0) {
		writer_slots_trim(
			&o->write_handle->writes->write_handles->memory,
			o->write_handle->memory);
		set_weight(o->write_handle, 0);
	}
	op_end(o, o->result);
}

/* Delays the reply to the edit until an idle handle has released its memory. */
static void reclaim_memory(struct write_handle_op *edit, int result)
{
	struct write_handles *write_handles =
		edit->write_handle->writes->write_handles;
	struct write_handle_op *o;
	struct list *l;
	struct write_handle *p;

	for (l = write_handles->heavy.next; l != &write_handles->heavy;
	     l = l->next) {
		p = list_entry(l, struct write_handle, heavy);
		if (p->ops)
			continue;
		/* Requeue it, so that another is tried if this fails. */
		set_weight(p, p->weight);
		o = op_new(p, edit->done, edit->arg);
		edit->done = NULL;
		o->result = result;
		o->op.verb = WRITER_DRAIN;
		o->op.done = on_shed;
		writer_run(p->writer, &o->op);
		return;
	}
}

static void on_edited(struct writer_op *op, ssize_t result)
{
	struct write_handle_op *o =
		container_of(op, struct write_handle_op, op);
	struct node *n = o->write_handle->node;

	n->s.size = writer_length(o->write_handle->writer);
	writeback_edit_ends(o->write_handle->writeback, o->may_continue);
	if (result < 0 && op->verb == WRITER_APPEND) {
		n->s.appended = 0;
		nodes_save(&o->write_handle->writes->view->nodes, n);
	}
	if (result < 0 && o->mapped && !node_is_removed(n))
		mappings_note_failure(o->write_handle->writes, n, (int)result,
				      true);
	if (result > 0)
		set_weight(o->write_handle,
			   o->write_handle->weight + (uint64_t)result);
	if (result > 0 &&
	    o->write_handle->writes->write_handles->weight > WEIGHT_MAX)
		reclaim_memory(o, (int)result);
	op_end(o, result);
}

static void run_edit(struct write_handle_op *o)
{
	struct write_handle *p = o->write_handle;
	struct node *n = p->node;
	const uint64_t end = writer_length(p->writer);

	if (o->op.verb == WRITER_APPEND) {
		o->op.offset = end;
		n->s.appended = o->unique;
		n->s.appended_end = end + o->op.len;
	}
	p->edits++;
	node_set_content(n, NODE_DIRTY);
	n->s.mtime_ns = n->s.ctime_ns = clock_wall_ns();
	nodes_save(&p->writes->view->nodes, n);
	o->op.done = on_edited;
	writeback_edit_begins(p->writeback);
	writer_run(p->writer, &o->op);
}

/* A whole append may join a deferred commit, as it may a background commit. */
static bool may_join_commit(const struct write_handle *p,
			    const struct write_handle_work *work)
{
	return work->verb == WRITER_READ ||
	       (work->verb == WRITER_APPEND && !work->may_continue &&
		!lock_session(p->writes, p->node->s.ino));
}

void write_handle_run(struct fs_writes *writes, fuse_ino_t node,
		      const struct write_handle_work *work, fs_done_fn done,
		      void *arg)
{
	struct node *n = nodes_get(&writes->view->nodes, node);
	const bool appends = work->verb == WRITER_APPEND;
	struct write_handle *p = n ? n->write_handle : NULL;
	struct write_handle_op *o;

	if (!p || (appends && n->s.appended == work->unique)) {
		done(arg, p ? (int)work->len : -EIO);
		return;
	}
	if (n->queued_job && !may_join_commit(p, work))
		deferred_before_edit(n);
	o = op_new(p, done, arg);
	o->op.verb = work->verb;
	o->op.offset = work->offset;
	o->op.len = work->len;
	o->op.buf = work->buf;
	o->unique = work->unique;
	o->may_continue = work->may_continue;
	o->mapped = work->mapped;
	p->mapped |= work->mapped;
	if (work->mapped)
		set_mapped(p, true);
	if (work->verb == WRITER_READ) {
		o->op.done = on_read;
		writer_run(p->writer, &o->op);
	} else if (appends && p->commits) {
		o->op.buf = o->copy = mem_copy(work->buf, work->len);
		list_push_back(&p->appends, &o->link);
	} else {
		run_edit(o);
	}
}

bool write_handle_is_dirty(const struct write_handle *p)
{
	return p->commits || p->edits != p->committing ||
	       writer_is_dirty(p->writer);
}

bool write_handle_has_edits(const struct write_handle *p)
{
	return p->commits || p->edits != p->committing ||
	       writer_has_edits(p->writer);
}

bool write_handle_is_committing(const struct write_handle *p)
{
	return p->commits != 0;
}

bool write_handle_may_defer(const struct write_handle *p)
{
	return write_handle_is_dirty(p) && !p->logged &&
	       writer_may_defer_commit(p->writer);
}

uint64_t write_handle_weight(const struct write_handle *p)
{
	return p->weight;
}

struct writer *write_handle_writer(const struct write_handle *p)
{
	return p->writer;
}

struct writeback *write_handle_writeback(const struct write_handle *p)
{
	return p->writeback;
}

bool write_handle_set_time(struct fs_writes *writes, struct node *n,
			   uint64_t mtime_ns)
{
	const struct write_handle *p = n->write_handle;

	/* A commit treats an mtime of 0 as the current time. */
	if (!node_is_removed(n) &&
	    (!p || !mtime_ns || p->edits == p->committing ||
	     !writer_is_dirty(p->writer)))
		return false;
	n->s.mtime_ns = mtime_ns;
	n->s.ctime_ns = clock_wall_ns();
	nodes_save(&writes->view->nodes, n);
	return true;
}

/* ---- commits ---- */

/* All hosts should show one ctime.  But git records it before the close, and
 * takes the file for modified if it changes.  So if a program has seen the
 * node's, that stays, and the master is asked to show it too. */
static void take_ctime(const struct write_handle_op *o, const struct attr *a)
{
	const struct write_handle *p = o->write_handle;
	struct node *n = p->node;
	const bool seen = p->writes->env->o.async_close ? node_ctime_was_seen(n)
							: o->ctime_seen;

	n->s.master_ctime_ns = a->ctime_ns ? a->ctime_ns : a->mtime_ns;
	/* A stat during the commit may stay cached for its TTL.  Expiring it
	 * would make the kernel ignore the end that a short READ reports. */
	if (!seen && p->edits == o->edits && !n->deferred_attrs)
		n->s.ctime_ns = n->s.master_ctime_ns;
}

static void take_version(struct write_handle_op *o)
{
	const struct attr *a = &o->op.committed->attr;
	struct fs_writes *writes = o->write_handle->writes;
	struct node *n = o->write_handle->node;

	name_cache_apply_commit(writes->view, n->s.version, o->op.committed);
	late_errors_note_commit(writes, n->s.version, a->id);
	nodes_move(&writes->view->nodes, n, a->id, a->length);
	take_ctime(o, a);
	node_set_base(n, NODE_BASE_VERSION);
	if (o->op.merged)
		node_pages_event(n, PAGES_CONTENT_REPLACED);
}

/* After a failure, a late error stands for the writes to a mapping. */
static void end_mapped(struct write_handle *p, int result)
{
	const bool failed = result < 0 && !node_is_removed(p->node) &&
			    map_get(&p->writes->mapped_nodes, p->node->s.id);

	if (failed)
		mappings_note_failure(p->writes, p->node, result, false);
	if (!p->mapped && (failed || !p->commits))
		set_mapped(p, false);
}

/* The commit that a close owes after a background commit changes no byte, so
 * the node follows other hosts meanwhile. */
static bool writer_is_ahead(const struct writer *w)
{
	return writer_has_edits(w) || writer_owes_storage(w);
}

static void on_committed(struct writer_op *op, ssize_t result)
{
	struct write_handle_op *o =
		container_of(op, struct write_handle_op, op);
	struct write_handle *p = o->write_handle;
	struct node *n = p->node;
	const uint64_t old_size = n->s.size;
	struct list *l;

	if (op->background)
		p->in_background = false;
	if (op->committed)
		take_version(o);
	else if (result < 0) /* The master may have applied it anyway. */
		leases_invalidate(p->writes->view->leases, n->s.version);
	else if (writer_is_dirty(p->writer) && !op->background)
		node_mark_removed(n);
	if (!op->committed && !node_is_removed(n) && writer_is_dirty(p->writer))
		writeback_schedule(p->writeback);
	if (!writer_is_ahead(p->writer) && p->edits == o->edits)
		node_set_content(n, NODE_CLEAN);
	n->s.size = writer_length(p->writer);
	nodes_save(&p->writes->view->nodes, n);
	if (op->merged)
		pages_moved(p->writes->coherence, n, old_size, 0);
	if (op->merged && !o->skip_page_wait && result >= 0) {
		pages_wait(p->writes->coherence, n, o->done, o->arg);
		o->done = NULL;
	}
	p->commits--;
	while (!p->commits && (l = list_pop_front(&p->appends)))
		run_edit(list_entry(l, struct write_handle_op, link));
	if (op->committed || !op->background)
		end_mapped(p, op->committed ? 0 : (int)result);
	op_end(o, result);
}

static void run_commit(struct write_handle_op *o)
{
	struct write_handle *p = o->write_handle;

	o->op.verb = WRITER_COMMIT;
	o->op.mtime_ns = p->node->s.mtime_ns;
	o->op.keeps_time = !node_is_dirty(p->node);
	o->ctime_seen = node_ctime_was_seen(p->node);
	/* A program may yet see it before the file's last commit. */
	o->op.ctime_is_mtime = (o->ctime_seen || o->op.background ||
				p->writes->env->o.async_close) &&
			       p->node->s.ctime_ns == p->node->s.mtime_ns;
	o->op.lock_session = lock_session(p->writes, p->node->s.ino);
	o->op.done = on_committed;
	o->edits = p->committing = p->edits;
	p->mapped = false;
	p->commits++;
	writeback_reset(p->writeback);
	writer_run(p->writer, &o->op);
}

static void commit(struct write_handle *p, bool skip_page_wait, fs_done_fn done,
		   void *arg)
{
	struct write_handle_op *o;

	if (p)
		deferred_before_commit(p->node);
	if (!p || node_is_removed(p->node) || !write_handle_is_dirty(p)) {
		done(arg, 0);
		return;
	}
	o = op_new(p, done, arg);
	o->skip_page_wait = skip_page_wait;
	run_commit(o);
}

/* A program that holds a lock decides itself when its edits are complete. */
void write_handle_commit_in_background(struct fs_writes *writes,
				       fuse_ino_t node)
{
	struct node *n = nodes_get(&writes->view->nodes, node);
	struct write_handle *p = n ? n->write_handle : NULL;
	struct write_handle_op *o;

	if (!p || node_is_removed(n) ||
	    !writer_may_commit_in_background(p->writer))
		return;
	deferred_before_commit(n);
	if (p->commits || lock_session(writes, n->s.ino)) {
		writeback_schedule(p->writeback);
		return;
	}
	o = op_new(p, NULL, NULL);
	o->skip_page_wait = o->op.background = o->op.storage_later = true;
	p->in_background = true;
	run_commit(o);
}

/* Operations end in order, so an empty read ends after the commit. */
bool write_handle_await_background(struct write_handle *p, fs_done_fn done,
				   void *arg)
{
	const struct write_handle_work nothing = { .verb = WRITER_READ };

	if (!p->in_background)
		return false;
	write_handle_run(p->writes, p->node->s.id, &nothing, done, arg);
	return true;
}

void write_handle_expedite(struct write_handle *p)
{
	if (writer_only_appends(p->writer))
		writeback_hurry(p->writeback);
}

fuse_ino_t write_handle_node(const struct fs_writes *writes, fuse_ino_t node)
{
	const struct node *n = nodes_of_file(&writes->view->nodes,
					     view_ino(writes->view, node));

	return n && n->write_handle ? n->s.id : node;
}

static void commit_node(struct fs_writes *writes, fuse_ino_t node,
			bool skip_page_wait, fs_done_fn done, void *arg)
{
	const struct node *n = nodes_get(&writes->view->nodes, node);

	if (n && !n->write_handle &&
	    open_files_count(&writes->view->open, node).writers)
		done(arg, -EIO); /* it could not be taken over */
	else
		commit(n ? n->write_handle : NULL, skip_page_wait, done, arg);
}

void fs_commit(struct fs_writes *writes, fuse_ino_t node, fs_done_fn done,
	       void *arg)
{
	commit_node(writes, write_handle_node(writes, node), false, done, arg);
}

void write_handle_commit_no_wait(struct fs_writes *writes, fuse_ino_t node,
				 fs_done_fn done, void *arg)
{
	commit_node(writes, node, true, done, arg);
}

void write_handle_commit_mapped(struct fs_writes *writes, fuse_ino_t node,
				fs_done_fn done, void *arg)
{
	const struct node *n = map_get(&writes->mapped_nodes, node);

	if (n && !write_handle_is_dirty(n->write_handle))
		set_mapped(n->write_handle, false);
	commit(n ? n->write_handle : NULL, true, done, arg);
}

/* ---- authors ---- */

void write_handle_save_authors(const struct node *n)
{
	const struct write_handle *p = n->write_handle;
	struct saved_authors *saved;

	if (!p)
		return;
	saved = &p->writes->write_handles->authors[p->memory];
	atomic_store(&saved->n, 0);
	atomic_signal_fence(memory_order_seq_cst);
	saved->node = n->s.id;
	memcpy(saved->threads, n->authors, sizeof(saved->threads));
	atomic_store(&saved->n, n->n_authors);
}

/* Without a complete copy, any thread may be an author. */
static void write_handle_load_authors(struct node *n)
{
	const struct write_handle *p = n->write_handle;
	const struct saved_authors *saved =
		&p->writes->write_handles->authors[p->memory];

	memcpy(n->authors, saved->threads, sizeof(n->authors));
	n->n_authors = atomic_load(&saved->n);
	if (!n->n_authors || saved->node != n->s.id)
		n->n_authors = NODE_AUTHORS + 1;
	write_handle_save_authors(n);
}

/* ---- opening and closing a write handle ---- */

static struct write_handle *write_handle_new(struct fs_writes *writes,
					     struct node *n, struct writer *w,
					     uint32_t memory)
{
	struct write_handle *p = mem_alloc(sizeof(*p));

	p->writes = writes;
	p->node = n;
	p->writer = w;
	p->writeback = writeback_new(writes, n->s.id);
	p->memory = memory;
	list_init(&p->appends);
	list_init(&p->heavy);
	writes->write_handles->n++;
	n->write_handle = p;
	return p;
}

/* Detaches the write handle from the node, and discards uncommitted edits. */
static void detach_from_node(struct fs_writes *writes, struct node *n,
			     bool dirty)
{
	n->write_handle = NULL;
	n->s.memory = 0;
	n->s.size = n->s.version_length;
	n->n_authors = 0;
	node_set_content(n, NODE_CLEAN);
	node_set_base(n, NODE_BASE_VERSION);
	if (dirty)
		node_pages_event(n, PAGES_CONTENT_REPLACED);
	nodes_save(&writes->view->nodes, n);
	if (dirty)
		pages_drop(writes->coherence, n, NULL, NULL);
	pages_collect(writes->coherence, n->s.id);
}

static void write_handle_close(struct write_handle *p)
{
	struct node *n = p->node;

	if (n) {
		set_mapped(p, false);
		late_errors_note_close(p->writes, n->s.version,
				       !node_is_removed(n) &&
					       writer_has_edits(p->writer));
		detach_from_node(p->writes, n,
				 node_is_dirty(n) &&
					 writer_is_dirty(p->writer));
	}
	writeback_free(p->writeback);
	writer_close(p->writer);
	writer_slots_free(&p->writes->write_handles->memory, p->memory,
			  p->weight);
	set_weight(p, 0);
	p->writes->write_handles->n--;
	free(p);
}

static void on_last_commit(void *arg, int result)
{
	struct write_handle *p = arg;

	p->commit_failed = result < 0 && result != -ETIMEDOUT;
}

static bool has_live_edits(const struct write_handle *p)
{
	return p->node && !node_is_removed(p->node) &&
	       writer_has_edits(p->writer) && !writer_is_scratch(p->writer);
}

bool write_handle_holds_version(const struct write_handle *p)
{
	return writer_holds_version(p->writer, p->node->s.version);
}

unsigned write_handles_lost(const struct fs_writes *writes)
{
	return writes->write_handles->lost;
}

static void settle(struct write_handle *p)
{
	struct open_counts opens = { 0 };

	if (p->ops || (p->node && p->node->deferred_jobs))
		return;
	if (p->node)
		opens = open_files_count(&p->writes->view->open, p->node->s.id);
	if (opens.writers || (opens.all && node_is_removed(p->node)))
		p->commit_failed = false;
	else if (p->node && !node_is_removed(p->node) &&
		 p->node->base != NODE_BASE_TRUNCATING && !p->commit_failed &&
		 writer_is_dirty(p->writer))
		commit(p, true, on_last_commit, p);
	else {
		p->writes->write_handles->lost +=
			p->commit_failed && has_live_edits(p);
		write_handle_close(p);
	}
}

static void on_mapping_committed(void *, int)
{
}

/* No FLUSH follows writes through a mapping after close(2), so commit here. */
void write_handle_settle(struct node *n)
{
	struct write_handle *p = n->write_handle;

	if (p && p->mapped && !node_is_removed(n) && write_handle_is_dirty(p))
		commit(p, true, on_mapping_committed, NULL);
	else if (p)
		settle(p);
}

static enum node_base base_of(enum write_handle_start start)
{
	if (start == START_TRUNCATING)
		return NODE_BASE_TRUNCATING;
	return start == START_EMPTY ? NODE_BASE_EMPTY : NODE_BASE_VERSION;
}

int write_handle_open(struct fs_writes *writes, struct node *n,
		      const struct attr *a, const struct write_plan *plan,
		      enum write_handle_start start)
{
	struct write_plan ours = *plan;
	struct writer_options o = {
		.attr = a,
		.plan = &ours,
		.session = writes->env->lease_session,
		.anew = base_of(start) != NODE_BASE_VERSION,
		.created = start == START_CREATED,
		.owes_storage = n->write_handle &&
				writer_owes_storage(n->write_handle->writer),
	};
	const bool other = a->id != n->s.version;
	const bool extends =
		!o.anew && !node_is_dirty(n) && attr_extends(a, n->s.version);
	const uint64_t old_size = n->s.size;
	struct write_handle *old = n->write_handle, *p;
	uint32_t memory;

	if (!writer_slots_alloc(&writes->write_handles->memory, &memory))
		return -ENFILE;
	if (writes->env->o.write_type != WRITE_INHERITED)
		ours.type = writes->env->o.write_type;
	o.memory = writer_slots_at(&writes->write_handles->memory, memory);
	p = write_handle_new(writes, n, writer_new(writes->env->client, &o),
			     memory);
	write_handle_save_authors(n);
	set_mapped(p, false);
	if (other)
		nodes_adopt(&writes->view->nodes, n, a);
	if (o.anew)
		late_errors_note_truncation(writes, a->id);
	n->s.memory = memory + 1;
	n->s.size = writer_length(p->writer);
	node_set_base(n, base_of(start));
	node_set_content(n,
			 start == START_FROM_VERSION ? NODE_CLEAN : NODE_DIRTY);
	p->edits = node_is_dirty(n);
	if (node_is_dirty(n))
		n->s.mtime_ns = n->s.ctime_ns = clock_wall_ns();
	n->writer_expected_until_ms = 0;
	nodes_save(&writes->view->nodes, n);
	if (other) /* The kernel empties the file itself. */
		pages_moved(writes->coherence, n, o.anew ? 0 : old_size,
			    extends ? old_size : 0);
	if (old) {
		old->node = NULL;
		settle(old);
	}
	return 0;
}

bool write_handles_exist(const struct fs_writes *writes)
{
	return writes->write_handles->n != 0;
}

/* ---- startup and shutdown ---- */

static void resume(struct fs_writes *writes, struct node *n)
{
	const uint32_t memory = n->s.memory - 1;
	struct writer *w = writer_resume(
		writes->env->client,
		writer_slots_at(&writes->write_handles->memory, memory));

	if (!w) {
		log_error("uncommitted writes are lost",
			  "ino=%" PRIu64 " why=\"%s\"", n->s.ino,
			  "they were buffered by an incompatible version of "
			  "acached");
		detach_from_node(writes, n, true);
		return;
	}
	writer_slots_claim(&writes->write_handles->memory, memory);
	set_weight(write_handle_new(writes, n, w, memory), writer_length(w));
	n->s.size = writer_length(w);
	n->seen_ctime_ns = n->s.ctime_ns;
	node_set_content(n, writer_is_ahead(w) ? NODE_DIRTY : NODE_CLEAN);
	if (node_is_dirty(n))
		writeback_schedule(n->write_handle->writeback);
	write_handle_load_authors(n);
	set_mapped(n->write_handle,
		   node_is_dirty(n) &&
			   writes->write_handles->authors[memory].mapped);
	if (n->s.size < n->s.appended_end)
		n->s.appended = 0;
	if (writer_version(w) != n->s.version) { /* perhaps a merged one */
		nodes_move(&writes->view->nodes, n, writer_version(w),
			   n->s.size);
		node_set_base(n, NODE_BASE_VERSION);
		node_pages_event(n, PAGES_CONTENT_REPLACED);
	}
	nodes_save(&writes->view->nodes, n);
}

int write_handles_init(struct fs_writes *writes)
{
	struct node *n;
	uint64_t *ids;
	size_t count, i;
	int rv;

	writes->write_handles = mem_alloc(sizeof(*writes->write_handles));
	list_init(&writes->write_handles->heavy);
	writes->write_handles->authors =
		memory_file_map(writes->env->memory, MEMORY_AUTHORS,
				WRITER_SLOTS * sizeof(struct saved_authors));
	if (!writes->write_handles->authors)
		return -errno;
	rv = writer_slots_init(&writes->write_handles->memory,
			       writes->env->memory, writes->env->o.async_close);
	if (!rv)
		rv = deferred_init(writes);
	if (rv)
		return rv;
	ids = nodes_ids(&writes->view->nodes, &count);
	for (i = 0; i < count; i++) {
		n = nodes_get(&writes->view->nodes, ids[i]);
		if (n->s.memory)
			resume(writes, n);
	}
	deferred_resume(writes);
	for (i = 0; i < count; i++)
		write_handle_settle(nodes_get(&writes->view->nodes, ids[i]));
	free(ids);
	writer_slots_sweep(&writes->write_handles->memory);
	return 0;
}

/* Handles are closed only after an unmount; else the next process
 * resumes them. */
static void close_all(struct task *t)
{
	struct write_handles *write_handles =
		container_of(t, struct write_handles, last);
	struct fs_writes *writes = write_handles->writes;
	size_t count, i;
	uint64_t *ids = nodes_ids(&writes->view->nodes, &count);
	struct write_handle *p;

	for (i = 0; i < count; i++) {
		p = nodes_get(&writes->view->nodes, ids[i])->write_handle;
		write_handles->lost += p && has_live_edits(p);
		if (p && !p->ops && write_handles->unmounted)
			write_handle_close(p);
	}
	free(ids);
	writers_finish(writes->env->client, write_handles->finished, writes);
}

static void on_finished(void *arg, int)
{
	struct fs_writes *writes = arg;

	if (--writes->write_handles->finishing == 0)
		loop_post(writes->env->loop, &writes->write_handles->last,
			  close_all);
}

void write_handles_finish(struct fs_writes *writes, bool unmounted,
			  void (*done)(void *writes))
{
	size_t count, i;
	uint64_t *ids = nodes_ids(&writes->view->nodes, &count);

	writes->write_handles->writes = writes;
	writes->write_handles->unmounted = unmounted;
	writes->write_handles->finished = done;
	writes->write_handles->finishing = count + 1;
	for (i = 0; i < count; i++)
		write_handle_commit_no_wait(writes, ids[i], on_finished,
					    writes);
	deferred_finish(writes, on_finished, writes);
	free(ids);
}
