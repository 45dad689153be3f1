/*
 * Walks a tree depth first, and lists directories ahead of the walk.
 *
 * A *scan* runs ahead at each depth.  It reads the listed directories of that
 * depth in the order of the walk, and starts listings of their subdirectories.
 * Each depth has its own window of directories that the walk has not entered
 * yet, so the listings in flight do not depend on the shape of the tree.
 *
 * A directory that a group covers waits for it, and takes less of the window.
 * If the group ends without it, the directory is queued for another listing.
 *
 * The scans are only an optimization.  The walk lists a directory itself if
 * they have missed it, and discards those that it has not met.
 */
#include "master/metadata/tree_walk.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/tree/restored.h"
#include "master/metadata/mount_origin.h"

enum {
	OWN_LISTINGS = 16, /* that each walk may have in flight */
	/* Of all walks together.  A storage initially allows 64 requests. */
	DISTANT_LISTINGS = 48,

	WINDOW = 4,        /* times the limit on listings, at each depth */
	SCAN_DEPTHS = 16,  /* above and below the walk */
	SCAN_NAMES = 4096, /* scanned at a time while the walk waits */
	SCAN_SPEED = 16,   /* names scanned for each that is walked */

	MIN_WEIGHT =
		8,     /* of a directory in a window; a page has LISTING_PAGE */
	MAX_WAITS = 6, /* for groups, before a directory is listed directly */

	LONGEST_PATH = 65536, /* in an error message */
};

SCHEMA_STRUCT_DEFINE(tree_walk_place, TREE_WALK_PLACE)
SCHEMA_ARRAY_DEFINE(tree_walk_place)

/* A position in a directory. */
struct walk_cursor {
	uint64_t after; /* the last child */
	uint64_t count;
};

/* A directory that the walk is in, or is expected to enter. */
struct walk_dir {
	struct tree_walk *w;
	uint64_t id;
	uint32_t mount;
	size_t depth;
	struct walk_cursor walked, scanned;
	/* Of the last child that was walked.  Its id would move the walk when
	 * it is renamed, and end the walk if it was removed long ago. */
	char *last_name;
	size_t last_len;
	bool resumed;  /* It may have been forgotten under another leader. */
	bool revisits; /* The last child is returned again. */
	struct list ahead; /* its subdirectories that are not entered yet */
	struct list ahead_link; /* in `ahead` of its parent */
	struct list scan_link;  /* in `unscanned` of its level */
	struct list queue_link; /* in `queued` of its level */
	unsigned weight;        /* in the window of its level */
	unsigned waits;

	enum { DIR_UNLISTED, DIR_QUEUED, DIR_LISTING, DIR_LISTED } state;
	bool discarded; /* It is freed when its listing ends. */
	struct loader_wait wait;
	struct err *err; /* NULL unless the listing has failed */
};

/* One depth of the tree. */
struct tree_walk_level {
	struct walk_dir *entered; /* if the walk is at least this deep */
	struct list unscanned;    /* in the order of the walk */
	struct list queued;
	size_t weight;
};

struct walk_group {
	struct group_request req;
	struct tree_walk *w;
};

static struct namespace *tree(const struct tree_walk *w)
{
	return journal_namespace(w->loader->o.journal);
}

static struct tree_walk_level *level_at(struct tree_walk *w, size_t depth)
{
	while (w->n_levels <= depth) {
		w->levels = mem_resize(w->levels, w->n_levels + 1,
				       sizeof(struct tree_walk_level *));
		w->levels[w->n_levels] = mem_alloc(sizeof(**w->levels));
		list_init(&w->levels[w->n_levels]->queued);
		list_init(&w->levels[w->n_levels++]->unscanned);
	}
	return w->levels[depth];
}

/* ---- directories ---- */

static struct walk_dir *walk_dir_new(struct tree_walk *w, uint64_t id,
				     size_t depth)
{
	struct walk_dir *d = mem_alloc(sizeof(*d));

	d->w = w;
	d->id = id;
	d->depth = depth;
	d->wait.job = w->job;
	list_init(&d->ahead);
	list_init(&d->ahead_link);
	list_init(&d->scan_link);
	list_init(&d->queue_link);
	return d;
}

static void walk_dir_free(struct walk_dir *d)
{
	free(d->last_name);
	free(d->err);
	free(d);
}

