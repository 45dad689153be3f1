/* Handlers for the FUSE requests that open a file for reading and close it. */

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/operations.h"
#include "client/read/granted.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/common/squash_rules.h"
#include "fuse/read/direct_io.h"
#include "fuse/read/kernel_window.h"
#include "fuse/read/pager.h"
#include "fuse/read/reads.h"
#include "fuse/read/streams.h"
#include "fuse/session/wait.h"
#include "runtime/report/metrics.h"
#include "wire/file_cached.h"
#include "wire/version_check.h"

/* An OPEN that waits: for the master, if the attributes of the file are not
 * known, then for the worker, and then for the check of an uncached version. */
struct pending_open {
	struct fs_reads *reads;
	struct wait wait;
	struct fuse_file_info fi;
	fuse_ino_t node;
	uint64_t unique;
	enum { AWAITS_GETATTR, AWAITS_OPEN, AWAITS_CHECK } state;
	bool is_ahead; /* as in struct version_check */
	struct cluster_call getattr;
	struct client_open open;
	struct version_check check;
};

/* An OPEN that waits to learn whether the mountpoint's pages have its file.
 * The kernel has queued the answer already, so it needs no interruption. */
struct probing_open {
	struct list link;
	fuse_req_t req;
	struct fuse_file_info fi;
	fuse_ino_t node;
	uint64_t unique;
};

/* An OPEN that waits to learn whether the node's backing file is readable. */
struct suspect_open {
	struct task task;
	struct client_grant *grant;
	fuse_req_t req;
	struct fuse_file_info fi;
	fuse_ino_t node;
	uint64_t unique;
};

/* The file handle is needed only for RELEASE; a READ needs just the node id. */
static void open_reply(fuse_req_t req, fuse_ino_t node,
		       const struct fuse_file_info *fi, uint64_t unique,
		       bool direct)
{
	struct fs_reads *reads = reads_of(req);
	struct passthrough_open o = { .node = node,
				      .unique = unique,
				      .o_direct = fi->flags & O_DIRECT };

	if (!view_known_node(reads->view, node, &o.attr))
		o.attr = (struct attr){ .id = node };
	o.mode = coherence_open(reads->coherence, node, &o.attr,
				fuse_req_ctx(req)->pid);
	/* A disk refuses O_DIRECT reads that are not aligned, and we do not. */
	o.mode.never |= o.o_direct && !reads->env->o.aligned_direct;
	o.mode.never |= across_awaits_reads(reads->across, o.attr.id);
	o.mode.direct |= direct;
	view_set_streamed(reads->view, node,
			  direct && o.attr.length > SMALL_FILE_MAX);
	if (kernel_window_choose(reads->kernel_window, &o.attr))
		pager_watch(reads->pager, node, o.attr.length);
	audit_opens_add(reads->audit, req, view_id(reads->view, node),
			fi->flags);
	passthrough_reply_open(&reads->passthrough, req, &o);
}

void fs_reply_open(fuse_req_t req, fuse_ino_t node,
		   const struct fuse_file_info *fi, uint64_t unique)
{
	struct fs_reads *reads = reads_of(req);
	struct direct_open o = { .req = req, .node = node, .flags = fi->flags };
	enum direct_choice choice;
	struct probing_open *p;
	struct attr a;

	o.length = view_known_node(reads->view, node, &a) ? a.length : 0;
	o.passes =
		passthrough_is_likely(&reads->passthrough, o.length) &&
		!across_awaits_reads(reads->across, view_id(reads->view, node));
	choice = direct_io_choose(reads->direct_io, &o);
	if (choice != DIRECT_UNLESS_PAGED ||
	    !session_probe_page(reads->env->device, node, o.sample)) {
		open_reply(req, node, fi, unique, choice == DIRECT_YES);
		return;
	}
	fuse_req_interrupt_func(req, NULL, NULL);
	p = mem_alloc(sizeof(*p));
	*p = (struct probing_open){
		.req = req, .fi = *fi, .node = node, .unique = unique
	};
	list_push_back(&reads->probing_opens, &p->link);
}

