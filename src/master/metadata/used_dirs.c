/* Implements used_dirs.h.  Times are signed, because a listing may be older
 * than the loop's clock. */
#include "master/metadata/used_dirs.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"
#include "master/metadata/own_options.h"
#include "master/metadata/sweep_account.h"
#include "wire/leases.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	TICK_MS = 200,
	/* Clients learn within this time that a listing is late. */
	NOTICE_MS = LEASE_MS / 5 + TICK_MS,
	RECALL_MS = 1000, /* at least, between two recalls of a directory */
	RETRY_MS = 10000, /* after a listing has failed */
	LISTINGS_MAX = 48,
	/* A directory is busy if so many of its children are in use, and one in
	 * SWEEP_SHARE. */
	SWEEP_MIN = 16,
	SWEEP_SHARE = 8,
};

struct used_dir {
	struct used_dirs *u;
	uint64_t id, parent; /* as at its first use */
	enum { DIR_FRESH, DIR_DUE, DIR_QUEUED, DIR_LISTING } state;
	int64_t interval_ms;
	int64_t listed_ms, due_ms, recall_ms;
	int64_t began_ms, took_ms; /* of its last refresh from here */
	struct list link;          /* while it is queued */
	struct loader_wait wait;
};

/* The uses of stale directories in one mount. */
struct stale_uses {
	struct sweep_account account;
	int64_t used_ms;
	bool paid; /* for the mount's last sweep, which then skips nothing */
};

struct used_dirs {
	struct used_dirs_options o;
	struct map by_id;
	struct list queue;
	unsigned listings; /* in flight */
	struct timer tick, pump;
	int64_t used_ms;     /* the last request of a client */
	struct map children; /* the number of those in use, by parent */
	struct map stale;    /* struct stale_uses, by mount */
	bool late, failing, stopped;
};

static struct loop *loop_of(const struct used_dirs *u)
{
	return u->o.loader->o.loop;
}

static int64_t now_ms(const struct used_dirs *u)
{
	return (int64_t)loop_now_ms(loop_of(u));
}

static struct namespace *tree(const struct used_dirs *u)
{
	return journal_namespace(u->o.loader->o.journal);
}

/* Returns 0 for a mount without background listings. */
static int64_t interval_of(const struct used_dirs *u, uint32_t mount)
{
	const uint64_t ms = freshness_interval(u->o.loader, mount);

	return ms > INT64_MAX / 4 ? 0 : (int64_t)ms;
}

/* ---- sweeps ---- */

static uintptr_t used_children(const struct used_dirs *u, uint64_t parent)
{
	return (uintptr_t)map_get(&u->children, parent);
}

static void set_used_children(struct used_dirs *u, uint64_t parent, uintptr_t n)
{
	map_remove(&u->children, parent);
	if (n) /* NOLINTNEXTLINE(performance-no-int-to-ptr) */
		map_put(&u->children, parent, (void *)n);
}

static bool is_busy(const struct used_dirs *u, uint64_t dir)
{
	const uintptr_t n = used_children(u, dir);

	return n >= SWEEP_MIN &&
	       n * SWEEP_SHARE >= namespace_count_children(tree(u), dir);
}

/* Replaces *v with its parent.  Returns false at the root of its mount. */
static bool go_up(const struct used_dirs *u, struct inode_view *v)
{
	return !v->is_mount_point && v->parent != v->id &&
	       !namespace_get(tree(u), v->parent, v);
}

bool used_dirs_sweep_enters(const struct used_dirs *u,
			    const struct inode_view *dir)
{
	const struct stale_uses *s = map_get(&u->stale, dir->mount);
	struct inode_view v = *dir;

	if ((s && s->paid) || map_get(&u->by_id, v.id) ||
	    used_children(u, v.id))
		return true;
	while (go_up(u, &v))
		if (is_busy(u, v.id))
			return true;
	return false;
}

