/*
 * Reads a byte range of a file on the Hub.
 *
 * The first read of a file follows the Hub's redirects, and caches the URL at
 * which they end.  Other reads wait for that URL, and use it until it fails.
 * A read of a part asks with HEAD and no Range, as the standard client does, or
 * the URL might be signed for that range only.  That goes for a Hub to which a
 * mirror redirects, too.
 *
 * Failures: an interrupted range resumes.  If the server ignores the range, the
 * whole file is received, and the range counts only if the length was right.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "codec/url.h"
#include "ufs/hub/hub.h"

enum {
	MAX_UNRANGED_BYTES = 64 << 20,
	ATTEMPTS_PER_URL = 4, /* before the Hub is asked for another host */
};

#define OID_PREFIX "oid:"

void hub_stat_file(struct ufs_stat *st, const struct hub_revision *r,
		   uint64_t size, const char *oid)
{
	struct ufs_version *v = &st->version;

	ufs_stat_file(st, size, r->mtime_s);
	v->len = (uint8_t)snprintf(v->bytes, sizeof(v->bytes), "%s%s:%" PRIu64,
				   oid[0] ? OID_PREFIX : "",
				   oid[0] ? oid : r->commit, size);
}

/* Sets the commit, the size and req->stat from the version. */
static bool read_take_version(struct hub_op *op, struct ufs_req *req)
{
	char text[sizeof(req->version->bytes) + 1] = "";
	const struct hub_mount *h = op->hub;
	char *hash = text;

	memcpy(text, req->version->bytes, req->version->len);
	if (h->listing_dir && !h->http.strict_versions &&
	    strncmp(text, OID_PREFIX, strlen(OID_PREFIX)) == 0)
		hash += strlen(OID_PREFIX);
	else
		memcpy(op->revision.commit, hash, HUB_COMMIT_LEN);
	hash[HUB_COMMIT_LEN] = '\0';
	op->read.size = strtoull(hash + HUB_COMMIT_LEN + 1, NULL, 10);
	hub_stat_file(&req->stat, &op->revision, op->read.size,
		      hash == text ? "" : hash);
	return hub_is_commit(op->revision.commit) &&
	       op->read.size <= INT64_MAX &&
	       ufs_version_equal(&req->stat.version, req->version);
}

/* The offsets in the file of the bytes that are still missing. */
static uint64_t read_from(const struct hub_op *op)
{
	return op->http.req->offset + op->read.got;
}

static uint64_t read_end(const struct hub_op *op)
{
	return op->http.req->offset + op->read.wanted;
}

static void read_send(struct hub_op *op, bool only_for_url)
{
	struct http_call *c = &op->http.call;
	char range[64];

	c->head = only_for_url;
	c->req.method = c->head ? "HEAD" : "GET";
	snprintf(range, sizeof(range), "bytes=%" PRIu64 "-%" PRIu64,
		 read_from(op), read_end(op) - 1);
	if (!c->head)
		http_call_add(c, "Range", range);
	hub_op_send(op);
}

static void read_choose_url(struct hub_op *op)
{
	const enum hub_cache_result found = hub_op_look_up(op, read_choose_url);

	op->http.call.req.url =
		found == HUB_CACHE_HIT ? op->cached.at : op->http.url.at;
	if (found != HUB_CACHE_WAIT)
		read_send(op, found == HUB_CACHE_MISS &&
				      op->read.wanted < op->read.size);
}

static void read_share_url(struct hub_op *op)
{
	const char *url = op->http.call.req.url;

	if (op->other_commit)
		return;
	hub_cache_put(op->key.at, url, strlen(url));
	hub_cache_release(&op->user, false);
}

static void read_make(struct http_call *c)
{
	struct hub_op *op = hub_op_of(c);

	if (op->read.got == op->read.wanted) { /* cut after the last byte */
		http_call_end(c, 0);
		return;
	}
	if (c->redirects && !hub_op_is_at_hub(op))
		read_share_url(op);
	if (c->redirects) {
		read_send(op, c->head && hub_op_is_at_hub(op));
		return;
	}
	if (++op->read.attempts % ATTEMPTS_PER_URL == 0)
		hub_cache_drop(op->key.at, c->req.url);
	read_choose_url(op);
}

