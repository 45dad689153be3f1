/* Directory listings of libacached, fetched from the master page by page. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "client/operations.h"
#include "library/fetch.h"
#include "library/library.h"

struct acached_list {
	struct acached *cluster;
	struct library_route route;
	char *path;
	uint64_t id, after; /* ids of the directory and the page's last entry */

	struct list_item {
		char *name;
		struct attr attr; /* do not use `version` and `target` */
	} *at;
	size_t n, next;
	char *names;
	bool more;
};

struct list_job {
	struct engine_job job;
	struct cluster_call call;
	struct acached_list *list;
	bool refresh;
	int code;
};

/* Copies a page out of the master's reply. */
static void take_page(struct acached_list *l, const struct list_reply *p)
{
	const struct dirent *e;
	size_t i, len = 0;
	char *name;

	for (i = 0; i < p->entries.n; i++)
		len += p->entries.at[i].name.len + 1;
	free(l->at);
	free(l->names);
	l->at = mem_array(p->entries.n, sizeof(*l->at));
	l->names = name = mem_alloc(len);
	for (i = 0; i < p->entries.n; i++) {
		e = &p->entries.at[i];
		l->at[i] = (struct list_item){ name, e->attr };
		memcpy(name, e->name.ptr, e->name.len);
		name += e->name.len + 1;
		l->after = e->attr.id;
	}
	l->n = p->entries.n;
	l->next = 0;
	l->more = p->more && l->n;
}

static void on_page(struct cluster_call *call, int code, const void *reply)
{
	struct list_job *p = container_of(call, struct list_job, call);

	p->code = code;
	if (!code)
		take_page(p->list, reply);
	engine_job_done(&p->job);
}

static void begin_paging(struct engine_job *job)
{
	struct list_job *p = container_of(job, struct list_job, job);
	const struct acached_list *l = p->list;
	const struct client_list page = {
		.id = l->id,
		.after = l->after,
		.after_name = l->n ? l->at[l->n - 1].name : NULL,
		.entries = p->refresh ? CLIENT_ENTRIES_REFRESHED
				      : CLIENT_ENTRIES_ALL,
		.transient_dirs = true,
	};

	client_run(job->engine->client, &p->call, client_list(&page), on_page);
}

static void cancel_paging(struct engine_job *job)
{
	client_cancel(&container_of(job, struct list_job, job)->call);
}

/* Fetches the next page.  The engine is looked up each time, because the
 * process may have forked. */
static int next_page(struct acached_list *l, bool refresh)
{
	struct list_job p = {
		.job = { .begin = begin_paging, .cancel = cancel_paging },
		.list = l,
		.refresh = refresh,
	};
	struct engine *e;
	int rv = library_engine(l->cluster, &l->route, &e);

	if (rv)
		return rv;
	engine_job_run(e, &p.job);
	return p.code ? library_fail(p.code, &p.call.err, l->path) : 0;
}

static int list_start(struct acached *c, const char *path, bool refresh,
		      struct acached_list **out)
{
	LIBRARY_DEFERS_CANCEL;
	struct mountpoint_snapshot *mounts = library_mounts(c);
	struct fetch_item dir = { .refresh = refresh };
	struct acached_list *l;
	struct engine *e;
	struct library_route route;
	struct err err;
	int rv = library_resolve(c, mounts, path, &e, &dir.path);

	*out = NULL;
	if (!rv)
		library_route_init(&route, mounts, path, e);
	library_mounts_put(mounts);
	if (rv)
		return rv;
	fetch_all(e, FETCH_STAT, &dir, 1, &err);
	if (!dir.code && !S_ISDIR(dir.attr.mode))
		dir.code = err_set(&err, -ENOTDIR, "%s: %s", dir.path,
				   err_text(-ENOTDIR));
	if (dir.code) {
		free(dir.path);
		library_route_close(&route);
		return library_fail(dir.code, &err, NULL);
	}
	l = mem_alloc(sizeof(*l));
	l->cluster = c;
	l->route = route;
	l->path = dir.path;
	l->id = dir.attr.id;
	rv = next_page(l, refresh);
	if (rv)
		acached_list_close(l);
	else
		*out = l;
	return rv;
}

int acached_list(struct acached *c, const char *path, struct acached_list **out)
{
	return list_start(c, path, false, out);
}

int acached_list_refreshed(struct acached *c, const char *path,
			   struct acached_list **out)
{
	return list_start(c, path, true, out);
}

int acached_list_next(struct acached_list *l, const char **name,
		      struct acached_stat *out, size_t size)
{
	LIBRARY_DEFERS_CANCEL;
	int rv = l->next == l->n && l->more ? next_page(l, false) : 0;

	if (rv || l->next == l->n)
		return rv;
	*name = l->at[l->next].name;
	library_stat(&l->at[l->next].attr, out, size);
	l->next++;
	return 1;
}

void acached_list_close(struct acached_list *l)
{
	if (!l)
		return;
	free(l->at);
	free(l->names);
	library_route_close(&l->route);
	free(l->path);
	free(l);
}
