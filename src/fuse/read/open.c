/* Handlers for the FUSE requests that open a file for reading and close it. */

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "client/operations.h"
#include "fuse/coherence/page_cache.h"
#include "fuse/coherence/stale_node.h"
#include "fuse/coherence/tail.h"
#include "fuse/session/wait.h"
#include "runtime/metrics.h"

/* A descriptor with passthrough can never see what is written later.  A file
 * that was written this recently is likely to be written again. */
#define YOUNG_NS (10 * TIME_NS_S)

/* An OPEN that waits: for the master, if the attributes of the file are not
 * known, then for the worker. */
struct pending_open {
	struct fs *fs;
	struct wait wait;
	struct fuse_file_info fi;
	fuse_ino_t node;
	uint64_t unique;
	bool asking; /* `getattr` is in flight; otherwise `open` is. */
	struct cluster_call getattr;
	struct client_open open;
};

static bool is_young(const struct fs *fs, const struct attr *a)
{
	return fs->o.writable && (a->flags & ATTR_WRITABLE) &&
	       (a->mode & 0222) &&
	       fs_time_ns() + YOUNG_NS - a->mtime_ns < 2 * YOUNG_NS;
}

/* The file handle is needed only for RELEASE; a READ needs just the node id. */
void fs_reply_open(fuse_req_t req, fuse_ino_t node,
		   const struct fuse_file_info *fi, uint64_t unique)
{
	struct fs *fs = fs_of(req);
	const struct node *n = nodes_get(&fs->nodes, node);
	/* A disk refuses O_DIRECT reads that are not aligned, and we do not. */
	struct passthrough_open o = { .node = node,
				      .unique = unique,
				      .never = fi->flags & O_DIRECT };
	struct attr latest;
	const bool follows =
		fs->tails && fs_known(fs, fs_id(fs, node), &latest);
	const bool grows = follows && tail_is_growing(&latest);
	const bool empty =
		follows && !latest.length && (latest.flags & ATTR_WRITABLE);

	if (!fs_known_node(fs, node, &o.attr))
		o.attr = (struct attr){ .id = node };
	retry_end(&fs->retries, fuse_req_ctx(req)->pid);
	o.not_first = grows || is_young(fs, &o.attr) ||
		      retry_expects_writer(&fs->retries, attr_ino(&o.attr));
	/* A cached read is not safe while the size changes (page_cache.h). */
	o.direct = (grows && !tail_looks_complete(&latest)) || empty ||
		   open_files_count(&fs->open, node).writers;
	if (n) {
		o.never |= n->write_handle != NULL;
		o.not_first |=
			loop_now_ms(fs->loop) < n->writer_expected_until_ms;
		o.direct |= n->write_handle && pages_are_shared(fs, node);
		o.pages_outdated = node_has_outdated_pages(n);
	}
	audit_opens_add(fs->o.audit, req, fs_id(fs, node), fi->flags);
	passthrough_reply_open(&fs->passthrough, req, &o);
}

/* On the kernel's last attempt, a version that was replaced after the lookup is
 * opened anyway: the master retains it for its readers. */
static bool opens_ended(const struct pending_open *o, fuse_req_t req)
{
	struct fs *fs = o->fs;
	struct attr a;

	return fs_known_node(fs, o->node, &a) && (a.flags & ATTR_WRITABLE) &&
	       !retry_refuse(&fs->retries, fuse_req_ctx(req)->pid, o->node);
}

static void on_open(struct client_open *open, int code)
{
	struct pending_open *o = container_of(open, struct pending_open, open);
	fuse_req_t req = o->wait.req;

	wait_over(&o->wait);
	if (req && code == -ESTALE && opens_ended(o, req)) {
		leases_invalidate(o->fs->leases, open->id);
		fs_reply_open(req, o->node, &o->fi, o->unique);
	} else if (req && code) {
		fs_reply_error(req, o->node, "open", code, &open->err);
	} else if (req) {
		deferred_open_count(o->fs, open->id, open->complete);
		fs_reply_open(req, o->node, &o->fi, o->unique);
	}
	free(o);
}

static void open_at_worker(struct pending_open *o)
{
	struct attr a;

	o->open.id = fs_id(o->fs, o->node);
	o->open.length =
		fs_known_node(o->fs, o->node, &a) ? a.length : UINT64_MAX;
	client_open(o->fs->o.client, &o->open, on_open);
}

/* The open can proceed without attributes, unless the version is stale. */
static void on_attr(struct cluster_call *call, int code, const void *reply)
{
	struct pending_open *o =
		container_of(call, struct pending_open, getattr);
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
	struct pending_open *o = container_of(w, struct pending_open, wait);

	if (o->asking)
		client_cancel(&o->getattr);
	else
		client_open_cancel(&o->open);
}

void fs_open(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	struct fs *fs = fs_of(req);
	bool resent;
	const uint64_t unique = session_unique(req, &resent);
	const uint64_t id = fs_id(fs, ino);
	struct pending_open *o;
	struct attr a;
	const bool known = fs_known_node(fs, ino, &a);

	/* The kernel never received the previous process's file handle. */
	if (resent)
		passthrough_release(&fs->passthrough, ino,
				    open_files_inherited(&fs->open, unique));
	if ((fi->flags & O_ACCMODE) != O_RDONLY) {
		fuse_reply_err(req, EROFS);
		return;
	}
	client_keep_ticket(fs->o.client, id,
			   known && a.id == id ? a.ticket : 0);
	if (client_is_revoked(fs->o.client)) {
		fuse_reply_err(req, EACCES);
		return;
	}
	prefetch_opened(fs->prefetch, id);
	if (known && client_grant_open(fs->o.client, id)) {
		metric_add(METRIC_opens_local, 1);
		fs_reply_open(req, ino, fi, unique);
		return;
	}
	if (deferred_open_defer(fs, id)) {
		fs_reply_open(req, ino, fi, unique);
		return;
	}
	if (stale_refuses_open(req, ino)) {
		fuse_reply_err(req, ESTALE);
		return;
	}
	o = mem_alloc(sizeof(*o));
	o->fs = fs;
	o->fi = *fi;
	o->node = ino;
	o->unique = unique;
	if (!wait_init(&o->wait, fs->loop, req, on_open_cancel)) {
		free(o);
		return;
	}
	wait_begun(&o->wait);
	o->asking = !known;
	if (o->asking)
		client_run(fs->o.client, &o->getattr, client_getattr(id, 0),
			   on_attr);
	else
		open_at_worker(o);
}

void fs_release(fuse_req_t req, fuse_ino_t ino, struct fuse_file_info *fi)
{
	const uint64_t id = fs_id(fs_of(req), ino);

	deferred_open_release(fs_of(req), id);
	prefetch_released(fs_of(req)->prefetch, id);
	passthrough_release(&fs_of(req)->passthrough, ino, fi->fh);
	fuse_reply_err(req, 0);
}
