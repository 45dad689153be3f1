/*
 * The storage driver for Azure Blob Storage and Data Lake Storage Gen2: opens a
 * mount, and implements stat, list and read.
 *
 * Flat and hierarchical accounts are both accessed through the Blob service, so
 * the user need not configure the account type.  A blob's version is its ETag.
 * A directory is either a prefix of other blobs or a marker blob.  Hierarchical
 * accounts and Hadoop create a marker for every directory.
 *
 * A read is one GET.  A stat is a HEAD; if the blob does not exist, a listing
 * of one name checks whether the path is a directory.  An empty listing is
 * followed by a HEAD, to distinguish an empty directory from a missing one.
 *
 * A hierarchical account rejects a listing of a path below a file.  The driver
 * reports that as -ENOENT only after it has found the file.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/utf8.h"
#include "ufs/azure/azure_call.h"
#include "ufs/azure/azure_write.h"

enum {
	MAX_PAGE = 5000,
	MAX_NAME = 1024, /* units of UTF-16 */
};

static void azure_free(struct azure *a)
{
	azure_config_close(&a->config);
	free(a);
}

static int azure_open(struct ufs **out, const struct ufs_env *env,
		      const char *root, struct err *err)
{
	const struct ufs_options o = { env->options, env->n_options, NULL,
				       NULL };
	struct azure *a = mem_alloc(sizeof(*a));
	struct azure_config *c = &a->config;
	int rv = azure_config_load(c, env, root, err);

	if (!rv)
		rv = http_storage_open_with(&a->http, env, &o, "azure", c->uri,
					    err);
	if (rv) {
		azure_free(a);
		return rv;
	}
	a->ufs = (struct ufs){ .ops = &ufs_azure, .env = *env };
	azure_logins_open(a, ufs_option_text(&o, "azure.ca-file", NULL));
	a->ranges = (struct key_ranges){ .ufs = &a->ufs,
					 .driver = &ufs_azure,
					 .module = "azure",
					 .bucket = c->container,
					 .prefix = c->prefix,
					 .page_keys = MAX_PAGE };
	key_ranges_init(&a->ranges);
	*out = &a->ufs;
	return 0;
}

static void azure_on_ranges_closed(struct ufs *u)
{
	struct azure *a = container_of(u, struct azure, ufs);

	azure_logins_close(a);
	http_storage_close(&a->http);
	azure_free(a);
}

static void azure_close(struct ufs *u)
{
	key_ranges_close(&container_of(u, struct azure, ufs)->ranges,
			 azure_on_ranges_closed);
}

/* ---- missing paths ---- */

static void answer_missing(struct http_op *http)
{
	http_op_answer(http, err_set(&http->call.err, -ENOENT, "%s",
				     err_text(-ENOENT)));
}

static void answer_root_is_file(struct http_op *http)
{
	http_op_answer(http, err_set(&http->call.err, -ENOTDIR,
				     "is a blob, not a directory; mount its "
				     "parent directory"));
}

/* Whether the request failed because the name is not a valid blob name. */
static bool is_invalid_name(const struct azure_op *op)
{
	const unsigned char *key = (const unsigned char *)op->key.at;
	size_t at, len, units = 0;

	if (op->http.call.req.answer.status != 400)
		return false;
	for (at = 0; at < op->key.len; at += len) {
		len = utf8_length(key + at, op->key.len - at);
		if (!len || key[at] < ' ' || key[at] == 0x7f)
			return true;
		units += len == 4 ? 2 : 1;
	}
	return units >= MAX_NAME;
}

static void on_ancestor(struct http_op *http, int rv)
{
	struct azure_op *op = azure_op_of(http);
	const char *slash = strrchr(op->key.at, '/');
	const size_t parent = slash ? (size_t)(slash - op->key.at) : 0;
	const bool file = !rv && !azure_op_found_directory(op);

	if (file && http->req->path[0]) {
		answer_missing(http);
	} else if (file) {
		answer_root_is_file(http);
	} else if (rv == -ENOENT && parent > strlen(op->azure->config.prefix)) {
		text_cut(&op->key, parent);
		http_op_head(http, on_ancestor);
	} else {
		if (rv != -ECANCELED)
			rv = err_set(&http->call.err, -EIO, "%s",
				     op->listing_error);
		http_op_answer(http, rv);
	}
}

