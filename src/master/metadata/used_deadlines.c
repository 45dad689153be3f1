/*
 * Schedules the checks of a job's mounts that have a duration as their sync
 * interval (used_dirs.h).  Each leased directory is listed again before that
 * has passed.  One that is not known in full needs no check, since each of its
 * names is revalidated at its use.
 *
 * If no client has asked for anything lately, a check that is due waits for the
 * next request.  It counts as late meanwhile, so clients that have all their
 * names cached also ask.
 */
#include "master/metadata/used_dirs_private.h"

#include <stdlib.h>
#include <sys/param.h>

enum {
	TICK_MS = 200,
	/* Clients learn within this time that a listing is late. */
	NOTICE_MS = LEASE_MS / 5 + TICK_MS,
	RECALL_MS = 1000, /* at least, between two recalls of a directory */
};

/* Recalls get more frequent towards the check, and rarer while it waits. */
static void dir_plan_recall(struct used_dir *d)
{
	d->recall_ms = now_ms(d->m) +
		       MAX(llabs(since(d->m, d->due_ms)) / 2, RECALL_MS);
}

static void dir_set_listed(struct used_dir *d, int64_t listed_ms)
{
	const int64_t interval_ms = d->m->interval_ms;
	/* Ticks round the duration up. */
	const int64_t took_ms = MAX(d->took_ms - TICK_MS, 0);
	const int64_t lead_ms =
		interval_ms / 10 + MIN(took_ms + took_ms / 4, interval_ms / 2);

	used_dir_set_state(d, DIR_RESTING);
	d->checked_ms = listed_ms;
	d->due_ms = listed_ms + interval_ms - lead_ms;
	dir_plan_recall(d);
}

/* Takes note of a listing that anybody has made. */
static void dir_update(struct used_dir *d, const struct inode_view *v)
{
	const struct used_mount *m = d->m;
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

static void dir_queue(struct used_dir *d, const struct inode_view *v,
		      bool is_new)
{
	const struct used_dirs *s = d->m->s;

	if (d->state == DIR_RESTING) {
		d->began_ms = now_ms(d->m);
		s->due(s->owner, v, is_new);
	}
	used_check_queue(d);
}

/* Returns false if the directory is no longer in use. */
static bool dir_advance(struct used_dir *d)
{
	const struct used_mount *m = d->m;
	const struct lease_holders *h = &m->s->holders;
	struct inode_view v;

	if (d->state == DIR_QUEUED || d->state == DIR_CHECKING)
		return true;
	if (!m->on || !used_dir_is_held(d) ||
	    namespace_get(tree(m->s), d->id, &v))
		return false;
	if (now_ms(m) >= d->recall_ms) {
		h->recall(h->owner, d->id);
		dir_plan_recall(d);
	}
	dir_update(d, &v);
	if (now_ms(m) >= d->due_ms &&
	    since(m, m->s->leased_ms) < MAX(m->interval_ms / 2, TICK_MS * 2))
		dir_queue(d, &v, false);
	return true;
}

static void dir_on_tick(struct timer *t);

/* All directories tick at the same times, so that one sweep can take many. */
static void dir_plan_tick(struct used_dir *d)
{
	struct used_mount *m = d->m;
	const int64_t now = now_ms(m),
		      late_ms = d->checked_ms + m->interval_ms - NOTICE_MS;
	const int64_t next_ms =
		MAX(MIN(MIN(d->recall_ms, d->due_ms), late_ms), now + 1);

	m->s->late -= d->is_late;
	d->is_late = now >= late_ms;
	m->s->late += d->is_late;
	loop_timer_stop(&d->timer);
	loop_timer_start(loop_of(m), &d->timer,
			 (uint64_t)(roundup(next_ms, TICK_MS) - now),
			 dir_on_tick);
}

static void dir_on_tick(struct timer *t)
{
	struct used_dir *d = container_of(t, struct used_dir, timer);

	if (dir_advance(d))
		dir_plan_tick(d);
	else
		used_dir_free(d);
}

void used_deadlines_add(struct used_dir *d, const struct inode_view *v)
{
	const struct used_mount *m = d->m;

	dir_update(d, v);
	dir_plan_tick(d);
	if (since(m, d->checked_ms) >= m->interval_ms)
		m->s->stale(m->s->owner, v);
	if (now_ms(m) >= d->due_ms)
		dir_queue(d, v, true);
}

/* One that a sweep is to list stays due. */
bool used_deadlines_confirm(struct used_dir *d)
{
	const struct used_dirs *s = d->m->s;
	struct inode_view v;

	if (namespace_get(tree(s), d->id, &v))
		return false;
	dir_update(d, &v);
	return d->state == DIR_DUE && v.complete_ms &&
	       !s->is_swept(s->owner, d->id);
}

void used_deadlines_checked(struct used_dir *d, int64_t began_ms, bool failed)
{
	if (failed) {
		d->due_ms = now_ms(d->m) + MIN(d->m->interval_ms, RETRY_MS);
	} else {
		d->took_ms = since(d->m, began_ms);
		dir_set_listed(d, began_ms);
	}
	dir_plan_tick(d);
}
