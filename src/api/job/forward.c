/*
 * Sends a request to the storage, and its response to the client.
 *
 * Both bodies pass through a window of about 1 MiB.  A response that is not an
 * object's data is read in full first, so that the cache is up to date when the
 * client gets it.
 *
 * Failures: the client retries, as it would without the gateway.  It gets 503
 * if the storage has not responded, or a reset in the middle of a body.  A
 * write is refreshed whatever its result, even if the client has disconnected.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#include "api/job/outgoing.h"
#include "codec/xml.h"

enum { WINDOW_BYTES = 1 << 20, DOCUMENT_MAX = 32 << 20 };

/* A copy or a completion may be silent for as long as copying this takes. */
#define COPY_BYTES (UINT64_C(5) << 30)

struct job_forward {
	struct job_request *job;
	struct api_request *req;
	enum { FORWARD_COLLECTING, FORWARD_SENT, FORWARD_ENDED } state;
	/* Set by forward_abort(). */
	int code;
	enum s3_error failure;
	const char *message;

	struct outgoing out;
	struct api_body_sink sink;
	struct http_upload upload;
	uint64_t dropped; /* bytes of the request before out.body */
	bool has_whole_body, deletes_many;
	struct text changed; /* keys, as for job_refresh() */

	struct text headers; /* of the response: NUL-terminated names, values */
	struct text data;
	size_t delivered; /* bytes of `data` */
	bool streams;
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
	text_clear(&f->headers);
	text_clear(&f->data);
	api_request_hold(f->req);
	s3_relay_submit(f->job->bucket->relay, &f->out.request);
}

/* A full window is sent only when more data follows.  So the storage does not
 * get the end of a body that turns out to be malformed. */
