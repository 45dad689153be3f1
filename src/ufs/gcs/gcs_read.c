/*
 * Reads a byte range of one generation (version) of an object in Google Cloud
 * Storage.
 *
 * A read is normally one GET with ifGenerationMatch, and the response must
 * report the same generation.  The request accepts gzip, because the server
 * would otherwise decompress objects that are stored compressed.  A whole
 * object is requested without a range, and its data is withheld from the caller
 * until the CRC32C has been verified.  A pinned version is requested with the
 * parameter `generation`, which also finds noncurrent objects.
 *
 * An interrupted GET resumes at the first missing byte.  The JSON API does not
 * guarantee HEAD, so a metadata request checks whether a range starts beyond
 * the end of the object.  It also checks a bare "Not Found", which may come
 * from an emulator or from a proxy.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "ufs/gcs/gcs_json.h"
#include "ufs/gcs/gcs_media.h"
#include "ufs/gcs/gcs_op.h"

enum download_mode {
	DOWNLOAD_WHOLE,
	DOWNLOAD_RANGE,
	DOWNLOAD_NOTHING,    /* the range seems to start beyond the end */
	DOWNLOAD_DESCRIBING, /* checking that, or a 404 */
};

struct gcs_download {
	struct gcs_op op;
	enum download_mode mode;
	struct gcs_media media; /* of the last response */
	/* From the request, or else from the first response; empty before. */
	struct ufs_version generation;
	uint32_t crc32c; /* expected checksum of the withheld data */
	bool exists;     /* The metadata has contradicted a 404. */
};

static struct gcs_download *download_of(struct http_call *c)
{
	return container_of(c, struct gcs_download, op.http.call);
}

/* A mount that used HMAC keys earlier may still have ETags as versions. */
static bool is_generation(const struct ufs_version *v)
{
	char text[sizeof(v->bytes) + 1];

	snprintf(text, sizeof(text), "%.*s", (int)v->len, v->bytes);
	return gcs_number(text) >= 0;
}

static int compare_generation(struct gcs_download *d,
			      const struct ufs_version *v)
{
	if (!d->generation.len)
		d->generation = *v;
	if (ufs_version_equal(&d->generation, v))
		return 0;
	return err_set(&d->op.http.call.err, ERR_CHANGED, "%s",
		       err_text(ERR_CHANGED));
}

static void download_answer(struct http_op *http, int rv)
{
	http_op_answer(http, rv);
}

static void on_end_described(struct http_op *http, int rv)
{
	const struct ufs_req *req = http->req;

	if (!rv)
		rv = compare_generation(download_of(&http->call),
					&req->stat.version);
	if (!rv && req->len && req->offset < req->stat.size)
		rv = err_set(&http->call.err, -EIO,
			     "the storage rejected a range that lies within "
			     "the file");
	gcs_op_confirm(&download_of(&http->call)->op, rv, download_answer);
}

static void on_field(struct http_req *r, const char *name, const char *value)
{
	struct http_call *c = container_of(r, struct http_call, req);

	gcs_media_take(&download_of(c)->media, name, value);
}

static void download_make(struct http_call *c)
{
	struct gcs_download *d = download_of(c);
	char range[64];

	if (d->mode == DOWNLOAD_DESCRIBING) {
		gcs_op_send(c);
		return;
	}
	if (c->head || d->mode == DOWNLOAD_NOTHING) {
		d->mode = DOWNLOAD_DESCRIBING;
		gcs_op_get_metadata(&d->op, on_end_described);
		return;
	}
	gcs_op_set_url(&d->op, false, "alt=media");
	if (!d->op.pinned.len && is_generation(&d->generation))
		gcs_op_add_param(&d->op, "ifGenerationMatch",
				 d->generation.bytes, d->generation.len);
	c->unranged = d->mode == DOWNLOAD_WHOLE && c->from == 0;
	if (!c->unranged) {
		snprintf(range, sizeof(range), "bytes=%" PRIu64 "-%" PRIu64,
			 c->from, c->to);
		http_call_add(c, "Range", range);
	}
	http_call_add(c, "Accept-Encoding", "gzip");
	gcs_media_clear(&d->media);
	c->req.on_field = on_field;
	c->version_field = "x-goog-generation";
	gcs_op_send(c);
}

