/*
 * The FUSE handlers of a mountpoint with -o dataset, whose view of the
 * namespace never changes.
 *
 * Every reply comes from the snapshot (snapshot.h).  A missing entry is fetched
 * from the master and added first, so the first result for a name is final.
 *
 * A directory is listed completely and marked as complete before its first
 * entry is returned.  If that fails or the process is killed, the next readdir
 * starts over.  Concurrent readdirs share one listing.
 *
 * OPEN is refused with `ENOSYS`, so the first READ does the work of opening.
 * Workers see no opens, so the fuse process polls them for replaced versions
 * that they are about to drop, and has them keep those in the snapshot.
 */

#include "fuse/dataset/dataset.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "fuse/metadata/outside_links.h"
#include "fuse/prefetch/control_file.h"
#include "fuse/read/audit_opens.h"
#include "fuse/view/request.h"
#include "runtime/memory/buffer.h"

#define TTL_S (365 * 86400.0)

enum { DOTS = 2 }; /* "." and ".." have the first offsets */

static_assert(SNAPSHOT_ROOT == FUSE_ROOT_ID, "the root ids must match");

static struct snapshot *snapshot_of(fuse_req_t req)
{
	return view_of(req)->snapshot;
}

/* A GETATTR will settle a pending time. */
static double attr_ttl(const struct attr *a)
{
	return a->flags & ATTR_TIME_PENDING ? 0 : TTL_S;
}

static struct fuse_entry_param kernel_entry(fuse_req_t req,
					    const struct attr *a)
{
	struct fuse_entry_param e = {
		.ino = a->id,
		.attr_timeout = attr_ttl(a),
		.entry_timeout = TTL_S,
	};

	view_stat(view_of(req), a, &e.attr);
	return e;
}

/* ---- names ---- */

/* Replies and returns true if the snapshot knows whether the name exists. */
static bool reply_name(fuse_req_t req, fuse_ino_t dir, const char *name)
{
	struct fuse_entry_param e = { .entry_timeout = TTL_S };
	struct snapshot_entry found;

	if (snapshot_find(snapshot_of(req), dir, name, &found))
		e = kernel_entry(req, &found.attr);
	else if (!snapshot_get(snapshot_of(req), dir, &found) ||
		 !found.complete)
		return false;
	else if (control_lookup_missing(dataset_of(req)->control, req, dir,
					name))
		return true;
	fuse_reply_entry(req, &e);
	return true;
}

static void name_ask(struct request *r)
{
	request_call(r, client_lookup(request_id(r), r->text, strlen(r->text),
				      0, 0));
}

/* A listing may have added the name meanwhile, even if our call failed. */
static void name_end(struct request *r, int code)
{
	if (reply_name(r->req, r->node, r->text))
		return;
	if (code != -ENOENT ||
	    !control_lookup_missing(r->modules->dataset->control, r->req,
				    r->node, r->text))
		fs_reply_error(r->req, r->node, "lookup", code, &r->call.err);
}

static void name_answer(struct request *r, const void *reply)
{
	const struct lookup_reply *p = reply;
	const schema_bytes name = { r->text, strlen(r->text) };

	name_end(r, snapshot_add(r->view->snapshot, r->node, name, &p->attr));
}

static void dataset_lookup(fuse_req_t req, fuse_ino_t dir, const char *name)
{
	static const struct request_ops ops = {
		"lookup",
		name_ask,
		name_answer,
		name_end,
	};

	if (control_lookup(dataset_of(req)->control, req, dir, name))
		return;
	if (strlen(name) > NAME_MAX)
		fuse_reply_err(req, ENAMETOOLONG);
	else if (!reply_name(req, dir, name))
		request_start(request_new(req, &ops, dir, name));
}

/* ---- attributes ---- */

/* The id is 0 for the root until the master has been asked. */
static struct attr attr_of(const struct request *r)
{
	struct snapshot_entry found;

