/*
 * Checks one directory (sync.h).  A check lists a directory whose names are all
 * known.  Any other may be huge, so its known names are looked up instead, in
 * several checks if they are many.
 */
#include "master/metadata/sync_private.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/tree/known_dirs.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	/* In the background, for each mount. */
	CHECKS_MAX = 16,
	CHECKS_HURRIED = 48, /* with deadlines */
	NAMES_MAX = 1000,    /* that one check visits for its lookups */
	/* A check of a large directory leaves most of a burst to programs. */
	PART_COST = SYNC_BURST / 4,
};

struct check_part {
	struct loader_wait wait;
	struct dir_check *check;
};

struct dir_check {
	struct sync_mount *m;
	struct sync_dir *d; /* freed if the mount is stopped */
	int64_t began_ms;
	unsigned pending;
	bool failed;
	struct loader_found found;
	struct check_part requests[];
};

/* ---- costs ---- */

/* In an object store, a directory exists as long as its entries do, and those
 * have their own check.  Without entries, it takes two requests. */
int64_t sync_check_entry_cost(const struct sync_mount *m,
			      const struct inode_view *entry)
{
	const struct storage_bulk *b;

	if (entry->persistence != PERSISTED || entry->is_mount_point)
		return 0;
	if (!S_ISDIR(entry->mode) || m->budget.pricing == PRICED_BY_STAT)
		return sync_budget_lookups(&m->budget, 1);
	b = mounts_bulk(m->s->loader->o.mounts, tree(m->s), m->id);
	if (b && b->recursive &&
	    namespace_count_children(tree(m->s), entry->id))
		return 0;
	return sync_budget_lookups(&m->budget, 2);
}

static int64_t listing_cost(const struct sync_dir *d)
{
	return sync_budget_listing(
		&d->m->budget, namespace_count_children(tree(d->m->s), d->id));
}

void sync_check_plan(struct sync_dir *d)
{
	const struct namespace *ns = tree(d->m->s);
	struct sync_plan *p = &d->plan;
	struct inode_view v;

	*p = (struct sync_plan){ .lists = known_dirs_has(ns, d->id) };
	if (p->lists) {
		p->cost = listing_cost(d);
		p->is_large = p->cost > SYNC_BURST;
		return;
	}
	if (namespace_next(ns, d->id, d->after, &v) == -ESTALE)
		d->after = 0; /* That name is gone. */
	v.id = d->after;
	for (unsigned i = 0;
	     !p->is_large && !namespace_next(ns, d->id, v.id, &v); i++) {
		p->cost += sync_check_entry_cost(d->m, &v);
		p->is_large = i == NAMES_MAX || p->cost > SYNC_BURST;
	}
	if (p->is_large)
		p->cost = MIN(p->cost, PART_COST);
}

/* ---- a check ---- */

static void mount_on_pump(struct timer *t);

static void mount_plan_pump(struct sync_mount *m)
{
	if (list_empty(&m->pump.link))
		loop_timer_start(loop_of(m), &m->pump, 0, mount_on_pump);
}

static void check_report(const struct dir_check *c)
{
	struct sync_dir *d = c->d;
	struct sync_mount *m = c->m;
	const int64_t cost =
		MAX(sync_budget_lookups(&m->budget, c->found.pages),
		    d->plan.lists && !c->failed ? listing_cost(d) : 0);

	m->is_failing = c->failed;
	if (m->interval_ms) {
		sync_deadlines_checked(d, c->began_ms, c->failed);
	} else {
		/* The directory may have grown. */
		m->budget.credit -= MAX(cost - d->plan.cost, 0);
		sync_polls_checked(d, c->failed);
	}
	mount_plan_pump(m);
}

static void check_put(struct dir_check *c)
{
	if (--c->pending)
		return;
	if (!c->m->is_stopped)
		check_report(c);
	c->m->checks--;
	sync_mount_note_end(c->m, &c->found);
	free(c);
}

static void check_on_answer(struct loader_wait *w, int code,
			    const struct err *err)
{
	struct dir_check *c = container_of(w, struct check_part, wait)->check;

	if (loader_is_away(code) && !c->failed && !c->m->is_failing &&
	    !c->m->is_stopped)
		log_warn("cannot sync directory", "error=\"%s\"", err->msg);
	c->failed |= loader_is_away(code);
	loader_found_add(&c->found, &w->found);
	check_put(c);
}

static struct loader_wait *check_add_request(struct dir_check *c, unsigned i)
{
	c->requests[i].check = c;
	c->pending++;
	return &c->requests[i].wait;
}

/* Visits up to `n` names from where the last check has stopped, as far as the
 * plan has paid for them. */
static void check_look_up(struct dir_check *c, unsigned n)
{
	struct sync_dir *d = c->d;
	const struct syncer *s = c->m->s;
	int64_t left = d->plan.cost;
	struct inode_view v;
	int rv;

	for (unsigned i = 0;
	     !(rv = namespace_next(tree(s), d->id, d->after, &v)); i++) {
		const int64_t cost = sync_check_entry_cost(c->m, &v);

		left -= cost;
		if (i == n || (i && left < 0))
			return;
		d->after = v.id;
		if (cost)
			loader_stat(s->loader, d->id, v.name.ptr, v.name.len,
				    false, check_add_request(c, i),
				    check_on_answer);
	}
	if (rv != -ESTALE)
		d->after = 0;
}

void sync_check_start(struct sync_dir *d)
{
	struct sync_mount *m = d->m;
	const unsigned names = namespace_count_children(tree(m->s), d->id);
	const unsigned n = d->plan.lists ? 1 : MIN(names, NAMES_MAX);
	struct dir_check *c;

	sync_dir_set_state(d, DIR_DUE);
	if (!(m->interval_ms ? sync_deadlines_confirm(d)
			     : sync_polls_confirm(d)))
		return;
	c = mem_alloc(sizeof(*c) + n * sizeof(*c->requests));
	*c = (struct dir_check){
		.m = m, .d = d, .began_ms = now_ms(m), .pending = 1
	};
	sync_dir_set_state(d, DIR_CHECKING);
	m->checks++;
	m->s->running++;
	if (d->plan.lists) {
		d->after = 0;
		loader_list_bulk(m->s->loader, d->id, false,
				 check_add_request(c, 0), check_on_answer);
	} else {
		check_look_up(c, n);
	}
	check_put(c);
}

static void mount_on_pump(struct timer *t)
{
	struct sync_mount *m = container_of(t, struct sync_mount, pump);
	const struct storage_bulk *b =
		mounts_bulk(m->s->loader->o.mounts, tree(m->s), m->id);
	const unsigned usual = m->interval_ms ? CHECKS_HURRIED : CHECKS_MAX;
	const unsigned most = b && b->limit ? MIN(b->limit, usual) : usual;

	while (m->checks < most && !list_empty(&m->queued))
		sync_check_start(
			list_entry(m->queued.next, struct sync_dir, link));
}

void sync_check_queue(struct sync_dir *d)
{
	sync_dir_set_state(d, DIR_QUEUED);
	list_push_back(&d->m->queued, &d->link);
	mount_plan_pump(d->m);
}