static int download_check(struct http_call *c)
{
	struct gcs_download *d = download_of(c);
	struct ufs_stat st;

	if (d->mode == DOWNLOAD_DESCRIBING)
		return 0;
	if (gcs_media_complete(&d->media, &c->req.answer, &c->err) ||
	    http_call_stat(c, &st) || compare_generation(d, &st.version))
		return c->err.code;
	c->version = &d->generation;
	if (c->from == 0) {
		d->op.http.hold_bytes = d->op.gcs->config.verify &&
					d->media.crc32c >= 0 &&
					st.size <= d->op.http.req->len;
		d->crc32c = (uint32_t)d->media.crc32c;
	}
	return 0;
}

/* Changes the download mode after a response with an unexpected length. */
static bool download_adapt(struct http_call *c)
{
	const struct http_answer *a = &c->req.answer;
	struct gcs_download *d = download_of(c);

	if (c->err.code != -EIO || d->mode == DOWNLOAD_DESCRIBING ||
	    c->received)
		return false;
	if (c->unranged)
		d->mode = DOWNLOAD_RANGE;
	else if (a->status == 200 && a->length >= 0 &&
		 c->from >= (uint64_t)a->length)
		d->mode = DOWNLOAD_NOTHING; /* Emulators do not send 416. */
	else
		return false;
	return true;
}

static void download_whole(struct http_call *c)
{
	struct gcs_download *d = download_of(c);
	const bool checked = d->op.http.hold_bytes;
	struct ufs_req *req = d->op.http.req;
	size_t len;

	if (d->mode == DOWNLOAD_DESCRIBING) {
		gcs_op_end_document(
			c, d->op.confirmed ||
				   gcs_json_object(gcs_op_document(&d->op),
						   d->op.key.at, &req->stat));
		return;
	}
	len = http_op_read_length(&d->op.http);
	if (checked && crc32c(0, req->buf, len) != d->crc32c) {
		err_set(&c->err, -EIO,
			"the received data does not match the object's CRC32C; "
			"if this happens on every read, set gs.verify=none");
		http_call_refetch(c);
		return;
	}
	metric_add(checked ? METRIC_ufs_checked : METRIC_ufs_unchecked, len);
	http_call_end(c, 0);
}

static bool download_may_be_missing(const struct gcs_download *d)
{
	const char *body = gcs_op_refusal(&d->op);

	return d->mode != DOWNLOAD_DESCRIBING && !d->exists &&
	       d->op.http.call.req.answer.status == 404 &&
	       strncmp(body, "Not Found", strlen("Not Found")) == 0;
}

static void download_on_error(struct http_call *c)
{
	if (download_may_be_missing(download_of(c)))
		http_call_end(c, -ENOENT);
	else
		gcs_op_on_error(c);
}

static void download_start(struct gcs_download *d);

static void on_missing_described(struct http_op *http, int rv)
{
	struct gcs_download *d = download_of(&http->call);

	d->exists = !rv;
	if (d->exists)
		download_start(d);
	else
		gcs_op_confirm(&d->op, rv, download_answer);
}

static void on_downloaded(struct http_op *http, int rv)
{
	struct gcs_download *d = download_of(&http->call);
	const bool in_doubt = rv == -ENOENT && download_may_be_missing(d);

	d->mode = DOWNLOAD_DESCRIBING;
	if (in_doubt)
		gcs_op_get_metadata(&d->op, on_missing_described);
	else if (rv)
		gcs_op_confirm(&d->op, rv, download_answer);
	else
		http_op_answer(http, (ssize_t)http_op_read_length(http));
}

static void download_start(struct gcs_download *d)
{
	d->mode = d->op.http.req->whole ? DOWNLOAD_WHOLE : DOWNLOAD_RANGE;
	http_op_read(&d->op.http, on_downloaded);
}

static void download_free(struct http_op *http)
{
	struct gcs_download *d = download_of(&http->call);

	gcs_op_close(&d->op);
	free(d);
}

void gcs_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done)
{
	static const struct http_op_ops ops = {
		.call = { .make = download_make,
			  .on_error = download_on_error,
			  .check = download_check,
			  .adapt = download_adapt,
			  .whole = download_whole,
			  .explain = gcs_op_explain },
		.free = download_free,
		.cancel_wait = gcs_op_cancel_wait,
	};
	struct gcs_download *d = mem_alloc(sizeof(*d));

	gcs_op_init(&d->op, u, &ops, req, done);
	if (req->version) {
		d->generation = ufs_version_live(req->version);
		d->op.pinned = ufs_version_id(req->version);
	}
	download_start(d);
}
