/*
 * Sends the individual HTTP requests of a write operation to Google Cloud
 * Storage, computes the CRC32C of an upload, and checks that the server has
 * accepted each chunk.
 */
#include "ufs/gcs/gcs_step.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "codec/base64.h"
#include "ufs/gcs/gcs_json.h"
#include "ufs/gcs/gcs_xml.h"
#include "ufs/ufs_attempts.h"

static struct gcs_step *gcs_step_of_call(struct http_call *c)
{
	return container_of(c, struct gcs_step, op.http.call);
}

static void step_add_crc(struct http_step *s, uint32_t crc)
{
	const uint32_t big_endian = htobe32(crc);
	struct text text = { 0 };

	base64_add(&text, &big_endian, sizeof(big_endian), false);
	http_step_add(s, "X-Goog-Hash", "crc32c=%s", text.at);
	text_close(&text);
}

/* A session has a running CRC, because its chunks are sent sequentially. */
static void step_digest(struct http_step *s)
{
	const size_t len = (size_t)s->upload.len;
	struct gcs_write *x = gcs_write_of(s);

	if (gcs_step_of(s)->kind == GCS_XML_PART) {
		step_add_crc(s, crc32c(0, s->upload.body, len));
	} else if (s->part) {
		x->crc = crc32c(x->crc, s->upload.body, len);
		if (gcs_is_last_chunk(s->part))
			step_add_crc(s, x->crc);
	}
}

static void step_take_md5(struct gcs_step *s, const char *hashes)
{
	const char *text = strstr(hashes, "md5=");
	struct text md5 = { 0 };

	if (!text)
		return;
	text += strlen("md5=");
	text_clear(&s->md5);
	if (base64_decode(&md5, text, strcspn(text, ", ")))
		for (size_t i = 0; i < md5.len; i++)
			text_addf(&s->md5, "%02x", (unsigned char)md5.at[i]);
	text_close(&md5);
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
	} else if (strcasecmp(name, "x-goog-hash") == 0) {
		step_take_md5(s, value);
	} else if (strcasecmp(name, "x-goog-generation") == 0) {
		if (gcs_number(value) < 0 ||
		    http_version(&s->generation, value))
			s->generation.len = 0;
	}
}

static void step_make(struct http_call *c)
{
	struct gcs_step *s = gcs_step_of_call(c);

	s->accepted = 0;
	s->generation.len = 0;
	c->req.on_field = on_field;
	if (!s->op.confirmed)
		http_step_make(&s->http, c);
	gcs_op_send(c);
}

/* Once an upload has begun, an unexplained 404 is assumed to be a proxy's. */
static void step_on_xml_error(struct http_call *c)
{
	const struct gcs_step *s = gcs_step_of_call(c);
	const char *body = gcs_op_refusal(&s->op);
	const int status = c->req.answer.status;

	if (status == 404 && strstr(body, "NoSuchUpload")) {
		http_call_end(c, err_set(&c->err, -EIO, "404 NoSuchUpload"));
	} else if (status == 404 &&
		   (s->kind == GCS_XML_BEGIN || s->kind == GCS_XML_LIST)) {
		http_call_end(c,
			      err_set(&c->err, -EIO, "404 from the XML API"));
	} else if (status == 400 && (strstr(body, "BadDigest") ||
				     strstr(body, "InvalidDigest") ||
				     strstr(body, "CrcMismatch") ||
				     strstr(body, "RequestTimeout"))) {
		err_set(&c->err, -EIO,
			"400: a part arrived damaged or incomplete");
		http_call_retry(c);
	} else {
		gcs_op_on_error(c);
	}
}

static void step_on_error(struct http_call *c)
{
	const struct gcs_step *s = gcs_step_of_call(c);
	const struct ufs_part *part = s->http.part;

	if (s->op.xml) {
		step_on_xml_error(c);
	} else if (s->http.write->w->receipt &&
		   strcmp(s->http.method, "GET") != 0 &&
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

/* A slow completion may get status 200 first, and then an error in the body. */
static void step_whole(struct http_call *c)
{
	struct gcs_step *s = gcs_step_of_call(c);
	char *result;

	if (s->kind != GCS_XML_COMPLETE) {
		http_call_end(c, 0);
		return;
	}
	result = gcs_xml_text(s->http.answer.at,
			      "CompleteMultipartUploadResult");
	if (result) {
		free(result);
		http_call_end(c, 0);
		return;
	}
	s->http.upload.unsure = true;
	err_set(&c->err, -EIO, "the response does not confirm the completion");
	http_call_retry(c);
}

/* Whether a retention policy or a hold protects the object. */
static bool is_protected(const struct http_call *c)
{
	const char *body = c->refusal.len ? c->refusal.at : "";

	return strstr(body, "\"retentionPolicyNotMet\"") ||
	       strstr(body, "\"objectUnderActiveHold\"") ||
	       strstr(body, ">RetentionPolicyNotMet<") ||
	       strstr(body, ">ObjectUnderActiveHold<") ||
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
	text_close(&s->md5);
	free(s->location);
}

static void step_start(struct http_step *http)
{
	static const struct http_op_ops ops = {
		.call = { .make = step_make,
			  .on_error = step_on_error,
			  .whole = step_whole,
			  .explain = gcs_op_explain },
		.free = op_free,
		.cancel_wait = gcs_op_cancel_wait,
	};
	struct gcs_step *s = container_of(http, struct gcs_step, http);
	const struct gcs_write *x = gcs_write_of(http);
	const struct gcs *g = x->gcs;
	struct http_call *c = &s->op.http.call;

	s->req.path = http->path;
	gcs_op_init(&s->op, http->write->ufs, &ops, &s->req, NULL);
	s->op.bearer = g->write_bearer;
	text_addf(&s->op.http.url, "%s%s", g->config.endpoint, http->query.at);
	s->op.xml = s->kind != GCS_JSON;
	s->op.listing = s->op.xml || strncmp(http->query.at, "/upload/",
					     strlen("/upload/")) == 0;
	/* A hedge may replace the winner's part, and must have the same ETag.
	 * Only a first upload that can be repeated takes that risk. */
	if (s->kind == GCS_XML_PART && !x->multipart.streams &&
	    !x->http.w->repeated)
		c->hedges_upload = &x->multipart.etags_are_md5;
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

	for (size_t i = 0; i < x->multipart.n_etags; i++)
		free(x->multipart.etags[i]);
	free(x->multipart.etags);
	text_close(&x->multipart.id);
	text_close(&x->multipart.abandoned);
	free(x->key);
	free(x->session);
	free(x->resource);
	free(x->kms_key);
	json_decref(x->original);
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
