/*
 * Serves the `outdate_objects` call (wire/objects.h).
 *
 * Each name is marked as uncompared in the journal, which also ends its leases,
 * and the requests that may have missed the change are discarded.  A
 * directory keeps its place, since a program may be in it, but is checked at
 * its next use.  A removal does that to each parent that it may have emptied.
 *
 * Where a mark would not suit a mountpoint, a lookup is tried first:
 * - A mark restarts listings and lookups, which might never end beside a busy
 *   writer.
 * - It fails the commits of an open file, which a mere response must not do:
 *   that may be older than the file's last upload.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/server_times.h"
#include "master/metadata/listing.h"
#include "master/serve/serve.h"

enum { SETTLE_POLL_MS = 20, SETTLE_POLLS = 500, SIBLINGS_MAX = 64 };

struct outdate_op {
	struct term *term;
	struct rpc_call *call;
	const struct outdate_objects_request *req;
	struct outdate_objects_reply reply;
	uint64_t ended; /* persist operations, when the call arrived */
	unsigned running;
	int code;
};

struct outdate_item {
	struct outdate_op *op;
	schema_bytes path, name;
	uint64_t dir, id;
	size_t dir_len; /* of the path of `dir` */
	bool removes;
	unsigned polls;
	struct timer poll;
	struct loader_wait wait;
	struct journal_req journal;
};

static struct namespace *tree(const struct outdate_op *op)
{
	return journal_namespace(op->term->o.journal);
}

static void outdate_release(struct outdate_op *op)
{
	if (--op->running)
		return;
	if (op->reply.outdated)
		sessions_hold_answer(&op->term->sessions, op->call);
	if (op->code)
		rpc_fail_err(op->call, op->code, NULL);
	else
		rpc_reply(op->call, &op->reply);
	free(op);
}

/* The directory may be gone, or a mountpoint may have moved it since. */
static void outdate_end(struct outdate_item *item, int code)
{
	if (code && code != -ENOENT && code != -ESTALE && code != -EAGAIN)
		item->op->code = code;
	outdate_release(item->op);
	free(item);
}

static void outdate_step(struct timer *t);

/* Whether a mountpoint may show a directory that has lost its last key. */
static bool outdate_may_be_empty(const struct outdate_op *op, uint64_t id)
{
	const struct loader *l = &op->term->loader;
	struct inode_view dir, child = { 0 };

	if (namespace_get(tree(op), id, &dir) || dir.is_mount_point ||
	    map_get(&l->unlisted, dir.mount) ||
	    persist_ops_hide_name(tree(op), dir.parent, dir.name))
		return false;
	for (unsigned n = 0; n < SIBLINGS_MAX &&
			     !namespace_next(tree(op), id, child.id, &child);
	     n++)
		if (!freshness_is_expired(l, &child))
			return false;
	return true;
}

static void outdate_ascend(struct outdate_item *item, int code)
{
	if (item->removes && (!code || code == -ENOENT) &&
	    outdate_may_be_empty(item->op, item->dir)) {
		item->path.len = item->dir_len;
		outdate_step(&item->poll);
	} else {
		outdate_end(item, code);
	}
}

static void outdate_on_marked(struct journal_req *req,
			      const struct namespace_result *res)
{
	struct outdate_item *item =
		container_of(req, struct outdate_item, journal);
	struct loader *l = &item->op->term->loader;
	struct inode_view v;

	loader_discard(l, item->dir, item->name);
	if (!namespace_child(tree(item->op), item->dir, item->name.ptr,
			     item->name.len, &v) &&
	    S_ISDIR(v.mode))
		freshness_expire(l, &v);
	outdate_ascend(item, res->code);
}

static void outdate_mark(struct outdate_item *item)
{
	struct term *t = item->op->term;
	struct journal_record r = {
		.type = JOURNAL_forget,
		.forget = { .dir = item->dir,
			    .names = { &item->name, 1 },
			    .uncompared = true },
	};

	loader_discard(&t->loader, item->dir, item->name);
	journal_submit(t->o.journal, &r, &item->journal, outdate_on_marked);
}

