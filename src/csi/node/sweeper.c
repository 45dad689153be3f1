/*
 * Implements sweeper.h.
 *
 * A sweep lists the mountpoints, reads the mount tables on a thread, and stops
 * those that it has not found there.  One sweep scans at a time.  A mountpoint
 * that is held at any moment of the scan stays, since the scan may have missed
 * its new bind mount.
 */
#include "csi/node/sweeper.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "csi/node/mounts.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

#define INTERVAL_MS 5000

struct candidate {
	struct sweep *sweep;
	char key[CSI_KEY_LEN + 1];
	dev_t device;
	char *suffix; /* "/KEY/mnt" */
	bool bound;   /* set by the thread */
	bool held;    /* set by the loop */
	struct csi_mountpoint_request stop;
};

struct sweep {
	struct sweeper *sweeper;
	struct task task;
	struct candidate *candidates;
	size_t n;
	unsigned refs; /* the scan, and each stop */
	struct list waits;
};

struct sweeper {
	struct loop *loop;
	struct workpool *pool;
	struct csi_mountpoints *mountpoints;
	struct list holds;
	struct list waits;      /* for the next sweep */
	struct sweep *scanning; /* or NULL */
	struct timer timer;
};

/* ---- on the thread ---- */

/* Other namespaces have copies of the mountpoint itself, maybe under another
 * prefix.  Those are no use of it. */
static bool sweep_is_bind_mount(const struct candidate *c,
				const struct mountinfo_entry *e)
{
	const size_t len = strlen(e->point), suffix_len = strlen(c->suffix);

	return e->device == c->device &&
	       (len < suffix_len ||
		strcmp(e->point + len - suffix_len, c->suffix) != 0);
}

/* Returns whether a candidate still seems unused. */
static bool sweep_mark_bound(void *arg, const struct mountinfo *t)
{
	struct sweep *s = arg;
	bool any_unused = false;

	for (struct candidate *c = s->candidates; c < s->candidates + s->n;
	     c++) {
		for (size_t i = 0; i < t->n && !c->bound; i++)
			c->bound = sweep_is_bind_mount(c, &t->at[i]);
		any_unused |= !c->bound;
	}
	return any_unused;
}

static ssize_t sweep_scan(struct task *t)
{
	struct sweep *s = container_of(t, struct sweep, task);
	struct mountinfo own;
	int rv;

	if (!s->n)
		return 0;
	rv = mountinfo_read(&own, MOUNTINFO_OWN);
	if (!rv && sweep_mark_bound(s, &own))
		mounts_visit_all(sweep_mark_bound, s);
	mountinfo_close(&own);
	return rv;
}

/* ---- on the loop ---- */

static void sweeper_end_wait(struct timer *t)
{
	struct sweeper_wait *w = container_of(t, struct sweeper_wait, limit);

	loop_timer_stop(&w->limit);
	list_remove(&w->link);
	w->done(w);
}

static void sweep_put(struct sweep *s)
{
	if (--s->refs)
		return;
	while (!list_empty(&s->waits))
		sweeper_end_wait(
			&list_entry(s->waits.next, struct sweeper_wait, link)
				 ->limit);
	for (size_t i = 0; i < s->n; i++)
		free(s->candidates[i].suffix);
	free(s->candidates);
	free(s);
}

static void sweep_on_stopped(struct csi_mountpoint_request *r, int code,
			     const struct csi_mountpoint *)
{
	struct candidate *c = container_of(r, struct candidate, stop);

	if (code && code != -EBUSY && code != -ESHUTDOWN)
		log_warn("an unused mountpoint has not stopped yet",
			 "key=%s why=\"%s\"", c->key, r->err.msg);
	sweep_put(c->sweep);
}

/* The key may belong to a new mountpoint by now. */
static bool sweep_is_listed(const struct sweeper *sweeper,
			    const struct candidate *c)
{
	const struct csi_mountpoint *m;

	for (size_t at = 0;
	     (m = csi_mountpoints_next(sweeper->mountpoints, &at));)
		if (strcmp(m->key, c->key) == 0)
			return m->device == c->device;
	return false;
}

