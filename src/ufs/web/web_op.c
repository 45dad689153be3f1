/*
 * Builds the HTTP requests of the web server driver, and interprets the
 * responses.
 *
 * web_make() sends the request that `op->query` selects, and redirects are
 * followed.  web_check() takes the file's attributes from the response headers.
 * A directory listing is parsed on the thread pool.
 *
 * A 404 removes the file from the namespace, but a proxy whose backend is down
 * may send 404 too.  The same call therefore requests the root of the mount
 * next, and trusts the 404 only if the root is served with the same Server
 * header.
 */
#include <curl/curl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/mem.h"
#include "codec/url.h"
#include "ufs/web/web.h"

/* Few attempts, because a document that fails to parse seldom improves. */
enum { DOCUMENT_ATTEMPTS = 3 };

static struct web_op *op_of_call(struct http_call *c)
{
	return web_op_of(http_op_of(c));
}

static bool queries_names(const struct web_op *op)
{
	return op->query == WEB_QUERY_DIRECTORY ||
	       op->query == WEB_QUERY_PROPERTIES;
}

/* Whether the request goes to the server of the mount. */
static bool is_same_origin(const struct web_op *op)
{
	return url_same_origin(op->http.call.req.url, op->web->root);
}

/* ---- the request ---- */

static void on_field(struct http_req *r, const char *name, const char *value)
{
	struct web_op *op = container_of(r, struct web_op, http.call.req);

	if (strcasecmp(name, "Server") == 0)
		snprintf(op->server, sizeof(op->server), "%.*s",
			 (int)strcspn(value, "/"), value);
	else if (strcasecmp(name, "Date") == 0)
		snprintf(op->date, sizeof(op->date), "%s", value);
}

static void make_propfind(struct http_call *c, const char *depth)
{
	c->req.method = "PROPFIND";
	c->req.body = "<?xml version=\"1.0\" encoding=\"utf-8\"?>"
		      "<propfind xmlns=\"DAV:\"><prop><resourcetype/>"
		      "<getcontentlength/><getlastmodified/><getetag/>"
		      "</prop></propfind>";
	c->req.body_len = strlen(c->req.body);
	http_call_add(c, "Content-Type", "application/xml");
	http_call_add(c, "Depth", depth);
}

static void on_settled(struct timer *t)
{
	http_call_send(&container_of(t, struct web_op, settle)->http.call);
}

static void web_make(struct http_call *c)
{
	struct web_op *op = op_of_call(c);
	const struct web_mount *w = op->web;
	char range[64];

	op->server[0] = op->date[0] = '\0';
	/* A lookup bypasses the thousands of HEADs that listings may queue. */
	c->req.urgent = !op->for_page && op->query != WEB_QUERY_BYTES;
	c->req.on_field = on_field;
	c->req.url = op->unconfirmed.code ? w->root : op->http.url.at;
	if (w->authorization && is_same_origin(op))
		http_call_add(c, "Authorization", w->authorization);
	http_call_add(c, "Accept-Encoding", "identity");
	if (w->dav &&
	    (op->unconfirmed.code || op->query == WEB_QUERY_PROPERTIES)) {
		make_propfind(c, "0");
	} else if (op->unconfirmed.code) {
		c->req.method = "HEAD";
	} else if (w->dav && op->query == WEB_QUERY_DIRECTORY) {
		make_propfind(c, "1");
	} else if (op->query == WEB_QUERY_FIRST_BYTE) {
		http_call_add(c, "Range", "bytes=0-0");
	} else if (c->ranged) {
		snprintf(range, sizeof(range), "bytes=%" PRIu64 "-%" PRIu64,
			 c->from, c->to);
		http_call_add(c, "Range", range);
	}
	if (op->settle_ms)
		loop_timer_start(w->http.loop, &op->settle, op->settle_ms,
				 on_settled);
	else
		http_call_send(c);
	op->settle_ms = 0;
}

/* ---- successful responses ---- */

/* The root was served, which confirms the 404.  But if a different server
 * served it, request the path again, now that the current server is known. */
static int confirm_not_found(struct web_op *op)
{
	struct http_call *c = &op->http.call;

	c->err = op->unconfirmed;
	op->unconfirmed.code = 0;
	if (is_same_origin(op) &&
	    strcmp(op->server, op->unconfirmed_server) != 0)
		c->err.code = ++op->n_server_changes < DOCUMENT_ATTEMPTS
				      ? WEB_AGAIN
				      : -EIO;
	return c->err.code;
}

