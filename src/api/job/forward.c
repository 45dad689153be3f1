/*
 * Sends a request to the storage once, and its response to the client.
 *
 * Both bodies pass through a window of up to 1 MiB.  The response begins when
 * the cache has been outdated.  A listing, a copy or a completion tells more
 * while its body arrives, so its last byte waits for a second report.  An error
 * is read in full first, because it may name the bucket's region.
 *
 * Failures: the client retries, as it would without the gateway.  It gets 503
 * if the storage has not responded, or a reset in the middle of a body.  A
 * write outdates its keys whatever its result, even if the client has
 * disconnected.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#include "api/job/outgoing.h"
#include "base/amount.h"
#include "codec/xml.h"
#include "runtime/memory/buffer.h"
#include "runtime/report/metrics.h"

enum {
	WINDOW_BYTES = 1 << 20,
	SMALL_WINDOW_BYTES = 48 << 10, /* while memory is short */
	DOCUMENT_MAX = 32 << 20,
	CONTINUE_POLL_MS = 20,
	CONTINUE_MAX_MS = 10000,
};

/* A copy or a completion may be silent for as long as copying this takes. */
#define COPY_BYTES (UINT64_C(5) << 30)

struct job_forward {
	struct job_request *job;
	struct api_request *req;
	enum { FORWARD_COLLECTING, FORWARD_SENT, FORWARD_ENDED } state;
	enum { BODY_UNASKED, BODY_ARRIVING, BODY_ENDED } body;
	enum {
		RESPONSE_AWAITED,
		RESPONSE_HEAD_HELD, /* while the cache is outdated */
		RESPONSE_STREAMING,
		RESPONSE_END_HELD, /* the same */
		RESPONSE_RELEASED,
		RESPONSE_SENT_EARLY, /* The request's body is being dropped. */
	} response;
	struct timer on_head; /* to leave curl's callback */
	struct timer continue_poll;
	bool may_continue; /* The storage has sent "100 Continue". */
	/* Set by forward_abort(). */
	int code;
	enum s3_error failure;
	const char *message;

	size_t window, reserved; /* bytes; see forward_choose_window() */
	struct outgoing out;
	struct api_body_sink sink;
	struct http_upload upload;
	uint64_t dropped; /* bytes of the request before out.body */
	bool deletes_many;
	struct text changed; /* keys, as for job_persist() */

	struct text headers; /* of the response: NUL-terminated names, values */
	struct text data;
	size_t delivered; /* bytes of `data` */
	bool streams; /* The response has begun before the storage ended it. */
	struct api_body_source source;
	char *buffer; /* of the pending fill, or NULL */
	size_t buffer_len;
};

static struct job_forward *forward_of(struct http_req *r)
{
	return container_of(r, struct job_forward, out.request.http);
}

static bool forward_has(const struct job_forward *f, const char *argument)
{
	return api_request_argument(f->req, argument) != NULL;
}

static bool forward_is_read(const struct job_forward *f)
{
	return job_has_method(f->job, "GET") ||
	       job_has_method(f->job, "HEAD") ||
	       (job_has_method(f->job, "POST") && forward_has(f, "select"));
}

/* Otherwise the response is a document, which is kept until it ends. */
static bool forward_reads_object(const struct job_forward *f)
{
	return !f->req->changes && f->job->s3.at.key[0];
}

static void forward_abort(struct job_forward *f, int code)
{
	f->code = code;
	f->failure = s3_error_for(&f->job->s3, code);
	f->message = api_request_printf(f->req, "%s", f->req->err.msg);
	if (f->state == FORWARD_SENT) {
		http_cancel(&f->out.request.http);
	} else if (f->state == FORWARD_COLLECTING) {
		f->state = FORWARD_ENDED;
		s3_fail_code(&f->job->s3, code);
	}
}

static int forward_unavailable(struct job_forward *f, const char *why)
{
	return s3_refuse(&f->job->s3, S3_ServiceUnavailable,
			 "acached cannot forward the request: %s", why);
}

/* ---- the request ---- */

