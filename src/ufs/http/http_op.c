/*
 * The common part of stat, list and read for HTTP-based storages, and the mount
 * options that those storages share.
 */
#include "ufs/http/http_op.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/config/config.h"
#include "runtime/config/config_value.h"

#define LOG_MODULE "ufs"
#include "runtime/report/log.h"

enum {
	FIRST_IN_FLIGHT = 16,
	CONNECT_TIMEOUT_MS = 5000,
	TIMEOUT_S = 20,
	MAX_TIMEOUT_S = 600,
	ATTEMPTS = 10, /* about 15 s of backoff in total */
	MAX_ATTEMPTS = 100,
	MAX_RETRY_MS = 86400000,
	MAX_REQUESTS = 512, /* in flight */
};

/* ---- the storage ---- */

static const struct ufs_option *prefixed(const struct ufs_options *o,
					 const char *prefix, const char *name)
{
	char key[64];

	snprintf(key, sizeof(key), "%s.%s", prefix, name);
	return ufs_option_find(o, key);
}

static int read_retry_time(const struct ufs_option *given, uint64_t *ms,
			   struct err *err)
{
	const char *why = NULL;

	if (given &&
	    (config_kind_duration.parse(given->value, NULL, ms, &why) ||
	     *ms > MAX_RETRY_MS))
		return err_set(err, -EINVAL,
			       "%s=%s: expected 0, or a duration of up to 24h, "
			       "such as 5m",
			       given->key, given->value);
	return 0;
}

int http_config_read(struct http_config *c, unsigned *attempts,
		     const struct ufs_options *o, const char *prefix,
		     struct err *err)
{
	*c = (struct http_config){
		.is_billed = true,
		.max_in_flight = MAX_REQUESTS,
		.min_in_flight = 1,
		.first_in_flight = FIRST_IN_FLIGHT,
		.connect_timeout_ms = CONNECT_TIMEOUT_MS,
		.stall_s = TIMEOUT_S,
		.hedges = true,
	};
	*attempts = ATTEMPTS;
	if (ufs_option_number(prefixed(o, prefix, "timeout"), MAX_TIMEOUT_S,
			      "s", &c->stall_s, err) ||
	    ufs_option_number(prefixed(o, prefix, "attempts"), MAX_ATTEMPTS, "",
			      attempts, err) ||
	    ufs_option_number(prefixed(o, prefix, "max-requests"), MAX_REQUESTS,
			      "", &c->max_in_flight, err) ||
	    ufs_option_number(prefixed(o, prefix, "min-requests"),
			      c->max_in_flight, "", &c->min_in_flight, err) ||
	    ufs_option_bool(prefixed(o, prefix, "hedge"), &c->hedges, err) ||
	    read_retry_time(prefixed(o, prefix, "retry-time"), &c->retry_ms,
			    err))
		return -EINVAL;
	if (prefixed(o, prefix, "attempts"))
		c->retry_ms = 0;
	return 0;
}

int http_storage_open_with(struct http_storage *s, const struct ufs_env *env,
			   const struct ufs_options *o, const char *prefix,
			   const char *uri, struct err *err)
{
	const struct ufs_option *ca = prefixed(o, prefix, "ca-file");
	struct http_config c;
	unsigned attempts;

	if (http_config_read(&c, &attempts, o, prefix, err))
		return -EINVAL;
	c.loop = env->loop;
	c.slots = env->slots;
	c.loops = env->loops;
	c.throttling = env->throttling;
	c.billing = env->billing;
	c.ca_file = ca && ca->value[0] ? ca->value : NULL;
	c.name = uri;
	if (c.ca_file && access(c.ca_file, R_OK))
		return err_set(err, -EINVAL,
			       "%s.ca-file=%s: %m; every master and worker "
			       "needs this file",
			       prefix, c.ca_file);
	if (http_proxies_new(&c.proxies, o, prefix, err))
		return -EINVAL;
	http_storage_open(s, &c, prefix, attempts);
	http_proxies_unref(c.proxies);
	s->uri = uri;
	s->strict_versions = env->strict_versions;
	return 0;
}

/* ---- calls ---- */

static void http_op_name(struct http_call *c, struct text *out);

void http_op_init(struct http_op *op, struct http_storage *s,
		  const struct http_op_ops *ops, struct ufs_req *req,
		  ufs_done_fn done)
{
	*op = (struct http_op){ .req = req, .ops = ops };
	http_call_init(&op->call, s, &ops->call);
	op->call.name = http_op_name;
	op->call.max_attempts = req->attempts;
	op->call.req.background = req->background;
	op->call.req.awaited = req->awaited;
	req->entries = NULL;
	req->n_entries = 0;
	req->skipped = 0;
	req->more = false;
	req->done = done;
	req->state = op;
}

static int read_stat(struct http_op *op)
{
	return op->ops->read_stat ? op->ops->read_stat(op)
				  : http_call_stat(&op->call, &op->req->stat);
}

size_t http_op_read_length(const struct http_op *op)
{
	return (size_t)(op->call.from + op->call.received - op->req->offset);
}

static bool on_bytes(struct http_call *c, const void *data, size_t len)
{
	struct http_op *op = http_op_of(c);
	const size_t at = http_op_read_length(op);
	struct ufs_req *req = op->req;

	if (!c->received)
		op->stat_code = read_stat(op);
	if (op->stat_code)
		return false;
	memcpy((char *)req->buf + at, data, len);
	/* After an interruption the first bytes may arrive again. */
	if (req->progress && !op->hold_bytes && at + len > op->reported) {
		op->reported = at + len;
		req->progress(req, op->reported);
	}
	return true;
}

