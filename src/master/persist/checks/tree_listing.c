/*
 * Lists a recursively removed tree that was not known in full, and journals the
 * versions for its inventory (core/namespace/conditions/seen_trees.h).
 *
 * The listing begins at the call, whenever the removal itself will run.  It has
 * to wait only for earlier moves that bring directories into the tree.  A page
 * may still come late: because of such a move, a huge tree, an outage or a new
 * leader.  Then only its objects that are older than the call count.  A wrong
 * clock can therefore keep an object, but never adds one.
 *
 * A failed listing fails an attempt of the removal, and then begins again.
 *
 * A moved directory is listed in the same way, if it is in an object store.  A
 * move never waits for that.  Its listing is given up if it fails or is late,
 * and the move then takes everything along.
 *
 * Known races: a tree that was never listed takes along an object that another
 * program writes before the listing reaches it.  A removal also takes later
 * empty directories and their markers, and a native rename takes all objects
 * that were added to its source.  In an object store, a move does so only with
 * `s3.metadata`, or if its listing fails or takes over 2 s.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "core/namespace/conditions/seen_trees.h"
#include "core/namespace/persist/width.h"
#include "master/persist/checks/op_checks.h"
#include "master/persist/checks/trees.h"

enum {
	LISTS = 32, /* directories of one tree that are listed at a time */
	LATE_MS = 2000,
	POLL_MS = 20,
	POLLS = 256, /* waiting listings that one loop iteration examines */
};

struct tree_listing {
	struct list link; /* in persister.waiting_listings, if it waits */
	struct persister *p;
	uint64_t op, call_ms;
	bool moves;
	struct storage *storage;
	size_t top_len;
	struct list dirs; /* a stack of those that are still to be listed */
	unsigned running, width;
	struct err err;
	struct journal_req last;
};

struct listed_dir {
	struct list link;
	struct tree_listing *tree;
	char *path;
	struct storage_req req;
	struct journal_req journal;
};

static void listing_advance(struct tree_listing *t);

static void dir_push(struct tree_listing *t, char *path)
{
	struct listed_dir *d = mem_alloc(sizeof(*d));

	d->tree = t;
	d->path = path;
	list_push_front(&t->dirs, &d->link);
}

static void listing_free(struct tree_listing *t)
{
	struct scheduled_op *s = map_get(&t->p->ops, t->op);

	if (s) {
		op_checks(s)->is_listing = false;
		op_checks(s)->listing_error = t->err;
	}
	FOR_EACH (struct listed_dir, d, &t->dirs, link) {
		free(d->path);
		free(d);
	}
	if (t->storage)
		storage_put(t->storage);
	list_remove(&t->link);
	t->p->tree_tasks--;
	free(t);
}

static bool listing_is_late(const struct tree_listing *t)
{
	return persister_wall_ms(t->p) > t->call_ms + LATE_MS;
}

/* An attempt of the move changes what the listing would show. */
static bool listing_is_wanted(const struct tree_listing *t)
{
	const struct scheduled_op *s = map_get(&t->p->ops, t->op);

	if (t->moves &&
	    (!s || op_effect(s) >= EFFECT_TRIED || listing_is_late(t)))
		return false;
	return !t->p->stopped && !t->err.code &&
	       seen_tree_get(persister_tree(t->p), t->op).state ==
		       INVENTORY_UNLISTED;
}

/* ---- one directory ---- */

static void dir_end(struct listed_dir *d)
{
	struct tree_listing *t = d->tree;

	storage_req_close(&d->req);
	free(d->path);
	free(d);
	t->running--;
	storage_bulk(t->storage)->inventories--;
	listing_advance(t);
}

static void dir_on_journalled(struct journal_req *req,
			      const struct namespace_result *res)
{
	struct listed_dir *d = container_of(req, struct listed_dir, journal);

	if (res->code)
		err_set(&d->tree->err, -EAGAIN,
			"cannot journal the listing of %s: %s", d->path,
			err_text(res->code));
	if (d->req.more && listing_is_wanted(d->tree))
		storage_list_more(&d->req);
	else
		dir_end(d);
}

static void dir_journal_page(struct listed_dir *d)
{
	struct tree_listing *t = d->tree;
	const struct storage_page *page = &d->req.page;
	const bool is_late = listing_is_late(t);
	schema_bytes *files = mem_array(2 * page->n + 1, sizeof(*files));
	schema_bytes *versions = files + page->n;
	struct journal_record record = { .type = JOURNAL_listed };
	size_t n = 0;

	for (const struct found *f = page->at; f < page->at + page->n; f++) {
		if (S_ISDIR(f->mode)) {
			dir_push(t, mem_printf("%s/%.*s", d->path,
					       (int)f->name.len,
					       (const char *)f->name.ptr));
		} else if (!is_late || f->mtime_ns / TIME_NS_MS <= t->call_ms) {
			files[n] = f->name;
			versions[n++] = f->version;
		}
	}
	record.listed = (struct listed_record){
		.step = t->op,
		.dir = { d->path + t->top_len, strlen(d->path) - t->top_len },
		.files = { files, n },
		.versions = { versions, n },
	};
	journal_submit(t->p->o.journal, &record, &d->journal,
		       dir_on_journalled);
	free(files);
	storage_page_free(&d->req.page);
}

static void dir_on_page(struct storage_req *req)
{
	struct listed_dir *d = container_of(req, struct listed_dir, req);

	if (req->code && req->code != -ENOENT && req->code != -ENOTDIR)
		d->tree->err = req->err;
	if (req->code || !listing_is_wanted(d->tree))
		dir_end(d);
	else
		dir_journal_page(d);
}