	return snapshot_get(r->view->snapshot, r->node, &found)
		       ? found.attr
		       : (struct attr){ 0 };
}

static void reply_attr(fuse_req_t req, struct attr a)
{
	struct stat st;

	view_stat(view_of(req), &a, &st);
	fuse_reply_attr(req, &st, attr_ttl(&a));
}

static void attr_ask(struct request *r)
{
	request_call(
		r, client_getattr_settled(request_id(r), 0, ATTR_TIME_PENDING));
}

static void attr_answer(struct request *r, const void *reply)
{
	const struct getattr_reply *p = reply;

	if (r->node == SNAPSHOT_ROOT)
		snapshot_set_root(r->view->snapshot, &p->attr);
	snapshot_set_time(r->view->snapshot, r->node, &p->attr);
	reply_attr(r->req, attr_of(r));
}

/* The snapshot also serves a directory that the master no longer has. */
static void attr_fail(struct request *r, int code)
{
	struct attr a = attr_of(r);

	if (!a.id) {
		fs_reply_error(r->req, r->node, "getattr", code, &r->call.err);
		return;
	}
	if (code == -ESTALE) {
		a.flags = 0;
		snapshot_set_time(r->view->snapshot, r->node, &a);
	}
	reply_attr(r->req, a);
}

static void dataset_getattr(fuse_req_t req, fuse_ino_t node,
			    struct fuse_file_info *)
{
	static const struct request_ops ops = {
		"getattr",
		attr_ask,
		attr_answer,
		attr_fail,
	};
	struct snapshot_entry found;

	if (control_getattr(req, node))
		return;
	if (!snapshot_get(snapshot_of(req), node, &found))
		fuse_reply_err(req, ESTALE);
	else if (found.attr.id && !(found.attr.flags & ATTR_TIME_PENDING))
		reply_attr(req, found.attr);
	else
		request_start(request_new(req, &ops, node, NULL));
}

static void dataset_readlink(fuse_req_t req, fuse_ino_t node)
{
	struct snapshot_entry e;

	if (snapshot_get(snapshot_of(req), node, &e) && S_ISLNK(e.attr.mode))
		outside_links_reply(req, node, e.attr.target);
	else
		fuse_reply_err(req, EINVAL);
}

/* ---- listings ---- */

static bool entry_at(const struct snapshot *s, uint64_t dir, uint64_t offset,
		     struct snapshot_entry *out)
{
	if (offset >= DOTS)
		return snapshot_child(s, dir, offset - DOTS, out);
	if (!snapshot_get(s, dir, out) ||
	    (offset && !snapshot_get(s, out->parent, out)))
		return false;
	out->name = offset ? ".." : ".";
	return true;
}

/* Replies and returns true if the directory's listing is complete. */
static bool reply_listing(const struct request *r)
{
	const struct snapshot *s = r->view->snapshot;
	struct snapshot_entry found;
	struct fuse_entry_param e;
	uint64_t offset = r->offset;
	size_t len = 0, n;
	char *buf;

	if (!snapshot_get(s, r->node, &found) || !found.complete)
		return false;
	buf = buffer_get(r->size);
	while (entry_at(s, r->node, offset++, &found)) {
		e = kernel_entry(r->req, &found.attr);
		n = fuse_add_direntry_plus(r->req, buf + len, r->size - len,
					   found.name, &e, (off_t)offset);
		if (n > r->size - len)
			break;
		len += n;
	}
	fuse_reply_buf(r->req, buf, len);
	buffer_put(buf, r->size);
	return true;
}

/* If the listing is not complete, the first waiter starts over. */
static void listing_end(struct request *r)
{
	struct list *link;

	map_remove(&r->modules->dataset->listings, r->node);
	while ((link = list_pop_front(&r->link)))
		request_go_on(list_entry(link, struct request, link), 0);
}

static void page_on_end(struct request *r, int code, const void *)
{
	if (code || !r->wait.req)
		listing_end(r);
}

