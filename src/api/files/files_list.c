/*
 * Lists directories page by page for the gateways, omitting internal names.
 *
 * Every page is fetched from the master, and its entries are cached for the
 * lookups that usually follow.  On a mount with a sync interval, the master
 * revalidates against the storage for the first page of a listing, even if that
 * page starts in the middle of the directory.  It does not for the following
 * pages.
 *
 * A listing also removes the temporary files of uploads that were abandoned a
 * day ago or more.  It does not wait for the removal; if that fails, the next
 * listing tries again.
 */
#include "api/files/files_state.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

#include "base/time_ns.h"

enum {
	NEXT_PAGE_MS = 10000, /* a later page counts as a new listing */
	LEFTOVER_S = 24 * 3600,
	REMOVALS_MAX = 64,
};

struct page_call {
	struct cluster_call call;
	struct api_request *request;
	uint64_t dir;
	uint64_t epoch; /* of the cache */
	uint32_t limit;
	bool all; /* include internal names */
	files_list_fn done;
	/* Truncating a longer name does not change its place in the order. */
	char after[FILES_NAME_MAX + 2];
};

struct leftover_removal {
	struct cluster_call call;
	struct api_files *files;
};

static void name_copy(char to[FILES_NAME_MAX + 1], schema_bytes name)
{
	snprintf(to, FILES_NAME_MAX + 1, "%.*s", (int)name.len,
		 (const char *)name.ptr);
}

/* ---- abandoned uploads ---- */

static void on_removed(struct cluster_call *call, int, const void *)
{
	struct leftover_removal *r =
		container_of(call, struct leftover_removal, call);

	r->files->removals--;
	free(r);
}

static void remove_if_leftover(struct api_files *f, uint64_t dir,
			       const struct dirent *e)
{
	char name[FILES_NAME_MAX + 1];
	struct leftover_removal *r;

	if (!temp_name_is_upload(e->name.ptr, e->name.len) ||
	    !S_ISREG(e->attr.mode) || !(e->attr.flags & ATTR_WRITABLE) ||
	    time_ns_in(e->attr.mtime_ns, TIME_NS_S) + LEFTOVER_S > time(NULL) ||
	    f->removals == REMOVALS_MAX)
		return;
	name_copy(name, e->name);
	r = mem_alloc(sizeof(*r));
	r->files = f;
	f->removals++;
	client_run(f->api->client, &r->call,
		   client_remove_version((struct client_at){ dir, name },
					 e->attr.id),
		   on_removed);
}

/* ---- pages ---- */

/* Whether this page continues the previous one, from one of its entries. */
static bool is_next_page(const struct api_files *f, const struct page_call *c)
{
	const struct listed_page *l =
		&f->shared->listings[c->dir % FILES_LISTINGS];
	bool is_next;

	mutex_lock(&f->shared->lock);
	is_next = l->dir == c->dir &&
		  loop_now_ms(f->api->loop) < l->at_ms + NEXT_PAGE_MS &&
		  strcmp(c->after, l->after) > 0 &&
		  (l->more ? strcmp(c->after, l->last) <= 0
			   : strcmp(c->after, l->last) < 0);
	mutex_unlock(&f->shared->lock);
	return is_next;
}

static void note_page(struct api_files *f, const struct page_call *c,
		      const struct list_reply *page)
{
	struct listed_page *l = &f->shared->listings[c->dir % FILES_LISTINGS];

	mutex_lock(&f->shared->lock);
	l->dir = c->dir;
	l->at_ms = loop_now_ms(f->api->loop);
	l->more = page->more;
	name_copy(l->after, (schema_bytes){ c->after, strlen(c->after) });
	name_copy(l->last, page->entries.at[page->entries.n - 1].name);
	mutex_unlock(&f->shared->lock);
}

static void on_page(struct cluster_call *call, int code, const void *reply);

/* Any nonzero `after` id makes the master continue at `after_name` without
 * revalidating the directory against the storage. */
static void page_fetch(struct page_call *c, const char *after, bool continues)
{
	const struct api *api = c->request->api;
	const struct client_list l = {
		.id = c->dir,
		.after = continues ? FILES_ROOT : 0,
		.after_name = after,
		.limit = c->limit,
		.session = api->files->shared->session,
	};

	c->epoch = files_cache_epoch(api->files);
	client_run(api->client, &c->call, client_list(&l), on_page);
}

/* Returns false if filtering left the page empty and the next page has been
 * requested.  Names up to c->after are filtered too, because an older master
 * starts every listing at the first entry. */
static bool page_take(struct page_call *c, const struct list_reply *reply)
{
	struct api_files *f = c->request->api->files;
	struct dirent *shown = mem_array(reply->entries.n + 1, sizeof(*shown));
	struct list_reply page = *reply;
	char name[FILES_NAME_MAX + 1] = "";
	const struct dirent *e;

	files_cache_page(f, c->epoch, c->dir, reply);
	page.entries = (schema_dirent_array){ shown, 0 };
	for (size_t i = 0; i < reply->entries.n; i++) {
		e = &reply->entries.at[i];
		name_copy(name, e->name);
		if (!c->all && temp_name_is_reserved(e->name.ptr, e->name.len))
			remove_if_leftover(f, c->dir, e);
		else if (strcmp(name, c->after) > 0)
			shown[page.entries.n++] = *e;
	}
	if (!page.entries.n && page.more) {
		page_fetch(c, strcmp(name, c->after) > 0 ? name : c->after,
			   true);
		free(shown);
		return false;
	}
	if (page.entries.n)
		note_page(f, c, &page);
	c->done(c->request, 0, &page);
	free(shown);
	return true;
}

static void on_page(struct cluster_call *call, int code, const void *reply)
{
	struct page_call *c = container_of(call, struct page_call, call);
	struct api_request *req = c->request;

	if (code)
		req->err = call->err;
	else if (api_request_is_abandoned(req))
		code = err_set(&req->err, -ECANCELED,
			       "the client disconnected");
	if (code == -ESTALE) {
		files_invalidate(req->api->files, c->dir);
		code = err_set(&req->err, -ENOENT, "the directory was removed");
	}
	if (code)
		c->done(req, code, NULL);
	else if (!page_take(c, reply))
		return;
	api_request_release(req);
	free(c);
}

static void page_begin(struct api_request *req, const struct attr *dir,
		       const char *after, uint32_t limit, bool all,
		       files_list_fn done)
{
	struct page_call *c = mem_alloc(sizeof(*c));

	c->request = req;
	c->dir = dir->id;
	c->limit = limit;
	c->all = all;
	c->done = done;
	memcpy(c->after, after, strnlen(after, sizeof(c->after) - 1));
	api_request_hold(req);
	page_fetch(c, c->after, is_next_page(req->api->files, c));
}

void files_list(struct api_request *req, const struct attr *dir,
		const char *after, uint32_t limit, files_list_fn done)
{
	page_begin(req, dir, after, limit, false, done);
}

void files_list_all(struct api_request *req, const struct attr *dir,
		    const char *after, uint32_t limit, files_list_fn done)
{
	page_begin(req, dir, after, limit, true, done);
}
