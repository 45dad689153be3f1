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
 * A stream cannot be repeated, so it uses parts only after the server has
 * completed an upload.  If necessary, a trial with one byte comes first.
 *
 * Google bills parts until their upload is aborted, but does not show who began
 * an upload.  We therefore abort one only if we have its ID from this process
 * or a receipt, or if its name is that of a spill, which nobody else uses.
 */
#include "ufs/gcs/gcs_multipart.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/gcs/gcs_original.h"
#include "ufs/gcs/gcs_xml.h"
#include "ufs/ufs_temporary.h"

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
	const char *key =
		x->multipart.trial_key ? x->multipart.trial_key : x->key;

	gcs_step_of(s)->kind = kind;
	text_addf(&s->query, "/%s", x->gcs->config.bucket);
	if (kind != GCS_XML_LIST) {
		text_add(&s->query, "/");
		text_encode(&s->query, key, strlen(key), true);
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

	return !ufs_condition_is_strict(&w->condition) &&
	       w->stat.size > PART_BYTES && multipart_is_allowed(x) &&
	       !multipart_is_paused(x->gcs) && gcs_original_fits_headers(x);
}

/* Whether the step has failed in a way that the JSON API might not. */
static bool multipart_is_refused(struct http_step *s, int code)
{
	const int status = multipart_status(s);

	return code && code != -ECANCELED && code != ERR_REFUSED && status &&
	       status != 401 && !http_status_is_throttling(status);
}

static void multipart_pause(struct gcs_write *x, const struct err *why)
{
	struct gcs *g = x->gcs;

	if (!multipart_is_paused(g))
		log_warn("multipart upload refused, using one connection per "
			 "file",
			 "bucket=%s error=\"%s\"", g->config.bucket, why->msg);
	g->multipart_works = false;
	g->no_multipart_until_ms = loop_now_ms(g->ufs.env.loop) + REFUSED_MS;
}

/* ---- aborting ---- */

static void cleanup_next(struct gcs_write *x);

static void cleanup_remember(struct gcs_write *x)
{
	struct gcs *g = x->gcs;
	struct gcs_left_upload *u = &g->left[g->next_left++ % GCS_LEFT_UPLOADS];

	free(u->key);
	free(u->id);
	*u = (struct gcs_left_upload){ x->http.w->tag, mem_str(x->key),
				       mem_str(x->multipart.id.at) };
}

static void cleanup_recall(struct gcs_write *x)
{
	for (size_t i = 0; i < GCS_LEFT_UPLOADS; i++) {
		const struct gcs_left_upload *u = &x->gcs->left[i];

		if (u->id && u->tag == x->http.w->tag &&
		    strcmp(u->key, x->key) == 0)
			text_addf(&x->multipart.abandoned, "%s\n", u->id);
	}
}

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

/* If aborts are denied, each further attempt could leave more parts. */
static void on_upload_aborted(struct http_step *s, int code)
{
	struct gcs_write *x = gcs_write_of(s);

	if (!code || multipart_status(s) == 404) {
		cleanup_next(x);
		return;
	}
	if (cleanup_is_denied(s))
		multipart_pause(x, &multipart_call(s)->err);
	else if (x->http.cleaning_up)
		cleanup_remember(x);
	cleanup_fail(s, code, cleanup_is_denied(s));
}

/* A server without the XML API may fail in any way, and must block no write. */
static void on_spills_listed(struct http_step *s, int code)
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

static void on_unknown_uploads_listed(struct http_step *s, int code)
{
	struct gcs_write *x = gcs_write_of(s);
	struct text ids = { 0 };

	if (!code)
		gcs_xml_uploads(s->answer.at, x->key, &ids);
	if (ids.len)
		log_warn("incomplete multipart upload of an unknown writer "
			 "remains, "
			 "give the bucket an AbortIncompleteMultipartUpload "
			 "rule",
			 "bucket=%s key=%s", x->gcs->config.bucket, x->key);
	text_close(&ids);
	http_write_end(&x->http, code == -ECANCELED ? code : 0);
}