static int web_check(struct http_call *c)
{
	const struct http_answer *a = &c->req.answer;
	struct web_op *op = op_of_call(c);
	const bool part = a->status == 206 &&
			  (c->ranged || op->query == WEB_QUERY_FIRST_BYTE);

	c->err.code = 0;
	if (is_same_origin(op)) {
		memcpy(op->web->server, op->server, sizeof(op->server));
		op->web->server_known = true;
	}
	if (op->unconfirmed.code)
		return confirm_not_found(op);
	if (a->status != 200 && !part &&
	    !(a->status == 207 && queries_names(op)))
		return err_set(&c->err, -EIO, "unexpected HTTP status %d",
			       a->status);
	web_attrs_set(&op->attrs, part ? a->range_size : a->length, a->mtime_s,
		      a->etag);
	/* A truncated ETag may be the same for two different contents. */
	op->attrs.weak |= strlen(a->etag) == sizeof(a->etag) - 1;
	if (op->query == WEB_QUERY_CATALOG)
		return web_catalog_is_known(op) ? WEB_ENOUGH : 0;
	if (queries_names(op))
		return 0;
	if (op->attrs.size < 0 && op->line)
		return err_set(&c->err, WEB_NO_SIZE,
			       "the server reports no size for the URL in line "
			       "%u of http.list",
			       op->line);
	if (op->attrs.size < 0)
		return err_set(&c->err, WEB_NO_SIZE,
			       "the server does not report the file's size");
	if (op->query == WEB_QUERY_BYTES)
		return web_read_check(op);
	return c->head || a->length == 1 ? 0 : WEB_ENOUGH;
}

static bool web_adapt(struct http_call *c)
{
	return c->err.code == WEB_AGAIN;
}

/* Runs on the thread pool. */
static ssize_t read_names(struct task *t)
{
	struct web_op *op = container_of(t, struct web_op, task);
	struct http_call *c = &op->http.call;
	const char *document = c->received ? op->http.document.at : "";

	web_names_close(&op->names);
	if (op->web->dav)
		return web_dav_read(&op->names, document, c->req.url, &c->err);
	return web_index_read(&op->names, document, c->req.url, op->web->titles,
			      &c->err);
}

static void on_names_read(struct task *t)
{
	struct web_op *op = container_of(t, struct web_op, task);
	struct http_call *c = &op->http.call;

	op->has_task = false;
	if (op->cancelled || t->status == -ECANCELED) {
		http_call_end(c, err_set(&c->err, -ECANCELED, "cancelled"));
	} else if (t->status) {
		if (!c->max_attempts || c->max_attempts > DOCUMENT_ATTEMPTS)
			c->max_attempts = DOCUMENT_ATTEMPTS;
		http_call_retry(c);
	} else {
		http_call_end(c, 0);
	}
}

static void web_whole(struct http_call *c)
{
	struct web_op *op = op_of_call(c);
	const struct ufs_env *env = &op->web->ufs.env;

	if (!queries_names(op)) {
		http_call_end(c, 0);
		return;
	}
	op->has_task = true;
	workpool_submit(env->pool, env->loop, &op->task, read_names,
			on_names_read);
}

/* ---- error responses ---- */

/* Servers redirect a directory to the same name with a trailing slash.  Behind
 * a proxy they often name the wrong host, so the host is ignored. */
static bool leads_to_directory(const struct web_op *op)
{
	const char *to = op->http.call.req.location, *path = op->http.req->path;
	const char *name = strrchr(path, '/'), *last;
	struct text decoded = { 0 };
	bool same;

	if (!to || !to[0] || to[strlen(to) - 1] != '/' ||
	    op->unconfirmed.code || op->query == WEB_QUERY_DIRECTORY ||
	    op->web->catalog)
		return false;
	web_link_path(&decoded, to);
	last = strrchr(decoded.at, '/');
	same = last && strcmp(last + 1, name ? name + 1 : path) == 0;
	text_close(&decoded);
	return same;
}

static void on_not_found(struct web_op *op, int status)
{
	struct http_call *c = &op->http.call;
	const struct web_mount *w = op->web;
	const bool of_root = op->unconfirmed.code || !op->http.req->path[0];

	op->unconfirmed.code = 0;
	if (w->server_known && is_same_origin(op) &&
	    strcmp(op->server, w->server) != 0) {
		err_set(&c->err, -EIO,
			"%d from a different server than earlier responses; "
			"check the proxy in front of the web server",
			status);
		http_call_retry(c);
	} else if (op->line) {
		http_call_end(c,
			      err_set(&c->err, -ENOENT,
				      "%d for the URL in line %u of http.list",
				      status, op->line));
	} else if (w->catalog) {
		http_call_end(c,
			      err_set(&c->err, -ENOENT,
				      "%d for the URL in http.list", status));
	} else if (of_root) {
		err_set(&c->err, -EIO,
			"%d for the directory of the mount; check its URL%s",
			status,
			w->dav ? ""
			       : ", and enable index pages on the server or "
				 "set http.list");
		if (w->server_known || !op->http.req->path[0])
			http_call_end(c, -EIO);
		else
			http_call_retry(c);
	} else {
		err_set(&op->unconfirmed, -ENOENT, "%d", status);
		memcpy(op->unconfirmed_server,
		       is_same_origin(op) ? op->server : w->server,
		       sizeof(op->server));
		http_call_resend(c);
	}
}

