/*
 * Reads a byte range of one version of a file on a web server.
 *
 * A read is normally one ranged GET, whose headers identify the version.  A
 * HEAD then rechecks the version, because a server does not notice a write to
 * the file that it is sending.
 *
 * If the server ignores the range, the whole file is downloaded to a temporary
 * file (web_spool.c).  A file that was just modified can change again and keep
 * the same timestamp, so it is requested again once that window has passed.
 * With http.list, the list is refreshed only if it lacks the version's URL.
 */
#include "ufs/web/web.h"

int web_read_check(struct web_op *op)
{
	const struct web_attrs *f = &op->attrs;
	const int64_t now_s = web_op_date_s(op), age_s = now_s - f->mtime_s;
	struct http_call *c = &op->http.call;
	struct ufs_req *req = op->http.req;
	const enum web_match match = web_version_match(
		req->version, f, op->web->trust, web_op_list_url(op), now_s);
	const bool unsettled = req->stat.unsettled || match == WEB_YOUNG;

	if (match == WEB_OTHER)
		return err_set(&c->err, ERR_CHANGED, "%s",
			       err_text(ERR_CHANGED));
	if (match == WEB_UNKNOWABLE)
		return err_set(&c->err, -EIO,
			       "the server reports neither a modification time "
			       "nor a strong ETag for the file; if its files "
			       "never change, set http.version=size");
	if (c->ranged && c->req.answer.status == 200 &&
	    (c->from || (uint64_t)f->size > c->to + 1))
		return WEB_NO_RANGES;
	if (match == WEB_YOUNG && !op->settled && age_s >= -WEB_SETTLE_S) {
		op->settled = true;
		op->settle_ms = (unsigned)(WEB_SETTLE_S - age_s) * 1000 + 100;
		return err_set(&c->err, WEB_AGAIN, "the file has just changed");
	}
	ufs_stat_file(&req->stat, (uint64_t)f->size, f->mtime_s);
	req->stat.version = *req->version;
	req->stat.unsettled = unsettled;
	req->stat.weak = f->weak;
	return 0;
}

static void read_answer(struct web_op *op, ssize_t result)
{
	if (result == WEB_IS_DIRECTORY)
		web_op_fail(op, ERR_CHANGED);
	else
		http_op_answer(&op->http,
			       result == WEB_NO_SIZE ? -EIO : result);
}

static void on_first_byte(struct http_op *http, int rv)
{
	struct web_op *op = web_op_of(http);

	op->settled = true; /* No data follows, so there is no need to wait. */
	if (!rv || rv == WEB_ENOUGH)
		rv = web_read_check(op);
	if (!rv && !op->n_read && http->req->len &&
	    http->req->offset < (uint64_t)op->attrs.size)
		rv = err_set(&http->call.err, -EIO,
			     "the storage rejected a range that lies within "
			     "the file");
	read_answer(op, rv ? rv : op->n_read);
}

/* Fetches the version with a GET, because HEAD did not return it. */
static void fetch_first_byte(struct web_op *op)
{
	op->query = WEB_QUERY_FIRST_BYTE;
	http_op_document(&op->http, on_first_byte);
}

static void on_rechecked(struct http_op *http, int rv)
{
	struct web_op *op = web_op_of(http);

	if (rv == WEB_NO_SIZE)
		fetch_first_byte(op);
	else
		read_answer(op, rv ? rv : op->n_read);
}

void web_read_end(struct web_op *op, ssize_t result)
{
	if (op->cancelled) {
		web_op_fail(op, -ECANCELED);
	} else if (result > 0 && op->web->recheck) {
		op->n_read = result;
		http_op_head(&op->http, on_rechecked);
	} else {
		read_answer(op, result);
	}
}

static void on_range(struct http_op *http, int rv)
{
	struct web_op *op = web_op_of(http);

	if (rv == WEB_NO_SIZE && http->call.head) /* The range was refused. */
		fetch_first_byte(op);
	else if (rv != WEB_NO_RANGES)
		web_read_end(op, rv ? rv : (ssize_t)http_op_read_length(http));
	else if (http->req->offset >= (uint64_t)op->attrs.size)
		web_read_end(op, 0);
	else if (op->web->ufs.env.secondary)
		web_op_fail(op, UFS_DECLINED); /* All loops share one spool. */
	else
		web_spool_read(op);
}

static void read_start(struct web_op *op)
{
	if (web_spool_exists(op))
		web_spool_read(op);
	else
		http_op_read(&op->http, on_range);
}

static void read_by_catalog(struct web_op *op)
{
	const struct web_name *file = web_names_find(
		web_catalog_names(op->web->catalog), op->http.req->path);

	if (op->reloaded && !file) {
		web_op_fail(op, -ENOENT);
	} else if (!op->reloaded &&
		   (!file ||
		    !web_version_is_at(op->http.req->version, file->url))) {
		web_catalog_refresh(op, read_by_catalog);
	} else {
		web_op_set_listed(op, file);
		read_start(op);
	}
}

void web_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct web_op *op = web_op_new(u, req, done);

	req->stat = (struct ufs_stat){ 0 };
	op->query = WEB_QUERY_BYTES;
	op->http.hold_bytes = op->web->recheck;
	if (op->web->catalog)
		read_by_catalog(op);
	else
		read_start(op);
}
