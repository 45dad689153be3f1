/* Prefetches directory listings ahead of a program that walks a tree. */

#include "master/metadata/list_ahead.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/persist_ops.h"
#include "master/metadata/listing.h"

enum {
	PAUSE_MS = 500,
	/* A directory is being walked if two of its children and MIN_LISTED
	 * of its descendants were listed, or if names were looked up in
	 * MIN_LOOKED_INTO of its children. */
	MIN_LISTED = 4,
	MIN_LOOKED_INTO = 8,
	CREDIT_EACH = 16,
	MAX_CREDIT = 256,
	MAX_RUNNING = 48, /* a storage initially allows 64 requests */
	PAGES = 2,
	NAMES_PER_SLICE = 2000,
	MAX_DIRS = 16384,
};

/* A directory that was entered or listed ahead, or the parent of one. */
struct walked_dir {
	struct list link; /* in the queue, or in no list */
	uint64_t dir;
	uint64_t after; /* the last child that was considered */
	uint32_t mount;
	struct walked_dir
		*parent; /* NULL until it is entered or listed ahead */
	/* The depth to which the program descends below this directory or its
	 * siblings. */
	unsigned levels;
	unsigned listed_below;
	unsigned children_entered[ENTERED_WAYS];
	bool entered[ENTERED_WAYS];
	enum { NOT_AHEAD, AHEAD_RUNS, AHEAD_ENDED } state;
};

void list_ahead_init(struct list_ahead *a)
{
	*a = (struct list_ahead){ 0 };
	map_init(&a->dirs);
	list_init(&a->queue);
}

void list_ahead_close(struct list_ahead *a)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&a->dirs, &at)))
		free(slot->value);
	map_close(&a->dirs);
}

static struct walked_dir *walked_dir_get(struct loader *l, uint64_t dir,
					 uint32_t mount)
{
	struct walked_dir *d = map_get(&l->ahead.dirs, dir);

	if (!d) {
		d = mem_alloc(sizeof(*d));
		d->dir = dir;
		list_init(&d->link);
		map_put(&l->ahead.dirs, dir, d);
	}
	d->mount = mount;
	return d;
}

static bool is_being_walked(const struct walked_dir *d)
{
	return (d->children_entered[ENTERED_BY_LISTING] >= 2 &&
		d->listed_below >= MIN_LISTED) ||
	       d->children_entered[ENTERED_BY_LOOKUP] >= MIN_LOOKED_INTO ||
	       (d->state == AHEAD_ENDED && d->levels);
}

static void list_child(struct loader *l, struct walked_dir *parent,
		       const struct inode_view *dir)
{
	struct walked_dir *d;

	if (dir->complete_ms || map_get(&l->listings, dir->id) ||
	    persist_ops_hide_dir(journal_namespace(l->o.journal), dir->id))
		return;
	d = walked_dir_get(l, dir->id, dir->mount);
	if (d->state != NOT_AHEAD)
		return;
	d->parent = parent;
	if (d->levels + 1 < parent->levels)
		d->levels = parent->levels - 1;
	d->state = AHEAD_RUNS;
	l->ahead.running++;
	l->ahead.credit--;
	listing_begin(l, dir->id, PAGES);
}

static bool may_begin(const struct loader *l)
{
	return l->ahead.credit && l->ahead.running < MAX_RUNNING && !l->stopped;
}

static void list_queued(struct loader *l)
{
	const struct namespace *ns = journal_namespace(l->o.journal);
	struct list *queue = &l->ahead.queue;
	unsigned names = NAMES_PER_SLICE;
	struct inode_view v;
	struct walked_dir *d;

	for (; names && may_begin(l) && !list_empty(queue); names--) {
		d = list_entry(queue->next, struct walked_dir, link);
		if (namespace_next(ns, d->dir, d->after, &v)) {
			list_remove(&d->link);
			continue;
		}
		d->after = v.id;
		if (S_ISDIR(v.mode) && v.mount == d->mount)
			list_child(l, d, &v);
	}
}

/* Renames can make the remembered parents a cycle, so the walk is bounded. */
static void walked_dir_enter(const struct list_ahead *a, struct walked_dir *d,
			     enum entered_by by)
{
	unsigned levels = 0;

	d->entered[by] = true;
	d->parent->children_entered[by]++;
	while ((d = d->parent) && levels < a->dirs.used) {
		d->listed_below += by == ENTERED_BY_LISTING;
		if (++levels > d->levels)
			d->levels = levels;
	}
}

void list_ahead_entered(struct loader *l, const struct inode_view *dir,
			enum entered_by by)
{
	const uint64_t now_ms = loop_now_ms(l->o.loop);
	struct list_ahead *a = &l->ahead;
	struct walked_dir *d;

	if (!dir->mount || dir->is_mount_point ||
	    !freshness_interval(l, dir->mount))
		return;
	if (a->dirs.used >= MAX_DIRS ||
	    (!a->running && now_ms - a->active_ms > PAUSE_MS)) {
		list_ahead_close(a);
		list_ahead_init(a);
	}
	d = map_get(&a->dirs, dir->id);
	if (d ? d->entered[by] : dir->complete_ms != 0)
		return;
	a->active_ms = now_ms;
	d = walked_dir_get(l, dir->id, dir->mount);
	d->parent = walked_dir_get(l, dir->parent, dir->mount);
	walked_dir_enter(a, d, by);
	if (!is_being_walked(d->parent))
		return;
	/* The siblings of this directory will be needed first. */
	list_remove(&d->parent->link);
	list_push_front(&a->queue, &d->parent->link);
	if (a->credit + CREDIT_EACH <= MAX_CREDIT)
		a->credit += CREDIT_EACH;
	if (may_begin(l))
		list_child(l, d->parent, dir);
	list_queued(l);
}

void list_ahead_ended(struct loader *l, uint64_t dir, int code)
{
	struct list_ahead *a = &l->ahead;
	struct walked_dir *d = map_get(&a->dirs, dir);

	if (!d)
		return;
	/* Time spent waiting for the storage does not count as a pause. */
	a->active_ms = loop_now_ms(l->o.loop);
	if (d->state == AHEAD_RUNS) {
		d->state = AHEAD_ENDED;
		a->running--;
	}
	if (code) {
		a->credit = 0;
		return;
	}
	d->after = 0;
	if (is_being_walked(d) && list_empty(&d->link))
		list_push_back(&a->queue, &d->link);
	list_queued(l);
}