static void set_weight(struct walk_dir *d, unsigned weight)
{
	struct tree_walk_level *level = d->w->levels[d->depth];

	level->weight -= d->weight;
	d->weight = list_empty(&d->ahead_link) ? 0 : weight;
	level->weight += d->weight;
}

/* Takes the directory out of the window of its depth. */
static void leave_window(struct walk_dir *d)
{
	list_remove(&d->ahead_link);
	map_remove(&d->w->expected, d->id);
	set_weight(d, 0);
}

/* Discards a directory that is in no window, and all that is ahead below it. */
static void walk_dir_discard(struct walk_dir *top)
{
	struct list rest, *link;
	struct walk_dir *d;

	list_init(&rest);
	for (link = &top->ahead_link; link; link = list_pop_front(&rest)) {
		d = list_entry(link, struct walk_dir, ahead_link);
		while ((link = list_pop_front(&d->ahead))) {
			leave_window(
				list_entry(link, struct walk_dir, ahead_link));
			list_push_back(&rest, link);
		}
		list_remove(&d->scan_link);
		list_remove(&d->queue_link);
		d->discarded = true;
		if (d->state != DIR_LISTING)
			walk_dir_free(d);
	}
}

/* In an outage, the listing of a backup serves a walk that is no refresh. */
static bool backup_answers(const struct walk_dir *d, int code)
{
	struct inode_view v;

	return outage_is_error(code) && !d->w->refresh &&
	       restored_has(tree(d->w), d->id) &&
	       !namespace_get(tree(d->w), d->id, &v) && v.complete_ms;
}

static void on_listed(struct loader_wait *wait, int code, const struct err *err)
{
	struct walk_dir *d = container_of(wait, struct walk_dir, wait);
	struct tree_walk *w = d->w;

	d->state = DIR_LISTED;
	if (code && backup_answers(d, code)) {
		freshness_note_outage(w->loader, d->mount, err->msg);
	} else if (code) {
		d->err = mem_copy(err, sizeof(*err));
		d->err->code = code;
		list_remove(&d->scan_link);
	}
	loader_found_add(&w->found, &wait->found);
	if (d->discarded)
		walk_dir_free(d);
	w->listing--;
	w->go_on(w);
}

static bool refreshes(const struct tree_walk *w, uint32_t mount)
{
	struct mount_origin origin;

	return w->refresh &&
	       !(w->spares_snapshots &&
		 mounts_origin(tree(w), mount, &origin) && origin.snapshot);
}

static bool must_list(const struct tree_walk *w, const struct inode_view *v)
{
	if (w->known_of)
		return v->mount == w->known_of && v->complete_ms;
	return v->mount && (!v->complete_ms || refreshes(w, v->mount) ||
			    freshness_listing_is_unchecked(w->loader, v));
}

static bool may_enter(struct tree_walk *w, const struct inode_view *v)
{
	return w->recursive && S_ISDIR(v->mode) &&
	       (!w->known_of || v->mount == w->known_of) &&
	       (!w->may_enter || w->may_enter(w, v));
}

/* ---- groups ---- */

static struct tree_walk *walk_of(struct group_request *r)
{
	return container_of(r, struct walk_group, req)->w;
}

static bool group_wants(struct group_request *r, const struct inode_view *v)
{
	struct tree_walk *w = walk_of(r);
	const struct walk_dir *d = map_get(&w->expected, v->id);

	return must_list(w, v) && !map_get(&w->refreshed, v->id) &&
	       (d ? d->state != DIR_LISTED : may_enter(w, v));
}

static void on_delivered(struct group_request *r, uint64_t dir)
{
	struct tree_walk *w = walk_of(r);

	if (w->refresh)
		map_put(&w->refreshed, dir, w);
}

/* The directory that started the group waits for it, and resumes the walk. */
static void on_group_done(struct group_request *r,
			  const struct loader_found *found)
{
	struct tree_walk *w = walk_of(r);

	assert(w->waiting);
	loader_found_add(&w->found, found);
	w->listing--;
	free(container_of(r, struct walk_group, req));
}

static bool start_group(struct tree_walk *w, const struct inode_view *v)
{
	struct walk_group *g = mem_alloc(sizeof(*g));

	g->w = w;
	g->req = (struct group_request){ .aim = GROUP_PAGES_JOB,
					 .siblings = SIBLINGS_LATER,
					 .bulk = true,
					 .wants = group_wants,
					 .delivered = on_delivered,
					 .done = on_group_done };
	if (!list_groups_start(w->loader, &g->req, v)) {
		free(g);
		return false;
	}
	w->listing++;
	return true;
}

