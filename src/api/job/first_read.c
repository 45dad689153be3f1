/*
 * Reads an object that is new to the cache with one request to the storage,
 * under a claim (wire/objects.h).
 *
 * The request is widened to whole pages, and its response is collected and
 * verified.  The client then gets its part.  Meanwhile the leader gets the
 * headers and names the file, and the workers get the bytes.
 *
 * A body that is long or slow is cut off, because workers fetch in parallel.
 * They get the pages that have arrived, and the cache then answers the client.
 *
 * Failures: the client gets the storage's own AccessDenied, 404 and 412.  After
 * any other failure the leader checks the object and a worker fetches it, with
 * the driver's retries and pacing.  So do the bucket's next reads for some
 * time.
 */
#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#include "api/job/outgoing.h"
#include "client/read/fill.h"
#include "runtime/loop/timeout.h"
#include "runtime/memory/buffer.h"
#include "runtime/memory/job_memory.h"

#define WAIT_MS  timeout_scaled(3000) /* for the head, and for the body */
#define PAUSE_MS 10000

enum {
	/* A short range near either end gets this much, which is all of a small
	 * object. */
	END_BYTES = 256 << 10,
	/* A worker fetches this much at once.  A long range is cut to it. */
	FETCH_BYTES = 4 << 20,
	LONG_BODY_BYTES = 1 << 20, /* are taken of a long body */
	ERROR_BYTES = 64 << 10,
};

/* Beyond this, only short buffers are added. */
#define ALL_BYTES job_memory_cap(JOB_READ_BUFFERS, 256 << 20)

struct job_first {
	struct job_request *job;
	struct api_request *req;
	uint64_t claim;
	struct s3_relay_request request;
	struct s3_header sent[6];
	struct timer limit;

	struct text fields;  /* all headers of the response */
	struct text headers; /* those for the cache */
	struct text error;   /* the body, unless it has the object */
	struct s3_answer s3_headers;
	bool has_object;
	struct s3_relay_object object;
	char *buf; /* `got` of `size` bytes, from `offset` in the object */
	uint64_t offset;
	size_t size, got;

	bool awaits_cache; /* The buffer lacks some of the client's bytes. */
	struct api_body_source source;
	size_t delivered;
	struct find_object_reply found; /* Its id is 0 after a failure. */
	struct client_fill fill;
};

static struct job_first *first_of(struct http_req *r)
{
	return container_of(r, struct job_first, request.http);
}

static schema_bytes first_bytes_of(const struct text *t)
{
	return (schema_bytes){ t->at, t->len };
}

/* ---- the request ---- */

/* Returns the Range for the storage or NULL, and the bytes that it may cover.
 */
static const char *first_range(struct api_request *req, uint64_t *from,
			       uint64_t *to)
{
	const char *range = api_request_header(req, "Range");
	uint64_t offset, len;

	*from = 0;
	*to = UINT64_MAX;
	if (!range ||
	    s3_range_read(range, INT64_MAX, &offset, &len) != S3_RANGE_PART)
		return NULL;
	if (range[strlen("bytes=")] == '-')
		return api_request_printf(
			req, "bytes=-%" PRIu64,
			len > OBJECT_CLAIM_BYTES - FILL_PAGE
				? FETCH_BYTES
				: MAX(len + FILL_PAGE, END_BYTES));
	*from = offset < END_BYTES ? 0 : offset - offset % FILL_PAGE;
	*to = MAX(roundup(offset + len, FILL_PAGE), END_BYTES);
	if (*to - *from > OBJECT_CLAIM_BYTES)
		*to = *from + FETCH_BYTES;
	return api_request_printf(req, "bytes=%" PRIu64 "-%" PRIu64, *from,
				  *to - 1);
}

/* Nobody waits for a HeadObject that is sent in any case. */
void job_first_wish(struct job_request *j, struct find_object_request *find)
{
	const struct job_view *view = job_view_of(j);
	const bool is_head = job_has_method(j, "HEAD");

	if (is_head)
		find->to = j->shared->immutable;
	else
		first_range(&j->s3.base, &find->from, &find->to);
	if (j->first || job_clock_ms(j) < j->bucket->claims_from_ms ||
	    (is_head && job_clock_ms(j) < j->bucket->head_claims_from_ms) ||
	    (view && (is_head || view->has_options)) ||
	    j->shared->first_bytes >= ALL_BYTES)
		find->wish = CLAIM_NEVER;
	else
		find->wish = job_must_ask_storage(j) ? CLAIM_ALWAYS
						     : CLAIM_IF_UNCACHED;
}

