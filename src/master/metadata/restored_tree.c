/*
 * Implements restored_tree.h.
 *
 * A directory is scanned for subdirectories only after its own listing, which
 * may show that one of them has gone or has become a file.
 */
#include "master/metadata/restored_tree.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/tree/restored.h"
#include "master/metadata/loader.h"

enum {
	LISTINGS = 16, /* in flight */
	SLICE = 2000,  /* steps in one iteration of the loop */
};

struct tree_check {
	struct loader *l;
	uint64_t *pending; /* directories that are not scanned yet */
	size_t n_pending, capacity;
	uint64_t dir, after; /* the position of the scan; dir 0: none */
	unsigned listings;
	struct task task;
	bool is_posted;
	void (*done)(void *owner);
	void *owner;
};

struct dir_check {
	struct revalidation revalidation;
	struct tree_check *c;
	uint64_t id;
};

static void tree_check_run(struct task *t);

static void tree_check_post(struct tree_check *c)
{
	if (!c->is_posted)
		loop_post(c->l->o.loop, &c->task, tree_check_run);
	c->is_posted = true;
}

static void tree_check_push(struct tree_check *c, uint64_t dir)
{
	if (c->n_pending == c->capacity) {
		c->capacity = 2 * c->capacity + 1;
		c->pending = mem_resize(c->pending, c->capacity, sizeof(dir));
	}
	c->pending[c->n_pending++] = dir;
}

static void tree_check_on_listed(struct revalidation *w)
{
	struct dir_check *d = container_of(w, struct dir_check, revalidation);

	d->c->listings--;
	tree_check_push(d->c, d->id);
	tree_check_post(d->c);
	free(d);
}

static void tree_check_add(struct tree_check *c, const struct inode_view *dir)
{
	struct dir_check *d;

	if (!freshness_listing_is_unchecked(c->l, dir)) {
		tree_check_push(c, dir->id);
		return;
	}
	d = mem_alloc(sizeof(*d));
	d->c = c;
	d->id = dir->id;
	c->listings++;
	freshness_revalidate_listing(c->l, dir, &d->revalidation,
				     tree_check_on_listed);
}

static void tree_check_scan(struct tree_check *c, const struct namespace *ns)
{
	struct inode_view v;
	const int rv = namespace_next(ns, c->dir, c->after, &v);

	if (rv == -ESTALE && c->after) {
		c->after = 0;
	} else if (rv) {
		c->dir = 0;
	} else {
		c->after = v.id;
		if (S_ISDIR(v.mode) && !v.is_mount_point &&
		    restored_may_have_below(ns, v.id))
			tree_check_add(c, &v);
	}
}

static void tree_check_run(struct task *t)
{
	struct tree_check *c = container_of(t, struct tree_check, task);
	const struct namespace *ns = journal_namespace(c->l->o.journal);

	c->is_posted = false;
	for (unsigned i = 0; !c->l->stopped && c->listings < LISTINGS &&
			     (c->dir || c->n_pending);
	     i++) {
		if (i == SLICE) {
			tree_check_post(c);
			return;
		}
		if (!c->dir) {
			c->dir = c->pending[--c->n_pending];
			c->after = 0;
		}
		tree_check_scan(c, ns);
	}
	if (c->listings || c->is_posted)
		return;
	c->done(c->owner);
	free(c->pending);
	free(c);
}

void restored_tree_check(struct loader *l, const struct inode_view *top,
			 void (*done)(void *owner), void *owner)
{
	struct tree_check *c = mem_alloc(sizeof(*c));

	*c = (struct tree_check){ .l = l, .done = done, .owner = owner };
	tree_check_add(c, top);
	tree_check_post(c);
}