/* One page is enough, because longer keys sort later. */
static void cleanup_list(struct gcs_write *x)
{
	struct http_step *s = multipart_step(x, "GET", GCS_XML_LIST);

	x->multipart.must_list = false;
	text_add(&s->query, "uploads&prefix=");
	text_encode(&s->query, x->key, strlen(x->key), false);
	http_step_start(s, ufs_is_spill(x->key) ? on_spills_listed
						: on_unknown_uploads_listed);
}

static void cleanup_abort(struct gcs_write *x, const char *id,
			  http_step_fn then)
{
	struct http_step *s = multipart_step(x, "DELETE", GCS_XML_ABORT);

	assert(id[0]); /* The request could otherwise delete the object. */
	text_addf(&s->query, "uploadId=%s", id);
	http_step_add(s, "Content-Length", "0");
	http_step_start(s, then);
}

static void cleanup_next(struct gcs_write *x)
{
	struct gcs_multipart *m = &x->multipart;

	if (m->next_abandoned < m->abandoned.len) {
		char *rest = m->abandoned.at + m->next_abandoned;
		const char *id = strsep(&rest, "\n");

		m->next_abandoned += strlen(id) + 1;
		cleanup_abort(x, id, on_upload_aborted);
	} else if (m->must_list) {
		cleanup_list(x);
	} else {
		http_write_end(&x->http, x->http.result);
	}
}

void gcs_multipart_discard(struct gcs_write *x)
{
	if (x->multipart.id.len) {
		cleanup_abort(x, x->multipart.id.at, on_upload_aborted);
	} else if (multipart_is_allowed(x)) {
		x->multipart.must_list = true;
		cleanup_recall(x);
		cleanup_next(x);
	} else {
		http_write_end_soon(&x->http, 0);
	}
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
			multipart_pause(x, &w->err);
		if (!w->receipt)
			code = w->err.code = m->streams ? -EIO : -EAGAIN;
	}
	if (!code && http->stages)
		cleanup_remember(x);
	http_write_begin_cleanup(http, code);
	if (code && m->id.len && !w->receipt)
		cleanup_abort(x, m->id.at, on_upload_aborted);
	else
		http_write_end(http, code);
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

/* A completion with a condition is repeated only after another check. */
static bool completion_is_repeated(struct http_step *s, int code)
{
	const struct http_publish *p = &s->write->publish;
	const int status = multipart_status(s);

	return code == -EIO && http_publish_is_checked_before(s->write) &&
	       (!status || status == 200 || http_status_is_transient(status)) &&
	       (p->throttled.resend || p->attempt + 1 < HTTP_PUBLISH_ATTEMPTS);
}

