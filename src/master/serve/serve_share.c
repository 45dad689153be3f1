/*
 * Serves the calls of shares (wire/shared_names.h).
 *
 * Only a complete directory with a settled time is shared.  In a cluster with
 * many mountpoints, any other is listed first.  The worker is answered within
 * WAIT_MS, and is told to ask again only while listings make progress.  After a
 * refusal, clients use `lookup` and `list`, which report the storage's errors.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/tree/restored.h"
#include "core/namespace/tree/splits.h"
#include "master/leases/shared_dirs.h"
#include "master/metadata/listing.h"
#include "master/metadata/mount_origin.h"
#include "master/metadata/own_options.h"
#include "master/metadata/settle_time.h"
#include "master/serve/serve.h"
#include "master/serve/serve_page.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"
#include "wire/name_order.h"

#define WAIT_MS timeout_scaled(2000)

enum {
	UNSPLIT_PAGES = 3,
	/* Limits the listing that a lookup starts, for each mountpoint. */
	LISTED_PAGES = 4,
	AWAITED_PAGES = 64, /* Lookups do not wait for a longer listing. */
};

static struct namespace *tree(const struct term *t)
{
	return journal_namespace(t->o.journal);
}

void serve_join_share(void *role, struct rpc_call *call, const void *request)
{
	const struct join_share_reply reply =
		shares_join(&((struct term *)role)->sessions, request);

	rpc_reply(call, &reply);
}

/* ---- a page ---- */

static void reply_result(struct rpc_call *call, enum share_result result)
{
	rpc_reply(call, &(struct share_page_reply){ .result = result });
}

static struct attr shared_attr(const struct term *t, struct inode_view v)
{
	char version[VERSION_MAX];
	struct attr a;

	v.version.bytes = (const unsigned char *)""; /* saves unpacking it */
	a = attr_of(t, &v, version);
	a.version = (schema_bytes){ 0 };
	return a;
}

/* Any kernel may get the id of the directory. */
static void note_visit(struct term *t, uint64_t dir)
{
	last_use_unset(&t->loader.use, dir, USE_RELEASED);
	last_use_set(&t->loader.use, dir, USE_BY_ID);
}

/* The root of another mount belongs to another share.  A transient directory
 * counts as visited only when its own page is fetched. */
static struct dirent share_entry(struct term *t, struct share *sh,
				 const struct inode_view *v)
{
	struct dirent e = dirent_of(v, shared_attr(t, *v));

	if (v->is_mount_point ||
	    (S_ISDIR(v->mode) && page_dirs_are_transient(t) &&
	     !last_use_has(&t->loader.use, v->id, USE_BY_ID)))
		e.attr.flags |= ATTR_TIME_PENDING;
	if (S_ISDIR(v->mode) && !(e.attr.flags & ATTR_TIME_PENDING)) {
		share_mark(sh, v->id, SHARED_ATTRS);
		note_visit(t, v->id);
	}
	return e;
}

/* For how long loader_absent() still trusts the directory's listing.  A
 * snapshot never gets new names. */
static uint64_t missing_ms(const struct term *t, const struct inode_view *dir)
{
	struct mount_origin origin;

	if (mounts_origin(tree(t), dir->mount, &origin) && origin.snapshot)
		return UINT64_MAX;
	if (persist_ops_hide_dir(tree(t), dir->id))
		return 0;
	return loader_listing_left_ms(&t->loader, dir);
}

static void reply_page(struct term *t, struct rpc_call *call,
		       const struct share_page_request *req, struct share *sh,
		       const struct inode_view *dir)
{
	struct dirent entries[SHARE_PAGE];
	schema_bytes splits[SHARE_PARTS], until = req->until;
	struct share_page_reply r = {
		.result = SHARE_READY,
		.mount = sh->mount,
		.share = sh->id,
		.position = sessions_position(&t->sessions),
		.attr = shared_attr(t, *dir),
		.parent = dir->parent,
		.names = namespace_count_children(tree(t), dir->id),
		.entries.at = entries,
		.splits.at = splits,
		.missing_ms = missing_ms(t, dir),
	};
	const size_t pages = r.names / SHARE_PAGE;
	struct inode_view v;
	bool ends = false;
	size_t bytes = 0;
	int rv;

	if (!req->after.len && pages > UNSPLIT_PAGES)
		r.splits.n = namespace_splits(
			tree(t), dir->id,
			pages < SHARE_PARTS ? pages : SHARE_PARTS, splits);
	if (r.splits.n)
		until = splits[0];
	for (rv = page_first(tree(t), dir->id, 0, req->after, &v); !rv && !ends;
	     rv = namespace_next(tree(t), dir->id, v.id, &v)) {
		entries[r.entries.n] = share_entry(t, sh, &v);
		bytes += dirent_bytes(&entries[r.entries.n++]);
		ends = r.entries.n == SHARE_PAGE || bytes > REPLY_BYTES ||
		       (until.len && name_order(v.name, until) >= 0);
	}
	assert(!rv || rv == -ENOENT);
	r.more = !rv;
	share_add_page(&t->sessions, sh, dir->id);
	note_visit(t, dir->id);
	metric_add(METRIC_entries_by_leader, r.entries.n);
	rpc_reply(call, &r);
}

/* ---- listing the storage ---- */

struct share_load {
	struct term *term;
	struct rpc_call *call; /* NULL once it is answered */
	const struct share_page_request *req;
	uint64_t dir, began_ms;
	uint32_t mount;
	unsigned pages; /* that the listing had at the start */
	struct loader_wait wait;
	struct timer limit;
};