static bool sweep(struct used_dirs *u, const struct inode_view *top)
{
	struct stale_uses *s = map_get(&u->stale, top->mount);

	if (u->stopped || u->failing || !u->o.sweep(u->o.owner, top))
		return false;
	if (s)
		s->paid = false;
	return true;
}

static void sweep_busy_parent(struct used_dirs *u, const struct inode_view *dir)
{
	struct inode_view v = *dir;

	if (go_up(u, &v) && is_busy(u, v.id))
		sweep(u, &v);
}

static bool lists_recursively(const struct used_dirs *u, uint32_t mount)
{
	const struct storage_bulk *b =
		mounts_bulk(u->o.loader->o.mounts, tree(u), mount);

	return b && b->recursive &&
	       loop_now_ms(loop_of(u)) >= b->recursive_from_ms;
}

/* A job that waits for each directory has too few in use to make a tree busy.
 */
static void sweep_if_paid(struct used_dirs *u, const struct inode_view *dir)
{
	struct stale_uses *s = map_get(&u->stale, dir->mount);
	struct inode_view top;

	if (!s) {
		s = mem_alloc(sizeof(*s));
		map_put(&u->stale, dir->mount, s);
	}
	if (now_ms(u) - s->used_ms > interval_of(u, dir->mount))
		sweep_account_clear(&s->account);
	s->used_ms = now_ms(u);
	if (sweep_account_add(&s->account, tree(u), dir->id,
			      lists_recursively(u, dir->mount)) &&
	    !namespace_get(tree(u), s->account.top, &top) && sweep(u, &top)) {
		s->paid = true;
		sweep_account_clear(&s->account);
	}
}

void used_dirs_note_stale(struct used_dirs *u, const struct inode_view *dir)
{
	/* Clients that wait for the same listing count once. */
	if (interval_of(u, dir->mount) && !u->o.is_swept(u->o.owner, dir->id) &&
	    !map_get(&u->o.loader->listings, dir->id))
		sweep_if_paid(u, dir);
	sweep_busy_parent(u, dir);
}

/* Sweeps the highest tree around `dir` that has several children in use, unless
 * that was done lately.  Its directories are then due together. */
static void sweep_around(struct used_dirs *u, const struct inode_view *dir)
{
	const struct loader *l = u->o.loader;
	struct inode_view v = *dir, top = { 0 };

	do {
		if (used_children(u, v.id) > 1)
			top = v;
		else if (v.id != dir->id && !used_children(u, v.id))
			break;
	} while (go_up(u, &v));
	if (top.id && l->o.wall_ms(l->o.owner) - top.complete_ms >=
			      (uint64_t)interval_of(u, top.mount) / 2)
		sweep(u, &top);
}

/* ---- one directory ---- */

/* Recalls get more frequent towards the listing, and rarer while it waits. */
static void dir_plan_recall(struct used_dir *d)
{
	const int64_t now = now_ms(d->u);

	d->recall_ms = now + MAX(llabs(d->due_ms - now) / 2, RECALL_MS);
}

static void dir_set_listed(struct used_dir *d, int64_t listed_ms)
{
	/* Ticks round the duration up. */
	const int64_t took_ms = MAX(d->took_ms - TICK_MS, 0);
	const int64_t lead_ms = d->interval_ms / 10 +
				MIN(took_ms + took_ms / 4, d->interval_ms / 2);

	d->state = DIR_FRESH;
	d->listed_ms = listed_ms;
	d->due_ms = listed_ms + d->interval_ms - lead_ms;
	dir_plan_recall(d);
}

/* Takes note of a listing that anybody has made.  A directory that is not known
 * in full needs none, since each of its names is revalidated at its use. */
static void dir_update(struct used_dir *d, const struct inode_view *v)
{
	const struct loader *l = d->u->o.loader;
	const int64_t age_ms =
		v->complete_ms
			? (int64_t)(l->o.wall_ms(l->o.owner) - v->complete_ms)
			: 0;
	const int64_t listed_ms =
		now_ms(d->u) - (age_ms < 0 ? d->interval_ms : age_ms);

	/* The two clocks round differently. */
	if (listed_ms <= d->listed_ms + d->interval_ms / 10 ||
	    (age_ms < 0 && d->listed_ms != INT64_MIN))
		return;
	if (d->state != DIR_FRESH)
		d->took_ms = now_ms(d->u) - d->began_ms;
	dir_set_listed(d, listed_ms);
}

