/* Runs the checks of used_dirs.h, and lets programs wait for them. */
#include "master/metadata/used_dirs_private.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"
#include "master/metadata/listing.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	/* In the background, for each mount. */
	CHECKS_MAX = 16,
	CHECKS_HURRIED = 48, /* with deadlines */
	NAMES_MAX = 1000,    /* looked up by one check */
};

struct check_part {
	struct loader_wait wait;
	struct dir_check *check;
};

struct dir_check {
	struct used_dir *d;
	int64_t began_ms, cost;
	unsigned pending, pages;
	bool failed, silent;
	struct loader_found found;
	struct list waiters;
	struct timer patience;
	struct check_part requests[];
};

struct check_waiter {
	struct list link;
	struct revalidation *w;
};

unsigned used_dir_names(const struct used_dir *d)
{
	return namespace_count_children(tree(d->m->s), d->id);
}

unsigned used_dir_lookups(const struct used_dir *d)
{
	const unsigned most = sync_budget_most_lookups(&d->m->budget);

	return MIN(used_dir_names(d), MIN(most, NAMES_MAX));
}

int64_t used_dir_cost(const struct used_dir *d)
{
	const struct sync_budget *b = &d->m->budget;
	struct inode_view v;

	return !namespace_get(tree(d->m->s), d->id, &v) && v.complete_ms
		       ? sync_budget_listing(b, used_dir_names(d))
		       : sync_budget_lookups(b, used_dir_lookups(d));
}

static void mount_on_pump(struct timer *t);

static void mount_plan_pump(struct used_mount *m)
{
	if (m->on && list_empty(&m->pump.link))
		loop_timer_start(loop_of(m), &m->pump, 0, mount_on_pump);
}

/* ---- a check ---- */

static void check_release_waiters(struct dir_check *c)
{
	struct list *link;

	loop_timer_stop(&c->patience);
	while ((link = list_pop_front(&c->waiters))) {
		struct check_waiter *x =
			list_entry(link, struct check_waiter, link);

		x->w->done(x->w);
		free(x);
	}
}

static void check_put(struct dir_check *c)
{
	struct used_dir *d = c->d;
	struct used_mount *m = d->m;
	struct used_dirs *s = m->s;

	if (--c->pending)
		return;
	sync_budget_correct(&m->budget, c->cost, c->found.pages);
	m->failed_ms = c->failed ? now_ms(m) : LONG_AGO;
	d->check = NULL;
	used_dir_set_state(d, DIR_RESTING);
	if (!m->on) /* The mount may go on with other options. */
		used_dir_find_or_add(s, d->id);
	else if (m->interval_ms)
		used_deadlines_checked(d, c->began_ms, c->failed);
	else
		used_polls_checked(d, c->began_ms, c->failed);
	m->silent_checks -= c->silent;
	m->checks--;
	s->checks--;
	s->checked(s->owner, &c->found);
	mount_plan_pump(m);
	check_release_waiters(c);
	free(c);
}