/* A write that keeps the version may still have changed the headers. */
static void outdate_on_looked_up(struct loader_wait *w, int code,
				 const struct err *)
{
	struct outdate_item *item = container_of(w, struct outdate_item, wait);
	const struct outdate_op *op = item->op;
	struct inode_view v;

	if ((code && code != -ENOENT) ||
	    (op->req->written && !namespace_get(tree(op), item->id, &v) &&
	     !S_ISDIR(v.mode)))
		outdate_mark(item);
	else
		outdate_ascend(item, code);
}

static bool outdate_prefers_lookup(const struct outdate_op *op,
				   const struct object_place *at)
{
	struct loader *l = &op->term->loader;

	return map_get(&l->listings, at->dir.id) ||
	       loader_is_late(l, at->dir.id) ||
	       (!op->req->written && at->dir.flags & ATTR_WRITABLE);
}

static void outdate_step(struct timer *t)
{
	struct outdate_item *item = container_of(t, struct outdate_item, poll);
	struct outdate_op *op = item->op;
	struct loader *l = &op->term->loader;
	struct object_place at;

	if (l->stopped || objects_locate(&op->term->objects, item->path, &at)) {
		outdate_end(item, l->stopped ? -ESHUTDOWN : 0);
		return;
	}
	item->dir = at.dir.id;
	item->dir_len = at.path.len - at.name.len - 1;
	item->name = at.name;
	item->id = at.entry.id;
	if (at.is_hidden && persist_ops_totals(tree(op)).settled < op->ended) {
		if (++item->polls < SETTLE_POLLS)
			loop_timer_start(l->o.loop, t, SETTLE_POLL_MS,
					 outdate_step);
		else
			outdate_end(item, -EBUSY);
	} else if (outdate_prefers_lookup(op, &at)) {
		loader_stat(l, at.dir.id, at.name.ptr, at.name.len, true,
			    &item->wait, outdate_on_looked_up);
	} else if (at.entry.id || !map_get(&l->unlisted, at.dir.mount)) {
		outdate_mark(item);
	} else {
		outdate_end(item, 0); /* Only an answer could have served it. */
	}
}

/* A gateway may still have an answer that the leader has evicted. */
static bool outdate_is_needed(struct outdate_op *op,
			      const struct seen_object *seen)
{
	struct objects *o = &op->term->objects;
	struct object_place at;

	if (objects_contradict(o, seen, op->req->written) || op->req->written)
		return true;
	return !objects_locate(o, seen->path, &at) &&
	       at.path.len == seen->path.len && !at.is_hidden &&
	       S_ISREG(at.entry.mode) && at.entry.persistence == PERSISTED &&
	       (!version_is(at.entry.version, seen->version) ||
		server_time_differs(server_times_get(tree(op), at.entry.id),
				    server_time_of((int64_t)seen->modified_s)));
}

void serve_outdate_objects(void *role, struct rpc_call *call,
			   const void *request)
{
	const struct outdate_objects_request *req = request;
	struct outdate_op *op = mem_alloc(sizeof(*op));

	*op = (struct outdate_op){
		.term = role, .call = call, .req = req, .running = 1
	};
	op->ended = persist_ops_totals(tree(op)).ended;
	if (req->objects.n > OUTDATE_OBJECTS_MAX)
		op->code = -E2BIG;
	for (size_t i = 0; !op->code && i < req->objects.n; i++) {
		struct outdate_item *item;

		if (!outdate_is_needed(op, &req->objects.at[i]))
			continue;
		item = mem_alloc(sizeof(*item));
		item->op = op;
		item->path = req->objects.at[i].path;
		item->removes = req->written && !req->objects.at[i].version.len;
		op->running++;
		op->reply.outdated++;
		outdate_step(&item->poll);
	}
	outdate_release(op);
}