static size_t forward_take(struct api_body_sink *sink, const char *data,
			   size_t len)
{
	struct job_forward *f = container_of(sink, struct job_forward, sink);
	int rv;

	if (f->code || f->state == FORWARD_ENDED)
		return 0;
	if (f->out.body.len >= WINDOW_BYTES && !f->deletes_many &&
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
	return len;
}

static void forward_on_element(void *forward, const struct xml_element *e)
{
	struct job_forward *f = forward;
	const char *below_root = strchrnul(e->path, '/');

	if (strcmp(below_root, "/Object/Key") == 0)
		text_addn(&f->changed, e->text, e->len + 1);
}

/* Runs before the body is read, and for DeleteObjects again after it. */
static void forward_on_persisted(struct api_request *req, int code)
{
	struct job_request *j = job_of(req);

	if (code) {
		s3_fail(&j->s3, S3_ServiceUnavailable,
			"cannot first persist the writes to the mountpoint: %s",
			req->err.msg);
	} else if (j->forward->has_whole_body) {
		forward_send(j->forward);
	} else {
		j->shared->report->counts[JOB_S3_FORWARDED]++;
		api_request_stream_body(req, &j->forward->sink);
	}
}

static void forward_on_request_end(struct api_body_sink *sink, int code)
{
	struct job_forward *f = container_of(sink, struct job_forward, sink);
	struct err err;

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
	f->has_whole_body = true;
	f->upload.len = f->dropped + f->out.body.len;
	if (f->deletes_many)
		job_persist(f->job, f->changed.at, f->changed.len,
			    forward_on_persisted);
	else
		forward_send(f);
}

static size_t forward_fill_upload(struct http_upload *u, uint64_t offset,
				  void *buf, size_t len)
{
	struct job_forward *f = container_of(u, struct job_forward, upload);
	const uint64_t end = f->dropped + f->out.body.len;

	if (offset < f->dropped)
		forward_abort(
			f, forward_unavailable(f, "the connection was closed"));
	if (f->code || (end == u->len && !f->has_whole_body))
		return 0;
	if (offset == end) {
		f->dropped = end;
		text_clear(&f->out.body);
		api_request_resume_body(f->req);
		return 0;
	}
	len = MIN(len, end - offset);
	memcpy(buf, f->out.body.at + (offset - f->dropped), len);
	return len;
}

/* ---- the response ---- */

static void forward_on_header(struct http_req *r, const char *name,
			      const char *value)
{
	if (outgoing_is_hop_header(name))
		return;
	text_addn(&forward_of(r)->headers, name, strlen(name) + 1);
	text_addn(&forward_of(r)->headers, value, strlen(value) + 1);
}

static bool forward_next_header(const struct job_forward *f, size_t *at,
				struct http_pair *p)
{
	if (*at == f->headers.len)
		return false;
	p->name = f->headers.at + *at;
	p->value = p->name + strlen(p->name) + 1;
	*at += strlen(p->name) + strlen(p->value) + 2;
	return true;
}

static void forward_copy_headers(struct job_forward *f)
{
	const struct http_answer *a = &f->out.request.http.answer;
	char date[S3_HTTP_DATE_SIZE];
	struct http_pair p;

	/* The HTTP server omits headers with empty values. */
	for (size_t at = 0; forward_next_header(f, &at, &p);)
		api_response_header(f->req, p.name, "%s",
				    p.value[0] ? p.value : " ");
	api_response_header(f->req, "Cache-Control", "%s", "");
	api_response_header(f->req, "ETag", "%s", a->etag);
	if (a->mtime_s >= 0) {
		s3_http_date(date, (uint64_t)a->mtime_s * 1000000000);
		api_response_header(f->req, "Last-Modified", "%s", date);
	}
	if (a->retry_after_s >= 0)
		api_response_header(f->req, "Retry-After", "%" PRIi64,
				    a->retry_after_s);
	if (a->range_from >= 0)
		api_response_header(f->req, "Content-Range",
				    "bytes %" PRIi64 "-%" PRIi64 "/%" PRIi64,
				    a->range_from, a->range_to, a->range_size);
	else if (a->range_size >= 0)
		api_response_header(f->req, "Content-Range", "bytes */%" PRIi64,
				    a->range_size);
}

static void forward_note_sightings(struct job_forward *f)
{
	const struct http_answer *a = &f->out.request.http.answer;
	const char *key = f->job->s3.at.key;

	if (!forward_is_read(f) || forward_has(f, "versionId"))
		return;
	if (!key[0])
		s3_relay_read_listing(&f->data, job_sighting_add, f->job);
	else if (a->etag[0] || a->status == 404 || a->status == 412)
		job_sighting_add(f->job, key, a->etag);
}

static void forward_respond(struct job_forward *f)
{
	const struct http_answer *a = &f->out.request.http.answer;
	uint64_t length =
		a->length < 0 ? HTTP_LENGTH_UNKNOWN : (uint64_t)a->length;

	if (!f->streams && !job_has_method(f->job, "HEAD"))
		length = f->data.len;
	forward_note_sightings(f);
	forward_copy_headers(f);
	api_respond_stream(f->req, (unsigned)a->status, NULL, length,
			   &f->source);
}

static void forward_deliver(struct job_forward *f)
{
	const size_t n = MIN(f->buffer_len, f->data.len - f->delivered);

	if (!f->buffer || (!n && f->state != FORWARD_ENDED))
		return;
	if (n)
		memcpy(f->buffer, f->data.at + f->delivered, n);
	f->buffer = NULL;
	f->delivered += n;
	if (f->delivered == f->data.len) {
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

static void forward_on_response_end(struct api_body_source *s)
{
	forward_abort(container_of(s, struct job_forward, source), -ECANCELED);
}

static bool forward_on_data(struct http_req *r, const void *data, size_t len)
{
	struct job_forward *f = forward_of(r);

	text_addn(&f->data, data, len);
	if (!f->streams && r->answer.status / 100 == 2 && forward_is_read(f) &&
	    f->job->s3.at.key[0]) {
		f->streams = true;
		forward_respond(f);
	}
	if (!f->streams)
		return f->data.len <= DOCUMENT_MAX;
	forward_deliver(f);
	if (f->data.len >= WINDOW_BYTES)
		http_pause(r);
	return true;
}

static void forward_on_refreshed(struct api_request *req, int code)
{
	struct job_forward *f = job_of(req)->forward;

	for (size_t at = 0; code && at < f->changed.len;
	     at += strlen(f->changed.at + at) + 1)
		job_sighting_add(f->job, f->changed.at + at, "");
	if (f->code)
		s3_fail(&f->job->s3, f->failure, "%s", f->message);
	else if (code && f->out.request.http.answer.status < 300)
		s3_fail(&f->job->s3, S3_ServiceUnavailable,
			"the storage has made the change, but the cache may "
			"still have the old version: %s",
			req->err.msg);
	else
		forward_respond(f);
}

static bool forward_was_misdirected(struct job_forward *f)
{
	const char *region = NULL;
	struct http_pair p;

	for (size_t at = 0; forward_next_header(f, &at, &p);)
		if (strcasecmp(p.name, "x-amz-bucket-region") == 0)
			region = p.value;
	return f->out.request.http.answer.status >= 300 &&
	       s3_relay_learn_region(f->job->bucket->relay, &f->out.request,
				     region, &f->data);
}

static void forward_on_done(struct http_req *r, int rv)
{
	struct job_forward *f = forward_of(r);
	const bool again = forward_was_misdirected(f);

	f->state = FORWARD_ENDED;
	if (!f->code && (again ? f->dropped > 0 : rv != 0))
		forward_abort(f, forward_unavailable(
					 f, again ? "the bucket is in another "
						    "region; try again"
						  : r->error));
	if (f->streams)
		forward_deliver(f);
	else if (again && !f->code)
		forward_send(f);
	else
		job_refresh(f->job, f->changed.at, f->changed.len,
			    forward_on_refreshed);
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

static void forward_free(void *forward)
{
	struct job_forward *f = forward;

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
	r->on_field = forward_on_header;
	r->on_body = forward_on_data;
	r->done = forward_on_done;
	job_persist(j, f->changed.at, f->changed.len, forward_on_persisted);
}