static void check_on_answer(struct loader_wait *w, int code,
			    const struct err *err)
{
	struct dir_check *c = container_of(w, struct check_part, wait)->check;
	const struct used_mount *m = c->d->m;

	if (loader_is_away(code) && !c->failed && m->failed_ms == LONG_AGO)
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

/* Returns 0 for a name that needs no lookup.  In an object store, a directory
 * exists as long as its entries do, and those have their own check. */
static unsigned lookup_requests(const struct used_mount *m,
				const struct inode_view *v)
{
	const struct storage_bulk *b =
		mounts_bulk(m->s->loader->o.mounts, tree(m->s), m->id);

	if (v->persistence != PERSISTED || v->is_mount_point)
		return 0;
	if (!S_ISDIR(v->mode) || m->budget.counts_stats)
		return 1;
	return b && b->recursive && namespace_count_children(tree(m->s), v->id)
		       ? 0
		       : 2;
}

/* Looks up at most `n` names, from where the last check has stopped.  Returns
 * the number of requests. */
static unsigned check_look_up(struct dir_check *c, unsigned n)
{
	struct used_dir *d = c->d;
	struct used_dirs *s = d->m->s;
	const unsigned most = sync_budget_most_lookups(&d->m->budget);
	unsigned started = 0, requests = 0;
	struct inode_view v;

	for (unsigned i = 0; !namespace_next(tree(s), d->id, d->after, &v);
	     i++) {
		const unsigned more = lookup_requests(d->m, &v);

		if (i == NAMES_MAX || started == n || requests + more > most)
			return requests;
		d->after = v.id;
		requests += more;
		if (more)
			loader_stat(s->loader, d->id, v.name.ptr, v.name.len,
				    false, check_add_request(c, started++),
				    check_on_answer);
	}
	d->after = 0;
	return requests;
}

/* Only a lookup of its name removes a directory that is gone. */
static void check_on_listed(struct loader_wait *w, int code,
			    const struct err *err)
{
	struct dir_check *c = container_of(w, struct check_part, wait)->check;
	const struct used_mount *m = c->d->m;
	struct inode_view v;

	if ((code == -ENOENT || code == -ENOTDIR) && m->on && !m->interval_ms &&
	    !namespace_get(tree(m->s), c->d->id, &v) && !v.is_mount_point &&
	    v.persistence == PERSISTED)
		loader_stat(m->s->loader, v.parent, v.name.ptr, v.name.len,
			    false, check_add_request(c, 1), check_on_answer);
	check_on_answer(w, code, err);
}

void used_check_start(struct used_dir *d)
{
	struct used_mount *m = d->m;
	struct loader *l = m->s->loader;
	struct inode_view v;
	struct dir_check *c;
	unsigned n;

	used_dir_set_state(d, DIR_DUE);
	if (!(m->interval_ms ? used_deadlines_confirm(d)
			     : used_polls_confirm(d)) ||
	    namespace_get(tree(m->s), d->id, &v))
		return;
	n = v.complete_ms ? 2 : used_dir_lookups(d);
	c = mem_alloc(sizeof(*c) + n * sizeof(*c->requests));
	c->d = d;
	c->began_ms = now_ms(m);
	c->cost = used_dir_cost(d);
	c->pending = 1;
	list_init(&c->waiters);
	list_init(&c->patience.link);
	used_dir_set_state(d, DIR_CHECKING);
	d->check = c;
	m->checks++;
	m->s->checks++;
	if (v.complete_ms) {
		d->after = 0;
		loader_list_bulk(l, d->id, false, check_add_request(c, 0),
				 check_on_listed);
	} else {
		m->budget.credit += c->cost; /* It was an estimate. */
		c->cost = sync_budget_lookups(&m->budget, check_look_up(c, n));
		m->budget.credit -= c->cost;
	}
	check_put(c);
}

static void mount_on_pump(struct timer *t)
{
	struct used_mount *m = container_of(t, struct used_mount, pump);
	const struct storage_bulk *b =
		mounts_bulk(m->s->loader->o.mounts, tree(m->s), m->id);
	const unsigned usual = m->interval_ms ? CHECKS_HURRIED : CHECKS_MAX;
	const unsigned most = b && b->limit ? MIN(b->limit, usual) : usual;

	while (m->checks < most && !list_empty(&m->queued))
		used_check_start(
			list_entry(m->queued.next, struct used_dir, link));
}

void used_check_queue(struct used_dir *d)
{
	used_dir_set_state(d, DIR_QUEUED);
	list_push_back(&d->m->queued, &d->link);
	mount_plan_pump(d->m);
}

/* ---- waiting ---- */

bool used_check_has_waiters(const struct used_dir *d)
{
	return d->check && !list_empty(&d->check->waiters);
}

/* The patience is renewed while the storage keeps answering. */
static void check_on_patience(struct timer *t)
{
	struct dir_check *c = container_of(t, struct dir_check, patience);
	struct used_mount *m = c->d->m;
	const unsigned pages = (unsigned)c->found.pages +
			       listing_pages(m->s->loader, c->d->id);

	if (pages != c->pages) {
		c->pages = pages;
		loop_timer_start(loop_of(m), t,
				 freshness_timeout_ms(m->s->loader),
				 check_on_patience);
		return;
	}
	assert(!c->silent);
	c->silent = true;
	m->silent_checks++;
	check_release_waiters(c);
}

void used_dirs_await(struct used_dirs *s, uint64_t dir, struct revalidation *w,
		     void (*done)(struct revalidation *w))
{
	const struct used_dir *d = map_get(&s->dirs, dir);
	struct check_waiter *x = mem_alloc(sizeof(*x));

	assert(d && d->check);
	w->done = done;
	x->w = w;
	if (list_empty(&d->check->waiters))
		loop_timer_start(loop_of(d->m), &d->check->patience,
				 freshness_timeout_ms(s->loader),
				 check_on_patience);
	list_push_back(&d->check->waiters, &x->link);
}