/* ---- one tree ---- */

static void listing_on_last(struct journal_req *req,
			    const struct namespace_result *)
{
	listing_free(container_of(req, struct tree_listing, last));
}

/* With acached.background-requests, a storage's trees share one width. */
static bool listing_has_room(const struct tree_listing *t)
{
	const struct storage_bulk *b = storage_bulk(t->storage);

	return (b->limit ? b->inventories : t->running) < t->width;
}

static void listing_advance(struct tree_listing *t)
{
	struct journal_record record = {
		.type = JOURNAL_listed,
		.listed = { .step = t->op, .last = true },
	};
	struct listed_dir *d;
	struct list *link;

	while (listing_is_wanted(t) && listing_has_room(t) &&
	       (link = list_pop_front(&t->dirs))) {
		d = list_entry(link, struct listed_dir, link);
		t->running++;
		storage_bulk(t->storage)->inventories++;
		storage_list_target(t->storage, &d->req, d->path, dir_on_page);
	}
	if (t->running)
		return;
	if (!listing_is_wanted(t)) {
		listing_free(t);
	} else if (list_empty(&t->dirs)) {
		journal_submit(t->p->o.journal, &record, &t->last,
			       listing_on_last);
	} else {
		list_push_back(&t->p->waiting_listings, &t->link);
		persister_wake_at(t->p, persister_now_ms(t->p) + POLL_MS);
	}
}

struct arrival_search {
	schema_bytes path;
	bool moves, found;
};

static bool find_arrival(void *owner, struct order_entry *e)
{
	struct arrival_search *search = owner;
	const struct scheduled_op *op = op_of_order(e);
	struct persist_op_view v;

	if (search->moves) /* Its new names are not reported. */
		search->found |= op->kind == PERSIST_OP_SET_ASIDE;
	else
		search->found |= op->kind == PERSIST_OP_MOVE &&
				 S_ISDIR(op->mode) && op_view(op, &v) &&
				 (is_at_or_below(v.to, search->path) ||
				  is_at_or_below(search->path, v.to));
	return !search->found;
}

/* Returns false if the listing must still wait.  Otherwise `t` may be freed. */
static bool listing_start(struct tree_listing *t)
{
	const struct namespace *ns = persister_tree(t->p);
	const struct inventory_view inv = seen_tree_get(ns, t->op);
	const struct scheduled_op *s = map_get(&t->p->ops, t->op);
	struct arrival_search search = { 0 };
	struct persist_op_view v;

	if (t->storage) { /* It has waited for room. */
		if (listing_is_wanted(t) && !listing_has_room(t))
			return false;
		listing_advance(t);
		return true;
	}
	if (inv.state == INVENTORY_RECLAIMING)
		return false;
	t->call_ms = inv.time_ms;
	if (!s || !listing_is_wanted(t) || !op_view(s, &v)) {
		listing_free(t);
		return true;
	}
	search.path = v.path;
	search.moves = t->moves;
	order_walk(&s->order, ORDER_EARLIER, find_arrival, &search);
	if (search.found)
		return false;
	t->top_len = v.path.len;
	dir_push(t, mem_strn(v.path.ptr, v.path.len));
	if (!mounts_storage(t->p->o.loader->o.mounts, ns, v.mount, &t->storage,
			    &t->err))
		storage_get(t->storage);
	if (t->moves && t->storage && !storage_has_keys(t->storage))
		listing_free(t);
	else
		listing_advance(t);
	return true;
}

void tree_listing_add(struct scheduled_op *s)
{
	struct tree_listing *t;

	if ((s->checks && s->checks->is_listing) ||
	    seen_tree_get(persister_tree(s->p), s->number).state ==
		    INVENTORY_NONE)
		return;
	t = mem_alloc(sizeof(*t));
	t->p = s->p;
	t->op = s->number;
	t->width = MIN(LISTS, persist_width(s->storage->slots.configured));
	t->moves = s->kind == PERSIST_OP_MOVE;
	list_init(&t->dirs);
	list_push_front(&s->p->waiting_listings, &t->link);
	s->p->tree_tasks++;
	op_checks(s)->is_listing = true;
	persister_wake(s->p);
}

int tree_listing_check(struct scheduled_op *s, struct err *err)
{
	if (s->kind != PERSIST_OP_DELETE_TREE)
		return 0;

	const enum inventory_state state =
		seen_tree_get(persister_tree(s->p), s->number).state;

	if (state == INVENTORY_NONE || state == INVENTORY_READY)
		return 0;
	*err = op_checks(s)->listing_error;
	op_checks(s)->listing_error.code = 0;
	if (err->code)
		return err->code;
	tree_listing_add(s);
	return -EINPROGRESS;
}

void tree_listings_update(struct persister *p)
{
	struct list waiting, *link;

	list_init(&waiting);
	for (unsigned n = 0;
	     n < POLLS && (link = list_pop_front(&p->waiting_listings)); n++)
		if (!listing_start(list_entry(link, struct tree_listing, link)))
			list_push_back(&waiting, link);
	while ((link = list_pop_front(&waiting)))
		list_push_back(&p->waiting_listings, link);
	if (!list_empty(&p->waiting_listings))
		persister_wake_at(p, persister_now_ms(p) + POLL_MS);
}

void tree_listings_stop(struct persister *p)
{
	FOR_EACH (struct tree_listing, t, &p->waiting_listings, link)
		listing_free(t);
}