/* ---- the storage's response ---- */

static void first_on_limit(struct timer *t)
{
	http_cancel(&container_of(t, struct job_first, limit)->request.http);
}

static void first_add_header(struct text *t, const char *name,
			     const char *value)
{
	text_addn(t, name, strlen(name) + 1);
	text_addn(t, value, strlen(value) + 1);
}

static void first_on_field(struct http_req *r, const char *name,
			   const char *value)
{
	struct job_first *f = first_of(r);

	s3_answer_take(&f->s3_headers, name, value);
	if (!outgoing_is_hop_header(name))
		first_add_header(&f->fields, name, value);
	if (!s3_answer_is_transient(name) &&
	    strcasecmp(name, OBJECT_RANGE_MARK) != 0)
		first_add_header(&f->headers, name, value);
}

static void first_on_head(struct http_req *r)
{
	struct job_first *f = first_of(r);
	const struct http_answer *a = &r->answer;
	struct job_shared *shared = f->job->shared;

	if (f->has_object || (a->status != 200 && a->status != 206))
		return;
	f->has_object =
		f->headers.len <= OBJECT_HEADERS_MAX &&
		s3_relay_describe(f->job->bucket->relay, a, &f->s3_headers,
				  job_find_header(first_bytes_of(&f->fields),
						  "Content-Encoding"),
				  &f->object);
	if (!f->has_object || job_has_method(f->job, "HEAD") || !a->length)
		return;
	f->offset = a->status == 206 ? (uint64_t)a->range_from : 0;
	f->size = (size_t)(a->length > OBJECT_CLAIM_BYTES ||
					   shared->first_bytes >= ALL_BYTES
				   ? MIN(a->length, LONG_BODY_BYTES)
				   : a->length);
	f->buf = buffer_get(f->size);
	shared->first_bytes += f->size;
	loop_timer_stop(&f->limit);
	loop_timer_start(f->req->api->loop, &f->limit, WAIT_MS, first_on_limit);
}

static bool first_on_body(struct http_req *r, const void *data, size_t len)
{
	struct job_first *f = first_of(r);
	const size_t n = MIN(len, f->size - f->got);

	if (!f->has_object) {
		text_addn(&f->error, data, len);
		return r->answer.status >= 300 && f->error.len <= ERROR_BYTES;
	}
	if (n)
		memcpy(f->buf + f->got, data, n);
	f->got += n;
	return n == len;
}

/* ---- the leader and the workers ---- */

static void first_on_ended(struct api_request *req, int code ATTR_UNUSED,
			   const void *reply ATTR_UNUSED)
{
	job_of(req)->shared->report->filling--;
}

static struct report_claim_request first_report(const struct job_first *f)
{
	return (struct report_claim_request){
		.claim = f->claim,
		.object.path = { f->req->path, strlen(f->req->path) },
	};
}

static void first_end_claim(struct job_first *f, bool refused)
{
	struct report_claim_request report = first_report(f);

	report.refused = refused;
	report.ends = true;
	api_request_run(f->req, client_report_claim(&report), first_on_ended);
}

static void first_on_filled(struct client_fill *fill)
{
	struct job_first *f = container_of(fill, struct job_first, fill);

	first_end_claim(f, false);
	if (f->awaits_cache && f->found.attr.id)
		job_cached_send(f->job, &f->found, false);
	else if (f->awaits_cache)
		job_forward(f->job);
	api_request_release(f->req);
}