/* Returns true, and ends the directory's listing, if a group has made it. */
static bool take_delivery(struct walk_dir *d)
{
	struct tree_walk *w = d->w;
	struct inode_view v;

	if ((w->refresh && !map_remove(&w->refreshed, d->id)) ||
	    w->loader->stopped || namespace_get(tree(w), d->id, &v) ||
	    !v.complete_ms || restored_has(tree(w), d->id) ||
	    last_use_has(&w->loader->use, d->id, USE_FORGETTING))
		return false;
	d->state = DIR_LISTED;
	return true;
}

static void on_waited(struct loader_wait *wait, int, const struct err *)
{
	struct walk_dir *d = container_of(wait, struct walk_dir, wait);
	struct tree_walk *w = d->w;

	if (d->discarded) {
		walk_dir_free(d);
	} else if (!take_delivery(d)) {
		d->state = DIR_QUEUED;
		set_weight(d, 0);
		list_push_back(&w->levels[d->depth]->queued, &d->queue_link);
	}
	w->waiting--;
	w->go_on(w);
}

/* The root is listed directly, because its siblings are outside the walk. */
static bool await_group(struct walk_dir *d)
{
	struct tree_walk *w = d->w;
	struct loader *l = w->loader;
	struct inode_view v;
	unsigned cost;

	if (!d->depth || d->waits == MAX_WAITS ||
	    namespace_get(tree(w), d->id, &v))
		return false;
	d->wait.done = on_waited;
	if (!list_groups_await(l, &v, &d->wait) &&
	    !(start_group(w, &v) && list_groups_await(l, &v, &d->wait)))
		return false;
	d->waits++;
	w->waiting++;
	cost = listing_policy_child_cost(&l->policy, v.parent);
	if (cost)
		set_weight(d, cost > MIN_WEIGHT ? cost : MIN_WEIGHT);
	return true;
}

static void begin_listing(struct walk_dir *d)
{
	struct tree_walk *w = d->w;

	list_remove(&d->queue_link);
	set_weight(d, LISTING_PAGE);
	d->state = DIR_LISTING;
	if (take_delivery(d) || await_group(d))
		return;
	w->listing++;
	loader_list_bulk(w->loader, d->id,
			 refreshes(w, d->mount) && !w->known_of, &d->wait,
			 on_listed);
}

/* ---- listing ahead ---- */

/* The listings that all walks together should have in flight to a storage. */
static unsigned width_of(const struct storage_bulk *b)
{
	return b->distant ? DISTANT_LISTINGS : OWN_LISTINGS;
}

static const struct storage_bulk *bulk_of(const struct walk_dir *d)
{
	static const struct storage_bulk unmounted;
	const struct storage_bulk *b =
		mounts_bulk(d->w->loader->o.mounts, tree(d->w), d->mount);

	return b ? b : &unmounted;
}

static bool may_list_ahead(const struct tree_walk *w,
			   const struct tree_walk_level *level,
			   const struct storage_bulk *b)
{
	if (level->weight >= (size_t)WINDOW * LISTING_PAGE * width_of(b) ||
	    (w->window && level->weight >= w->window) ||
	    (w->ahead && w->listing >= w->ahead) ||
	    (b->limit && b->running >= b->limit))
		return false;
	return w->listing < OWN_LISTINGS || b->running < width_of(b);
}

static void expect_dir(struct walk_dir *parent, const struct inode_view *v)
{
	struct tree_walk *w = parent->w;
	struct walk_dir *d = walk_dir_new(w, v->id, parent->depth + 1);
	struct tree_walk_level *level = level_at(w, d->depth);

	d->mount = v->mount;
	map_put(&w->expected, d->id, d);
	list_push_back(&parent->ahead, &d->ahead_link);
	list_push_back(&level->unscanned, &d->scan_link);
	set_weight(d, LISTING_PAGE);
	if (must_list(w, v))
		begin_listing(d);
}

/* Scans up to *names children.  Returns true if it has reached the end. */
static bool scan_dir(struct walk_dir *d, unsigned *names)
{
	struct tree_walk *w = d->w;
	const struct tree_walk_level *below = level_at(w, d->depth + 1);
	const struct storage_bulk *b = bulk_of(d);
	struct inode_view v;

	if (d->scanned.count < d->walked.count)
		d->scanned = d->walked;
	for (; *names && list_empty(&below->queued) &&
	       may_list_ahead(w, below, b);
	     --*names) {
		if (namespace_next(tree(w), d->id, d->scanned.after, &v))
			return true;
		d->scanned.after = v.id;
		d->scanned.count++;
		if (may_enter(w, &v) && !map_get(&w->expected, v.id))
			expect_dir(d, &v);
	}
	return false;
}

