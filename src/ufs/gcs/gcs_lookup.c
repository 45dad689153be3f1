/*
 * Implements stat and list for Google Cloud Storage.
 *
 * Each page of a listing is one objects.list request.  A stat is an
 * objects.get; if the object is missing or access is denied, a listing of one
 * key checks whether the path is a directory.  A stat of the mount's root
 * starts with the listing, which verifies the bucket and the permission.  A
 * root without entries is an empty directory, unless it names an object.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/gcs/gcs_json.h"
#include "ufs/gcs/gcs_op.h"

enum { MAX_RESULTS = 1000 }; /* the server's limit for one page */

struct gcs_lookup {
	struct gcs_op op;
	struct keys_listing listing;
	struct keys_page page;
	bool of_bucket;     /* the call asks for the versioning state */
	struct text cursor; /* cursor of a stat that got an empty page */
	struct err no_file; /* result of a stat if no directory exists either */
	bool is_empty; /* A stat has found an object that may be a marker. */
};

static struct gcs_lookup *lookup_of(struct http_op *http)
{
	return container_of(http, struct gcs_lookup, op.http);
}

static void lookup_parse(struct http_call *c)
{
	struct gcs_lookup *l = lookup_of(http_op_of(c));
	const char *text = gcs_op_document(&l->op);
	struct ufs_stat *st = &l->op.http.req->stat;

	if (l->of_bucket) {
		http_call_end(c, 0);
		return;
	}
	keys_listing_close(&l->listing);
	gcs_op_end_document(
		c, l->op.listing ? gcs_json_page(text, &l->listing)
				 : gcs_json_object(text, l->op.key.at, st));
}

/* A server without buckets.get returns a 404 that would be retried. */
static void lookup_on_error(struct http_call *c)
{
	if (lookup_of(http_op_of(c))->of_bucket && c->req.answer.status == 404)
		http_call_end(c, err_set(&c->err, -EIO, "404"));
	else
		gcs_op_on_error(c);
}

static void lookup_free(struct http_op *http)
{
	struct gcs_lookup *l = lookup_of(http);

	keys_page_close(&l->page);
	keys_listing_close(&l->listing);
	text_close(&l->cursor);
	gcs_op_close(&l->op);
	free(l);
}

static struct gcs_lookup *lookup_new(struct ufs *u, struct ufs_req *req,
				     ufs_done_fn done)
{
	static const struct http_op_ops ops = {
		.call = { .make = gcs_op_send,
			  .on_error = lookup_on_error,
			  .whole = lookup_parse,
			  .explain = gcs_op_explain },
		.free = lookup_free,
		.cancel_wait = gcs_op_cancel_wait,
	};
	struct gcs_lookup *l = mem_alloc(sizeof(*l));

	gcs_op_init(&l->op, u, &ops, req, done);
	return l;
}

/* Requests one page of the keys that begin with `key`. */
static void lookup_page(struct gcs_lookup *l, const char *token, unsigned max,
			http_op_fn then)
{
	const char *after = l->op.http.req->after;
	struct keys_cursor cursor;

	gcs_op_set_url(&l->op, true,
		       l->op.http.req->stem
			       ? "prettyPrint=false"
			       : "prettyPrint=false&delimiter=%2F");
	text_add(&l->op.http.url, "&fields=" GCS_PAGE_FIELDS);
	text_addf(&l->op.http.url, "&maxResults=%u", max);
	if (l->op.http.req->listing == UFS_LIST_READABLE)
		text_add(&l->op.http.url, "&versions=true");
	if (after)
		gcs_op_add_param(&l->op, "startOffset", after, strlen(after));
	keys_cursor_read(&cursor, token);
	if (cursor.len)
		gcs_op_add_param(&l->op, "pageToken", cursor.at, cursor.len);
	http_op_document(&l->op.http, then);
}

/* ---- list ---- */

static void on_listed(struct http_op *http, int rv)
{
	struct gcs_lookup *l = lookup_of(http);

	l->page = (struct keys_page){ .module = "gs",
				      .bucket = l->op.gcs->config.bucket,
				      .prefix = l->op.key.at };
	if (!rv)
		rv = keys_page_take(&l->page, &l->listing, http->req,
				    &http->call.err);
	http_op_answer(http, rv);
}