static void forward_send(struct job_forward *f)
{
	if (f->state == FORWARD_SENT) {
		http_resume(&f->out.request.http);
		return;
	}
	f->state = FORWARD_SENT;
	f->job->forwarded_ms = job_clock_ms(f->job);
	text_clear(&f->headers);
	text_clear(&f->data);
	api_request_hold(f->req);
	s3_relay_submit(f->job->bucket->relay, &f->out.request);
}

static void forward_read_body(struct job_forward *f)
{
	if (f->body == BODY_UNASKED) {
		f->body = BODY_ARRIVING;
		api_request_stream_body(f->req, &f->sink);
	} else {
		api_request_resume_body(f->req);
	}
}

/*
 * curl asks for the body after a second at the latest, but reading it sends the
 * client "100 Continue".  So that waits until the storage has sent its own, or
 * the client has stopped waiting.  The time limit is for a short body that has
 * arrived unnoticed, together with its head.
 */
static void forward_await_continue(struct timer *t)
{
	struct job_forward *f =
		container_of(t, struct job_forward, continue_poll);

	loop_timer_stop(t);
	if (f->body != BODY_UNASKED || f->may_continue || f->req->over ||
	    http_has_input(f->req->ex) ||
	    job_clock_ms(f->job) - f->job->forwarded_ms >= CONTINUE_MAX_MS)
		forward_read_body(f);
	else
		loop_timer_start(f->req->api->loop, t, CONTINUE_POLL_MS,
				 forward_await_continue);
}

static size_t forward_take(struct api_body_sink *sink, const char *data,
			   size_t len)
{
	struct job_forward *f = container_of(sink, struct job_forward, sink);
	int rv;

	if (f->code || f->state == FORWARD_ENDED)
		return len;
	if (f->out.body.len >= f->window && !f->deletes_many &&
	    f->dropped + f->out.body.len < f->upload.len) {
		forward_send(f);
		return 0;
	}
	rv = f->out.body.len > DOCUMENT_MAX
		     ? s3_refuse(&f->job->s3, S3_MaxMessageLengthExceeded,
				 "the request is too long; delete fewer keys")
		     : outgoing_add(&f->out, f->job, data, len);
	if (rv)
		forward_abort(f, rv);
	else if (f->state == FORWARD_SENT)
		forward_send(f);
	return len;
}

static void forward_on_element(void *forward, const struct xml_element *e)
{
	struct job_forward *f = forward;
	const char *below_root = strchrnul(e->path, '/');

	if (strcmp(below_root, "/Object/Key") == 0)
		text_addn(&f->changed, e->text, e->len + 1);
}

/* Whether the head can go before the body.  A short body that is encoded anew
 * is collected, so that the storage still gets a Content-Length. */
static bool forward_streams_body(const struct job_forward *f)
{
	if (!f->out.request.http.upload || f->deletes_many || !f->out.length)
		return false;
	return f->out.length != HTTP_LENGTH_UNKNOWN ||
	       api_request_header(f->req, "Transfer-Encoding");
}

/* Runs before the body is read, and for DeleteObjects again after it. */
static void forward_on_persisted(struct api_request *req, int code)
{
	const char *expect = api_request_header(req, "Expect");
	struct job_forward *f = job_of(req)->forward;

	if (code) {
		s3_fail(&f->job->s3, S3_ServiceUnavailable,
			"cannot first persist the writes to the mountpoint: %s",
			req->err.msg);
		return;
	}
	if (f->body == BODY_ENDED) {
		forward_send(f);
		return;
	}
	f->job->shared->report->counts[JOB_S3_FORWARDED]++;
	if (forward_streams_body(f)) {
		f->out.request.expects =
			expect && strcasecmp(expect, "100-continue") == 0;
		forward_send(f);
	}
	if (!f->out.request.expects)
		forward_read_body(f);
}

