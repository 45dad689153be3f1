/* Implements resolve.h: walks a path through the cached names, and asks the
 * master for the missing ones. */

#include "fuse/prefetch/resolve.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "client/operations.h"
#include "fuse/view/name_cache.h"

static int resolve_end(struct path_lookup *r, int code)
{
	if (code != -EINPROGRESS)
		free(r->path);
	return code;
}

/* ---- the whole path in one call ---- */

static void on_stat(struct cluster_call *call, int code, const void *reply)
{
	struct path_lookup *r = container_of(call, struct path_lookup, call);

	if (!code)
		r->attr = ((const struct stat_reply *)reply)->attr;
	r->done(r, resolve_end(r, code));
}

static int resolve_by_stat(struct path_lookup *r)
{
	client_run(r->view->env->client, &r->call, client_stat(r->path, false),
		   on_stat);
	return -EINPROGRESS;
}

/* ---- name by name ---- */

/* Returns false at the end of the path. */
static bool next_name(struct path_lookup *r)
{
	do
		r->name = strsep(&r->rest, "/");
	while (r->name && (!*r->name || strcmp(r->name, ".") == 0));
	return r->name != NULL;
}

static int walk_names(struct path_lookup *r);

static void on_lookup(struct cluster_call *call, int code, const void *reply)
{
	struct path_lookup *r = container_of(call, struct path_lookup, call);
	const struct lookup_reply *p = reply;

	if (!code) {
		name_cache_put_lookup(r->view, r->attr.id, r->name, p);
		name_prefetch_note_lookup(r->view->name_prefetch, r->attr.id,
					  p);
		r->attr = p->attr;
		code = walk_names(r);
	}
	if (resolve_end(r, code) != -EINPROGRESS)
		r->done(r, code);
}

static int walk_names(struct path_lookup *r)
{
	struct known_name k;
	const struct known_name *known;

	while (r->attr.id && next_name(r)) {
		if (!S_ISDIR(r->attr.mode))
			return -ENOTDIR;
		known = name_cache_lookup(r->view, r->attr.id, r->name, &k);
		if (!known) {
			client_run(r->view->env->client, &r->call,
				   client_lookup(r->attr.id, r->name,
						 strlen(r->name),
						 NAME_CACHE_NEXT,
						 r->view->env->lease_session),
				   on_lookup);
			return -EINPROGRESS;
		}
		r->attr = known->attr;
	}
	return r->attr.id ? 0 : -ENOENT;
}

static int walk_snapshot(struct path_lookup *r)
{
	char *copy = mem_str(r->rest); /* A call needs the path intact. */
	struct snapshot_entry e = { .attr.id = SNAPSHOT_ROOT };
	bool found = true;

	for (r->rest = copy; found && next_name(r);)
		found = snapshot_find(r->view->snapshot, e.attr.id, r->name,
				      &e);
	free(copy);
	if (!found)
		return resolve_by_stat(r);
	r->attr = e.attr;
	return 0;
}

int path_lookup_start(struct fs_view *view, struct path_lookup *r,
		      const char *dir, const char *name,
		      void (*done)(struct path_lookup *r, int code))
{
	const size_t root_len =
		view->env->o.path[1] ? strlen(view->env->o.path) : 0;

	r->view = view;
	r->done = done;
	r->path = mem_printf("%s/%s", dir[1] ? dir : "", name);
	if (!view->root || strncmp(r->path, view->env->o.path, root_len) != 0 ||
	    r->path[root_len] != '/')
		return resolve_by_stat(r);
	r->rest = r->path + root_len;
	r->attr = (struct attr){ .id = view->root, .mode = S_IFDIR };
	return resolve_end(r,
			   view->snapshot ? walk_snapshot(r) : walk_names(r));
}

void path_lookup_cancel(struct path_lookup *r)
{
	client_cancel(&r->call);
}