static void list_page(struct gcs_lookup *l)
{
	const struct ufs_req *req = l->op.http.req;
	const bool limited = req->limit && req->limit < MAX_RESULTS;

	lookup_page(l, req->token, limited ? req->limit : MAX_RESULTS,
		    on_listed);
}

static void on_bucket_described(struct http_op *http, int rv)
{
	static const char *const notes[] = {
		[UFS_VERSIONING_OFF] =
			"the bucket has no Object Versioning; enable it",
		[UFS_VERSIONING_UNKNOWN] =
			"the storage did not report the bucket's versioning; "
			"that needs the permission storage.buckets.get",
	};
	struct gcs_lookup *l = lookup_of(http);
	struct ufs_req *req = http->req;

	if (rv == -ECANCELED || (rv && !http->call.req.answer.status)) {
		http_op_answer(http, rv);
		return;
	}
	req->versioning = gcs_json_versioning(gcs_op_document(&l->op));
	req->versioning_note = notes[req->versioning];
	l->of_bucket = false;
	list_page(l);
}

void gcs_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct gcs_lookup *l;

	if (key_ranges_list(&container_of(u, struct gcs, ufs)->ranges, req,
			    done))
		return;
	l = lookup_new(u, req, done);
	if (req->path[0])
		text_add(&l->op.key, "/");
	if (req->stem)
		text_add(&l->op.key, req->stem);
	l->of_bucket = req->listing == UFS_LIST_PINNED &&
		       !(req->token && req->token[0]);
	if (l->of_bucket)
		gcs_op_get_bucket(&l->op, on_bucket_described);
	else
		list_page(l);
}

/* ---- stat ---- */

static void answer_directory(struct http_op *http)
{
	ufs_stat_directory(&http->req->stat);
	http_op_answer(http, 0);
}

/* The root has no entries.  It is a directory unless proven to be an object. */
static void on_root_described(struct http_op *http, int rv)
{
	if (!rv)
		rv = err_set(&http->call.err, -ENOTDIR,
			     "is an object, not a directory; mount its parent "
			     "prefix");
	if (rv == -ENOTDIR || rv == -ECANCELED)
		http_op_answer(http, rv);
	else
		answer_directory(http);
}

static void on_probed(struct http_op *http, int rv)
{
	struct gcs_lookup *l = lookup_of(http);
	const struct keys_listing *found = &l->listing;
	struct keys_cursor cursor;

	if (l->is_empty &&
	    keys_search_is_refused(rv, http->call.req.answer.status)) {
		http_op_answer(http, 0);
	} else if (rv) {
		http_op_answer(http, rv);
	} else if (!keys_listing_is_empty(found) || !l->op.key.len) {
		answer_directory(http);
	} else if (found->truncated) {
		keys_cursor_read(&cursor, l->cursor.at);
		if (keys_cursor_next(&l->cursor, &cursor, found,
				     &http->call.err))
			http_op_answer(http, -EIO);
		else
			lookup_page(l, l->cursor.at, MAX_RESULTS, on_probed);
	} else if (l->is_empty) {
		http_op_answer(http, 0);
	} else if (http->req->path[0]) {
		http->call.err = l->no_file;
		http_op_answer(http, l->no_file.code);
	} else {
		text_cut(&l->op.key, l->op.key.len - 1);
		gcs_op_get_metadata(&l->op, on_root_described);
	}
}

static void lookup_answer(struct http_op *http, int rv)
{
	http_op_answer(http, rv);
}

static void on_described(struct http_op *http, int rv)
{
	const int status = http->call.req.answer.status;
	struct gcs_lookup *l = lookup_of(http);

	l->is_empty = !rv && !http->req->stat.size;
	/* After a 400 the name is invalid for a directory too. */
	if ((!http->req->key_only &&
	     (l->is_empty || (rv == -ENOENT && status == 404))) ||
	    (rv == -EACCES && status == 403)) {
		l->no_file = http->call.err;
		text_add(&l->op.key, "/");
		lookup_page(l, NULL, 1, on_probed);
	} else {
		gcs_op_confirm(&l->op, rv, lookup_answer);
	}
}

void gcs_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct gcs_lookup *l = lookup_new(u, req, done);

	if (req->path[0])
		gcs_op_get_metadata(&l->op, on_described);
	else
		lookup_page(l, NULL, 1, on_probed);
}
