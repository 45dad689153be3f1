/*
 * Switches an open node (the kernel's inode) to the latest version of its file.
 *
 * Usually a lease guarantees that the node's version is the latest, and no call
 * is needed.  Otherwise the master returns the latest version, together with
 * its write plan (write type, replica count and quota).  If the node has been
 * edited or committed in the meantime, the procedure starts again after that
 * commit.
 */
#include "fuse/write/revalidate.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/operations.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/view/name_cache.h"
#include "fuse/write/write_handle.h"

enum {
	/* After this many calls, a commit has merged every version that existed
	 * when the revalidation began. */
	CALLS_MAX = 2,
	WRITER_EXPECTED_MS =
		5000, /* how long a new node waits for its writer */
};

struct node_revalidation {
	struct fs_writes *writes;
	fuse_ino_t node;
	bool for_write, truncates, hurried;
	pid_t thread; /* that opens it for writing */
	fs_done_fn done;
	void *arg;
	struct cluster_call call;
	struct awaited_call awaited;
	uint64_t version; /* of the node when the master was asked */
	unsigned calls;
};

static void revalidate(struct node_revalidation *f);

static struct node *node_of(const struct node_revalidation *f)
{
	return nodes_get(&f->writes->view->nodes, f->node);
}

static void revalidation_end(struct node_revalidation *f, int code)
{
	const struct write_handle_work empty = { .verb = WRITER_RESIZE };
	struct node *n = node_of(f);

	if (!code && f->truncates)
		write_handle_run(f->writes, f->node, &empty, f->done, f->arg);
	else if (!code && !f->for_write && n && node_is_invalidating(n))
		pages_wait(f->writes->coherence, n, f->done, f->arg);
	else
		f->done(f->arg, code);
	n = node_of(f);
	if (n)
		write_handle_settle(n);
	free(f);
}

static void on_committed(void *arg, int result)
{
	if (result < 0)
		revalidation_end(arg, result);
	else
		revalidate(arg);
}

/* The later version may have come from our own background commit.  Committing
 * again would send a half-written file to the storage, so just ask again; this
 * call does not count against CALLS_MAX. */
static void on_background_ended(void *arg, int result)
{
	struct node_revalidation *f = arg;

	f->calls--;
	on_committed(f, result);
}

static bool has_backing(const struct node_revalidation *f)
{
	return view_has_backing(f->writes->view, f->node);
}

static bool may_refuse(const struct node_revalidation *f)
{
	return retry_refuse(&f->writes->coherence->retries, f->thread, f->node);
}

/* The retry must find the node that is bound to the file now. */
static int send_to_bound(const struct node_revalidation *f,
			 const struct attr *a)
{
	(void)may_refuse(f);
	retry_expect_writer(&f->writes->coherence->retries, f->thread,
			    attr_ino(a));
	return -ESTALE;
}

/* Leaves the node to its readers, and binds a new one that the kernel gets when
 * it repeats the lookup. */
static int split_off(const struct node_revalidation *f, const struct attr *a)
{
	struct fs_writes *writes = f->writes;
	struct node *n = node_of(f);

	if (n)
		nodes_bind(&writes->view->nodes, n, false);
	n = nodes_add(&writes->view->nodes, 0, a);
	if (!n)
		return -ENFILE;
	n->writer_expected_until_ms =
		loop_now_ms(writes->env->loop) + WRITER_EXPECTED_MS;
	nodes_bind(&writes->view->nodes, n, true);
	return send_to_bound(f, a);
}

static int begin_to_write(struct node_revalidation *f,
			  const struct plan_write_reply *p)
{
	struct fs_writes *writes = f->writes;
	const struct node *bound =
		nodes_of_file(&writes->view->nodes, attr_ino(&p->attr));
	const enum write_handle_start start =
		f->truncates ? START_TRUNCATING : START_FROM_VERSION;
	struct node *n;

	/* Otherwise O_RDWR would read with a ticket from before a chmod. */
	if (!p->attr.ticket && !p->plan.ticket &&
	    client_is_user(writes->env->client))
		return -EACCES;
	if (bound && bound->s.id != f->node)
		return send_to_bound(f, &p->attr);
	if (has_backing(f) ||
	    (p->attr.id != f->version &&
	     open_files_count(&writes->view->open, f->node).all &&
	     !(bound && retry_awaits_writer(&writes->coherence->retries,
					    bound->s.ino)) &&
	     may_refuse(f)))
		return split_off(f, &p->attr);
	n = view_node_entry(writes->view, f->node, &p->attr);
	if (!n)
		return -ENFILE;
	nodes_bind(&writes->view->nodes, n, true);
	f->truncates = false;
	return write_handle_open(writes, n, &p->attr, &p->plan, start);
}

