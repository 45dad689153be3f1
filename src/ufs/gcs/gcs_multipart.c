/*
 * Implements gcs_multipart.h.
 *
 * ufs_parts.h cuts the file and decides how many parts are in flight.  The
 * server verifies the CRC32C of each part, so the completion never replaces the
 * old object with damaged data.  A staged put is an upload without its
 * completion.
 *
 * Failures: emulators lack these requests, and a role may lack their
 * permissions. After a refusal the mount uses upload sessions for a while.  If
 * parts have been pulled by then, the caller must repeat the write.  If the
 * result of the completion is unknown, the object's tag shows it.
 *
 * Google bills parts until their upload is aborted.  An upload whose ID is lost
 * is found by listing those of its key.  That list does not say who began them.
 */
#include "ufs/gcs/gcs_multipart.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/gcs/gcs_xml.h"

#define LOG_MODULE "gs"
#include "runtime/report/log.h"

/* Releases up to 0.7.0 treat such a receipt as stale, and upload again. */
#define RECEIPT_HEAD "multipart\n"

enum {
	PART_BYTES = 8 << 20,
	MAX_PARTS = UFS_OPEN_PARTS,
	/* Joining parts takes a server far less time than copying them. */
	JOIN_SPEEDUP = 16,
	REFUSED_MS = 10 * 60 * 1000,
};

/* Sets the URL up to and including its question mark. */
static struct http_step *multipart_address(struct http_step *s,
					   enum gcs_step_kind kind)
{
	const struct gcs_write *x = gcs_write_of(s);

	gcs_step_of(s)->kind = kind;
	text_addf(&s->query, "/%s", x->gcs->config.bucket);
	if (kind != GCS_XML_LIST) {
		text_add(&s->query, "/");
		text_encode(&s->query, x->key, strlen(x->key), true);
	}
	text_add(&s->query, "?");
	return s;
}

static struct http_step *multipart_step(struct gcs_write *x, const char *method,
					enum gcs_step_kind kind)
{
	return multipart_address(http_step_new(&x->http, method, x->target),
				 kind);
}

static const struct http_call *multipart_call(struct http_step *s)
{
	return &gcs_step_of(s)->op.http.call;
}

static int multipart_status(struct http_step *s)
{
	return multipart_call(s)->req.answer.status;
}

/* ---- refusals ---- */

static bool multipart_is_allowed(const struct gcs_write *x)
{
	return x->gcs->config.multipart && gcs_xml_allows(x->key);
}

static bool multipart_is_paused(const struct gcs *g)
{
	return loop_now_ms(g->ufs.env.loop) < g->no_multipart_until_ms;
}

bool gcs_multipart_suits(const struct gcs_write *x)
{
	const struct ufs_write *w = x->http.w;

	return w->condition.kind == UFS_ALWAYS && w->stat.size > PART_BYTES &&
	       multipart_is_allowed(x) && !multipart_is_paused(x->gcs);
}

/* Whether the step has failed in a way that the JSON API might not. */
static bool multipart_is_refused(struct http_step *s, int code)
{
	const int status = multipart_status(s);

	return code && code != -ECANCELED && code != ERR_REFUSED && status &&
	       status != 401 && !http_status_is_throttling(status);
}

static void multipart_pause(struct gcs_write *x)
{
	struct gcs *g = x->gcs;

	if (!multipart_is_paused(g))
		log_warn("multipart upload refused, using one connection per "
			 "file",
			 "bucket=%s error=\"%s\"", g->config.bucket,
			 x->http.w->err.msg);
	g->no_multipart_until_ms = loop_now_ms(g->ufs.env.loop) + REFUSED_MS;
}

/* ---- aborting ---- */

static void cleanup_next(struct gcs_write *x);

/* A discard fails only if a retry might succeed. */
static void cleanup_fail(struct http_step *s, int code, bool is_final)
{
	struct gcs_write *x = gcs_write_of(s);

	if (code != -ECANCELED)
		log_warn("incomplete multipart upload may remain in the bucket",
			 "bucket=%s key=%s error=\"%s\"", x->gcs->config.bucket,
			 x->key, multipart_call(s)->err.msg);
	if (x->http.cleaning_up || (is_final && code != -ECANCELED))
		code = x->http.result;
	http_write_end(&x->http, code);
}

