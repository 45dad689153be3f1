/*
 * The handler for LINK, which creates a hard link.  All names of a file have
 * the same id at the master, so the kernel gets one node for them, with one
 * page cache and one writer.
 *
 * The generic fields of the request are used as follows: its node is the
 * directory of the new link, its text is the link's name, and its `offset` is
 * the node of the existing file.
 */

#include <errno.h>

#include "base/mem.h"
#include "fuse/entries/confirm_create.h"
#include "fuse/entries/entries.h"
#include "fuse/view/name_cache.h"
#include "fuse/write/deferred.h"
#include "fuse/write/write_handle.h"

/* r->more has the attributes of the file. */
static void link_confirmed(struct request *r, int code)
{
	struct fuse_entry_param e;

	if (code) {
		name_cache_invalidate(r->view, request_id(r), r->text);
		fs_reply_error(r->req, r->node, "link", code, &r->call.err);
		return;
	}
	coherence_entry(r->req, request_id(r), r->text, r->more, r->stamp, &e);
	fuse_reply_entry(r->req, &e);
}

static void link_answer(struct request *r, const void *reply)
{
	const struct link_reply *p = reply;
	struct attr *kept;

	/* The request was sent again, and the name is gone by now. */
	if (!p->attr.mode) {
		fuse_reply_err(r->req, ESTALE);
		return;
	}
	name_cache_set(r->view, request_id(r), r->text, &p->attr, r->stamp);
	if (write_type_waits(p->type) && S_ISREG(p->attr.mode)) {
		r->more = kept = mem_copy(&p->attr, sizeof(p->attr));
		kept->version = kept->target = (schema_bytes){ 0 };
		confirm_start(r, p->entry, link_confirmed);
		return;
	}
	entry_reply_link(r, &p->attr, p->entry);
}

/* ESTALE may be about the file too; the kernel then looks both up again. */
static void link_fail(struct request *r, int code)
{
	if (code == -ESTALE)
		leases_invalidate(r->view->leases, view_id(r->view, r->offset));
	entry_fail(r, code);
}

static void link_ask(struct request *r)
{
	static const struct request_ops last = { "link", link_ask, link_answer,
						 link_fail };
	const struct client_at from = { view_ino(r->view, r->offset), "" };
	const struct client_at to = { request_id(r), r->text };

	r->ops = &last;
	change_call(r, client_link(from, to, r->env->o.write_type));
}

static void link_synced(struct request *r, const void *)
{
	link_ask(r);
}

static void link_committed(struct request *r, const void *)
{
	static const struct request_ops next = { "link", link_ask, link_synced,
						 NULL };
	const struct late_scope file = { .ino = view_ino(r->view, r->offset),
					 .version =
						 view_id(r->view, r->offset) };

	r->ops = &next;
	deferred_sync(r->modules->writes, &file, request_go_on,
		      request_hold(r));
}

/* Programs publish a file by linking it, often before they close it.  So the
 * new name must never show less than what was written. */
static void link_commit(struct request *r)
{
	deferred_start_all(r->modules->writes);
	write_handle_commit_no_wait(
		r->modules->writes,
		write_handle_node(r->modules->writes, r->offset), request_go_on,
		request_hold(r));
}

void fs_link(fuse_req_t req, fuse_ino_t ino, fuse_ino_t parent,
	     const char *name)
{
	static const struct request_ops ops = { "link", link_commit,
						link_committed, NULL };
	struct request *r = change_new(req, &ops, parent, name);

	r->offset = ino;
	entry_start(r);
}
