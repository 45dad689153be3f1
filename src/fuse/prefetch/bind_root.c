/* Implements bind_root.h: asks the master for the directory's path, and then
 * looks for that path in the thread's mount table. */
#include "fuse/prefetch/bind_root.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "client/operations.h"
#include "fuse/session/wait.h"
#include "runtime/system/mountpoint.h"

struct bind_search {
	struct bind_roots *roots;
	struct wait wait;
	struct cluster_call call;
	struct task task;
	pid_t thread;
	char *path;
};

static void bind_search_end(struct bind_search *s, bool is_root)
{
	wait_over(&s->wait); /* A signal may have started its timer again. */
	if (s->wait.req)
		s->roots->found(s->roots, s->wait.req,
				is_root ? s->path : NULL);
	free(s->path);
	free(s);
}

/* On the pool's thread. */
static ssize_t bind_search_read_table(struct task *t)
{
	const struct bind_search *s = container_of(t, struct bind_search, task);
	const struct mountpoint *m;
	struct mountpoints *table;
	struct mountpoint own;
	bool is_root = false;
	char file[40];

	if (mountpoint_of(s->roots->mountpoint, NULL, &own))
		return false;
	snprintf(file, sizeof(file), "/proc/%d/mountinfo", (int)s->thread);
	table = mountpoints_read(file);
	for (size_t at = 0; !is_root && (m = mountpoints_next(table, &at));)
		is_root = m->device == own.device &&
			  strcmp(m->path, s->path) == 0;
	mountpoints_free(table);
	mountpoint_close(&own);
	return is_root;
}

static void bind_search_on_table(struct task *t)
{
	bind_search_end(container_of(t, struct bind_search, task), t->status);
}

static void bind_search_on_path(struct cluster_call *call, int code,
				const void *reply)
{
	struct bind_search *s = container_of(call, struct bind_search, call);
	const struct paths_reply *r = reply;
	struct bind_roots *b = s->roots;

	wait_over(&s->wait);
	if (code || r->paths.n != 1 || !r->paths.at[0].len ||
	    (!b->pool && workpool_new(&b->pool, "mounts", 1))) {
		bind_search_end(s, false);
		return;
	}
	s->path = mem_strn(r->paths.at[0].ptr, r->paths.at[0].len);
	workpool_submit(b->pool, b->loop, &s->task, bind_search_read_table,
			bind_search_on_table);
}

static void bind_search_cancel(struct wait *w)
{
	client_cancel(&container_of(w, struct bind_search, wait)->call);
}

void bind_root_find(struct bind_roots *b, fuse_req_t req, uint64_t dir)
{
	struct bind_search *s = mem_alloc(sizeof(*s));

	s->roots = b;
	s->thread = fuse_req_ctx(req)->pid;
	if (!wait_init(&s->wait, b->loop, req, bind_search_cancel)) {
		free(s);
		return;
	}
	wait_begun(&s->wait);
	client_run(b->client, &s->call, client_paths(&dir, 1),
		   bind_search_on_path);
}