static bool cleanup_is_denied(struct http_step *s)
{
	const int status = multipart_status(s);

	return status && status != 401 && !http_status_is_transient(status);
}

static void on_upload_aborted(struct http_step *s, int code)
{
	if (!code || multipart_status(s) == 404)
		cleanup_next(gcs_write_of(s));
	else
		cleanup_fail(s, code, cleanup_is_denied(s));
}

/* A server without the XML API may fail in any way, and must block no write. */
static void on_uploads_listed(struct http_step *s, int code)
{
	struct gcs_write *x = gcs_write_of(s);
	const bool has_api = x->gcs->config.google ||
			     http_status_is_throttling(multipart_status(s));

	if (code) {
		cleanup_fail(s, code, !has_api || cleanup_is_denied(s));
		return;
	}
	gcs_xml_uploads(s->answer.at, x->key, &x->multipart.abandoned);
	cleanup_next(x);
}

/* One page is enough, because longer keys sort later. */
static void cleanup_list(struct gcs_write *x)
{
	struct http_step *s = multipart_step(x, "GET", GCS_XML_LIST);

	x->multipart.has_strays = false;
	text_add(&s->query, "uploads&prefix=");
	text_encode(&s->query, x->key, strlen(x->key), false);
	http_step_start(s, on_uploads_listed);
}

static void cleanup_abort(struct gcs_write *x, const char *id)
{
	struct http_step *s = multipart_step(x, "DELETE", GCS_XML_ABORT);

	assert(id[0]); /* The request could otherwise delete the object. */
	text_addf(&s->query, "uploadId=%s", id);
	http_step_add(s, "Content-Length", "0");
	http_step_start(s, on_upload_aborted);
}

static void cleanup_next(struct gcs_write *x)
{
	struct gcs_multipart *m = &x->multipart;

	while (m->next_abandoned < m->abandoned.len) {
		char *rest = m->abandoned.at + m->next_abandoned;
		const char *id = strsep(&rest, "\n");

		m->next_abandoned += strlen(id) + 1;
		if (!m->id.len || strcmp(id, m->id.at) != 0) {
			cleanup_abort(x, id);
			return;
		}
	}
	if (m->has_strays)
		cleanup_list(x);
	else
		http_write_end(&x->http, x->http.result);
}

void gcs_multipart_discard(struct gcs_write *x)
{
	if (x->multipart.id.len)
		cleanup_abort(x, x->multipart.id.at);
	else if (multipart_is_allowed(x))
		cleanup_list(x);
	else
		http_write_end_soon(&x->http, 0);
}

/* -ESTALE means that only a new upload can help, which a stream cannot begin.
 * A staged upload outlives a failure. */
static void multipart_end(struct http_write *http, int code)
{
	struct gcs_write *x = container_of(http, struct gcs_write, http);
	struct gcs_multipart *m = &x->multipart;
	struct ufs_write *w = http->w;

	/* The object exists, but its generation could not be fetched. */
	w->unsure |= code && m->completed;
	if (code == -ESTALE && m->cause.code) {
		w->err = m->cause;
		if (m->refused)
			multipart_pause(x);
		if (!w->receipt)
			code = w->err.code = m->streams ? -EIO : -EAGAIN;
	}
	http_write_begin_cleanup(http, code);
	if (code && m->id.len && !w->receipt)
		cleanup_abort(x, m->id.at);
	else
		cleanup_next(x);
}

/* Records why the upload cannot continue.  The first 404 or server error is
 * more likely an abort or an outage than a refusal. */
static void multipart_note_cause(struct http_step *s)
{
	struct gcs_multipart *m = &gcs_write_of(s)->multipart;
	const int status = multipart_status(s);

	m->refused = s->write->w->repeated ||
		     (status != 404 && !http_status_is_transient(status));
	err_set(&m->cause, -ESTALE, "the multipart upload has failed: %s",
		s->write->w->err.msg);
}

