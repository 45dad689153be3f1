/*
 * Lists a directory on a web server page by page, although the server returns
 * the whole directory in one response.
 *
 * The first page fetches all names and caches them in a struct web_listing.
 * Each page takes the next names, and sends parallel stats for those whose
 * attributes the server did not include.  The continuation token holds the
 * number of the listing and the last name.  If the listing has expired, the
 * names are fetched again.  With http.list, each page takes its names from the
 * catalog (web_catalog.c).
 *
 * A file that is listed but not served is omitted.  Any other error fails the
 * page, because the master treats omitted names as deleted.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/secrets/secret.h"
#include "ufs/web/web.h"

#define LOG_MODULE "http"
#include "runtime/report/log_job.h"

enum {
	PAGE = 1000,
	KEEP_MS = 30000, /* how long a listing is cached between pages */
	/* If at least this many URLs of a page are dead and none works, assume
	 * that the server has failed. */
	ALL_DEAD = 8,
};

struct web_listing {
	struct list link;
	struct timer expiry;
	uint64_t number;
	char *path;
	struct web_names names;
	/* Names that a stat has looked up since the listing began.  The stat
	 * may have seen newer attributes than the listing holds. */
	struct web_names invalidated;
};

/* The stat of one name of a page. */
struct page_stat {
	struct ufs_req req;
	struct web_listing_page *page;
	const char *name;
	char path[];
};

struct web_listing_page {
	struct web_op *op;
	struct text last; /* the page continues after this name */
	unsigned left;    /* number of names that may still be added */
	bool more;
	bool has_attrs; /* At least one file of the page needs no stat. */
	struct page_stat *stats[PAGE];
	unsigned n_stats, n_pending, n_dead;
	int code; /* of the first stat that failed */
};

/* Returns `path` relative to `directory`, or NULL if it is not below it. */
static const char *path_in(const char *path, const char *directory)
{
	return directory[0] ? web_path_below(path, directory) : path;
}

/* ---- a page ---- */

void web_page_cancel(struct web_listing_page *p)
{
	unsigned i;

	for (i = 0; i < p->n_stats; i++)
		web_cancel(&p->op->web->ufs, &p->stats[i]->req);
}

/* Omits the name of a listed URL, which may be a secret that followed a blank
 * in its line. */
static const char *page_stat_reason(const struct page_stat *s)
{
	const char *reason = s->req.err.msg, *at;

	while (s->page->op->web->catalog && (at = strstr(reason, ": ")))
		reason = at + strlen(": ");
	return reason;
}

static void page_release(struct web_listing_page *p)
{
	struct web_op *op = p->op;
	const char *before = op->http.req->token;
	const bool all = !p->more && !(before && before[0]);
	int rv = p->code;
	char *token;
	unsigned i;

	if (--p->n_pending)
		return;
	if (!rv && p->n_dead == p->n_stats &&
	    (op->web->catalog ? p->n_dead >= (all ? 1 : ALL_DEAD)
			      : p->n_dead >= ALL_DEAD && !p->has_attrs))
		rv = err_set(&op->http.call.err, -EIO,
			     "the server serves none of the listed URLs; check "
			     "%s: %s",
			     op->web->catalog ? "http.list" : "the server",
			     page_stat_reason(p->stats[0]));
	if (!rv) {
		token = mem_printf("%" PRIu64 "/%s", op->listing, p->last.at);
		http_op_set_token(&op->http, p->more ? token : NULL);
		free(token);
	}
	for (i = 0; i < p->n_stats; i++)
		free(p->stats[i]);
	text_close(&p->last);
	free(p);
	http_op_answer(&op->http, rv);
}

static void page_stat_log_skipped(const struct page_stat *s)
{
	if (s->page->op->web->catalog)
		log_job_warn("a file is skipped", "name skipped",
			     "error=\"%s\"", page_stat_reason(s));
	else
		log_warn("name skipped", "reason=\"%s\"", s->req.err.msg);
}