static bool is_ready(const struct inode_view *dir)
{
	return dir->complete_ms && !(dir->flags & ATTR_TIME_PENDING);
}

static void share_load_on_limit(struct timer *timer)
{
	struct share_load *op = container_of(timer, struct share_load, limit);
	const struct share *sh =
		shares_find_or_add(&op->term->sessions, op->mount);
	const unsigned pages = listing_pages(&op->term->loader, op->dir);
	const bool advances =
		pages != op->pages || (sh && sh->listed_ms >= op->began_ms);

	reply_result(op->call, advances ? SHARE_LOADING : SHARE_NOT_NOW);
	op->call = NULL;
}

static void share_load_end(void *owner, int code)
{
	struct share_load *op = owner;
	struct term *t = op->term;
	struct share *sh =
		t->loader.stopped ? NULL
				  : shares_find_or_add(&t->sessions, op->mount);
	struct inode_view dir;
	const bool ready = sh && !code &&
			   !namespace_get(tree(t), op->dir, &dir) &&
			   is_ready(&dir);

	loop_timer_stop(&op->limit);
	if (ready)
		sh->listed_ms = loop_now_ms(t->o.loop);
	else if (sh)
		share_mark(sh, op->dir, SHARE_GAVE_UP);
	if (op->call && ready)
		serve_share_page(t, op->call, op->req);
	else if (op->call)
		reply_result(op->call, SHARE_NOT_NOW);
	free(op);
}

static void share_load_on_listed(struct loader_wait *w, int code,
				 const struct err *)
{
	struct share_load *op = container_of(w, struct share_load, wait);

	if (code)
		share_load_end(op, code);
	else
		settle_time(&op->term->loader, op->dir, share_load_end, op);
}

/* A group leaves out the directories that are too large for it. */
static void share_load_after_group(struct loader_wait *w, int,
				   const struct err *)
{
	struct share_load *op = container_of(w, struct share_load, wait);
	struct term *t = op->term;
	struct inode_view dir;

	w->done = share_load_on_listed;
	if (t->loader.stopped || namespace_get(tree(t), op->dir, &dir) ||
	    dir.complete_ms)
		share_load_on_listed(w, 0, NULL);
	else
		listing_await_pages(&t->loader, op->dir,
				    LISTED_PAGES * t->sessions.n_sharers, w);
}

static void share_load_start(struct term *t, struct rpc_call *call,
			     const struct share_page_request *req,
			     const struct inode_view *dir)
{
	struct share_load *op = mem_alloc(sizeof(*op));
	struct loader *l = &t->loader;

	*op = (struct share_load){
		.term = t,
		.call = call,
		.req = req,
		.dir = dir->id,
		.began_ms = loop_now_ms(t->o.loop),
		.mount = dir->mount,
		.pages = listing_pages(l, dir->id),
		.wait.done = share_load_after_group,
	};
	list_init(&op->limit.link);
	loop_timer_start(t->o.loop, &op->limit, WAIT_MS, share_load_on_limit);
	if (dir->complete_ms)
		share_load_on_listed(&op->wait, 0, NULL);
	else if (req->whole)
		loader_list(l, dir->id, false, &op->wait, share_load_on_listed);
	else if (!list_groups_cover(l, dir->id) ||
		 !list_groups_await(l, dir, &op->wait))
		share_load_after_group(&op->wait, 0, NULL);
}

static bool may_load(struct term *t, const struct share_page_request *req,
		     const struct share *sh)
{
	struct loader *l = &t->loader;

	return t->sessions.n_sharers >= SHARE_CROWD &&
	       !share_has(sh, req->dir, SHARE_GAVE_UP) &&
	       !outage_is_active(l, sh->mount) &&
	       !persist_ops_hide_dir(tree(t), req->dir) &&
	       (req->whole || (!memory_limit_is_forgetting(&l->memory) &&
			       listing_pages(l, req->dir) < AWAITED_PAGES));
}

void serve_share_page(void *role, struct rpc_call *call, const void *request)
{
	const struct share_page_request *req = request;
	const struct deferred_call again = { serve_share_page, role, call,
					     req };
	struct term *t = role;
	struct inode_view dir;
	struct share *sh;
	bool ready;

	if (namespace_get(tree(t), req->dir, &dir) || !S_ISDIR(dir.mode) ||
	    !dir.mount || (dir.flags & ATTR_WRITABLE) ||
	    freshness_interval(&t->loader, dir.mount) != SYNC_NEVER) {
		reply_result(call, SHARE_NEVER);
		return;
	}
	if (forgetter_defers(&t->forgetter, dir.id, again))
		return;
	sh = shares_find_or_add(&t->sessions, dir.mount);
	ready = is_ready(&dir);
	if (!sh || restored_has(tree(t), dir.id) ||
	    !(ready || may_load(t, req, sh)) ||
	    freshness_listing_is_stale(&t->loader, &dir) ||
	    syncer_use(&t->syncer, dir.id, NULL)) {
		reply_result(call, SHARE_NOT_NOW);
		return;
	}
	if (!req->after.len && (req->whole || may_load(t, req, sh)))
		speculation_note_use(&t->loader, dir.id, USED_BY_LISTING);
	else
		speculation_note_hit(&t->loader, dir.id);
	if (ready)
		reply_page(t, call, req, sh, &dir);
	else
		share_load_start(t, call, req, &dir);
}