/* The answer to another probe of the same node is as good as the open's own. */
void fs_open_note_probe(struct fs_reads *reads, fuse_ino_t node, bool cached)
{
	struct list *all = &reads->probing_opens;

	for (struct list *l = all->next; l != all; l = l->next) {
		struct probing_open *p =
			list_entry(l, struct probing_open, link);

		if (p->node != node)
			continue;
		list_remove(l);
		open_reply(p->req, node, &p->fi, p->unique,
			   !cached && direct_io_confirm(reads->direct_io,
							p->req, node));
		free(p);
		return;
	}
}

/* On the kernel's last attempt, a version that was replaced after the lookup is
 * opened anyway: the master retains it for its readers. */
static bool opens_ended(const struct pending_open *o, fuse_req_t req)
{
	struct fs_reads *reads = o->reads;
	struct attr a;

	return view_known_node(reads->view, o->node, &a) &&
	       (a.flags & ATTR_WRITABLE) &&
	       !retry_refuse(&reads->coherence->retries, fuse_req_ctx(req)->pid,
			     o->node);
}

static void open_end(struct pending_open *o, int code)
{
	const struct client_open *open = &o->open;
	fuse_req_t req = o->wait.req;

	wait_over(&o->wait);
	if (req && code == -ESTALE && opens_ended(o, req)) {
		leases_invalidate(o->reads->view->leases, open->id);
		fs_reply_open(req, o->node, &o->fi, o->unique);
	} else if (req && code) {
		fs_reply_error(req, o->node, "open", code, &open->err);
	} else if (req) {
		fs_reply_open(req, o->node, &o->fi, o->unique);
	}
	free(o);
}

static void on_checked(struct version_check *c, bool is_stale)
{
	struct pending_open *o = container_of(c, struct pending_open, check);
	const bool is_gone = is_stale || c->step == CHECK_REFUSED;

	if (is_gone && o->wait.req)
		retry_end_if_missed(&o->reads->coherence->retries,
				    fuse_req_ctx(o->wait.req)->pid);
	open_end(o, is_gone ? -ESTALE : 0);
}

/* Returns whether a check has begun.  O_DIRECT allows no read ahead of the
 * program's own. */
static bool open_check(struct pending_open *o, enum version_check_step step,
		       bool opens)
{
	if (o->fi.flags & FILE_OPEN_UNCHECKED)
		return false;
	if (step == CHECK_READ && (o->fi.flags & O_DIRECT))
		step = CHECK_COMPARE;
	o->state = AWAITS_CHECK;
	o->check = (struct version_check){ .reads = o->reads,
					   .id = o->open.id,
					   .step = step,
					   .opens = opens,
					   .is_ahead = o->is_ahead,
					   .done = on_checked };
	return o->wait.req && version_check_begin(&o->check);
}

static void on_open(struct client_open *open, int code)
{
	struct pending_open *o = container_of(open, struct pending_open, open);
	/* A read would wait for a missing worker.  A slow one is cancelled. */
	const bool has_worker = !open->err.code || open->err.code == -ECANCELED;

	if (!code && o->wait.req)
		deferred_open_count(o->reads, open->id, open->complete);
	o->is_ahead |= open->hint == HINT_COMPARE;
	if (!code &&
	    (o->is_ahead || (!open->complete && open->hint != HINT_SKIP)) &&
	    open_check(o,
		       has_worker && !o->is_ahead ? CHECK_READ : CHECK_COMPARE,
		       false))
		return;
	if (code != -ESTALE || !open_check(o, CHECK_REFUSED, false))
		open_end(o, code);
}

