/* Keeps the parent and name of the directories that the kernel has got. */
#include "fuse/view/moved_dirs.h"

#include <stdlib.h>
#include <string.h>

#include "base/crc64nvme.h"
#include "base/mem.h"
#include "fuse/session/invalidate.h"

enum {
	DENTRIES_MAX = 1 << 17,
	THREADS = 3,
	/* The holder of the old parent's lock may be waiting for the lookup. */
	DROP_TIMEOUT_MS = 1000,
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
};

struct dentry_drop {
	struct invalidation invalidation;
	char *name;
	struct timer timeout;
	fs_done_fn done; /* NULL after the timeout */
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

bool moved_dirs_is_elsewhere(const struct fs_view *view, fuse_ino_t parent,
			     const struct attr *a)
{
	const struct dentry *d =
		view->moved_dirs && S_ISDIR(a->mode)
			? map_get(&view->moved_dirs->by_id, a->id)
			: NULL;

	return d && d->parent != parent;
}

static void drop_on_timeout(struct timer *t)
{
	struct dentry_drop *drop = container_of(t, struct dentry_drop, timeout);

	drop->done(drop->arg, 0);
	drop->done = NULL;
}

static void drop_on_invalidated(struct task *t)
{
	struct dentry_drop *drop =
		container_of(t, struct dentry_drop, invalidation.task);

	loop_timer_stop(&drop->timeout);
	if (drop->done)
		drop->done(drop->arg, 0);
	free(drop->name);
	free(drop);
}

void moved_dirs_drop(struct fs_view *view, uint64_t id, fs_done_fn done,
		     void *arg)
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
	drop->done = done;
	drop->arg = arg;
	dentry_free(m, d);
	list_init(&drop->timeout.link);
	loop_timer_start(view->env->loop, &drop->timeout, DROP_TIMEOUT_MS,
			 drop_on_timeout);
	invalidate_start(&drop->invalidation, m->pool, view->env->loop,
			 drop_on_invalidated);
}

bool moved_dirs_stand_in(struct fs_view *view, fuse_ino_t parent,
			 const char *name, const struct attr *a,
			 struct fuse_entry_param *e)
{
	const struct node *n = nodes_add(&view->nodes, 0, a);

	if (!n)
		return false;
	dentry_unname(view->moved_dirs, parent, name);
	*e = (struct fuse_entry_param){ .ino = n->s.id };
	view_fill_stat(view, a, &e->attr);
	return true;
}

bool moved_dirs_is_stand_in(const struct fs_view *view, fuse_ino_t dir)
{
	return dir != FUSE_ROOT_ID && view_id(view, dir) != dir;
}
