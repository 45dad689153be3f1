/*
 * Schedules the refreshes of mounts that have a duration as their sync interval
 * (sync.h).  Each directory in use is listed again before that has passed.  One
 * that is not known in full needs no check, since each of its names is
 * revalidated at its use.
 *
 * In a standing cluster, the mount's root is always in use, and is refreshed by
 * a sweep that skips nothing.  A new leader starts with such a sweep.
 *
 * If no client of a job has asked for anything lately, a check that is due
 * waits for the next request.  It counts as late meanwhile, so clients that
 * have all their names cached also ask.
 */
#include "master/metadata/sync_private.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/backoff.h"

enum {
	TICK_MS = 200,
	ROOT_TICK_MS = 20,
	/* Clients learn within this time that a listing is late. */
	NOTICE_MS = LEASE_MS / 5 + TICK_MS,
	RECALL_MS = 1000, /* at least, between two recalls of a directory */
};

/* Recalls get more frequent towards the check, and rarer while it waits. */
static void dir_plan_recall(struct sync_dir *d)
{
	d->recall_ms = now_ms(d->m) +
		       MAX(llabs(since(d->m, d->due_ms)) / 2, RECALL_MS);
}

static void dir_set_listed(struct sync_dir *d, int64_t listed_ms)
{
	const int64_t interval_ms = d->m->interval_ms;
	/* Ticks round the duration up. */
	const int64_t took_ms = MAX(d->took_ms - TICK_MS, 0) * 5 / 4;
	/* A standing cluster's sweep may take most of the interval. */
	const int64_t lead_ms =
		d->m->root ? MAX(interval_ms / 10, d->took_ms * 5 / 4)
			   : interval_ms / 10 + MIN(took_ms, interval_ms / 2);

	sync_dir_set_state(d, DIR_RESTING);
	d->failures = 0;
	d->checked_ms = listed_ms;
	d->due_ms = listed_ms + interval_ms - lead_ms;
	dir_plan_recall(d);
}

/* Takes note of a listing that anybody has made. */
static void dir_update(struct sync_dir *d, const struct inode_view *v)
{
	const struct sync_mount *m = d->m;
	const struct loader *l = m->s->loader;
	const int64_t age_ms =
		v->complete_ms
			? (int64_t)(l->o.wall_ms(l->o.owner) - v->complete_ms)
			: 0;
	const int64_t listed_ms =
		since(m, age_ms < 0 ? m->interval_ms : age_ms);

	/* The two clocks round differently. */
	if (listed_ms <= d->checked_ms + m->interval_ms / 10 ||
	    (age_ms < 0 && d->checked_ms != LONG_AGO))
		return;
	if (d->state != DIR_RESTING)
		d->took_ms = since(m, d->began_ms);
	dir_set_listed(d, listed_ms);
}

static void dir_queue(struct sync_dir *d, const struct inode_view *v)
{
	if (d->state == DIR_RESTING) {
		d->began_ms = now_ms(d->m);
		sync_sweep_busy_parent(d->m, v);
	}
	d->plan.lists = true;
	sync_check_queue(d);
}

/* Returns false if the directory is no longer in use. */
static bool dir_advance(struct sync_dir *d)
{
	struct sync_mount *m = d->m;
	const struct lease_holders *h = &m->s->holders;
	struct inode_view v;

	if (d->state == DIR_QUEUED || d->state == DIR_CHECKING)
		return true;
	if (d == m->root) {
		if (now_ms(m) >= d->due_ms) {
			sync_dir_set_state(d, DIR_CHECKING);
			sync_sweep_start(m, d->id, false);
		}
		return true;
	}
	if (!sync_dir_is_held(d) || namespace_get(tree(m->s), d->id, &v))
		return false;
	if (now_ms(m) >= d->recall_ms) {
		h->recall(h->owner, d->id);
		dir_plan_recall(d);
	}
	dir_update(d, &v);
	if (now_ms(m) < d->due_ms ||
	    since(m, m->s->leased_ms) >= MAX(m->interval_ms / 2, TICK_MS * 2))
		return true;
	if (d->state == DIR_RESTING)
		sync_sweep_around(m, &v);
	dir_queue(d, &v);
	return true;
}

static void dir_on_tick(struct timer *t);

/* All directories tick at the same times, so that one sweep can take many. */
static void dir_plan_tick(struct sync_dir *d)
{
	struct sync_mount *m = d->m;
	const int64_t now = now_ms(m),
		      tick_ms = m->root ? ROOT_TICK_MS : TICK_MS;
	const int64_t late_ms = d->checked_ms + m->interval_ms -
				(m->root ? tick_ms : NOTICE_MS);
	const int64_t work_ms =
		m->root ? d->due_ms : MIN(d->recall_ms, d->due_ms);
	const int64_t next_ms = MAX(MIN(work_ms, late_ms), now + 1);

	m->s->late -= d->is_late;
	d->is_late = now >= late_ms;
	m->s->late += d->is_late;
	loop_timer_stop(&d->timer);
	loop_timer_start(loop_of(m), &d->timer,
			 (uint64_t)(roundup(next_ms, tick_ms) - now),
			 dir_on_tick);
}

static void dir_on_tick(struct timer *t)
{
	struct sync_dir *d = container_of(t, struct sync_dir, timer);

	if (dir_advance(d))
		dir_plan_tick(d);
	else
		sync_dir_free(d);
}

void sync_deadlines_add(struct sync_dir *d, const struct inode_view *v)
{
	const struct sync_mount *m = d->m;

	if (m->root) {
		dir_on_tick(&d->timer);
		return;
	}
	dir_update(d, v);
	dir_plan_tick(d);
	if (since(m, d->checked_ms) >= m->interval_ms)
		syncer_note_stale(m->s, v);
	if (now_ms(m) >= d->due_ms)
		dir_queue(d, v);
}

/* One that a sweep is to list stays due. */
bool sync_deadlines_confirm(struct sync_dir *d)
{
	struct inode_view v;

	if (namespace_get(tree(d->m->s), d->id, &v))
		return false;
	dir_update(d, &v);
	return d->state == DIR_DUE && v.complete_ms &&
	       !sync_sweep_covers(d->m, d->id);
}

void sync_deadlines_checked(struct sync_dir *d, int64_t began_ms, bool failed)
{
	if (failed) {
		sync_dir_set_state(d, DIR_RESTING);
		d->due_ms = now_ms(d->m) +
			    (int64_t)backoff_ms(d->failures++, RETRY_MS,
						(uint64_t)d->m->interval_ms);
	} else {
		d->took_ms = since(d->m, began_ms);
		dir_set_listed(d, began_ms);
	}
	dir_plan_tick(d);
}