/* ---- receipts ---- */

/* After the head, its lines are the upload's ID and the ETag of each part. */
static int multipart_write_receipt(struct gcs_write *x)
{
	const struct gcs_multipart *m = &x->multipart;
	struct text t = { 0 };

	text_addf(&t, RECEIPT_HEAD "%s", m->id.at);
	for (size_t i = 0; i < m->n_etags; i++)
		text_addf(&t, "\n%s", m->etags[i]);
	if (t.len <= UFS_RECEIPT_MAX) {
		x->http.w->new_receipt = t.at;
		return 0;
	}
	text_close(&t);
	return err_set(&x->http.w->err, -EOPNOTSUPP,
		       "the upload has too many parts to be staged");
}

static void multipart_set_etag(struct gcs_multipart *m, size_t index,
			       const char *etag, size_t len)
{
	if (index >= m->n_etags)
		m->etags = mem_resize(m->etags, index + 1, sizeof(*m->etags));
	while (index >= m->n_etags)
		m->etags[m->n_etags++] = NULL;
	assert(!m->etags[index]);
	m->etags[index] = mem_strn(etag, len);
}

bool gcs_multipart_read_receipt(struct gcs_write *x)
{
	struct gcs_multipart *m = &x->multipart;
	const char *line = x->http.w->receipt;

	if (strncmp(line, RECEIPT_HEAD, strlen(RECEIPT_HEAD)) != 0)
		return false;
	line += strlen(RECEIPT_HEAD);
	text_addn(&m->id, line, strcspn(line, "\n"));
	while ((line = strchr(line, '\n')) && m->n_etags < MAX_PARTS) {
		line++;
		multipart_set_etag(m, m->n_etags, line, strcspn(line, "\n"));
	}
	return m->id.len && m->n_etags && !line;
}

/* ---- the completion ---- */

static void on_upload_completed(struct http_step *s, int code)
{
	struct ufs_write *w = s->write->w;

	gcs_write_of(s)->multipart.completed = !code;
	if (!code && gcs_step_of(s)->generation.len)
		w->version = gcs_step_of(s)->generation;
	else if (!code)
		code = err_set(&w->err, -EIO, "the response has no generation");
	/* Staged parts are worth another attempt after a server error. */
	if (!multipart_is_refused(s, code) ||
	    (w->receipt && http_status_is_transient(multipart_status(s)))) {
		multipart_end(s->write, code);
		return;
	}
	/* This attempt or an earlier one may have created the object. */
	multipart_note_cause(s);
	http_publish_gone(s->write);
}

static void multipart_complete(struct http_write *http)
{
	struct gcs_write *x = container_of(http, struct gcs_write, http);
	struct http_step *s = multipart_step(x, "POST", GCS_XML_COMPLETE);
	const struct gcs_multipart *m = &x->multipart;

	assert(http->w->condition.kind == UFS_ALWAYS);
	text_addf(&s->query, "uploadId=%s", m->id.at);
	http_step_add(s, "Content-Type", "application/xml");
	text_add(&s->body, "<CompleteMultipartUpload>");
	for (size_t i = 0; i < m->n_etags; i++)
		text_addf(&s->body,
			  "<Part><PartNumber>%zu</PartNumber>"
			  "<ETag>\"%s\"</ETag></Part>",
			  i + 1, m->etags[i]);
	text_add(&s->body, "</CompleteMultipartUpload>");
	s->upload.copies = http->w->stat.size / JOIN_SPEEDUP;
	http_step_publishes(s);
	http_step_start(s, on_upload_completed);
}

/* A write that has gained a condition since it was staged needs a session. */
void gcs_multipart_publish(struct gcs_write *x)
{
	x->http.publish.send = multipart_complete;
	x->http.publish.ended = multipart_end;
	if (x->http.w->condition.kind == UFS_ALWAYS)
		http_publish_start(&x->http);
	else
		http_publish_gone(&x->http);
}

/* ---- parts ---- */