/* The file may have another version by now. */
static void first_on_found(struct api_request *req, int code, const void *reply)
{
	struct job_first *f = job_of(req)->first;
	const struct ufs_version *got = &f->object.version;
	const uint64_t from = roundup(f->offset, FILL_PAGE);
	schema_bytes *version = &f->found.attr.version;
	uint64_t to = f->offset + f->got;

	if (!code) {
		schema_bytes *headers = &f->found.headers;

		f->found = *(const struct find_object_reply *)reply;
		version->ptr = api_request_own(
			req, mem_copy(version->ptr, version->len));
		headers->ptr = api_request_own(
			req, mem_copy(headers->ptr, headers->len));
	}
	if (to < f->object.length)
		to -= to % FILL_PAGE;
	api_request_hold(req);
	if (code || from >= to || f->found.attr.length != f->object.length ||
	    version->len != got->len ||
	    memcmp(version->ptr, got->bytes, got->len) != 0) {
		first_on_filled(&f->fill);
		return;
	}
	f->fill = (struct client_fill){
		.id = f->found.attr.id,
		.offset = from,
		.bytes = f->buf + (from - f->offset),
		.len = (size_t)(to - from),
		.done = first_on_filled,
	};
	client_fill(req->api->client, &f->fill);
}

/* ---- the response to the client ---- */

static void first_deliver(struct api_body_source *s, char *buf, size_t len)
{
	struct job_first *f = container_of(s, struct job_first, source);
	const struct job_request *j = f->job;
	const size_t n = MIN(len, j->read.len - f->delivered);

	memcpy(buf, f->buf + (j->read.offset - f->offset) + f->delivered, n);
	f->delivered += n;
	api_response_filled(f->req, (ssize_t)n);
}

static void first_on_delivered(struct api_body_source *s ATTR_UNUSED)
{
}

static void first_respond(struct job_first *f)
{
	struct job_request *j = f->job;
	const unsigned status = api_request_header(f->req, "Range") ? 206 : 200;

	if (!job_cached_select(j, first_bytes_of(&f->headers),
			       f->object.length)) {
		job_forward(j);
	} else if (job_has_method(j, "HEAD") || !j->read.len) {
		job_cached_begin(f->req);
		api_respond_stream(f->req, status, NULL, j->read.len, NULL);
	} else if (j->read.offset < f->offset ||
		   j->read.offset + j->read.len > f->offset + f->got) {
		f->awaits_cache = true;
	} else {
		f->source = (struct api_body_source){ first_deliver,
						      first_on_delivered };
		job_cached_begin(f->req);
		api_respond_stream(f->req, status, NULL, j->read.len,
				   &f->source);
	}
}

/* The client's next request must find the answer to its HeadObject. */
static void first_on_reported(struct api_request *req, int code,
			      const void *reply)
{
	struct job_request *j = job_of(req);
	struct find_object_request find = job_cached_question(j);

	if (job_has_method(j, "HEAD")) {
		first_on_ended(req, code, reply);
		first_respond(j->first);
		return;
	}
	find.claim = j->first->claim;
	api_request_run(req, client_find_object(&find), first_on_found);
}

/* As in forward.c, a read succeeds without the leader. */
static void first_on_object_outdated(struct api_request *req,
				     int code ATTR_UNUSED)
{
	struct job_first *f = job_of(req)->first;
	struct report_claim_request report = first_report(f);

	report.object.version = (schema_bytes){ f->object.version.bytes,
						f->object.version.len };
	report.object.modified_s = f->object.modified_s;
	report.length = f->object.length;
	report.headers = first_bytes_of(&f->headers);
	report.ends = job_has_method(f->job, "HEAD");
	if (!report.ends)
		first_respond(f);
	api_request_run(req, client_report_claim(&report), first_on_reported);
}

static void first_on_error_outdated(struct api_request *req,
				    int code ATTR_UNUSED)
{
	struct job_request *j = job_of(req);
	struct job_first *f = j->first;
	const struct http_answer *a = &f->request.http.answer;
	schema_bytes fields = first_bytes_of(&f->fields);

	first_end_claim(f, a->status != 412 && !job_must_ask_storage(j));
	j->shared->report->counts[JOB_S3_FORWARDED]++;
	for (struct http_pair p; job_next_header(&fields, &p);)
		job_repeat_header(j, &p);
	if (job_has_method(j, "HEAD"))
		api_respond_stream(req, (unsigned)a->status, NULL,
				   (uint64_t)MAX(a->length, 0), NULL);
	else
		api_respond(
			req, (unsigned)a->status, NULL,
			mem_copy(f->error.at ? f->error.at : "", f->error.len),
			f->error.len);
}

/* A checksum needs all of the body.  Workers verify short objects too, so they
 * get no unverified part of one. */