static void forward_on_request_end(struct api_body_sink *sink, int code)
{
	struct job_forward *f = container_of(sink, struct job_forward, sink);
	struct err err;

	f->body = BODY_ENDED;
	if (f->response == RESPONSE_SENT_EARLY)
		api_respond(f->req, (unsigned)f->out.request.http.answer.status,
			    NULL, NULL, 0);
	if (f->code || f->state == FORWARD_ENDED)
		return;
	if (!code)
		code = outgoing_end(&f->out, f->job);
	if (!code && f->deletes_many && f->out.body.len &&
	    xml_read(f->out.body.at, f->out.body.len, forward_on_element, f,
		     &err))
		code = s3_refuse(&f->job->s3, S3_MalformedXML, "%s", err.msg);
	if (code) {
		forward_abort(f, code);
		return;
	}
	f->upload.len = f->dropped + f->out.body.len;
	if (f->deletes_many)
		job_persist(f->job, f->changed.at, f->changed.len,
			    forward_on_persisted);
	else
		forward_send(f);
}

/* The storage does not get the end of a body that may still turn out to be
 * malformed.  The first window is kept, in case the bucket is elsewhere. */
static size_t forward_fill_upload(struct http_upload *u, uint64_t offset,
				  void *buf, size_t len)
{
	struct job_forward *f = container_of(u, struct job_forward, upload);
	const uint64_t end = f->dropped + f->out.body.len;

	if (offset < f->dropped)
		forward_abort(
			f, forward_unavailable(f, "the connection was closed"));
	if (f->code || (end == u->len && f->body != BODY_ENDED))
		return 0;
	if (offset == end) {
		if (f->out.body.len >= f->window) {
			f->dropped = end;
			text_clear(&f->out.body);
		}
		forward_await_continue(&f->continue_poll);
		return 0;
	}
	len = MIN(len, end - offset);
	memcpy(buf, f->out.body.at + (offset - f->dropped), len);
	return len;
}

/* ---- the response to the client ---- */

static schema_bytes forward_headers(const struct job_forward *f)
{
	return (schema_bytes){ f->headers.at, f->headers.len };
}

/* The storage has answered while the client still sends. */
static void forward_respond_early(struct job_forward *f)
{
	schema_bytes headers = forward_headers(f);
	struct text t = { 0 };

	text_addf(&t, "HTTP/1.1 %d \r\n", f->out.request.http.answer.status);
	for (struct http_pair p; job_next_header(&headers, &p);)
		text_addf(&t, "%s: %s\r\n", p.name, p.value);
	text_addf(&t, "Connection: close\r\nContent-Length: %zu\r\n\r\n",
		  f->data.len);
	if (f->data.len)
		text_addn(&t, f->data.at, f->data.len);
	api_send_early(f->req, t.at, t.len, true);
	text_close(&t);
	f->response = RESPONSE_SENT_EARLY;
	forward_read_body(f);
}

static void forward_respond(struct job_forward *f)
{
	const struct http_answer *a = &f->out.request.http.answer;
	schema_bytes headers = forward_headers(f);
	uint64_t length =
		a->length < 0 ? HTTP_LENGTH_UNKNOWN : (uint64_t)a->length;

	if (!f->streams && !job_has_method(f->job, "HEAD"))
		length = f->data.len;
	for (struct http_pair p; job_next_header(&headers, &p);)
		job_repeat_header(f->job, &p);
	api_respond_stream(f->req, (unsigned)a->status, NULL, length,
			   &f->source);
}

/* A client may stop reading at the end of the body, or of its XML. */
static bool forward_holds_last_byte(const struct job_forward *f)
{
	return f->response != RESPONSE_RELEASED && !forward_reads_object(f) &&
	       f->data.len > f->delivered &&
	       ((int64_t)f->data.len == f->out.request.http.answer.length ||
		f->data.at[f->data.len - 1] == '>');
}

static void forward_deliver(struct job_forward *f)
{
	const size_t ready =
		f->data.len - f->delivered - forward_holds_last_byte(f);
	const size_t n = MIN(f->buffer_len, ready);

	if (!f->buffer || (!n && f->response != RESPONSE_RELEASED))
		return;
	if (n)
		memcpy(f->buffer, f->data.at + f->delivered, n);
	f->buffer = NULL;
	f->delivered += n;
	if (f->delivered == f->data.len && forward_reads_object(f)) {
		text_clear(&f->data);
		f->delivered = 0;
	}
	api_response_filled(f->req, f->code ? -1 : (ssize_t)n);
}