static void read_on_error(struct http_call *c)
{
	const char *url = c->req.url, *host = url_host(url);
	const int status = c->req.answer.status;
	struct hub_op *op = hub_op_of(c);

	if (status < 400 || status == 429 ||
	    strcmp(url, op->http.url.at) == 0 ||
	    ((c->redirects || status == 401) && hub_op_is_at_hub(op))) {
		hub_on_error(c);
		return;
	}
	err_set(&c->err, -EIO, "%d from %.*s, to which the Hub redirects",
		status, (int)(url_path(url) - host), host);
	if (status < 500) /* The signature has probably expired. */
		hub_cache_drop(op->key.at, url);
	if (status < 500 && !c->redirects && op->read.attempts == 1)
		http_call_resend(c);
	else
		http_call_retry(c);
}

static bool read_fits(const struct hub_op *op, const struct http_answer *a)
{
	if (a->status == 200)
		return a->length < 0 || a->length == (int64_t)op->read.size;
	return a->status == 206 && a->range_size == (int64_t)op->read.size &&
	       a->range_from == (int64_t)read_from(op) &&
	       a->range_to == (int64_t)read_end(op) - 1 &&
	       (a->length < 0 || a->length == a->range_to - a->range_from + 1);
}

static int read_check(struct http_call *c)
{
	struct hub_op *op = hub_op_of(c);

	if (op->other_commit || (!c->head && !read_fits(op, &c->req.answer))) {
		hub_cache_drop(op->key.at, c->req.url);
		return err_set(&c->err, -EIO,
			       "the response is for another commit, size or "
			       "range; check the proxy or HF_ENDPOINT");
	}
	if (!c->head && c->req.answer.status == 200 &&
	    op->read.size > MAX_UNRANGED_BYTES)
		return err_set(&c->err, -EIO,
			       "the server ignores Range, which files over %d "
			       "MiB need; check the proxy or HF_ENDPOINT",
			       MAX_UNRANGED_BYTES >> 20);
	if (c->req.url != op->cached.at)
		read_share_url(op);
	return 0;
}

static bool on_data(struct http_call *c, const void *data, size_t len)
{
	const bool ranged = c->req.answer.status == 206;
	struct hub_op *op = hub_op_of(c);
	struct ufs_req *req = op->http.req;
	const uint64_t at = ranged ? read_from(op) : c->received;
	const uint64_t from = at > read_from(op) ? at : read_from(op);
	const uint64_t end = at + len < read_end(op) ? at + len : read_end(op);

	if (at + len > (ranged ? read_end(op) : op->read.size)) {
		err_set(&c->err, -EIO,
			"the server sent more data than requested");
		return false;
	}
	if (from < end)
		memcpy((char *)req->buf + (from - req->offset),
		       (const char *)data + (from - at), end - from);
	if (!ranged)
		return true;
	op->read.got += len;
	http_call_note_progress(c);
	if (req->progress && op->read.got < op->read.wanted)
		req->progress(req, op->read.got);
	return true;
}

static void read_whole(struct http_call *c)
{
	const struct hub_op *op = hub_op_of(c);

	if (c->head) { /* The Hub itself serves the file. */
		http_call_next(c);
		return;
	}
	if (op->read.got == op->read.wanted || c->received == op->read.size) {
		http_call_end(c, 0);
		return;
	}
	err_set(&c->err, -EIO, "the response body ended early");
	hub_cache_drop(op->key.at, c->req.url);
	http_call_retry(c);
}

static void on_read(struct http_call *c, int rv)
{
	http_op_answer(http_op_of(c),
		       rv ? rv : (ssize_t)hub_op_of(c)->read.wanted);
}

static const struct http_op_ops read_ops = {
	.call = { .make = read_make,
		  .on_error = read_on_error,
		  .check = read_check,
		  .whole = read_whole },
	.free = hub_op_free,
};

void hub_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	struct hub_op *op = hub_op_new(u, &read_ops, req, done);
	struct http_call *c = &op->http.call;
	uint64_t left;

	if (!read_take_version(op, req)) {
		hub_op_answer_soon(op, ERR_CHANGED);
		return;
	}
	left = req->offset < op->read.size ? op->read.size - req->offset : 0;
	op->read.wanted = left < req->len ? left : req->len;
	if (!op->read.wanted) {
		hub_op_answer_soon(op, 0);
	} else if (op->read.size == HUB_COMMIT_LEN &&
		   hub_is_ref(op->hub, req->path)) {
		memcpy(req->buf, op->revision.commit + req->offset,
		       op->read.wanted);
		hub_op_answer_soon(op, (ssize_t)op->read.wanted);
	} else {
		hub_op_build_url(op, op->hub->web_url, "resolve", req->path);
		c->unsized = true;
		c->on_data = on_data;
		c->done = on_read;
		http_call_start(c);
	}
}