static void on_read(struct http_call *c, int rv)
{
	struct http_op *op = http_op_of(c);

	if (rv == -EIO && op->stat_code)
		rv = op->stat_code;
	else if (!rv && !http_op_read_length(op))
		rv = read_stat(op);
	if (op->then)
		op->then(op, rv);
	else
		http_op_answer(op, rv ? rv : (ssize_t)http_op_read_length(op));
}

void http_op_read(struct http_op *op, http_op_fn then)
{
	const struct ufs_req *req = op->req;
	struct http_call *c = &op->call;

	op->then = then;
	op->stat_code = 0;
	c->head = c->listing = false;
	c->ranged = true;
	c->version = op->ops->read_stat && !op->ops->call.check ? NULL
								: req->version;
	c->from = req->offset;
	c->to = req->offset + req->len - 1;
	c->on_data = on_bytes;
	c->done = on_read;
	http_call_start(c);
}

static bool on_document(struct http_call *c, const void *data, size_t len)
{
	struct text *document = &http_op_of(c)->document;

	if (!c->received)
		text_clear(document);
	if (document->len + len > HTTP_DOCUMENT_MAX) {
		err_set(&c->err, -EIO, "the response is longer than %u MiB",
			HTTP_DOCUMENT_MAX >> 20);
		return false;
	}
	text_addn(document, data, len);
	return true;
}

static void on_fetched(struct http_call *c, int rv)
{
	struct http_op *op = http_op_of(c);

	if (!c->received) /* Drop data left by an interrupted attempt. */
		text_clear(&op->document);
	op->then(op, rv);
}

static void http_op_fetch(struct http_op *op, bool head, http_op_fn then)
{
	struct http_call *c = &op->call;

	op->then = then;
	text_clear(&op->document);
	text_add(&op->document, "");
	c->head = head;
	c->listing = !head;
	c->ranged = false;
	c->version = NULL;
	c->from = 0;
	c->on_data = on_document;
	c->done = on_fetched;
	http_call_start(c);
}

void http_op_document(struct http_op *op, http_op_fn then)
{
	http_op_fetch(op, false, then);
}

void http_op_head(struct http_op *op, http_op_fn then)
{
	http_op_fetch(op, true, then);
}

void http_op_cancel(struct ufs *, struct ufs_req *req)
{
	struct http_op *op = req->state;

	if (!op)
		return;
	if (op->ops->cancel_wait)
		op->ops->cancel_wait(op);
	http_call_cancel(&op->call);
}

/* ---- results ---- */

static bool is_file_name(const char *name, size_t len)
{
	return len <= NAME_MAX && (len > 2 || memcmp(name, "..", len) != 0) &&
	       !memchr(name, '/', len) && !memchr(name, '\0', len);
}

void http_op_add_entry(struct http_op *op, const char *name, size_t len,
		       const struct ufs_stat *st)
{
	struct text shown = { 0 };
	struct ufs_entry *e;

	if (!is_file_name(name, len)) {
		op->req->skipped++;
		text_encode(&shown, op->req->path, strlen(op->req->path), true);
		text_add(&shown, "/");
		text_encode(&shown, name, len, false);
		log_warn("skipping entry with an invalid file name",
			 "storage=%s path=%s", op->call.storage->uri, shown.at);
		text_close(&shown);
		return;
	}
	if (op->n_entries == op->capacity) {
		op->capacity = op->capacity ? 2 * op->capacity : 64;
		op->entries = mem_resize(op->entries, op->capacity, sizeof(*e));
	}
	e = &op->entries[op->n_entries++];
	*e = (struct ufs_entry){ mem_strn(name, len), *st };
	if (st->target)
		e->stat.target = mem_str(st->target);
}

void http_op_set_token(struct http_op *op, const char *token)
{
	char *copy = token && token[0] ? mem_str(token) : NULL;

	free(op->req->token);
	op->req->token = copy;
	op->req->more = copy != NULL;
}

void http_op_free(struct http_op *op)
{
	size_t i;

	for (i = 0; i < op->n_entries; i++) {
		free((char *)op->entries[i].name);
		free((char *)op->entries[i].stat.target);
	}
	free(op->entries);
	text_close(&op->url);
	text_close(&op->document);
	http_call_close(&op->call);
	op->ops->free(op);
}

static void http_op_name(struct http_call *c, struct text *out)
{
	const char *uri = c->storage->uri, *path = http_op_of(c)->req->path;
	const bool slash = path[0] && uri[strlen(uri) - 1] != '/';

	text_addf(out, "%s%s%s", uri, slash ? "/" : "", path);
}

void http_op_answer(struct http_op *op, ssize_t rv)
{
	const char *why = op->call.err.msg;
	struct ufs_req *req = op->req;
	struct text name = { 0 };

	req->state = NULL;
	if (rv < 0) {
		http_op_name(&op->call, &name);
		err_set(&req->err, (int)rv, "%s: %s", name.at,
			why[0] ? why : err_text((int)rv));
		text_close(&name);
		req->is_rejected = op->call.is_rejected;
	} else if (op->n_entries) {
		req->entries = op->entries;
		req->n_entries = op->n_entries;
	} else if (req->progress && (size_t)rv > op->reported) {
		req->progress(req, (size_t)rv);
	}
	req->done(req, rv);
	http_op_free(op);
}