static void on_listing_failed(struct azure_op *op, int rv)
{
	const int status = op->http.call.req.answer.status;
	const bool of_the_path =
		rv == -ENOENT || (rv == -EIO && op->reason[0] &&
				  (status == 400 || status == 409));

	if (is_invalid_name(op)) {
		answer_missing(&op->http);
	} else if (of_the_path && op->key.len && !op->http.req->after) {
		op->listing_error = mem_str(op->http.call.err.msg);
		http_op_head(&op->http, on_ancestor);
	} else {
		http_op_answer(&op->http, rv == -ENOENT ? -EIO : rv);
	}
}

/* ---- listings ---- */

static void set_prefix(struct azure_op *op, const char *end)
{
	text_clear(&op->prefix);
	text_addf(&op->prefix, "%s%s", op->key.at, op->key.len ? end : "");
}

static void on_empty_head(struct http_op *http, int rv)
{
	struct ufs_stat marker;

	if (!rv && !azure_op_found_directory(azure_op_of(http))) {
		answer_missing(http);
		return;
	}
	ufs_stat_file(&marker, 0, rv ? 0 : http->call.req.answer.mtime_s);
	http->req->marker_ns = marker.mtime_ns;
	http_op_answer(http, rv);
}

static void on_listed(struct http_op *http, int rv)
{
	struct azure_op *op = azure_op_of(http);

	if (rv) {
		on_listing_failed(op, rv);
		return;
	}
	/* Other listings have only current blobs, marked as such or not. */
	if (http->req->listing != UFS_LIST_READABLE)
		for (size_t i = 0; i < op->listing.n_objects; i++)
			op->listing.objects[i].noncurrent = false;
	op->page.module = "azure";
	op->page.bucket = op->azure->config.container;
	op->page.prefix = op->prefix.at;
	rv = keys_page_take(&op->page, &op->listing, http->req,
			    &http->call.err);
	if (rv == -ENOENT)
		http_op_head(http, on_empty_head);
	else
		http_op_answer(http, rv);
}

static void azure_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	const bool fewer = req->limit && req->limit < MAX_PAGE;
	struct azure_op *op;

	if (key_ranges_list(&container_of(u, struct azure, ufs)->ranges, req,
			    done))
		return;
	op = azure_op_new(u, req, done);
	set_prefix(op, "/");
	if (req->stem)
		text_add(&op->prefix, req->stem);
	if (req->listing == UFS_LIST_PINNED) {
		/* Blobs keep their IDs after versioning has been disabled. */
		req->versioning = UFS_VERSIONING_UNKNOWN;
		req->versioning_note =
			"Azure keeps old bytes only while the account has blob "
			"versioning, which acached cannot check";
	}
	azure_op_list(op, req->token, fewer ? req->limit : MAX_PAGE, on_listed);
}

/* ---- stat ---- */

static void answer_directory(struct http_op *http)
{
	ufs_stat_directory(&http->req->stat);
	http_op_answer(http, 0);
}

/* Lists the first name that begins with the key followed by `end`. */
static void search_start(struct azure_op *op, const char *end, http_op_fn then)
{
	set_prefix(op, end);
	text_clear(&op->cursor);
	azure_op_list(op, NULL, 1, then);
}

/* Returns true if `listing` holds the result of the search.  Otherwise either
 * the request has failed, or the page was empty and `then` will be called with
 * the next page. */
static bool search_has_ended(struct azure_op *op, int rv, http_op_fn then)
{
	struct keys_cursor cursor;

	if (rv) {
		on_listing_failed(op, rv);
		return false;
	}
	if (!keys_listing_is_empty(&op->listing) || !op->listing.truncated)
		return true;
	keys_cursor_read(&cursor, op->cursor.len ? op->cursor.at : NULL);
	if (keys_cursor_next(&op->cursor, &cursor, &op->listing,
			     &op->http.call.err))
		http_op_answer(&op->http, -EIO);
	else
		azure_op_list(op, op->cursor.at, 1, then);
	return false;
}

/* The mount's root has no entries.  Treat it as an empty directory unless the
 * HEAD proves that it is a file. */