static void on_page_stat(struct ufs_req *req, ssize_t rv)
{
	struct page_stat *s = container_of(req, struct page_stat, req);
	struct web_listing_page *p = s->page;
	struct http_op *http = &p->op->http;

	if (!rv) {
		http_op_add_entry(http, s->name, strlen(s->name), &req->stat);
	} else if (rv == -ENOENT) {
		p->n_dead++;
		http->req->skipped++;
		page_stat_log_skipped(s);
	} else if (!p->code) {
		p->code = (int)rv;
		http->call.err = req->err;
		web_page_cancel(p);
	}
	page_release(p);
}

static void page_start_stat(struct web_listing_page *p, const char *name,
			    const struct web_name *file)
{
	const struct ufs_req *list = p->op->http.req;
	struct page_stat *s =
		mem_alloc(sizeof(*s) + strlen(list->path) + strlen(name) + 2);
	char *end = stpcpy(s->path, list->path);
	struct web_op *op;

	if (list->path[0])
		*end++ = '/';
	s->name = memcpy(end, name, strlen(name) + 1);
	s->page = p;
	s->req.path = s->path;
	s->req.attempts = list->attempts;
	p->stats[p->n_stats++] = s;
	p->n_pending++;
	op = web_op_new(&p->op->web->ufs, &s->req, on_page_stat);
	op->for_page = true;
	if (file->url)
		web_op_set_listed(op, file);
	web_stat_fetch(op);
}

/* Adds the first component of `path`, unless that was the last one added. */
static void page_add(struct web_listing_page *p, const char *path,
		     const struct web_name *n)
{
	const size_t len = strcspn(path, "/");
	struct ufs_stat st;

	if (len == p->last.len && memcmp(path, p->last.at, len) == 0)
		return;
	p->more = !p->left;
	if (p->more)
		return;
	p->left--;
	text_clear(&p->last);
	text_addn(&p->last, path, len);
	if (path[len] || n->kind == WEB_DIRECTORY) {
		ufs_stat_directory(&st);
	} else if (n->kind == WEB_FILE) {
		web_attrs_stat(&n->attrs, p->op->web->trust, NULL, &st);
		p->has_attrs = true;
	} else {
		page_start_stat(p, path, n);
		return;
	}
	http_op_add_entry(&p->op->http, path, len, &st);
}

/* Builds the next page from the names in `directory`.  The op completes only
 * after the caller has called page_release(). */
static struct web_listing_page *page_new(struct web_op *op,
					 const struct web_names *names,
					 const char *directory)
{
	const struct ufs_req *req = op->http.req;
	const char *slash = req->token ? strchr(req->token, '/') : NULL, *path;
	struct web_listing_page *p = mem_alloc(sizeof(*p));
	char *from;
	size_t i;

	op->page = p;
	p->op = op;
	p->n_pending = 1;
	p->left = req->limit && req->limit < PAGE ? req->limit : PAGE;
	text_add(&p->last, slash ? slash + 1 : "");
	from = mem_printf("%s%s%s", directory, directory[0] ? "/" : "",
			  p->last.at);
	for (i = web_names_seek(names, from); i < names->n && !p->more; i++) {
		path = path_in(names->at[i].name, directory);
		if (!path)
			break;
		page_add(p, path, &names->at[i]);
	}
	free(from);
	return p;
}

static void list_by_catalog(struct web_op *op)
{
	struct web_listing_page *p = page_new(
		op, web_catalog_names(op->web->catalog), op->http.req->path);

	if (!p->last.len)
		p->code = -ENOENT;
	page_release(p);
}

/* ---- listings ---- */

static void listing_free(struct web_listing *l)
{
	list_remove(&l->link);
	loop_timer_stop(&l->expiry);
	web_names_close(&l->names);
	web_names_close(&l->invalidated);
	free(l->path);
	free(l);
}