static const char *advice(const struct web_op *op, int status)
{
	const struct web_mount *w = op->web;

	if ((status == 401 || status == 403) && !is_same_origin(op))
		return " from a host other than the mount's, to which no "
		       "credentials are sent; if the URL is signed, it may "
		       "have expired";
	if (status == 401)
		return "; check http.user and http.password, or http.token";
	if (status == 403 && op->query == WEB_QUERY_DIRECTORY && !w->dav)
		return "; check that this user may read the directory and that "
		       "the server generates index pages, or set http.list";
	if (status == 403)
		return "; check that this user may read the path";
	if ((status == 405 || status == 501) && w->dav)
		return "; the server does not support WebDAV at this URL: "
		       "mount it with http:// or https://";
	if (status == 400 && !url_is_https(w->root))
		return "; if this port uses TLS, mount it with https:// or "
		       "webdavs://";
	return "";
}

/* URLs that are signed for GET reject HEAD, and so do some servers. */
static bool may_refuse_head(int status)
{
	return status == 400 || status == 403 || status == 405 || status == 501;
}

static void web_on_error(struct http_call *c)
{
	struct web_op *op = op_of_call(c);
	const int status = c->req.answer.status;

	if (leads_to_directory(op)) {
		http_call_end(c, WEB_IS_DIRECTORY);
		return;
	}
	if (http_call_follow(c))
		return;
	err_set(&c->err, http_status_code(status), "%d%s", status,
		advice(op, status));
	if (c->head && !op->unconfirmed.code && may_refuse_head(status)) {
		http_call_end(c, WEB_NO_SIZE);
	} else if (op->query == WEB_QUERY_FIRST_BYTE && status == 416) {
		op->query = WEB_QUERY_EMPTY;
		http_call_resend(c);
	} else if (status == 404 || status == 410 ||
		   (status == 403 && op->for_page && !op->unconfirmed.code)) {
		on_not_found(op, status);
	} else if (http_status_is_transient(status)) {
		op->unconfirmed.code = 0;
		http_call_retry(c);
	} else {
		http_call_end(c, c->err.code);
	}
}

static int web_explain(struct http_call *c, int)
{
	const char *why = c->req.error, *advice = "";

	op_of_call(c)->unconfirmed.code = 0;
	if (strstr(why, "certificate"))
		advice = "; check the host name, or put its CA certificate in "
			 "http.ca-file";
	else if (strstr(why, "wrong version number"))
		advice = "; this port does not use TLS: mount it with http:// "
			 "or webdav://";
	return err_set(&c->err, -EIO, "%s%s", why, advice);
}

/* ---- the op ---- */

/* web_read_check() has already filled req->stat. */
static int keep_stat(struct http_op *)
{
	return 0;
}

static void web_op_free(struct http_op *http)
{
	struct web_op *op = web_op_of(http);

	web_names_close(&op->names);
	web_unref(op->web);
	free(op);
}

static const struct http_op_ops web_op_ops = {
	.call = { .make = web_make,
		  .check = web_check,
		  .adapt = web_adapt,
		  .whole = web_whole,
		  .on_error = web_on_error,
		  .explain = web_explain },
	.read_stat = keep_stat,
	.free = web_op_free,
};

struct web_op *web_op_new(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct web_op *op = mem_alloc(sizeof(*op));

	op->web = container_of(u, struct web_mount, ufs);
	op->web->references++;
	list_init(&op->link);
	list_init(&op->settle.link);
	http_op_init(&op->http, &op->web->http, &web_op_ops, req, done);
	text_add(&op->http.url, op->web->root);
	text_encode(&op->http.url, req->path, strlen(req->path), true);
	return op;
}

void web_op_set_url(struct web_op *op, const char *url)
{
	text_clear(&op->http.url);
	text_add(&op->http.url, url);
}

void web_op_set_listed(struct web_op *op, const struct web_name *file)
{
	web_op_set_url(op, file->url);
	op->line = file->line;
}

const char *web_op_list_url(const struct web_op *op)
{
	return op->web->catalog ? op->http.url.at : NULL;
}

int64_t web_op_date_s(const struct web_op *op)
{
	const int64_t reported = curl_getdate(op->date, NULL);

	return reported >= 0 ? reported : time(NULL);
}

void web_op_fail(struct web_op *op, int code)
{
	op->http.call.err.msg[0] = '\0';
	http_op_answer(&op->http, code);
}

static void on_cancelled(struct task *t)
{
	web_op_fail(container_of(t, struct web_op, task), -ECANCELED);
}

void web_cancel(struct ufs *u, struct ufs_req *req)
{
	struct web_op *op = req->state ? web_op_of(req->state) : NULL;

	if (!op || op->cancelled)
		return;
	op->cancelled = true;
	if (op->has_task)
		return;
	if (op->page) {
		web_page_cancel(op->page);
	} else if (!list_empty(&op->link)) {
		list_remove(&op->link);
		loop_post(u->env.loop, &op->task, on_cancelled);
	} else {
		loop_timer_stop(&op->settle);
		http_op_cancel(u, req);
	}
}
