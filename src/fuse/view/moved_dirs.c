/* Keeps the parent and name of the directories that the kernel has got. */
#include "fuse/view/moved_dirs.h"

#include <stdlib.h>
#include <string.h>

#include "base/crc64nvme.h"
#include "base/mem.h"
#include "fuse/session/invalidate.h"
#include "fuse/session/receivers.h"

enum {
	DENTRIES_MAX = 1 << 17,
	THREADS = 3,
	/* The holder of the old parent's lock may be waiting for the lookup. */
	DROP_TIMEOUT_MS = 1000,
	ANY_THREAD = -1,
};

struct dentry {
	struct list link;
	uint64_t id;
	fuse_ino_t parent;
	char *name; /* NULL: the name has gone to another entry */
};

struct moved_dirs {
	struct map by_id, by_name;
	struct list all;       /* least recently used first */
	struct workpool *pool; /* NULL until the first drop */
	struct list overdue;   /* struct dentry_drop */
};

struct dentry_drop {
	struct invalidation invalidation;
	char *name;
	struct fs_view *view;
	pid_t thread;
	struct timer timeout;
	struct list overdue_link;
	struct list waiters;
};

struct drop_waiter {
	struct list link;
	fs_done_fn done;
	void *arg;
};

static uint64_t name_key(fuse_ino_t parent, const char *name)
{
	return crc64nvme(crc64nvme(0, &parent, sizeof(parent)), name,
			 strlen(name));
}

/* Returns the dentry that had the name, or NULL. */
static struct dentry *dentry_unname(struct moved_dirs *m, fuse_ino_t parent,
				    const char *name)
{
	struct dentry *d = map_remove(&m->by_name, name_key(parent, name));

	if (d) {
		free(d->name);
		d->name = NULL;
	}
	return d;
}

static void dentry_name(struct moved_dirs *m, struct dentry *d,
			fuse_ino_t parent, const char *name)
{
	if (d->name)
		dentry_unname(m, d->parent, d->name);
	dentry_unname(m, parent, name);
	d->parent = parent;
	d->name = mem_str(name);
	map_put(&m->by_name, name_key(parent, name), d);
}

static void dentry_free(struct moved_dirs *m, struct dentry *d)
{
	if (d->name)
		dentry_unname(m, d->parent, d->name);
	map_remove(&m->by_id, d->id);
	list_remove(&d->link);
	free(d);
}

void moved_dirs_note(struct fs_view *view, fuse_ino_t parent, const char *name,
		     const struct attr *a)
{
	struct moved_dirs *m = view->moved_dirs;
	struct dentry *d;

	if (!S_ISDIR(a->mode) || !view->env->o.writable)
		return;
	if (!m) {
		m = view->moved_dirs = mem_alloc(sizeof(*m));
		map_init(&m->by_id);
		map_init(&m->by_name);
		list_init(&m->all);
		list_init(&m->overdue);
	}
	d = map_get(&m->by_id, a->id);
	if (d) {
		list_remove(&d->link);
	} else {
		d = mem_alloc(sizeof(*d));
		d->id = a->id;
		map_put(&m->by_id, d->id, d);
	}
	list_push_back(&m->all, &d->link);
	dentry_name(m, d, parent, name);
	if (m->by_id.used > DENTRIES_MAX)
		dentry_free(m, list_entry(m->all.next, struct dentry, link));
}

void moved_dirs_rename(struct fs_view *view, fuse_ino_t from, const char *name,
		       fuse_ino_t to, const char *new_name, bool exchange)
{
	struct moved_dirs *m = view->moved_dirs;
	struct dentry *source = m ? dentry_unname(m, from, name) : NULL;
	struct dentry *target = m ? dentry_unname(m, to, new_name) : NULL;

	if (source)
		dentry_name(m, source, to, new_name);
	if (target && exchange)
		dentry_name(m, target, from, name);
}

static const struct dentry *dentry_of(const struct fs_view *view,
				      const struct attr *a)
{
	return view->moved_dirs && S_ISDIR(a->mode)
		       ? map_get(&view->moved_dirs->by_id, a->id)
		       : NULL;
}

bool moved_dirs_is_elsewhere(const struct fs_view *view, fuse_ino_t parent,
			     const struct attr *a)
{
	const struct dentry *d = dentry_of(view, a);

	return d && d->parent != parent;
}

bool moved_dirs_has_other_name(const struct fs_view *view, fuse_ino_t parent,
			       const char *name, const struct attr *a)
{
	const struct dentry *d = dentry_of(view, a);

	return d &&
	       (d->parent != parent || (d->name && strcmp(d->name, name) != 0));
}