static bool dir_is_late(const struct used_dir *d)
{
	return now_ms(d->u) + NOTICE_MS >= d->listed_ms + d->interval_ms;
}

/* ---- listings ---- */

static void used_dirs_on_pump(struct timer *t);

static void used_dirs_pump(struct used_dirs *u)
{
	if (!u->stopped && list_empty(&u->pump.link))
		loop_timer_start(loop_of(u), &u->pump, 0, used_dirs_on_pump);
}

static void dir_on_listed(struct loader_wait *w, int code,
			  const struct err *err)
{
	struct used_dir *d = container_of(w, struct used_dir, wait);
	struct used_dirs *u = d->u;
	const bool failed = loader_is_away(code);

	assert(d->state == DIR_LISTING && u->listings);
	u->listings--;
	if (failed) {
		if (!u->failing && !u->stopped)
			log_warn("cannot sync directory", "error=\"%s\"",
				 err->msg);
		d->state = DIR_FRESH;
		d->due_ms = now_ms(u) + MIN(d->interval_ms, RETRY_MS);
	} else {
		d->took_ms = now_ms(u) - d->began_ms;
		dir_set_listed(d, d->began_ms);
	}
	u->failing = failed;
	u->o.listed(u->o.owner, &w->found);
	used_dirs_pump(u);
}

static void dir_list(struct used_dir *d)
{
	struct used_dirs *u = d->u;
	struct inode_view v;

	d->state = DIR_DUE;
	if (namespace_get(tree(u), d->id, &v))
		return;
	dir_update(d, &v);
	if (d->state != DIR_DUE || u->o.is_swept(u->o.owner, d->id))
		return;
	d->state = DIR_LISTING;
	d->began_ms = now_ms(u);
	d->wait = (struct loader_wait){ 0 };
	u->listings++;
	loader_list_bulk(u->o.loader, d->id, false, &d->wait, dir_on_listed);
}

static void used_dirs_on_pump(struct timer *t)
{
	struct used_dirs *u = container_of(t, struct used_dirs, pump);
	struct list *link;

	while (u->listings < LISTINGS_MAX && (link = list_pop_front(&u->queue)))
		dir_list(list_entry(link, struct used_dir, link));
}

/* ---- ticks ---- */

static void used_dirs_on_tick(struct timer *t);

static void used_dirs_plan_tick(struct used_dirs *u)
{
	if (u->by_id.used && list_empty(&u->tick.link))
		loop_timer_start(loop_of(u), &u->tick, TICK_MS,
				 used_dirs_on_tick);
}

static void dir_queue(struct used_dir *d, const struct inode_view *v)
{
	if (d->state == DIR_FRESH) {
		d->began_ms = now_ms(d->u);
		sweep_busy_parent(d->u, v);
	}
	d->state = DIR_QUEUED;
	list_push_back(&d->u->queue, &d->link);
	used_dirs_pump(d->u);
}

/* Returns false if the directory is no longer in use. */
static bool dir_advance(struct used_dir *d)
{
	struct used_dirs *u = d->u;
	const struct lease_holders *h = &u->o.holders;
	const int64_t now = now_ms(u);
	const bool may_list =
		now - u->used_ms < MAX(d->interval_ms / 2, TICK_MS * 2);
	struct inode_view v;

	if (d->state == DIR_QUEUED || d->state == DIR_LISTING ||
	    (now < d->recall_ms && now < d->due_ms && !dir_is_late(d)))
		return true;
	if (!h->exist(h->owner, d->id) || namespace_get(tree(u), d->id, &v) ||
	    !interval_of(u, v.mount))
		return false;
	d->interval_ms = interval_of(u, v.mount);
	if (now >= d->recall_ms) {
		h->recall(h->owner, d->id);
		dir_plan_recall(d);
	}
	dir_update(d, &v);
	if (now < d->due_ms || !may_list)
		return true;
	if (d->state == DIR_FRESH)
		sweep_around(u, &v);
	dir_queue(d, &v);
	return true;
}