static void on_root_head(struct http_op *http, int rv)
{
	if (!rv && !azure_op_found_directory(azure_op_of(http)))
		answer_root_is_file(http);
	else if (rv == -ECANCELED)
		http_op_answer(http, rv);
	else
		answer_directory(http);
}

static void on_searched_below(struct http_op *http, int rv)
{
	struct azure_op *op = azure_op_of(http);

	if (!search_has_ended(op, rv, on_searched_below))
		return;
	if (!keys_listing_is_empty(&op->listing) || !op->key.len)
		answer_directory(http);
	else if (http->req->path[0])
		answer_missing(http);
	else
		http_op_head(http, on_root_head);
}

static void on_searched_below_empty(struct http_op *http, int rv)
{
	struct azure_op *op = azure_op_of(http);

	if (!keys_search_is_refused(rv, http->call.req.answer.status) &&
	    !search_has_ended(op, rv, on_searched_below_empty))
		return;
	if (rv || keys_listing_is_empty(&op->listing))
		http_op_answer(http, 0);
	else
		answer_directory(http);
}

/* An empty blob may be the marker of a directory. */
static void answer_blob(struct http_op *http, int rv)
{
	if (rv || http->req->stat.size || http->req->key_only)
		http_op_answer(http, rv);
	else
		search_start(azure_op_of(http), "/", on_searched_below_empty);
}

static void on_searched_itself(struct http_op *http, int rv);

/* Only a response with a body says whether a token has expired. */
static bool may_have_expired(const struct azure_op *op)
{
	return op->azure->ufs.env.expiry &&
	       op->login->credential->auth >= AZURE_SAS &&
	       azure_op_is_unauthenticated(op);
}

static void on_head(struct http_op *http, int rv)
{
	struct azure_op *op = azure_op_of(http);

	if ((rv == -ENOENT && !http->req->key_only) || is_invalid_name(op))
		search_start(op, "/", on_searched_below);
	else if (rv == -EACCES && may_have_expired(op))
		search_start(op, "", on_searched_itself);
	else if (rv)
		http_op_answer(http, rv);
	else if (azure_op_found_directory(op))
		answer_directory(http);
	else
		answer_blob(http,
			    http_call_stat(&http->call, &http->req->stat));
}

static void on_searched_itself(struct http_op *http, int rv)
{
	struct azure_op *op = azure_op_of(http);
	const struct keys_listing *l = &op->listing;
	struct ufs_stat *st = &http->req->stat;

	if (!search_has_ended(op, rv, on_searched_itself))
		return;
	set_prefix(op, "/");
	if (l->n_objects && strcmp(l->objects[0].key, op->key.at) == 0) {
		ufs_stat_file(st, l->objects[0].size, l->objects[0].mtime_s);
		if (l->objects[0].directory)
			answer_directory(http);
		else if (!l->objects[0].sized ||
			 http_version(&st->version, l->objects[0].etag))
			answer_missing(http); /* Listings omit it too. */
		else
			answer_blob(http, 0);
	} else if (l->n_prefixes &&
		   strcmp(l->prefixes[0], op->prefix.at) == 0) {
		answer_directory(http);
	} else {
		search_start(op, "/", on_searched_below);
	}
}

static void azure_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct azure_op *op = azure_op_new(u, req, done);

	if (!req->path[0])
		search_start(op, "/", on_searched_below);
	else if (azure_is_rewritten(req->path))
		search_start(op, "", on_searched_itself);
	else
		http_op_head(&op->http, on_head);
}

static void azure_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct azure_op *op = azure_op_new(u, req, done);

	if (req->version)
		azure_op_set_version(op, req->version);
	http_op_read(&op->http, NULL);
}

static const char *const other_schemes[] = { "abfss", "wasb", "wasbs", "az",
					     NULL };

const struct ufs_ops ufs_azure = {
	.scheme = "abfs",
	.other_schemes = other_schemes,
	.options = azure_option_names,
	.aliases = azure_aliases,
	.distant = true,
	.lists_recursively = true,
	.lists_versions = true,
	.open = azure_open,
	.close = azure_close,
	.stat = azure_stat,
	.list = azure_list,
	.read = azure_read,
	.cancel = http_op_cancel,
	.write = &azure_writes,
};