static bool first_is_intact(struct job_first *f)
{
	const struct s3_relay_object *o = &f->object;

	if (job_has_method(f->job, "HEAD") || !o->digest.kind || !o->length)
		return true;
	if (f->got < o->length)
		return o->length > FETCH_BYTES;
	return !s3_digest_check(&o->digest, f->buf, f->got, &f->req->err);
}

/* Whether the client's own request would have failed alike.  Any other 403 may
 * be about the request for checksums, which can also need a right to a key. */
static bool first_is_refused(const struct job_first *f)
{
	const int status = f->request.http.answer.status;

	return status == 404 || status == 412 ||
	       (status == 403 && f->error.len &&
		strstr(f->error.at, ">AccessDenied<"));
}

static void first_on_done(struct http_req *r, int rv)
{
	struct job_first *f = first_of(r);
	struct job_request *j = f->job;
	const struct http_answer *a = &r->answer;
	const char *region = f->s3_headers.bucket_region;
	const bool has_moved =
		a->status >= 300 &&
		s3_relay_learn_region(j->bucket->relay, &f->request,
				      region[0] ? region : NULL, &f->error);

	loop_timer_stop(&f->limit);
	if (f->has_object && first_is_intact(f)) {
		job_note_key(j, j->s3.at.key, a->etag, a->mtime_s);
		job_outdate(j, first_on_object_outdated);
	} else if (!rv && !has_moved && first_is_refused(f)) {
		if (a->status != 403)
			job_note_key(j, j->s3.at.key, a->etag, a->mtime_s);
		job_outdate(j, first_on_error_outdated);
	} else if (a->status == 416) {
		first_end_claim(f, false);
		job_forward(j); /* The error names the client's own range. */
	} else {
		if (a->status == 403 && job_has_method(j, "HEAD"))
			j->bucket->head_claims_from_ms =
				job_clock_ms(j) + PAUSE_MS;
		else if (!has_moved)
			j->bucket->claims_from_ms = job_clock_ms(j) + PAUSE_MS;
		first_end_claim(f, false);
		job_cached_ask(j);
	}
	api_request_release(f->req);
}

/* ---- the start ---- */

static void first_free(void *first)
{
	struct job_first *f = first;

	f->job->shared->first_bytes -= f->size;
	buffer_put(f->buf, f->size);
	s3_relay_request_close(&f->request);
	text_close(&f->fields);
	text_close(&f->headers);
	text_close(&f->error);
	free(f);
}

void job_first_read(struct job_request *j, uint64_t claim)
{
	struct job_first *f = j->first = mem_alloc(sizeof(*f));
	struct api_request *req = &j->s3.base;
	const char *match = api_request_header(req, "If-Match");
	const char *referer = api_request_header(req, "Referer");
	uint64_t from, to;
	const char *range = first_range(req, &from, &to);
	size_t n = s3_relay_object_headers(j->bucket->relay, f->sent);

	f->job = j;
	f->req = req;
	f->claim = claim;
	api_request_defer(req, first_free, f);
	if (job_accepts_charges(j))
		f->sent[n++] =
			(struct s3_header){ S3_REQUEST_PAYER, "requester" };
	if (referer) /* A bucket's policy may demand it. */
		f->sent[n++] = (struct s3_header){ "referer", referer };
	if (match)
		f->sent[n++] = (struct s3_header){ "if-match", match };
	if (range) {
		f->sent[n++] = (struct s3_header){ "range", range };
		first_add_header(&f->headers, OBJECT_RANGE_MARK, "*");
	}
	f->request = (struct s3_relay_request){
		.http = { .method = req->head.method,
			  .on_field = first_on_field,
			  .on_head = first_on_head,
			  .on_body = first_on_body,
			  .done = first_on_done },
		.key = j->s3.at.key,
		.query = "",
		.user_agent = api_request_header(req, "User-Agent"),
		.headers = f->sent,
		.n_headers = n,
		.payload = j->keys.access_key ? S3_EMPTY_SHA256 : NULL,
		.keys = j->keys.access_key ? &j->keys : NULL,
	};
	j->forwarded_ms = job_clock_ms(j);
	j->shared->report->filling++;
	api_request_hold(req);
	loop_timer_start(req->api->loop, &f->limit, WAIT_MS, first_on_limit);
	s3_relay_submit(j->bucket->relay, &f->request);
}