/* The file was removed after the lookup.  Its edits are never committed. */
static int write_unlinked(struct node_revalidation *f)
{
	static const struct write_plan plan = { .type = WRITE_MUST_CACHE };
	const enum write_handle_start start =
		f->truncates ? START_EMPTY : START_FROM_VERSION;
	struct node *n;
	struct attr a;

	if (may_refuse(f) || has_backing(f))
		return -ESTALE;
	n = stale_unlinked_node(f->writes->coherence, f->node);
	if (!n)
		return -ESTALE;
	if (n->write_handle)
		return 0;
	a = node_attr(n);
	f->truncates = false;
	return write_handle_open(f->writes, n, &a, &plan, start);
}

static int move_readers(struct node_revalidation *f, const struct attr *a)
{
	struct node *n;

	if (a->id == f->version || has_backing(f))
		return 0;
	n = view_node_entry(f->writes->view, f->node, a);
	if (!n)
		return -ENFILE;
	pages_adopt(f->writes->coherence, n, a);
	nodes_bind(&f->writes->view->nodes, n,
		   node_is_bound(n) ||
			   !nodes_of_file(&f->writes->view->nodes, n->s.ino));
	return 0;
}

static void on_plan(struct cluster_call *call, int code, const void *reply)
{
	struct node_revalidation *f =
		container_of(call, struct node_revalidation, call);
	const struct plan_write_reply *p = reply;
	struct node *n = node_of(f);
	struct write_handle *write_handle = n ? n->write_handle : NULL;

	list_remove(&f->awaited.link);
	if (code == -ESTALE && call->heard && f->for_write) {
		revalidation_end(f, write_unlinked(f));
		return;
	}
	if (code == -ENOENT || code == ERR_CHANGED)
		code = -ESTALE;
	if (!code && f->for_write && !(p->attr.flags & ATTR_WRITABLE))
		code = -EROFS;
	if (code) { /* A node without a later version stays as it is. */
		if ((code == -ESTALE && write_handle) ||
		    (!f->for_write && (code == -ESTALE || code == -EROFS)))
			code = 0;
		revalidation_end(f, code);
	} else if (f->version != view_id(f->writes->view, f->node)) {
		revalidate(f);
	} else if (!write_handle) {
		revalidation_end(f, f->for_write ? begin_to_write(f, p)
						 : move_readers(f, &p->attr));
	} else if (p->attr.id == f->version || node_was_emptied(n)) {
		revalidation_end(f, 0);
	} else if (write_handle_is_dirty(write_handle)) {
		if (!write_handle_await_background(write_handle,
						   on_background_ended, f))
			write_handle_commit_no_wait(f->writes, f->node,
						    on_committed, f);
	} else {
		revalidation_end(f, write_handle_open(f->writes, n, &p->attr,
						      &p->plan,
						      START_FROM_VERSION));
	}
}

static void revalidate(struct node_revalidation *f)
{
	const struct node *n = node_of(f);
	const bool has_write_handle = n && n->write_handle;
	const bool unsure =
		has_write_handle && write_handle_is_committing(n->write_handle);

	f->version = view_id(f->writes->view, f->node);
	if (f->for_write && n && node_is_removed(n)) {
		revalidation_end(f, write_unlinked(f));
		return;
	}
	if ((has_write_handle &&
	     (f->truncates || node_was_emptied(n) || node_is_removed(n))) ||
	    ((has_write_handle || !f->for_write) &&
	     (f->calls >= CALLS_MAX ||
	      (!unsure &&
	       name_cache_has_attrs(f->writes->view, f->version))))) {
		revalidation_end(f, 0);
		return;
	}
	f->calls++;
	awaited_call_add(f->writes, &f->awaited, &f->call, f->arg);
	client_run(f->writes->env->client, &f->call,
		   client_plan_write(view_ino(f->writes->view, f->node)),
		   on_plan);
	if (f->hurried)
		client_hurry(&f->call);
}

void revalidate_for_write(struct fs_writes *writes, fuse_ino_t node,
			  pid_t thread, bool truncates, fs_done_fn done,
			  void *arg)
{
	const struct node_revalidation f = { .writes = writes,
					     .node = node,
					     .for_write = true,
					     .thread = thread,
					     .truncates = truncates,
					     .done = done,
					     .arg = arg };

	revalidate(mem_copy(&f, sizeof(f)));
}

void revalidate_node(struct fs_writes *writes, fuse_ino_t node, fs_done_fn done,
		     void *arg)
{
	const struct node_revalidation f = {
		.writes = writes, .node = node, .done = done, .arg = arg
	};

	revalidate(mem_copy(&f, sizeof(f)));
}

void revalidate_node_hurried(struct fs_writes *writes, fuse_ino_t node,
			     fs_done_fn done, void *arg)
{
	const struct node_revalidation f = { .writes = writes,
					     .node = node,
					     .hurried = true,
					     .done = done,
					     .arg = arg };

	revalidate(mem_copy(&f, sizeof(f)));
}

static void follow_appends(void *writes, struct node *n,
			   const struct plan_write_reply *latest)
{
	if (!write_handle_open(writes, n, &latest->attr, &latest->plan,
			       START_FROM_VERSION))
		write_handle_settle(n);
}

const struct tail_writer_ops revalidate_tail_ops = { write_handle_has_edits,
						     write_handle_expedite,
						     follow_appends };