static void on_expired(struct timer *t)
{
	listing_free(container_of(t, struct web_listing, expiry));
}

void web_listings_close(struct web_mount *w)
{
	struct list *link;

	while ((link = list_pop_front(&w->listings)))
		listing_free(list_entry(link, struct web_listing, link));
}

static struct web_listing *listing_of(const struct web_op *op)
{
	const struct list *all = &op->web->listings;
	struct web_listing *l;
	struct list *link;

	for (link = all->next; link != all; link = link->next) {
		l = list_entry(link, struct web_listing, link);
		if (l->number == op->listing)
			return l;
	}
	return NULL;
}

void web_listings_invalidate(struct web_mount *w, const char *path)
{
	struct web_listing *l;
	struct list *link;
	const char *name;

	for (link = w->listings.next; link != &w->listings; link = link->next) {
		l = list_entry(link, struct web_listing, link);
		name = path_in(path, l->path);
		if (name && !strchr(name, '/'))
			web_names_add(&l->invalidated, name, strlen(name),
				      WEB_UNKNOWN);
	}
}

static void listing_serve(struct web_listing *l, struct web_op *op)
{
	struct web_name *n;
	struct web_listing_page *p;
	size_t i;

	for (i = 0; i < l->invalidated.n; i++) {
		n = web_names_find(&l->names, l->invalidated.at[i].name);
		if (n)
			n->kind = WEB_UNKNOWN;
	}
	web_names_close(&l->invalidated);
	p = page_new(op, &l->names, "");
	loop_timer_stop(&l->expiry);
	if (p->more)
		loop_timer_start(op->web->http.loop, &l->expiry, KEEP_MS,
				 on_expired);
	else
		listing_free(l);
	page_release(p);
}

static void on_directory(struct http_op *http, int rv)
{
	struct web_op *op = web_op_of(http);
	const struct web_name *self = web_names_find(&op->names, "");
	struct web_listing *l = listing_of(op);

	if (!rv && self && self->kind == WEB_FILE)
		rv = err_set(&http->call.err, -ENOTDIR, "is a file");
	if (!rv && self && self->kind == WEB_UNKNOWN && op->names.n == 1)
		rv = err_set(
			&http->call.err, -EIO,
			"the PROPFIND response does not describe a directory");
	if (rv) {
		listing_free(l);
		http_op_answer(http, rv);
		return;
	}
	l->names = op->names;
	op->names = (struct web_names){ 0 };
	listing_serve(l, op);
}

static void listing_begin(struct web_op *op)
{
	struct web_listing *l = mem_alloc(sizeof(*l));

	/* A token of an earlier leader must not match this listing. */
	secret_random(&l->number, sizeof(l->number));
	l->number |= 1;
	op->listing = l->number;
	l->path = mem_str(op->http.req->path);
	list_init(&l->expiry.link);
	list_push_back(&op->web->listings, &l->link);
	if (l->path[0])
		text_add(&op->http.url, "/");
	op->query = WEB_QUERY_DIRECTORY;
	http_op_document(&op->http, on_directory);
}

static void on_list_begun(struct task *t)
{
	struct web_op *op = container_of(t, struct web_op, task);
	struct web_listing *l = listing_of(op);

	op->has_task = false;
	if (op->cancelled)
		web_op_fail(op, -ECANCELED);
	else if (op->http.req->listing != UFS_LIST_LIVE &&
		 web_check_strict(op->web, &op->http.call.err))
		http_op_answer(&op->http, -EINVAL);
	else if (op->web->catalog)
		web_catalog_refresh(op, list_by_catalog);
	else if (l)
		listing_serve(l, op);
	else
		listing_begin(op);
}

void web_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct web_op *op = web_op_new(u, req, done);

	op->listing = req->token ? strtoull(req->token, NULL, 10) : 0;
	op->has_task = true;
	loop_post(u->env.loop, &op->task, on_list_begun);
}
