/*
 * Sweeps a tree: lists its completely listed directories again (sync.h).  With
 * recursive listings, that takes fewer requests than single checks.
 *
 * Only mounts with deadlines have sweeps, and one at a time.  In a job, a sweep
 * skips unused directories, except below one that has many children in use, and
 * in a tree that uses of stale directories have paid for (sweep_account.h).
 */
#include "master/metadata/sync_private.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>

#include "core/namespace/changes/forget_ids.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	/* Concurrent listings per mount.  Sync repeats forever, so it has few
	 * unless the sweep is at risk of being late. */
	AHEAD = 4,
	AHEAD_HURRIED = 48,
	PAUSE_MS = 20, /* between batches of listings: 50 per second */
	/* Names visited per loop iteration, for each concurrent listing. */
	SLICE_EACH = 64,
	SLICE_MAX = 4096,
	NEXT_MS = 1,       /* delay before the next slice */
	MAX_FAILURES = 16, /* failed listings that abort a sweep */
	/* A directory is busy if so many of its children are in use, and one in
	 * BUSY_SHARE. */
	BUSY_MIN = 16,
	BUSY_SHARE = 8,
};

static bool is_busy(const struct syncer *s, uint64_t dir)
{
	const size_t n = sync_used_children(s, dir);

	return n >= BUSY_MIN &&
	       n * BUSY_SHARE >= namespace_count_children(tree(s), dir);
}

/* Replaces *v with its parent.  Returns false at the root of its mount. */
static bool go_up(const struct syncer *s, struct inode_view *v)
{
	return !v->is_mount_point && v->parent != v->id &&
	       !namespace_get(tree(s), v->parent, v);
}

/* ---- a sweep ---- */

static void sweep_on_slice(struct timer *t);

static void sweep_plan_slice(struct sync_mount *m, uint64_t delay_ms)
{
	if (list_empty(&m->sweep.slice.link))
		loop_timer_start(loop_of(m), &m->sweep.slice, delay_ms,
				 sweep_on_slice);
}

static void sweep_on_listed(struct tree_walk *w)
{
	struct sync_mount *m = container_of(w, struct sync_mount, sweep.walk);

	sweep_plan_slice(m, m->is_stopped ? 0 : PAUSE_MS);
}

static bool sweep_may_enter(struct tree_walk *w, const struct inode_view *dir)
{
	const struct sync_mount *m =
		container_of(w, struct sync_mount, sweep.walk);
	struct inode_view v = *dir;

	if (!m->sweep.skips_unused || map_get(&m->s->dirs, v.id) ||
	    sync_used_children(m->s, v.id))
		return true;
	while (go_up(m->s, &v))
		if (is_busy(m->s, v.id))
			return true;
	return false;
}

void sync_sweep_start(struct sync_mount *m, uint64_t top, bool skips_unused)
{
	struct sync_sweep *w = &m->sweep;

	assert(m->interval_ms && !w->is_running);
	w->is_running = true;
	w->skips_unused = skips_unused;
	w->top = top;
	w->failures = 0;
	w->began_ms = now_ms(m);
	w->walk = (struct tree_walk){ .loader = m->s->loader,
				      .refresh = true,
				      .recursive = true,
				      .known_of = m->id,
				      .may_enter = sweep_may_enter,
				      .go_on = sweep_on_listed };
	tree_walk_start(&w->walk, top);
	m->s->running++;
	sweep_plan_slice(m, 0);
}

static bool sweep_is_aborted(const struct sync_mount *m)
{
	return m->is_stopped || m->sweep.failures >= MAX_FAILURES;
}

/* Returns true if the sweep is over. */
static bool sweep_run_slice(struct sync_mount *m)
{
	struct sync_sweep *w = &m->sweep;
	struct inode_view v;

	w->walk.ahead = since(m, w->began_ms) > m->interval_ms / 4
				? AHEAD_HURRIED
				: AHEAD;
	for (unsigned i = 0; i < SLICE_EACH * w->walk.ahead && i < SLICE_MAX;
	     i++) {
		int rv;

		if (sweep_is_aborted(m))
			return !tree_walk_busy(&w->walk);
		rv = tree_walk_next(&w->walk, &v);
		if (rv == 0 || rv == -EAGAIN)
			return rv == 0;
		if (rv != 1 && loader_is_away(rv) && !w->failures++)
			log_warn("cannot sync directory", "error=\"%s\"",
				 tree_walk_error(&w->walk));
	}
	sweep_plan_slice(m, NEXT_MS);
	return false;
}