static void page_ask(struct request *r)
{
	struct map *listings = &r->modules->dataset->listings;
	struct request *first = map_get(listings, r->node);

	r->wait.steadfast = first != NULL;
	if (first) {
		list_push_back(&first->link, &r->link);
		request_hold(r);
		return;
	}
	list_init(&r->link);
	map_put(listings, r->node, r);
	r->changed = page_on_end;
	request_call(r,
		     client_list(&(struct client_list){ .id = request_id(r) }));
}

static void page_ask_after(struct request *r, const struct dirent *last)
{
	char *name = mem_strn(last->name.ptr, last->name.len);

	r->changed = page_on_end;
	request_call(r, client_list(&(struct client_list){
				.id = request_id(r),
				.after = last->attr.id,
				.after_name = name,
			}));
	free(name);
}

static void page_add(struct request *r, const struct list_reply *p)
{
	struct snapshot *s = r->view->snapshot;
	const struct dirent *e = p->entries.at;
	size_t i;
	int rv = 0;

	for (i = 0; i < p->entries.n && !rv; i++)
		rv = snapshot_add(s, r->node, e[i].name, &e[i].attr);
	if (!rv && !p->more)
		rv = snapshot_complete(s, r->node);
	if (!rv && p->more && i) {
		page_ask_after(r, &e[i - 1]);
		return;
	}
	if (!reply_listing(r))
		fs_reply_error(r->req, r->node, "readdir", rv ? rv : -EPROTO,
			       NULL);
	listing_end(r);
}

static void page_answer(struct request *r, const void *reply)
{
	if (map_get(&r->modules->dataset->listings, r->node) == r)
		page_add(r, reply);
	else if (!reply_listing(r)) /* It has waited. */
		page_ask(r);
}

static void dataset_readdirplus(fuse_req_t req, fuse_ino_t dir, size_t size,
				off_t off, struct fuse_file_info *)
{
	static const struct request_ops ops = {
		"readdir",
		page_ask,
		page_answer,
		NULL,
	};
	struct request *r;

	if (control_readdir(req, dir))
		return;
	r = request_new(req, &ops, dir, NULL);
	r->size = size;
	r->offset = (uint64_t)off;
	if (reply_listing(r))
		request_free(r);
	else
		request_start(r);
}

/* ---- setup ---- */

/* After ENOSYS the kernel sends no further opens, and keeps its cached pages
 * and listings across them. */
static void dataset_open(fuse_req_t req, fuse_ino_t, struct fuse_file_info *)
{
	fuse_reply_err(req, ENOSYS);
}

/* Opens must keep coming if they are audited. */
static void dataset_open_file(fuse_req_t req, fuse_ino_t node,
			      struct fuse_file_info *fi)
{
	struct fs_dataset *dataset = dataset_of(req);
	const uint64_t id = view_id(dataset->view, node);
	const struct fuse_file_info reply = { .keep_cache = true,
					      .noflush = true };

	if (!dataset->audit) {
		dataset_open(req, node, fi);
		return;
	}
	audit_opens_add(dataset->audit, req, id, fi->flags);
	view_keep_ticket(dataset->view, id);
	client_note_use(
		dataset->env->client,
		(struct client_file){ id, view_length(dataset->view, id) });
	fuse_reply_open(req, &reply);
}

/* All listings come with attributes, so that no file needs a lookup. */
static void dataset_init(void *owner, struct fuse_conn_info *conn)
{
	fs_negotiate(owner, conn);
	conn->want &= ~(unsigned)FUSE_CAP_READDIRPLUS_AUTO;
}

void dataset_ops(struct fuse_lowlevel_ops *ops)
{
	ops->init = dataset_init;
	ops->lookup = dataset_lookup;
	ops->getattr = dataset_getattr;
	ops->readlink = dataset_readlink;
	ops->open = dataset_open_file;
	ops->release = NULL;
	ops->opendir = dataset_open;
	ops->readdir = NULL;
	ops->readdirplus = dataset_readdirplus;
	ops->releasedir = NULL;
}