static void used_dirs_on_tick(struct timer *t)
{
	struct used_dirs *u = container_of(t, struct used_dirs, tick);
	const struct map_slot *slot;
	struct list unused, *link;

	list_init(&unused);
	u->late = false;
	for (size_t at = 0; (slot = map_next(&u->by_id, &at));) {
		struct used_dir *d = slot->value;

		if (dir_advance(d))
			u->late |= dir_is_late(d);
		else
			list_push_back(&unused, &d->link);
	}
	while ((link = list_pop_front(&unused))) {
		struct used_dir *d = list_entry(link, struct used_dir, link);

		set_used_children(u, d->parent,
				  used_children(u, d->parent) - 1);
		free(map_remove(&u->by_id, d->id));
	}
	used_dirs_plan_tick(u);
}

void used_dirs_note_lease(struct used_dirs *u, uint64_t dir)
{
	struct inode_view v;
	struct used_dir *d;

	u->used_ms = now_ms(u);
	if (u->stopped || map_get(&u->by_id, dir) ||
	    namespace_get(tree(u), dir, &v) || !interval_of(u, v.mount))
		return;
	d = mem_alloc(sizeof(*d));
	d->u = u;
	d->id = dir;
	d->parent = v.parent;
	d->interval_ms = interval_of(u, v.mount);
	d->listed_ms = INT64_MIN;
	dir_update(d, &v);
	map_put(&u->by_id, dir, d);
	set_used_children(u, v.parent, used_children(u, v.parent) + 1);
	u->late |= dir_is_late(d);
	if (u->used_ms >= d->listed_ms + d->interval_ms)
		used_dirs_note_stale(u, &v);
	if (u->used_ms >= d->due_ms)
		dir_queue(d, &v);
	used_dirs_plan_tick(u);
}

void used_dirs_update(struct used_dirs *u)
{
	const struct map_slot *slot;
	struct inode_view v;

	u->stopped = false;
	used_dirs_pump(u);
	used_dirs_plan_tick(u);
	for (size_t at = 0; (slot = map_next(&u->by_id, &at));) {
		struct used_dir *d = slot->value;

		if (namespace_get(tree(u), d->id, &v) ||
		    !interval_of(u, v.mount))
			continue;
		d->interval_ms = interval_of(u, v.mount);
		if (d->state == DIR_FRESH)
			dir_set_listed(d, d->listed_ms);
	}
}

bool used_dirs_are_late(const struct used_dirs *u)
{
	return u->late;
}

/* ---- lifecycle ---- */

struct used_dirs *used_dirs_new(const struct used_dirs_options *o)
{
	struct used_dirs *u = mem_alloc(sizeof(*u));

	u->o = *o;
	u->stopped = true;
	map_init(&u->by_id);
	map_init(&u->children);
	map_init(&u->stale);
	list_init(&u->queue);
	list_init(&u->tick.link);
	list_init(&u->pump.link);
	return u;
}

void used_dirs_stop(struct used_dirs *u)
{
	u->stopped = true;
	loop_timer_stop(&u->tick);
	loop_timer_stop(&u->pump);
}

bool used_dirs_idle(const struct used_dirs *u)
{
	return !u->listings;
}

void used_dirs_free(struct used_dirs *u)
{
	const struct map_slot *slot;

	assert(u->stopped && !u->listings);
	for (size_t at = 0; (slot = map_next(&u->by_id, &at));)
		free(slot->value);
	map_close(&u->by_id);
	map_close(&u->children);
	for (size_t at = 0; (slot = map_next(&u->stale, &at));) {
		struct stale_uses *s = slot->value;

		sweep_account_clear(&s->account);
		free(s);
	}
	map_close(&u->stale);
	free(u);
}