static void open_at_worker(struct pending_open *o)
{
	struct client *client = o->reads->env->client;
	struct attr a;
	const bool known = view_known_node(o->reads->view, o->node, &a);

	o->open.id = view_id(o->reads->view, o->node);
	o->open.length = known ? a.length : UINT64_MAX;
	if (known && !o->is_ahead &&
	    deferred_open_read_suffices(o->reads, &a) &&
	    open_check(o, CHECK_READ, true)) {
		client_opens_without_replica(client, a.id, a.length);
		return;
	}
	o->state = AWAITS_OPEN;
	client_open(client, &o->open, on_open);
}

/* Running a program needs no right to read it, so an earlier ticket will do.
 * The kernel lets root run all programs, even those that the user may not. */
static bool open_may_execute(const struct pending_open *o, const struct attr *a)
{
	return (o->fi.flags & OPEN_TO_EXECUTE) && o->wait.req &&
	       ((a->mode & 0111) == 0111 ||
		(a->uid && a->uid == fuse_req_ctx(o->wait.req)->uid));
}

/* The open can proceed without attributes, unless the version is stale or the
 * master denies access. */
static void on_attr(struct cluster_call *call, int code, const void *reply)
{
	struct pending_open *o =
		container_of(call, struct pending_open, getattr);
	const struct getattr_reply *p = reply;
	/* Such a file can be reopened through /proc after its removal. */
	const bool is_open = open_files_get(&o->reads->view->open, o->node);
	struct stat st;

	if (!code && !p->attr.ticket && client_is_user(o->reads->env->client) &&
	    !open_may_execute(o, &p->attr))
		code = err_set(&call->err, -EACCES,
			       "no permission to read the file");
	if (o->wait.req && (code != -ESTALE || is_open) && code != -EACCES) {
		if (!code)
			view_stat(o->reads->view, &p->attr, &st);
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
	struct pending_open *o = container_of(w, struct pending_open, wait);

	if (o->state == AWAITS_GETATTR)
		client_cancel(&o->getattr);
	else if (o->state == AWAITS_OPEN)
		client_open_cancel(&o->open);
	else
		version_check_cancel(&o->check);
}

/* The kernel checks modes for the caller, but not for the user whose keys the
 * mountpoint has.  A ticket or grant from an earlier open would outlast a
 * chmod, so the latest attributes must have a ticket too. */
static bool open_is_known_to_be_allowed(const struct fs_reads *reads,
					uint64_t id)
{
	struct known_name k;

	return !client_is_user(reads->env->client) ||
	       (names_get_id(&reads->view->names, id, &k) && k.attr.ticket);
}

/* The program's own open was checked and counted already. */
static void open_for_pager(fuse_req_t req, fuse_ino_t node, uint64_t unique)
{
	struct fs_reads *reads = reads_of(req);
	struct passthrough_open o = { .node = node,
				      .unique = unique,
				      .mode.never = true };

	if (view_known_node(reads->view, node, &o.attr) &&
	    pager_admit_helper(reads->pager, req, node))
		passthrough_reply_open(&reads->passthrough, req, &o);
	else
		fuse_reply_err(req, EBUSY);
}

static bool open_is_known(const struct fs_reads *reads, fuse_ino_t ino,
			  struct attr *a)
{
	return view_known_node(reads->view, ino, a) &&
	       open_is_known_to_be_allowed(reads, view_id(reads->view, ino));
}

static void open_begin(fuse_req_t req, fuse_ino_t ino,
		       const struct fuse_file_info *fi, uint64_t unique,
		       bool known)
{
	struct fs_reads *reads = reads_of(req);
	const uint64_t id = view_id(reads->view, ino);
	const bool is_ahead = prefetch_take_unchecked(reads->prefetch, id) ||
			      version_check_doubts(reads, id);
	struct pending_open *o;

	prefetch_opened(reads->prefetch, id);
	across_note_open(reads->across, id, (uint64_t)fuse_req_ctx(req)->pid);

	const bool is_granted =
		known && client_grant_open(reads->env->client, id);
	const bool needs_worker =
		!is_granted && !(known && deferred_open_defer(reads, id));

	metric_add(METRIC_opens_local, is_granted);
	if (!needs_worker && !is_ahead) {
		fs_reply_open(req, ino, fi, unique);
		return;
	}
	if (stale_refuses_open(req, ino)) {
		fuse_reply_err(req, ESTALE);
		return;
	}
	o = mem_alloc(sizeof(*o));
	o->reads = reads;
	o->fi = *fi;
	o->node = ino;
	o->unique = unique;
	o->open.id = id;
	o->is_ahead = is_ahead;
	if (!wait_init(&o->wait, reads->env->loop, req, on_open_cancel)) {
		free(o);
		return;
	}
	wait_begun(&o->wait);
	o->state = AWAITS_GETATTR;
	if (!known)
		client_run(reads->env->client, &o->getattr,
			   client_getattr(id, 0), on_attr);
	else if (needs_worker)
		open_at_worker(o);
	else if (!open_check(o, CHECK_COMPARE, false))
		open_end(o, 0);
}

/* On a pool's thread. */
static ssize_t suspect_open_read(struct task *t)
{
	return client_grant_has_failed(
		container_of(t, struct suspect_open, task)->grant);
}

static void on_suspect_read(struct task *t)
{
	struct suspect_open *s = container_of(t, struct suspect_open, task);
	struct attr a;

	client_grant_put(s->grant);
	if (t->status && stale_replace_node(s->req, s->node))
		fuse_reply_err(s->req, ESTALE);
	else
		open_begin(s->req, s->node, &s->fi, s->unique,
			   open_is_known(reads_of(s->req), s->node, &a));
	free(s);
}

void fs_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	struct fs_reads *reads = reads_of(req);
	bool resent;
	const uint64_t unique = session_unique(req, &resent);
	const uint64_t id = view_id(reads->view, ino);
	struct client_grant *suspect;
	struct suspect_open *s;
	struct attr a;
	const bool known = open_is_known(reads, ino, &a);

	/* The kernel never received the previous process's file handle. */
	if (resent)
		passthrough_release(
			&reads->passthrough, ino,
			open_files_inherited(&reads->view->open, unique));
	if ((fi->flags & O_ACCMODE) != O_RDONLY) {
		fuse_reply_err(req, EROFS);
		return;
	}
	client_keep_ticket(reads->env->client, id,
			   known && a.id == id ? a.ticket : 0);
	if (client_is_revoked(reads->env->client)) {
		fuse_reply_err(req, EACCES);
		return;
	}
	if (pager_is_helper(reads->pager, req, fi->flags)) {
		open_for_pager(req, ino, unique);
		return;
	}
	suspect = passthrough_get_suspect(&reads->passthrough, ino);
	if (!suspect) {
		open_begin(req, ino, fi, unique, known);
		return;
	}
	s = mem_alloc(sizeof(*s));
	*s = (struct suspect_open){ .grant = suspect,
				    .req = req,
				    .fi = *fi,
				    .node = ino,
				    .unique = unique };
	workpool_submit(reads->env->disk, reads->env->loop, &s->task,
			suspect_open_read, on_suspect_read);
}

void fs_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	const uint64_t id = view_id(view_of(req), ino);

	/* A program that only opens files waits for them as a reader does. */
	if (version_check_fetches_all(reads_of(req), id, fi->flags))
		across_note_read(reads_of(req)->across, id, 1);
	deferred_open_release(reads_of(req), id);
	prefetch_released(reads_of(req)->prefetch, id);
	passthrough_release(&reads_of(req)->passthrough, ino, fi->fh);
	if (!open_files_count(&view_of(req)->open, ino).all) {
		read_streams_forget(reads_of(req)->streams, id);
		pager_forget(reads_of(req)->pager, ino);
	}
	fuse_reply_err(req, 0);
}