static void forward_fill_response(struct api_body_source *s, char *buf,
				  size_t len)
{
	struct job_forward *f = container_of(s, struct job_forward, source);

	f->buffer = buf;
	f->buffer_len = len;
	forward_deliver(f);
	if (!f->data.len && f->state == FORWARD_SENT)
		http_resume(&f->out.request.http);
}

/* A write goes on without its client, and must be outdated when it ends. */
static void forward_on_response_end(struct api_body_source *s)
{
	struct job_forward *f = container_of(s, struct job_forward, source);

	if (!f->req->changes)
		forward_abort(f, -ECANCELED);
}

/* ---- outdating the cache ---- */

static void forward_on_listing(void *job, const struct keys_listing *page)
{
	for (size_t i = 0; i < page->n_objects; i++) {
		const struct keys_object *o = &page->objects[i];

		if (!o->noncurrent)
			job_note_key(job, o->key, o->etag, o->mtime_s);
	}
	job_ahead_note_listing(job, page);
}

static void forward_note_keys(struct job_forward *f)
{
	const struct http_answer *a = &f->out.request.http.answer;
	const char *key = f->job->s3.at.key;
	const bool deletes =
		f->deletes_many || job_has_method(f->job, "DELETE");

	f->job->may_have_written = f->req->changes && a->status / 100 != 4;
	for (size_t at = 0; at < f->changed.len;
	     at += strlen(f->changed.at + at) + 1)
		job_note_key(f->job, f->changed.at + at,
			     deletes ? "" : "unknown", 0);
	if (f->req->changes || forward_has(f, "versionId"))
		return;
	if (!key[0] && f->state == FORWARD_ENDED)
		s3_relay_read_listing(&f->data, forward_on_listing, f->job);
	else if (key[0] && !f->streams &&
		 (a->etag[0] || a->status == 404 || a->status == 412))
		job_note_key(f->job, key, a->etag, a->mtime_s);
}

/* A read succeeds without the leader, as no lease outlasts the wait for it. */
static void forward_on_end_outdated(struct api_request *req, int code)
{
	struct job_forward *f = job_of(req)->forward;

	if (code && req->changes && !f->code &&
	    f->out.request.http.answer.status < 300)
		forward_abort(f, s3_refuse(&f->job->s3, S3_ServiceUnavailable,
					   "the storage has made the change, "
					   "but the cache may "
					   "still have the old version: %s",
					   err_text(code)));
	f->response = RESPONSE_RELEASED;
	if (f->streams)
		forward_deliver(f);
	else if (f->code)
		s3_fail(&f->job->s3, f->failure, "%s", f->message);
	else if (f->body == BODY_ARRIVING)
		forward_respond_early(f);
	else
		forward_respond(f);
}

static void forward_finish(struct job_forward *f)
{
	f->response = RESPONSE_END_HELD;
	forward_note_keys(f);
	job_outdate(f->job, forward_on_end_outdated);
}

static void forward_on_head_outdated(struct api_request *req, int code)
{
	struct job_forward *f = job_of(req)->forward;

	f->streams = !f->code && !(code && req->changes);
	f->response = f->streams ? RESPONSE_STREAMING : RESPONSE_AWAITED;
	if (f->streams)
		forward_respond(f);
	if (f->state == FORWARD_ENDED)
		forward_finish(f);
}

/* ---- the response of the storage ---- */

static void forward_on_header(struct http_req *r, const char *name,
			      const char *value)
{
	if (outgoing_is_hop_header(name))
		return;
	text_addn(&forward_of(r)->headers, name, strlen(name) + 1);
	text_addn(&forward_of(r)->headers, value, strlen(value) + 1);
}

