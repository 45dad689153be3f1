/* Implements dir_times.h.  The caller is inspected on a thread of a pool. */
#include "fuse/metadata/dir_times.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "fuse/metadata/metadata.h"
#include "fuse/metadata/stat_call.h"
#include "fuse/view/name_cache.h"
#include "runtime/workpool.h"

enum {
	THREADS = 2,
	/* One in so many requests that need no time has its directory listed.
	 * Together they have cost about as much time as a listing. */
	LIST_EVERY = 1024,
	/* A snapshot is not told when others have listed a directory. */
	REFRESH_EVERY = 16,
};

struct dir_times {
	struct fs_view *view;
	struct workpool *pool; /* NULL if it has no threads */
	unsigned skipped;      /* requests, since the last background listing */
	fuse_ino_t asking;     /* the node of `call`; 0: it is idle */
	struct cluster_call call;
};

struct inspection {
	struct task task;
	struct request *r;
	const struct request_ops *ops; /* the request's own */
	pid_t thread;
	enum stat_call call;
	char path[PATH_MAX];
};

/* ---- paths ---- */

/* Moves the next component of a path to `name`, and skips ".".  Returns false
 * at the end. */
static bool next_name(const char **path, char name[NAME_MAX + 1])
{
	size_t len;

	do {
		*path += strspn(*path, "/");
		len = strcspn(*path, "/");
		*path += len;
	} while (len == 1 && (*path)[-1] == '.');
	if (!len || len > NAME_MAX)
		return false;
	memcpy(name, *path - len, len);
	name[len] = '\0';
	return true;
}

/* The last known attributes of a name; an id of 0 if there are none. */
static struct attr known_child(const struct fs_view *view, fuse_ino_t dir,
			       const char *name)
{
	struct snapshot_entry e;
	struct known_name k;

	if (view->snapshot && snapshot_find(view->snapshot, dir, name, &e))
		return e.attr;
	if (names_get(&view->names, view_id(view, dir), name, strlen(name), &k))
		return k.attr;
	return (struct attr){ 0 };
}

/* Whether an absolute path is known to end below the directory.  A symbolic
 * link or ".." may lead back to it. */
static bool leads_through(const struct fs_view *view, const char *path,
			  fuse_ino_t dir)
{
	char name[NAME_MAX + 1], expected[NAME_MAX + 1];
	const char *mountpoint = view->env->o.mountpoint;
	fuse_ino_t node = FUSE_ROOT_ID;
	bool passed = false;
	struct attr child;

	if (!mountpoint || strstr(path, "/.."))
		return false;
	while (next_name(&mountpoint, expected))
		if (!next_name(&path, name) || strcmp(name, expected) != 0)
			return false;
	while (node && next_name(&path, name)) {
		passed |= node == dir;
		child = known_child(view, node, name);
		if (S_ISLNK(child.mode))
			return false;
		node = child.id;
	}
	return passed;
}

/* ---- requests that need no time ---- */

static void on_background_reply(struct cluster_call *call, int code,
				const void *reply)
{
	struct dir_times *d = container_of(call, struct dir_times, call);
	const struct getattr_reply *p = reply;

	if (!code && d->view->snapshot)
		snapshot_set_time(d->view->snapshot, d->asking, &p->attr);
	else if (!code)
		name_cache_put_attrs(d->view, p);
	d->asking = 0;
}

static void dir_times_note_skipped(struct dir_times *d, fuse_ino_t node)
{
	const struct fs_view *view = d->view;
	const bool lists = ++d->skipped >= LIST_EVERY;

	if (d->asking ||
	    !(lists || (view->snapshot && d->skipped % REFRESH_EVERY == 0)))
		return;
	if (lists)
		d->skipped = 0;
	d->asking = node;
	client_run(view->env->client, &d->call,
		   client_getattr_settled(
			   view_id(view, node),
			   view->snapshot ? 0 : view->env->lease_session,
			   lists ? ATTR_TIME_PENDING : 0),
		   on_background_reply);
}

/* ---- the caller ---- */

/* opendir(3) is about to list the directory, but not its subdirectories. */
static uint32_t flags_needed(const struct inspection *i)
{
	switch (i->call) {
	case STAT_CALL_NO_TIMES:
		return 0;
	case STAT_CALL_OPENDIR:
		return ATTR_TIME_UNLISTED;
	case STAT_CALL_PATH:
		return leads_through(i->r->view, i->path, i->r->node)
			       ? 0
			       : ATTR_TIME_PENDING;
	default:
		return ATTR_TIME_PENDING;
	}
}

static ssize_t inspect_on_pool(struct task *t)
{
	struct inspection *i = container_of(t, struct inspection, task);

	i->call = stat_call_of(i->thread, i->path);
	return 0;
}

static void on_inspected(struct task *t)
{
	request_go_on(container_of(t, struct inspection, task)->r, 0);
}

static void inspection_answer(struct request *r, const void *reply ATTR_UNUSED)
{
	const struct inspection *i = r->more;

	r->ops = i->ops;
	r->wait.steadfast = false;
	r->kind = flags_needed(i);
	if (!r->kind)
		dir_times_note_skipped(r->modules->meta->dir_times, r->node);
	r->ops->ask(r);
}

static struct dir_times *dir_times_of(struct fs_metadata *meta)
{
	struct dir_times *d = meta->dir_times;

	if (d)
		return d;
	d = meta->dir_times = mem_alloc(sizeof(*d));
	d->view = meta->view;
	if (workpool_new(&d->pool, "callers", THREADS))
		d->pool = NULL;
	return d;
}

void dir_times_inspect(struct request *r)
{
	static const struct request_ops ops = { "getattr", NULL,
						inspection_answer, NULL };
	const struct dir_times *d = dir_times_of(r->modules->meta);
	const pid_t thread = fuse_req_ctx(r->req)->pid;
	struct inspection *i;

	assert(!r->plus && !r->more);
	r->plus = true;
	if (!d->pool || !thread) {
		r->kind = ATTR_TIME_PENDING;
		r->ops->ask(r);
		return;
	}
	r->more = i = mem_alloc(sizeof(*i));
	i->thread = thread;
	i->ops = r->ops;
	r->ops = &ops;
	r->wait.steadfast = true;
	i->r = request_hold(r);
	workpool_submit(d->pool, r->env->loop, &i->task, inspect_on_pool,
			on_inspected);
}