static void drop_add_waiter(struct dentry_drop *drop, fs_done_fn done,
			    void *arg)
{
	struct drop_waiter *w = mem_alloc(sizeof(*w));

	w->done = done;
	w->arg = arg;
	list_push_back(&drop->waiters, &w->link);
}

static void drop_wake_waiters(struct dentry_drop *drop)
{
	struct drop_waiter *w;
	struct list *l;

	while ((l = list_pop_front(&drop->waiters))) {
		w = list_entry(l, struct drop_waiter, link);
		w->done(w->arg, 0);
		free(w);
	}
}

/* The lock is still taken, perhaps by one of the waiters. */
static void drop_on_second_timeout(struct timer *t)
{
	struct dentry_drop *drop = container_of(t, struct dentry_drop, timeout);

	list_remove(&drop->overdue_link);
	drop_wake_waiters(drop);
}

static void drop_on_timeout(struct timer *t)
{
	struct dentry_drop *drop = container_of(t, struct dentry_drop, timeout);
	const struct fs_env *env = drop->view->env;

	list_push_back(&drop->view->moved_dirs->overdue, &drop->overdue_link);
	receivers_flush(env->receivers);
	session_expire_attrs(env->device, drop->invalidation.node);
	loop_timer_start(env->loop, t, DROP_TIMEOUT_MS, drop_on_second_timeout);
	drop_wake_waiters(drop);
}

static void drop_on_invalidated(struct task *t)
{
	struct dentry_drop *drop =
		container_of(t, struct dentry_drop, invalidation.task);

	loop_timer_stop(&drop->timeout);
	list_remove(&drop->overdue_link);
	drop_wake_waiters(drop);
	free(drop->name);
	free(drop);
}

void moved_dirs_drop(struct fs_view *view, uint64_t id, pid_t thread,
		     fs_done_fn done, void *arg)
{
	struct moved_dirs *m = view->moved_dirs;
	struct dentry *d = map_get(&m->by_id, id);
	struct dentry_drop *drop;

	assert(d);
	if (!d->name ||
	    (!m->pool && workpool_new(&m->pool, "names", THREADS))) {
		dentry_free(m, d);
		done(arg, 0);
		return;
	}
	drop = mem_alloc(sizeof(*drop));
	drop->name = mem_str(d->name);
	drop->invalidation = (struct invalidation){ .device = view->env->device,
						    .node = d->parent,
						    .name = drop->name };
	drop->view = view;
	drop->thread = thread;
	list_init(&drop->overdue_link);
	list_init(&drop->waiters);
	drop_add_waiter(drop, done, arg);
	dentry_free(m, d);
	list_init(&drop->timeout.link);
	loop_timer_start(view->env->loop, &drop->timeout, DROP_TIMEOUT_MS,
			 drop_on_timeout);
	invalidate_start(&drop->invalidation, m->pool, view->env->loop,
			 drop_on_invalidated);
}

static struct dentry_drop *drop_find_overdue(const struct moved_dirs *m,
					     fuse_ino_t parent, pid_t thread)
{
	struct dentry_drop *drop;

	if (!m)
		return NULL;
	for (struct list *l = m->overdue.next; l != &m->overdue; l = l->next) {
		drop = list_entry(l, struct dentry_drop, overdue_link);
		if (drop->invalidation.node == parent &&
		    (thread == ANY_THREAD || thread == drop->thread))
			return drop;
	}
	return NULL;
}

bool moved_dirs_is_overdue(const struct fs_view *view, fuse_ino_t parent)
{
	return drop_find_overdue(view->moved_dirs, parent, ANY_THREAD) != NULL;
}

void moved_dirs_await(struct fs_view *view, fuse_ino_t parent, pid_t thread,
		      fs_done_fn done, void *arg)
{
	struct dentry_drop *drop =
		drop_find_overdue(view->moved_dirs, parent, thread);

	if (drop)
		drop_add_waiter(drop, done, arg);
	else
		done(arg, 0);
}

bool moved_dirs_stand_in(struct fs_view *view, fuse_ino_t parent,
			 const char *name, const struct attr *a,
			 struct fuse_entry_param *e)
{
	const struct node *n = nodes_add(&view->nodes, 0, a);

	if (!n)
		return false;
	if (view->moved_dirs)
		dentry_unname(view->moved_dirs, parent, name);
	*e = (struct fuse_entry_param){ .ino = n->s.id };
	view_fill_stat(view, a, &e->attr);
	return true;
}

bool moved_dirs_is_stand_in(const struct fs_view *view, fuse_ino_t dir)
{
	return dir != FUSE_ROOT_ID && view_id(view, dir) != dir;
}