static void sweep_on_slice(struct timer *t)
{
	struct sync_mount *m = container_of(t, struct sync_mount, sweep.slice);
	struct sync_sweep *w = &m->sweep;
	struct loader_found found;

	if (!sweep_run_slice(m))
		return;
	loop_timer_stop(&w->slice);
	found = w->walk.found;
	tree_walk_close(&w->walk);
	w->is_running = false;
	w->took_ms = since(m, w->began_ms);
	log_debug("mount synced",
		  "mount=%" PRIu32 " ms=%" PRId64 " requests=%" PRIu64
		  " new=%" PRIu64 " changed=%" PRIu64 " gone=%" PRIu64,
		  m->id, w->took_ms, found.pages, found.new, found.changed,
		  found.gone);
	if (!m->is_stopped && !w->failures) {
		m->s->numbers.rounds++;
		metric_add(METRIC_sync_rounds, 1);
	}
	if (!m->is_stopped && m->root)
		sync_deadlines_checked(m->root, w->began_ms, w->failures != 0);
	sync_mount_note_end(m, &found);
}

bool sync_sweep_covers(const struct sync_mount *m, uint64_t dir)
{
	struct inode_view v;

	if (!m->sweep.is_running || namespace_get(tree(m->s), dir, &v))
		return false;
	while (v.id != m->sweep.top)
		if (!go_up(m->s, &v))
			return false;
	return true;
}

/* ---- when a job's sweep pays ---- */

static bool sweep_try(struct sync_mount *m, uint64_t top, bool skips_unused)
{
	if (m->sweep.is_running || m->is_failing)
		return false;
	sync_sweep_start(m, top, skips_unused);
	return true;
}

void sync_sweep_busy_parent(struct sync_mount *m, const struct inode_view *dir)
{
	struct inode_view v = *dir;

	if (go_up(m->s, &v) && is_busy(m->s, v.id))
		sweep_try(m, v.id, true);
}

/* Sweeps the highest tree around `dir` that has several children in use, unless
 * that was done lately.  Its directories are then due together. */
void sync_sweep_around(struct sync_mount *m, const struct inode_view *dir)
{
	const struct loader *l = m->s->loader;
	struct inode_view v = *dir, top = { 0 };

	do {
		if (sync_used_children(m->s, v.id) > 1)
			top = v;
		else if (v.id != dir->id && !sync_used_children(m->s, v.id))
			break;
	} while (go_up(m->s, &v));
	if (top.id && l->o.wall_ms(l->o.owner) - top.complete_ms >=
			      (uint64_t)m->interval_ms / 2)
		sweep_try(m, top.id, true);
}

/* A job that waits for each directory has too few in use to make a tree busy.
 */
static void sweep_if_paid(struct sync_mount *m, uint64_t dir)
{
	const struct storage_bulk *b =
		mounts_bulk(m->s->loader->o.mounts, tree(m->s), m->id);
	const bool lists_recursively =
		b && b->recursive &&
		loop_now_ms(loop_of(m)) >= b->recursive_from_ms;
	struct sync_sweep *w = &m->sweep;
	struct inode_view top;

	if (since(m, w->stale_ms) > m->interval_ms)
		sweep_account_clear(&w->account);
	w->stale_ms = now_ms(m);
	if (sweep_account_add(&w->account, tree(m->s), dir,
			      lists_recursively) &&
	    !namespace_get(tree(m->s), w->account.top, &top) &&
	    sweep_try(m, top.id, false))
		sweep_account_clear(&w->account);
}

void syncer_note_stale(struct syncer *s, const struct inode_view *dir)
{
	struct sync_mount *m = map_get(&s->mounts, dir->mount);

	if (!m || !m->interval_ms || m->root)
		return;
	/* Clients that wait for the same listing count once. */
	if (!sync_sweep_covers(m, dir->id) &&
	    !map_get(&s->loader->listings, dir->id))
		sweep_if_paid(m, dir->id);
	sync_sweep_busy_parent(m, dir);
}