static void on_upload_completed(struct http_step *s, int code)
{
	struct ufs_write *w = s->write->w;

	gcs_write_of(s)->multipart.completed = !code;
	gcs_write_of(s)->gcs->multipart_works |= !code;
	if (!code && gcs_step_of(s)->generation.len)
		w->version = gcs_step_of(s)->generation;
	else if (!code)
		code = err_set(&w->err, -EIO, "the response has no generation");
	if (completion_is_repeated(s, code)) {
		http_publish_sent(s->write, code, false);
		return;
	}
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

static struct http_step *multipart_completion(struct gcs_write *x)
{
	struct http_step *s = multipart_step(x, "POST", GCS_XML_COMPLETE);
	const struct gcs_multipart *m = &x->multipart;

	assert(!ufs_condition_is_strict(&x->http.w->condition));
	text_addf(&s->query, "uploadId=%s", m->id.at);
	http_step_add(s, "Content-Type", "application/xml");
	text_add(&s->body, "<CompleteMultipartUpload>");
	for (size_t i = 0; i < m->n_etags; i++)
		text_addf(&s->body,
			  "<Part><PartNumber>%zu</PartNumber>"
			  "<ETag>\"%s\"</ETag></Part>",
			  i + 1, m->etags[i]);
	text_add(&s->body, "</CompleteMultipartUpload>");
	return s;
}

static void multipart_complete(struct http_write *http)
{
	struct http_step *s = multipart_completion(
		container_of(http, struct gcs_write, http));

	s->upload.copies = http->w->stat.size / JOIN_SPEEDUP;
	http_step_publishes(s);
	http_step_start(s, on_upload_completed);
}

/* A completion takes no condition, so a lenient one is checked before it.  A
 * write that has gained a strict one since it was staged needs a session. */
void gcs_multipart_publish(struct gcs_write *x)
{
	x->http.publish.send = multipart_complete;
	x->http.publish.ended = multipart_end;
	x->http.publish.omitted = true;
	x->http.publish.once = false;
	if (!ufs_condition_is_strict(&x->http.w->condition))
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

static int multipart_take_etag(struct http_step *s, size_t index)
{
	const char *text = multipart_call(s)->req.answer.etag;
	struct gcs_multipart *m = &gcs_write_of(s)->multipart;
	const struct text *md5 = &gcs_step_of(s)->md5;
	struct ufs_version etag = { 0 };

	if (http_version(&etag, text) || strpbrk(text, "<&"))
		return err_set(&s->write->w->err, -EIO,
			       "the response to a part has no valid ETag");
	multipart_set_etag(m, index, etag.bytes, etag.len);
	m->etags_are_md5 = md5->len == etag.len &&
			   memcmp(md5->at, etag.bytes, etag.len) == 0;
	return 0;
}

static void on_part_sent(struct http_step *s, int code)
{
	if (ufs_parts_failed(s->part->parts)) {
		http_step_end_part(s, code);
		return;
	}
	if (!code)
		code = multipart_take_etag(s, (size_t)s->part->index);
	if (multipart_is_refused(s, code)) {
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

/* An emulator may also crash or hang up on an unknown request. */
static bool multipart_is_unavailable(struct http_step *s, int code)
{
	const int status = multipart_status(s);

	if (gcs_write_of(s)->gcs->config.google)
		return multipart_is_refused(s, code) &&
		       !http_status_is_transient(status);
	return multipart_is_refused(s, code) ||
	       (code == -EIO && !status && s->upload.unsure);
}

static int multipart_take_id(struct http_step *s)
{
	char *id = gcs_xml_text(s->answer.at,
				"InitiateMultipartUploadResult/UploadId");
	struct gcs_multipart *m = &gcs_write_of(s)->multipart;

	if (id)
		text_encode(&m->id, id, strlen(id), false);
	free(id);
	if (!m->id.len)
		return err_set(&s->write->w->err, -EIO,
			       "the response has no UploadId");
	return 0;
}

static void on_upload_begun(struct http_step *s, int code)
{
	struct gcs_write *x = gcs_write_of(s);

	if (!code)
		code = multipart_take_id(s);
	if (multipart_is_unavailable(s, code)) {
		multipart_pause(x, &x->http.w->err);
		x->multipart.fallback(&x->http);
	} else if (code) {
		multipart_end(&x->http, code);
	} else {
		x->http.parts.grows = true;
		ufs_parts_start(&x->http.parts);
	}
}

/* A lost response leaves an upload without parts, which costs nothing. */
static void multipart_initiate(struct gcs_write *x, http_step_fn then)
{
	struct http_step *s = multipart_step(x, "POST", GCS_XML_BEGIN);
	char tag[HTTP_TAG_TEXT];

	text_add(&s->query, "uploads");
	http_publish_tag(x->http.w, tag);
	http_step_add(s, "x-goog-meta-" GCS_TAG_KEY, "%s", tag);
	gcs_original_add_headers(s);
	http_step_needs_cleanup(s);
	http_step_start(s, then);
}

/* ---- the trial before a stream ---- */

static void trial_end(struct gcs_write *x)
{
	struct gcs_multipart *m = &x->multipart;

	free(m->trial_key);
	m->trial_key = NULL;
	while (m->n_etags)
		free(m->etags[--m->n_etags]);
	if (x->http.cancelled)
		http_write_end(&x->http, -ECANCELED);
	else if (x->gcs->multipart_works)
		multipart_initiate(x, on_upload_begun);
	else
		m->fallback(&x->http);
}

static void trial_clean(struct gcs_write *x);

/* A request that the write's cancellation has interrupted is sent again. */
static void on_trial_cleaned(struct http_step *s, int)
{
	struct gcs_write *x = gcs_write_of(s);

	if (!x->http.cancelled || x->http.cleaning_up) {
		if (x->multipart.id.len)
			text_clear(&x->multipart.id);
		else
			x->multipart.trial_may_exist = false;
	}
	trial_clean(x);
}

static void trial_clean(struct gcs_write *x)
{
	const struct gcs_multipart *m = &x->multipart;

	if (x->http.cancelled)
		http_write_begin_cleanup(&x->http, -ECANCELED);
	if (m->id.len) {
		cleanup_abort(x, m->id.at, on_trial_cleaned);
	} else if (m->trial_may_exist) {
		struct http_step *s =
			http_step_new(&x->http, "DELETE", x->target);

		text_addf(&s->query, "/storage/v1/b/%s/o/",
			  x->gcs->config.bucket);
		text_encode(&s->query, m->trial_key, strlen(m->trial_key),
			    false);
		text_add(&s->query, "?alt=json");
		http_step_start(s, on_trial_cleaned);
	} else {
		trial_end(x);
	}
}

static void on_trial_decided(struct http_step *s, int code)
{
	struct gcs_write *x = gcs_write_of(s);

	if (!code) {
		x->gcs->multipart_works = true;
		text_clear(&x->multipart.id);
	} else if (multipart_is_unavailable(s, code)) {
		multipart_pause(x, &x->http.w->err);
	}
	trial_clean(x);
}

static void on_trial_part_sent(struct http_step *s, int code)
{
	struct gcs_write *x = gcs_write_of(s);

	if (!code)
		code = multipart_take_etag(s, 0);
	x->multipart.trial_may_exist = !code;
	if (code)
		on_trial_decided(s, code);
	else
		http_step_start(multipart_completion(x), on_trial_decided);
}

static void on_trial_begun(struct http_step *s, int code)
{
	struct gcs_write *x = gcs_write_of(s);
	struct http_step *part;

	if (!code)
		code = multipart_take_id(s);
	if (code) {
		on_trial_decided(s, code);
		return;
	}
	part = multipart_step(x, "PUT", GCS_XML_PART);
	text_addf(&part->query, "partNumber=1&uploadId=%s", x->multipart.id.at);
	text_add(&part->body, "x");
	http_step_start(part, on_trial_part_sent);
}

/* It has a hidden name of its own, so a late request cannot harm the file. */
static void trial_start(struct gcs_write *x)
{
	const char *slash = strrchr(x->key, '/');
	char *dir = mem_strn(x->key, slash ? (size_t)(slash - x->key) : 0);

	x->multipart.trial_key = ufs_spill_path(dir, ~x->http.w->tag);
	free(dir);
	multipart_initiate(x, on_trial_begun);
}

void gcs_multipart_begin(struct gcs_write *x,
			 void (*fallback)(struct http_write *x))
{
	struct ufs_parts *parts = &x->http.parts;

	parts->size = x->http.w->stat.size;
	parts->part_size = ufs_part_size(parts->size, PART_BYTES, MAX_PARTS);
	parts->send = multipart_send_part;
	parts->ended = on_parts_ended;
	x->multipart.streams = parts->size == UFS_SIZE_OPEN;
	x->multipart.fallback = fallback;
	if (x->multipart.streams && !x->gcs->multipart_works)
		trial_start(x);
	else
		multipart_initiate(x, on_upload_begun);
}
