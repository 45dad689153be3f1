/*
 * Implements stat for web servers.  WebDAV mounts use PROPFIND.  Other mounts
 * use HEAD, or a GET of one byte if HEAD returns no size.  With http.list, that
 * list of URLs determines which paths exist.
 */
#include "ufs/web/web.h"

static void on_attrs(struct http_op *http, int rv)
{
	struct web_op *op = web_op_of(http);

	if (rv == WEB_NO_SIZE && op->query == WEB_QUERY_ATTRS) {
		op->query = WEB_QUERY_FIRST_BYTE;
		http_op_document(http, on_attrs);
		return;
	}
	if (rv == WEB_IS_DIRECTORY) {
		ufs_stat_directory(&http->req->stat);
		rv = 0;
	} else if (!rv || rv == WEB_ENOUGH) {
		web_attrs_stat(&op->attrs, op->web->trust, web_op_list_url(op),
			       &http->req->stat);
		rv = 0;
	} else if (rv == WEB_NO_SIZE || (rv == -ENOENT && op->web->catalog)) {
		rv = op->for_page ? -ENOENT : -EIO;
	}
	http_op_answer(http, rv);
}

static void send_head(struct web_op *op)
{
	op->query = WEB_QUERY_ATTRS;
	http_op_head(&op->http, on_attrs);
}

static void on_properties(struct http_op *http, int rv)
{
	struct web_op *op = web_op_of(http);
	const struct web_name *self = web_names_find(&op->names, "");

	if (rv) {
		on_attrs(http, rv);
	} else if (!self || self->kind == WEB_UNKNOWN) {
		send_head(op);
	} else {
		op->attrs = self->attrs;
		on_attrs(http, self->kind == WEB_FILE ? 0 : WEB_IS_DIRECTORY);
	}
}

static void on_root(struct http_op *http, int rv)
{
	on_attrs(http, rv ? rv : WEB_IS_DIRECTORY);
}

void web_stat_fetch(struct web_op *op)
{
	if (op->web->dav) {
		op->query = WEB_QUERY_PROPERTIES;
		http_op_document(&op->http, on_properties);
	} else if (op->http.req->path[0]) {
		send_head(op);
	} else {
		op->query = WEB_QUERY_DIRECTORY;
		http_op_document(&op->http, on_root);
	}
}

static void stat_by_catalog(struct web_op *op)
{
	const struct web_names *all = web_catalog_names(op->web->catalog);
	const char *path = op->http.req->path;
	const struct web_name *file = web_names_find(all, path);
	const size_t next = web_names_seek(all, path);

	if (file) {
		web_op_set_listed(op, file);
		web_stat_fetch(op);
	} else if (!path[0] || (next < all->n &&
				web_path_below(all->at[next].name, path))) {
		on_attrs(&op->http, WEB_IS_DIRECTORY);
	} else {
		web_op_fail(op, -ENOENT);
	}
}

void web_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct web_op *op = web_op_new(u, req, done);

	web_listings_invalidate(op->web, req->path);
	if (op->web->catalog)
		web_catalog_refresh(op, stat_by_catalog);
	else
		web_stat_fetch(op);
}