/* Runs only if the response has not ended together with its head. */
static void forward_after_head(struct timer *t)
{
	struct job_forward *f = container_of(t, struct job_forward, on_head);
	struct http_req *r = &f->out.request.http;

	if (r->answer.status >= 300 || f->body != BODY_ENDED) {
		http_resume(r); /* It may wait for more of the request. */
	} else if (f->response == RESPONSE_AWAITED) {
		f->response = RESPONSE_HEAD_HELD;
		forward_note_keys(f);
		job_outdate(f->job, forward_on_head_outdated);
	}
}

static void forward_on_head(struct http_req *r)
{
	struct job_forward *f = forward_of(r);
	char line[32];

	if (r->answer.status >= 200) {
		loop_timer_stop(&f->on_head);
		loop_timer_start(f->req->api->loop, &f->on_head, 0,
				 forward_after_head);
	} else if (r->answer.status == 100) {
		f->may_continue = true;
	} else if (r->answer.status > 101 && !f->streams) {
		snprintf(line, sizeof(line), "HTTP/1.1 %d \r\n\r\n",
			 r->answer.status);
		api_send_early(f->req, line, strlen(line), false);
	}
}

/* Whether the request carries an object's data, and not its tags or the like.
 */
static bool forward_moves_data(const struct job_forward *f, const char *method)
{
	static const char *const documents[] = { "acl",        "attributes",
						 "legal-hold", "retention",
						 "tagging",    "torrent" };

	for (size_t i = 0; i < ARRAY_SIZE(documents); i++)
		if (forward_has(f, documents[i]))
			return false;
	return job_has_method(f->job, method) && f->job->s3.at.key[0] &&
	       f->out.request.http.answer.status / 100 == 2 &&
	       (f->req->changes || !forward_has(f, "uploadId"));
}

static bool forward_on_data(struct http_req *r, const void *data, size_t len)
{
	struct job_forward *f = forward_of(r);

	if (forward_moves_data(f, "GET"))
		metric_add(METRIC_fetched_bytes, len);
	text_addn(&f->data, data, len);
	forward_deliver(f);
	if (f->data.len >= f->window && forward_reads_object(f) &&
	    r->answer.status < 300 && f->body == BODY_ENDED)
		http_pause(r);
	return f->data.len <= DOCUMENT_MAX;
}

/* Returns whether the request must be sent again, to another region or to the
 * target of a download's redirect. */
static bool forward_was_misdirected(struct job_forward *f)
{
	struct s3_relay *relay = f->job->bucket->relay;
	struct s3_relay_request *q = &f->out.request;
	const char *region =
		job_find_header(forward_headers(f), "x-amz-bucket-region");

	if (q->http.answer.status < 300)
		return false;
	return s3_relay_learn_region(relay, q, region, &f->data) ||
	       (forward_reads_object(f) && !q->http.upload &&
		s3_relay_follow(relay, q, region, &f->data));
}

/* A quiet DeleteObjects reports only the keys that it could not delete. */
static void forward_on_result(void *remaining, const struct xml_element *e)
{
	uint64_t *n = remaining;

	if (strcmp(e->path, "Error") == 0)
		*n = 0;
	else if (strcmp(e->path, "DeleteResult/Error") == 0)
		*n = excess(*n, 1);
}

/* S3 does not tell whether a key has existed. */
static uint64_t forward_count_deleted(const struct job_forward *f)
{
	uint64_t n = 0;
	struct err err;

	if (!f->deletes_many &&
	    (!job_has_method(f->job, "DELETE") || forward_has(f, "tagging")))
		return 0;
	for (size_t at = 0, len; at < f->changed.len; at += len + 1) {
		len = strlen(f->changed.at + at);
		n += len && f->changed.at[at + len - 1] != '/';
	}
	if (f->data.len &&
	    xml_read(f->data.at, f->data.len, forward_on_result, &n, &err))
		return 0;
	return n;
}

/* The size of the uploaded data, without the framing of aws-chunked. */
static uint64_t forward_count_uploaded(const struct job_forward *f)
{
	const char *decoded =
		api_request_header(f->req, "x-amz-decoded-content-length");
	uint64_t n;

	return decoded && s3_number(decoded, &n) ? n : f->upload.len;
}

