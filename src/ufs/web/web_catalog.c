/*
 * Caches the catalog of a web mount: the user's list of URLs (http.list), which
 * replaces the server's directory listings.
 *
 * A refresh checks with HEAD or stat() whether the list has changed.  Only then
 * does it fetch the list, and parse it on the thread pool.  If the server
 * rejects HEAD, a GET is sent instead, and is aborted after the headers if the
 * list is unchanged.
 *
 * One refresh runs at a time, for all requests that were waiting when it
 * started.  If it fails, those requests fail, and the cached names are kept.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "ufs/web/web.h"

struct web_catalog {
	struct web_mount *web;
	char *source;
	struct web_names names;
	/* Empty if the list could change without changing its version. */
	struct ufs_version version;

	bool refreshing;
	struct ufs_req req; /* of the refresh */
	struct list served; /* ops that wait for this refresh */
	struct list next;   /* ops that wait for the next one */
};

struct web_catalog *web_catalog_new(struct web_mount *w, char *source)
{
	struct web_catalog *c = mem_alloc(sizeof(*c));

	c->web = w;
	c->source = source;
	list_init(&c->served);
	list_init(&c->next);
	return c;
}

void web_catalog_stop(struct web_catalog *c)
{
	web_cancel(&c->web->ufs, &c->req);
}

void web_catalog_free(struct web_catalog *c)
{
	web_names_close(&c->names);
	free(c->source);
	free(c);
}

const struct web_names *web_catalog_names(const struct web_catalog *c)
{
	return &c->names;
}

static bool is_unchanged(const struct web_op *op, const struct ufs_version *v,
			 int64_t now_s)
{
	return web_version_match(v, &op->attrs, WEB_BY_ETAG, NULL, now_s) ==
	       WEB_SAME;
}

bool web_catalog_is_known(const struct web_op *op)
{
	return is_unchanged(op, &op->web->catalog->version, web_op_date_s(op));
}

/* Runs on the thread pool.  Returns 1 if the file is unchanged, 0 after reading
 * it, or an error code. */
static int read_file(struct web_op *op, int fd)
{
	char block[4096];
	struct stat sb;
	ssize_t n;

	if (fstat(fd, &sb))
		return -errno;
	if (!S_ISREG(sb.st_mode) || sb.st_size > HTTP_DOCUMENT_MAX)
		return S_ISREG(sb.st_mode) ? -EFBIG : -EINVAL;
	snprintf(block, sizeof(block), "W/%llu", (unsigned long long)sb.st_ino);
	web_attrs_set(&op->attrs, sb.st_size, sb.st_ctime, block);
	if (is_unchanged(op, &op->web->catalog->version, time(NULL)))
		return 1;
	text_add(&op->http.document, "");
	while ((n = read(fd, block, sizeof(block))) > 0)
		text_addn(&op->http.document, block, (size_t)n);
	return n ? -errno : 0;
}

/* Runs on the thread pool.  Leaves op->names empty if the list is unchanged. */
static ssize_t read_list(struct task *t)
{
	struct web_op *op = container_of(t, struct web_op, task);
	const struct text *document = &op->http.document;
	const int64_t now_s = web_op_date_s(op);
	struct ufs_stat *st = &op->http.req->stat;
	struct err *err = &op->http.call.err;
	int fd, rv = 0;

	if (op->http.url.at[0] == '/') {
		fd = open(op->http.url.at, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
		rv = fd < 0 ? -errno : read_file(op, fd);
		if (fd >= 0)
			close(fd);
	}
	if (rv < 0)
		return err_set(err, -EIO,
			       "%s; every master and worker needs this file",
			       err_text(rv));
	if (rv)
		return 0;
	web_attrs_stat(&op->attrs, WEB_BY_ETAG, NULL, st);
	if (!is_unchanged(op, &st->version, now_s))
		st->version.len = 0;
	return web_urls_read(&op->names, document->at, document->len,
			     op->web->root, err);
}

static void refresh_end(struct web_op *op, int rv)
{
	struct web_catalog *c = op->web->catalog;
	struct web_op *waiter;
	struct list *link;

	op->has_task = true; /* It is too late to cancel it. */
	while ((link = list_pop_front(&c->served))) {
		waiter = list_entry(link, struct web_op, link);
		if (!rv)
			waiter->resume(waiter);
		else
			http_op_answer(&waiter->http,
				       err_set(&waiter->http.call.err,
					       rv == -EACCES ? rv : -EIO,
					       "http.list=%s: %s", c->source,
					       op->http.call.err.msg));
	}
	http_op_answer(&op->http, 0);
}

static void on_list_read(struct task *t)
{
	struct web_op *op = container_of(t, struct web_op, task);
	struct web_catalog *c = op->web->catalog;

	if (!t->status && op->names.n) {
		web_names_close(&c->names);
		c->names = op->names;
		c->version = c->req.stat.version;
		op->names = (struct web_names){ 0 };
	}
	refresh_end(op, (int)t->status);
}

static void on_list_got(struct http_op *http, int rv)
{
	struct web_op *op = web_op_of(http);
	const struct ufs_env *env = &op->web->ufs.env;

	if (rv) {
		refresh_end(op, rv == WEB_ENOUGH ? 0 : rv);
		return;
	}
	op->has_task = true;
	workpool_submit(env->pool, env->loop, &op->task, read_list,
			on_list_read);
}

static void on_list_head(struct http_op *http, int rv)
{
	struct web_op *op = web_op_of(http);
	const int status = http->call.req.answer.status;
	const bool unreachable =
		op->cancelled || !status || http_status_is_transient(status);

	if (rv == WEB_ENOUGH || (rv && unreachable))
		on_list_got(http, rv);
	else
		http_op_document(http, on_list_got);
}

static void refresh_start(struct web_catalog *c);

static void on_refreshed(struct ufs_req *req, ssize_t)
{
	struct web_catalog *c = container_of(req, struct web_catalog, req);

	c->refreshing = false;
	if (!list_empty(&c->next))
		refresh_start(c);
}

static void refresh_start(struct web_catalog *c)
{
	const struct web_op *first =
		list_entry(c->next.next, struct web_op, link);
	struct web_op *op;

	c->refreshing = true;
	c->req = (struct ufs_req){ .path = "",
				   .attempts = first->http.req->attempts };
	list_take(&c->served, &c->next);
	op = web_op_new(&c->web->ufs, &c->req, on_refreshed);
	op->query = WEB_QUERY_CATALOG;
	web_op_set_url(op, c->source);
	if (c->source[0] == '/')
		on_list_got(&op->http, 0);
	else if (c->version.len)
		http_op_head(&op->http, on_list_head);
	else
		http_op_document(&op->http, on_list_got);
}

void web_catalog_refresh(struct web_op *op, void (*resume)(struct web_op *op))
{
	struct web_catalog *c = op->web->catalog;

	op->resume = resume;
	op->reloaded = true;
	list_push_back(&c->next, &op->link);
	if (!c->refreshing)
		refresh_start(c);
}