static void on_parts_ended(struct ufs_parts *parts, int code)
{
	struct gcs_write *x = container_of(parts, struct gcs_write, http.parts);

	assert(code || x->multipart.n_etags == ufs_parts_count(parts));
	if (code)
		multipart_end(&x->http, code);
	else if (x->http.stages)
		multipart_end(&x->http, multipart_write_receipt(x));
	else
		gcs_multipart_publish(x);
}

static void on_part_sent(struct http_step *s, int code)
{
	const char *text = multipart_call(s)->req.answer.etag;
	struct gcs_multipart *m = &gcs_write_of(s)->multipart;
	const struct text *md5 = &gcs_step_of(s)->md5;
	struct ufs_version etag = { 0 };

	if (ufs_parts_failed(s->part->parts)) {
		http_step_end_part(s, code);
		return;
	}
	if (!code && (http_version(&etag, text) || strpbrk(text, "<&")))
		code = err_set(&s->write->w->err, -EIO,
			       "the response to a part has no valid ETag");
	if (!code) {
		multipart_set_etag(m, (size_t)s->part->index, etag.bytes,
				   etag.len);
		m->etags_are_md5 = md5->len == etag.len &&
				   memcmp(md5->at, etag.bytes, etag.len) == 0;
	} else if (multipart_is_refused(s, code)) {
		multipart_note_cause(s);
		code = -ESTALE;
	}
	http_step_end_part(s, code);
}

static void multipart_send_part(struct ufs_part *part)
{
	struct gcs_write *x =
		container_of(part->parts, struct gcs_write, http.parts);
	struct http_step *s = multipart_address(
		http_step_for(part, "PUT", x->target), GCS_XML_PART);

	text_addf(&s->query, "partNumber=%" PRIu64 "&uploadId=%s",
		  part->index + 1, x->multipart.id.at);
	http_step_start(s, on_part_sent);
}

/* A server other than Google's may also crash or hang up on an unknown request.
 */
static bool multipart_is_unavailable(struct http_step *s, int code)
{
	const int status = multipart_status(s);

	if (gcs_write_of(s)->gcs->config.google)
		return multipart_is_refused(s, code) &&
		       !http_status_is_transient(status);
	return multipart_is_refused(s, code) ||
	       (code == -EIO && !status && s->upload.unsure);
}

static void on_upload_begun(struct http_step *s, int code)
{
	char *id = gcs_xml_text(s->answer.at,
				"InitiateMultipartUploadResult/UploadId");
	struct gcs_write *x = gcs_write_of(s);
	struct gcs_multipart *m = &x->multipart;

	m->has_strays = s->upload.unsure;
	if (id)
		text_encode(&m->id, id, strlen(id), false);
	free(id);
	if (!code && !m->id.len)
		code = err_set(&x->http.w->err, -EIO,
			       "the response has no UploadId");
	if (multipart_is_unavailable(s, code)) {
		multipart_pause(x);
		x->http.parts.grows = false;
		m->fallback(&x->http);
	} else if (code) {
		multipart_end(&x->http, code);
	} else {
		ufs_parts_start(&x->http.parts);
	}
}

void gcs_multipart_begin(struct gcs_write *x,
			 void (*fallback)(struct http_write *x))
{
	struct http_step *s = multipart_step(x, "POST", GCS_XML_BEGIN);
	struct ufs_parts *parts = &x->http.parts;
	char tag[HTTP_TAG_TEXT];

	parts->size = x->http.w->stat.size;
	parts->part_size = ufs_part_size(parts->size, PART_BYTES, MAX_PARTS);
	parts->grows = true;
	parts->send = multipart_send_part;
	parts->ended = on_parts_ended;
	x->multipart.streams = parts->size == UFS_SIZE_OPEN;
	x->multipart.fallback = fallback;
	text_add(&s->query, "uploads");
	http_publish_tag(x->http.w, tag);
	http_step_add(s, "x-goog-meta-" GCS_TAG_KEY, "%s", tag);
	http_step_needs_cleanup(s);
	http_step_start(s, on_upload_begun);
}