static void list_queued(struct tree_walk_level *level)
{
	struct walk_dir *d;

	while (!list_empty(&level->queued)) {
		d = list_entry(level->queued.next, struct walk_dir, queue_link);
		if (!may_list_ahead(d->w, level, bulk_of(d)))
			return;
		begin_listing(d);
	}
}

/* Shallow directories come first, because the deeper ones depend on them. */
static void scan_ahead(struct tree_walk *w, unsigned names)
{
	size_t depth = w->depth > SCAN_DEPTHS ? w->depth - SCAN_DEPTHS : 0;
	struct list *unscanned;
	struct walk_dir *d;

	for (; w->recursive && depth < w->n_levels &&
	       depth < w->depth + SCAN_DEPTHS;
	     depth++) {
		list_queued(level_at(w, depth));
		unscanned = &w->levels[depth]->unscanned;
		while (!list_empty(unscanned)) {
			d = list_entry(unscanned->next, struct walk_dir,
				       scan_link);
			if (d->state == DIR_QUEUED || d->state == DIR_LISTING ||
			    !scan_dir(d, &names))
				break;
			list_remove(&d->scan_link);
		}
	}
}

/* ---- the walk ---- */

static void enter_dir(struct tree_walk *w, uint64_t id)
{
	struct tree_walk_level *level = level_at(w, w->depth);
	struct walk_dir *d = map_get(&w->expected, id);

	if (d)
		leave_window(d);
	if (d && d->depth != w->depth) { /* It has been renamed. */
		walk_dir_discard(d);
		d = NULL;
	}
	if (!d) {
		d = walk_dir_new(w, id, w->depth);
		list_push_front(&level->unscanned, &d->scan_link);
	}
	level->entered = d;
	w->depth++;
	w->just_entered = true;
}

static void leave_dir(struct tree_walk *w)
{
	walk_dir_discard(w->levels[--w->depth]->entered);
}

/* Lists the directory, unless that was done ahead and it stays known. */
static void list_entered(struct walk_dir *d)
{
	struct inode_view v;

	if (d->state == DIR_LISTING || d->err ||
	    namespace_get(tree(d->w), d->id, &v))
		return;
	d->mount = v.mount;
	if (last_use_has(&d->w->loader->use, d->id, USE_FORGETTING))
		v.complete_ms = 0;
	if (must_list(d->w, &v) && (d->state == DIR_UNLISTED || !v.complete_ms))
		begin_listing(d);
}

/* Keeps the error of the directory's listing, after its path. */
static int keep_error(struct tree_walk *w, const struct walk_dir *d)
{
	char *path = mem_alloc(LONGEST_PATH);

	w->err = *d->err;
	if (namespace_path(tree(w), d->id, path, LONGEST_PATH) > 0)
		err_wrap(&w->err, d->err->code, "%s", path);
	free(path);
	return d->err->code;
}

static int next_child(struct walk_dir *d, struct inode_view *out)
{
	const struct namespace *ns = tree(d->w);
	int rv = 0;

	if (!d->last_name)
		rv = namespace_next(ns, d->id, 0, out);
	else if (!d->revisits ||
		 namespace_child(ns, d->id, d->last_name, d->last_len, out))
		rv = namespace_next_name(ns, d->id, d->last_name, d->last_len,
					 out);
	d->revisits = false;
	if (rv)
		return rv;
	if (out->name.len > d->last_len)
		d->last_name = mem_resize(d->last_name, out->name.len, 1);
	memcpy(d->last_name, out->name.ptr, out->name.len);
	d->last_len = out->name.len;
	d->walked.after = out->id;
	d->walked.count++;
	return 0;
}

void tree_walk_start(struct tree_walk *w, uint64_t root)
{
	w->levels = NULL;
	w->n_levels = w->depth = 0;
	w->listing = w->waiting = 0;
	w->found = (struct loader_found){ 0 };
	map_init(&w->expected);
	map_init(&w->refreshed);
	enter_dir(w, root);
}

