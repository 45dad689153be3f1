/*
 * Sends the individual HTTP requests of a write operation to Google Cloud
 * Storage, computes the CRC32C of an upload, and checks that the server has
 * accepted each chunk.
 */
#include "ufs/gcs/gcs_step.h"

#include <errno.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "ufs/ufs_attempts.h"

static struct gcs_step *gcs_step_of_call(struct http_call *c)
{
	return container_of(c, struct gcs_step, op.http.call);
}

/* A running CRC works because chunks are sent sequentially. */
static void step_digest(struct http_step *s)
{
	struct gcs_write *x = gcs_write_of(s);
	unsigned char text[16];
	uint32_t big_endian;

	if (!s->part)
		return;
	x->crc = crc32c(x->crc, s->upload.body, (size_t)s->upload.len);
	big_endian = htobe32(x->crc);
	EVP_EncodeBlock(text, (const unsigned char *)&big_endian, 4);
	if (gcs_is_last_chunk(s->part))
		http_step_add(s, "X-Goog-Hash", "crc32c=%s", text);
}

static void on_field(struct http_req *r, const char *name, const char *value)
{
	struct gcs_step *s =
		gcs_step_of_call(container_of(r, struct http_call, req));

	if (strcasecmp(name, "Location") == 0) {
		free(s->location);
		s->location = mem_str(value);
	} else if (strcasecmp(name, "Range") == 0 && strchr(value, '-')) {
		s->accepted = strtoull(strchr(value, '-') + 1, NULL, 10) + 1;
	}
}

static void step_make(struct http_call *c)
{
	struct gcs_step *s = gcs_step_of_call(c);

	s->accepted = 0;
	c->req.on_field = on_field;
	if (!s->op.confirmed)
		http_step_make(&s->http, c);
	gcs_op_send(c);
}

static void step_on_error(struct http_call *c)
{
	const struct gcs_step *s = gcs_step_of_call(c);
	const struct ufs_part *part = s->http.part;

	if (s->http.write->w->receipt && strcmp(s->http.method, "GET") != 0 &&
	    gcs_session_is_gone(c->req.answer.status)) {
		http_call_end(c, err_set(&c->err, -ESTALE,
					 "the upload session has ended"));
	} else if (c->req.answer.status != GCS_CHUNK_ACCEPTED ||
		   !gcs_write_of(&s->http)->session || !part) {
		gcs_op_on_error(c);
	} else if (!gcs_is_last_chunk(part) &&
		   s->accepted == part->bytes.offset + part->bytes.len) {
		http_call_end(c, 0);
	} else {
		err_set(&c->err, -EIO,
			"the storage has accepted only %" PRIu64
			" bytes of the upload",
			s->accepted);
		http_call_retry(c);
	}
}

static bool on_data(struct http_call *c, const void *data, size_t len)
{
	return http_step_take(&gcs_step_of_call(c)->http, c, data, len);
}

/* Whether a retention policy or a hold protects the object. */
static bool is_protected(const struct http_call *c)
{
	const char *body = c->refusal.len ? c->refusal.at : "";

	return strstr(body, "\"retentionPolicyNotMet\"") ||
	       strstr(body, "\"objectUnderActiveHold\"") ||
	       strstr(body, " hold and cannot be deleted");
}

static void step_end(struct http_op *op, int rv)
{
	http_step_end(&gcs_step_of_call(&op->call)->http, rv, &op->call.err);
}

static void on_done(struct http_call *c, int rv)
{
	if (rv == -EACCES && is_protected(c))
		rv = err_set(&c->err, ERR_REFUSED,
			     "a retention policy or a hold protects the "
			     "object: wait until it ends, or release the hold");
	else if (rv == -EACCES && c->req.answer.status == 403)
		err_set(&c->err, rv,
			"%s; writing needs roles/storage.objectUser, and the "
			"access scope devstorage.read_write",
			c->err.msg);
	gcs_op_confirm(&gcs_step_of_call(c)->op, rv, step_end);
}

static void op_free(struct http_op *http)
{
	struct gcs_step *s = gcs_step_of_call(&http->call);

	gcs_op_close(&s->op);
	free(s->location);
}

static void step_start(struct http_step *http)
{
	static const struct http_op_ops ops = {
		.call = { .make = step_make,
			  .on_error = step_on_error,
			  .explain = gcs_op_explain },
		.free = op_free,
		.cancel_wait = gcs_op_cancel_wait,
	};
	struct gcs_step *s = container_of(http, struct gcs_step, http);
	const struct gcs *g = gcs_write_of(http)->gcs;
	struct http_call *c = &s->op.http.call;

	s->req.path = http->path;
	gcs_op_init(&s->op, http->write->ufs, &ops, &s->req, NULL);
	s->op.bearer = g->write_bearer;
	text_addf(&s->op.http.url, "%s%s", g->config.endpoint, http->query.at);
	s->op.listing =
		strncmp(http->query.at, "/upload/", strlen("/upload/")) == 0;
	c->unsized = true;
	/* The 404 for a deleted session looks transient, so limit retries. */
	c->max_attempts = http->write->cleaning_up ? 2 : UFS_ATTEMPTS_USUAL;
	c->on_data = on_data;
	c->done = on_done;
	http_call_start(c);
}

static void step_cancel(struct http_step *s)
{
	http_op_cancel(s->write->ufs,
		       &container_of(s, struct gcs_step, http)->req);
}

static void step_close(struct http_step *s)
{
	http_op_free(&container_of(s, struct gcs_step, http)->op.http);
}

static void write_close(struct http_write *http)
{
	struct gcs_write *x = container_of(http, struct gcs_write, http);

	free(x->key);
	free(x->session);
	free(x->resource);
	text_close(&x->tail);
}

struct gcs_write *gcs_write_new(struct ufs *u, struct ufs_write *w,
				ufs_written_fn done)
{
	static const struct http_write_ops ops = {
		.write_size = sizeof(struct gcs_write),
		.step_size = sizeof(struct gcs_step),
		.digest = step_digest,
		.start = step_start,
		.cancel = step_cancel,
		.close_step = step_close,
		.close = write_close,
	};
	struct gcs *g = container_of(u, struct gcs, ufs);
	struct gcs_write *x = http_write_new(&ops, u, w, done, g->config.uri);

	x->gcs = g;
	return x;
}