static void forward_on_done(struct http_req *r, int rv)
{
	struct job_forward *f = forward_of(r);
	const bool again = forward_was_misdirected(f);

	loop_timer_stop(&f->on_head);
	loop_timer_stop(&f->continue_poll);
	f->state = FORWARD_ENDED;
	if (!rv && r->answer.status / 100 == 2)
		metric_add(METRIC_objects_deleted, forward_count_deleted(f));
	if (!rv && forward_moves_data(f, "PUT"))
		metric_add(METRIC_uploaded_bytes, forward_count_uploaded(f));
	if (!f->code && (again ? f->dropped > 0 : rv != 0))
		forward_abort(f, forward_unavailable(
					 f, again ? "the bucket is in another "
						    "region; try again"
						  : r->error));
	if (again && !f->code)
		forward_send(f);
	else if (f->response != RESPONSE_HEAD_HELD)
		forward_finish(f);
	api_request_release(f->req);
}

/* ---- the start ---- */

/* Refuses a request if it is not known which keys it changes. */
static int forward_find_changes(struct job_forward *f)
{
	struct s3_request *s = &f->job->s3;
	const bool posts = job_has_method(f->job, "POST");

	f->req->changes = !forward_is_read(f);
	f->deletes_many = posts && !s->at.key[0];
	if ((f->deletes_many && !forward_has(f, "delete")) ||
	    forward_has(f, "renameObject"))
		return s3_refuse(s, S3_NotImplemented,
				 "`acached run --s3` cannot forward this "
				 "request; send it to the storage's endpoint");
	if (f->req->changes && s->at.key[0] &&
	    !forward_has(f, posts ? "uploads" : "uploadId"))
		text_addn(&f->changed, s->at.key, strlen(s->at.key) + 1);
	return 0;
}

/* A request that fits into the window is kept whole, so that it can be repeated
 * in another region, or get a Content-Length. */
static void forward_choose_window(struct job_forward *f)
{
	const bool may_be_long =
		f->out.request.http.upload
			? forward_streams_body(f) &&
				  f->out.length > WINDOW_BYTES
			: forward_reads_object(f) &&
				  job_has_method(f->job, "GET");

	f->window = WINDOW_BYTES;
	if (may_be_long && buffer_reserve(WINDOW_BYTES))
		f->reserved = WINDOW_BYTES;
	else if (may_be_long)
		f->window = SMALL_WINDOW_BYTES;
}

static void forward_free(void *forward)
{
	struct job_forward *f = forward;

	buffer_unreserve(f->reserved);
	outgoing_close(&f->out);
	text_close(&f->changed);
	text_close(&f->headers);
	text_close(&f->data);
	free(f);
}

void job_forward(struct job_request *j)
{
	struct job_forward *f = j->forward = mem_alloc(sizeof(*f));
	struct http_req *r = &f->out.request.http;

	f->job = j;
	list_init(&f->on_head.link);
	list_init(&f->continue_poll.link);
	f->req = &j->s3.base;
	f->req->operation = "Forward";
	api_request_defer(f->req, forward_free, f);
	if (forward_find_changes(f) || outgoing_init(&f->out, j)) {
		forward_abort(f, -EBADMSG);
		return;
	}
	f->sink =
		(struct api_body_sink){ forward_take, forward_on_request_end };
	f->source = (struct api_body_source){ forward_fill_response,
					      forward_on_response_end };
	f->upload.len = f->out.length; /* curl chunks an unknown length. */
	f->upload.fill = forward_fill_upload;
	if (job_has_method(j, "POST") || s3_header(&j->s3, "x-amz-copy-source"))
		f->upload.copies = COPY_BYTES;
	if (job_has_method(j, "POST") || job_has_method(j, "PUT")) {
		r->upload = &f->upload;
		r->body = ""; /* for "Content-Length: 0" */
	}
	forward_choose_window(f);
	r->on_field = forward_on_header;
	r->on_head = forward_on_head;
	r->on_body = forward_on_data;
	r->done = forward_on_done;
	job_persist(j, f->changed.at, f->changed.len, forward_on_persisted);
}