struct tree_walk_place tree_walk_place(const struct tree_walk *w, size_t depth)
{
	const struct walk_dir *d = w->levels[depth]->entered;

	assert(depth < w->depth);
	return (struct tree_walk_place){ d->id,
					 { d->last_name, d->last_len },
					 d->revisits };
}

static bool is_refreshed(const struct walk_dir *d)
{
	return d->state == DIR_LISTED && !d->err && !d->last_name;
}

size_t tree_walk_refreshed(const struct tree_walk *w, uint64_t *dirs,
			   size_t most)
{
	const struct map_slot *slot;
	size_t n = 0, at = 0;

	if (!w->refresh || !w->depth || !most)
		return 0;
	if (is_refreshed(w->levels[w->depth - 1]->entered))
		dirs[n++] = w->levels[w->depth - 1]->entered->id;
	while (n < most && (slot = map_next(&w->expected, &at)))
		if (is_refreshed(slot->value))
			dirs[n++] = slot->key;
	for (at = 0; n < most && (slot = map_next(&w->refreshed, &at));)
		dirs[n++] = slot->key;
	return n;
}

/* Moves the walk, and the scan, of the directory to a place. */
static void resume_dir(struct walk_dir *d, const struct tree_walk_place *p)
{
	const schema_bytes last = p->last;
	const struct namespace *ns = tree(d->w);
	struct inode_view v;

	d->resumed = true;
	d->revisits = p->revisits;
	if (!namespace_get(ns, d->id, &v))
		d->mount = v.mount;
	else if (d->depth) /* It may be back with another id. */
		d->w->levels[d->depth - 1]->entered->revisits = true;
	if (!last.len)
		return;
	d->state = DIR_LISTED;
	d->last_name = mem_copy(last.ptr, last.len);
	d->last_len = last.len;
	if (!namespace_child(ns, d->id, last.ptr, last.len, &v) ||
	    !namespace_next_name(ns, d->id, last.ptr, last.len, &v))
		d->walked = (struct walk_cursor){ v.id, 1 };
	else
		list_remove(&d->scan_link);
}

void tree_walk_resume(struct tree_walk *w, const struct tree_walk_place *places,
		      size_t depth, schema_u64_array refreshed)
{
	assert(depth);
	tree_walk_start(w, places[0].dir);
	for (size_t i = 0; i < depth; i++) {
		if (i)
			enter_dir(w, places[i].dir);
		resume_dir(w->levels[i]->entered, &places[i]);
	}
	for (size_t i = 0; i < refreshed.n; i++)
		map_put(&w->refreshed, refreshed.at[i], w);
}

int tree_walk_next(struct tree_walk *w, struct inode_view *out)
{
	struct walk_dir *d;
	int rv;

	while (w->depth) {
		d = w->levels[w->depth - 1]->entered;
		if (d->state == DIR_QUEUED)
			begin_listing(d);
		else if (w->just_entered || d->resumed)
			list_entered(d);
		w->just_entered = d->resumed = false;
		scan_ahead(w,
			   d->state == DIR_LISTING ? SCAN_NAMES : SCAN_SPEED);
		if (d->state == DIR_LISTING)
			return -EAGAIN;
		if (d->err) { /* Its known entries are old or incomplete. */
			rv = keep_error(w, d);
			free(d->err);
			d->err = NULL;
			if (!w->uses_known)
				leave_dir(w);
			return rv;
		}
		if (next_child(d, out)) {
			leave_dir(w);
			continue;
		}
		if (may_enter(w, out))
			enter_dir(w, out->id);
		return 1;
	}
	return tree_walk_busy(w) ? -EAGAIN : 0;
}

const char *tree_walk_error(const struct tree_walk *w)
{
	return w->err.msg;
}

bool tree_walk_knows_all(const struct tree_walk *w)
{
	struct inode_view v;

	assert(w->uses_known && w->depth);
	return !namespace_get(tree(w), w->levels[w->depth - 1]->entered->id,
			      &v) &&
	       v.complete_ms;
}

bool tree_walk_busy(const struct tree_walk *w)
{
	return w->listing || w->waiting;
}

void tree_walk_close(struct tree_walk *w)
{
	assert(!tree_walk_busy(w));
	while (w->depth)
		leave_dir(w);
	while (w->n_levels)
		free(w->levels[--w->n_levels]);
	free(w->levels);
	w->levels = NULL;
	map_close(&w->expected);
	map_close(&w->refreshed);
}