static void sweeper_schedule(struct sweeper *s);

static void sweep_on_scanned(struct task *t)
{
	struct sweep *s = container_of(t, struct sweep, task);
	struct sweeper *sweeper = s->sweeper;
	struct candidate *c;

	sweeper->scanning = NULL;
	if (t->status)
		log_warn("cannot read the mount table", "why=\"%s\"",
			 err_text((int)t->status));
	for (size_t i = 0; i < s->n && !t->status; i++) {
		c = &s->candidates[i];
		if (c->bound || c->held || !sweep_is_listed(sweeper, c))
			continue;
		s->refs++;
		csi_mountpoints_stop(sweeper->mountpoints, &c->stop, c->key,
				     sweep_on_stopped);
	}
	sweeper_schedule(sweeper);
	sweep_put(s);
}

static void sweep_add(struct sweep *s, const struct csi_mountpoint *m)
{
	struct candidate *c;

	s->candidates = mem_resize(s->candidates, s->n + 1, sizeof(*c));
	c = &s->candidates[s->n++];
	*c = (struct candidate){
		.sweep = s,
		.device = m->device,
		.suffix = mem_printf("/%s%s", m->key, strrchr(m->point, '/')),
	};
	memcpy(c->key, m->key, sizeof(c->key));
}

static void sweep_mark_held(struct sweep *s, dev_t device)
{
	for (size_t i = 0; i < s->n; i++)
		if (s->candidates[i].device == device)
			s->candidates[i].held = true;
}

static void sweep_start(struct timer *t)
{
	struct sweeper *sweeper = container_of(t, struct sweeper, timer);
	struct sweep *s = mem_alloc(sizeof(*s));
	const struct csi_mountpoint *m;

	s->sweeper = sweeper;
	s->refs = 1;
	list_take(&s->waits, &sweeper->waits);
	for (size_t at = 0;
	     (m = csi_mountpoints_next(sweeper->mountpoints, &at));)
		sweep_add(s, m);
	for (struct list *l = sweeper->holds.next; l != &sweeper->holds;
	     l = l->next)
		sweep_mark_held(
			s, list_entry(l, struct sweeper_hold, link)->device);
	sweeper->scanning = s;
	workpool_submit(sweeper->pool, sweeper->loop, &s->task, sweep_scan,
			sweep_on_scanned);
}

static void sweeper_schedule(struct sweeper *s)
{
	if (s->scanning)
		return;
	loop_timer_stop(&s->timer);
	loop_timer_start(s->loop, &s->timer,
			 list_empty(&s->waits) ? INTERVAL_MS : 0, sweep_start);
}

struct sweeper *sweeper_new(struct loop *loop, struct workpool *pool,
			    struct csi_mountpoints *mountpoints)
{
	struct sweeper *s = mem_alloc(sizeof(*s));

	s->loop = loop;
	s->pool = pool;
	s->mountpoints = mountpoints;
	list_init(&s->holds);
	list_init(&s->waits);
	list_init(&s->timer.link);
	loop_timer_start(loop, &s->timer, 0, sweep_start);
	return s;
}

void sweeper_hold(struct sweeper *s, struct sweeper_hold *h, dev_t device)
{
	h->device = device;
	list_push_back(&s->holds, &h->link);
	if (s->scanning)
		sweep_mark_held(s->scanning, device);
}

void sweeper_release(struct sweeper_hold *h)
{
	list_remove(&h->link);
}

void sweeper_run(struct sweeper *s, struct sweeper_wait *w, uint64_t limit_ms,
		 void (*done)(struct sweeper_wait *w))
{
	w->done = done;
	list_push_back(&s->waits, &w->link);
	list_init(&w->limit.link);
	loop_timer_start(s->loop, &w->limit, limit_ms, sweeper_end_wait);
	sweeper_schedule(s);
}
