/*
 * Reads an object that is new to the cache with one request to the storage,
 * under a claim (wire/objects.h), unless another job has it (pool_check.c).
 *
 * The request is widened to whole pages.  The client gets its part as it
 * arrives, but a short object with a checksum is verified first.  When the
 * buffer (first_body.h) is full, the leader gets the headers and names the
 * file, and the workers get the bytes.
 *
 * A body that is long or slow is cut off, because workers fetch in parallel.
 * They get the pages that have arrived, and the client's response continues
 * from the cache.  If the leader has no file of that version, the body is only
 * relayed.
 *
 * A body with a checksum is buffered whole.  The workers get nothing, and the
 * client not its last byte, until it is verified or cut off.  Any other body
 * may pass through a window, which waits for both.  If the client stalls it,
 * other readers stop waiting for the claim.  If the cache stalls it, the rest
 * is only relayed.
 *
 * A guess (ahead.c) has no client, and ends at any failure.
 *
 * Each event changes the state and calls first_step().
 *
 * Failures: the client gets the storage's own AccessDenied, 404 and 412.  After
 * any other failure before the body, the leader checks the object and a worker
 * fetches it, with the driver's retries and pacing.  So do the bucket's next
 * reads for some time.  A broken body counts as cut off.  The client's
 * connection is reset if the rest of its version cannot be read, or if bytes
 * that it has got fail their checksum.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <strings.h>
#include <sys/param.h>

#include "api/files/download.h"
#include "api/job/first_body.h"
#include "api/job/outgoing.h"
#include "base/server_time.h"
#include "client/read/fill.h"
#include "runtime/loop/timeout.h"

#define WAIT_MS  timeout_scaled(3000) /* each for head, buffer and body */
#define TICK_MS  timeout_scaled(25)
#define PAUSE_MS 10000

enum {
	/* A short range near either end gets this much, which is all of a small
	 * object. */
	END_BYTES = 256 << 10,
	LONG_BODY_BYTES = 1 << 20, /* are taken of a long body */
	ERROR_BYTES = 64 << 10,
	MEMORY_POLL_MS = 5, /* Other loops free buffers too. */
	/* How long a window waits.  Ticks leave out the time for which a busy
	 * machine does not run this loop. */
	CLIENT_TICKS = 4,
	CACHE_TICKS = 40,
};

struct job_first {
	struct job_request *job;
	struct api_request *req;
	uint64_t claim;
	struct s3_relay_request request;
	struct s3_header sent[6];
	struct timer limit, step, tick;
	unsigned idle_ticks; /* for which a full window has not moved */
	bool is_receiving, is_overdue;
	bool is_released; /* The claim has ended early, but fills continue. */
	bool is_relaying; /* The window no longer waits for the cache. */

	struct text fields;  /* all headers of the response */
	struct text headers; /* those for the cache */
	struct text error;   /* the body, unless it has the object */
	struct s3_answer s3_headers;
	bool has_object;
	struct s3_relay_object object;
	struct first_body body;

	enum {
		CACHE_UNAWARE,
		CACHE_OUTDATING,
		CACHE_OUTDATED, /* From here on, the client may get bytes. */
		CACHE_FINDING,
		CACHE_READY, /* for the bytes in the buffer */
		CACHE_FILLING,
		CACHE_FILLED,
		CACHE_DONE, /* The claim has ended. */
	} cache;
	struct find_object_reply found; /* Its id is 0 after a failure. */
	struct client_fill fill;
	struct first_body detached; /* the buffer of a stalled fill */

	enum {
		CLIENT_WAITING,
		CLIENT_STREAMING,
		CLIENT_FAILED, /* It has got bytes that may be damaged. */
		CLIENT_DONE,   /* It needs no more bytes from the buffer. */
	} client;
	uint64_t next, end; /* the offsets of the bytes that it still needs */
	struct api_body_source source;
	struct api_body_source *rest; /* continues from the cache; or NULL */
	char *out; /* the connection's buffer, waiting for data; or NULL */
	size_t out_len;
};

static void first_step(struct job_first *f);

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
				? FIRST_FETCH_BYTES
				: MAX(len + FILL_PAGE, END_BYTES));
	*from = offset < END_BYTES ? 0 : offset - offset % FILL_PAGE;
	*to = MAX(roundup(offset + len, FILL_PAGE), END_BYTES);
	if (*to - *from > OBJECT_CLAIM_BYTES)
		*to = *from + FIRST_FETCH_BYTES;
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
	    (j->guess && !j->guess->may_claim) ||
	    !first_body_has_memory(j->shared))
		find->wish = CLAIM_NEVER;
	else
		find->wish = job_must_ask_storage(j) ? CLAIM_ALWAYS
						     : CLAIM_IF_UNCACHED;
}

/* ---- the storage's response ---- */

static void first_on_step(struct timer *t)
{
	first_step(container_of(t, struct job_first, step));
}

/* The callbacks of curl and of the HTTP server must not call first_step(). */
static void first_step_later(struct job_first *f, uint64_t ms)
{
	loop_timer_stop(&f->step);
	loop_timer_start(f->req->api->loop, &f->step, ms, first_on_step);
}

static void first_on_limit(struct timer *t)
{
	struct job_first *f = container_of(t, struct job_first, limit);

	f->is_overdue = true;
	if (f->cache == CACHE_UNAWARE)
		http_cancel(&f->request.http);
	else
		first_step(f);
}

/* Workers verify such objects too, so nobody gets an unverified part of one. */
static bool first_must_verify(const struct job_first *f)
{
	return f->object.digest.kind && f->object.length <= FIRST_FETCH_BYTES;
}

static bool first_is_long(const struct job_first *f)
{
	return f->request.http.answer.length > OBJECT_CLAIM_BYTES;
}

/* A checksum needs all of the object in the buffer. */
static bool first_can_verify(const struct job_first *f)
{
	return f->object.digest.kind && !first_is_long(f);
}

static void first_restart_limit(struct job_first *f)
{
	loop_timer_stop(&f->limit);
	loop_timer_start(f->req->api->loop, &f->limit, WAIT_MS, first_on_limit);
}

static bool first_allocate(struct job_first *f)
{
	struct first_body *b = &f->body;

	return first_body_allocate(
		b, first_is_long(f) ? LONG_BODY_BYTES : b->end - b->offset,
		!first_can_verify(f));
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
	s3_answer_correct_status(&f->s3_headers, &r->answer);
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

	if (f->has_object || (a->status != 200 && a->status != 206))
		return;
	f->has_object =
		f->headers.len <= OBJECT_HEADERS_MAX &&
		s3_relay_describe(f->job->bucket->relay, &f->request,
				  &f->s3_headers,
				  job_find_header(first_bytes_of(&f->fields),
						  "Content-Encoding"),
				  &f->object);
	if (!f->has_object || job_has_method(f->job, "HEAD") || !a->length)
		return;
	f->body.offset = a->status == 206 ? (uint64_t)a->range_from : 0;
	f->body.end = f->body.offset + (uint64_t)a->length;
	first_allocate(f);
	first_step_later(f, 0);
	first_restart_limit(f);
}

static bool first_on_body(struct http_req *r, const void *data, size_t len)
{
	struct job_first *f = first_of(r);
	struct first_body *b = &f->body;

	if (!f->has_object) {
		text_addn(&f->error, data, len);
		return r->answer.status >= 300 && f->error.len <= ERROR_BYTES;
	}
	if (first_body_reach(b) + b->overflow.len + len > b->end)
		return false;
	first_body_add(b, data, len);
	if (b->overflow.len)
		http_pause(r);
	first_step_later(f, 0);
	return true;
}

/* ---- the leader and the workers ---- */

static void first_on_ended(struct api_request *req, int, const void *)
{
	job_of(req)->shared->report->filling -= !job_of(req)->guess;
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

	assert(f->cache != CACHE_DONE);
	f->cache = CACHE_DONE;
	job_pool_release(f->job);
	report.refused = refused;
	report.ends = true;
	api_request_run(f->req, client_report_claim(&report), first_on_ended);
}

static void first_on_released(struct api_request *, int, const void *)
{
}

/* Workers accept fills without a claim, and the leader ignores a second end. */
static void first_release_claim(struct job_first *f)
{
	struct report_claim_request report = first_report(f);

	job_pool_release(f->job);
	f->is_released = report.ends = true;
	api_request_run(f->req, client_report_claim(&report),
			first_on_released);
}

static bool first_has_time(const struct job_first *f)
{
	const char *name = "Last-Modified";

	return !server_time_is_known(f->object.server_time) ||
	       strcmp(job_find_header(f->found.headers, name),
		      job_find_header(first_bytes_of(&f->headers), name)) == 0;
}

/* The file may have another version by now. */
static bool first_has_file(const struct job_first *f)
{
	const struct ufs_version *got = &f->object.version;
	const struct attr *a = &f->found.attr;

	return a->id && a->length == f->object.length &&
	       a->version.len == got->len &&
	       memcmp(a->version.ptr, got->bytes, got->len) == 0 &&
	       first_has_time(f);
}

static void first_on_found(struct api_request *req, int code, const void *reply)
{
	struct job_first *f = job_of(req)->first;

	if (!code) {
		schema_bytes *version = &f->found.attr.version;
		schema_bytes *headers = &f->found.headers;

		f->found = *(const struct find_object_reply *)reply;
		version->ptr = api_request_own(
			req, mem_copy(version->ptr, version->len));
		headers->ptr = api_request_own(
			req, mem_copy(headers->ptr, headers->len));
	}
	if (first_has_file(f) && !f->is_relaying)
		f->cache = CACHE_READY;
	else
		first_end_claim(f, false);
	first_step(f);
}

static void first_on_reported(struct api_request *req, int code,
			      const void *reply)
{
	struct job_request *j = job_of(req);
	struct find_object_request find = job_cached_question(j);

	if (job_has_method(j, "HEAD")) {
		first_on_ended(req, code, reply);
		j->first->cache = CACHE_DONE;
		first_step(j->first);
		return;
	}
	find.claim = j->first->claim;
	api_request_run(req, client_find_object(&find), first_on_found);
}

static void first_find_file(struct job_first *f)
{
	struct report_claim_request report = first_report(f);

	report.object.version = (schema_bytes){ f->object.version.bytes,
						f->object.version.len };
	report.object.modified_s = f->object.modified_s;
	report.object.server_time = f->object.server_time;
	report.length = f->object.length;
	report.headers = first_bytes_of(&f->headers);
	report.ends = job_has_method(f->job, "HEAD");
	f->cache = CACHE_FINDING;
	api_request_run(f->req, client_report_claim(&report),
			first_on_reported);
}

static void first_on_filled(struct client_fill *fill)
{
	struct job_first *f = container_of(fill, struct job_first, fill);

	if (f->job->guess && fill->is_declined)
		f->job->guess->worker_file = fill->id;
	f->cache = CACHE_FILLED;
	if (f->is_relaying) {
		first_body_close(&f->detached);
		first_end_claim(f, false);
	}
	first_step(f);
}

static void first_fill(struct job_first *f)
{
	const struct first_body *b = &f->body;
	const uint64_t from = roundup(b->offset, FILL_PAGE);
	uint64_t to = first_body_reach(b);

	if (to < f->object.length)
		to -= to % FILL_PAGE;
	if (from >= to) {
		f->cache = CACHE_FILLED;
		return;
	}
	f->cache = CACHE_FILLING;
	f->fill = (struct client_fill){
		.id = f->found.attr.id,
		.offset = from,
		.bytes = b->buf + (from - b->offset),
		.len = (size_t)(to - from),
		.continues = f->fill.len > 0,
		.is_guess = f->job->guess != NULL,
		.done = first_on_filled,
	};
	client_fill(f->req->api->client, &f->fill);
}

/* ---- the response to the client ---- */

/* Whether the buffer will get no further bytes. */
static bool first_is_drained(const struct job_first *f)
{
	return !f->is_receiving && !f->body.overflow.len;
}

/* The bytes that the client can get now.  Its last one waits for a checksum. */
static size_t first_available(const struct job_first *f)
{
	const bool holds_last = f->is_receiving && first_can_verify(f);
	const uint64_t to =
		MIN(first_body_reach(&f->body), f->end - holds_last);

	return f->body.offset <= f->next && f->next < to ? to - f->next : 0;
}

static void first_deliver(struct job_first *f)
{
	const size_t n = MIN(f->out_len, first_available(f));

	if (!f->out || !n)
		return;
	assert(f->client == CLIENT_STREAMING);
	memcpy(f->out, f->body.buf + (f->next - f->body.offset), n);
	f->out = NULL;
	f->next += n;
	f->idle_ticks = 0;
	api_response_filled(f->req, (ssize_t)n);
}

static void first_on_room(struct api_body_source *s, char *buf, size_t len)
{
	struct job_first *f = container_of(s, struct job_first, source);

	if (f->rest) {
		f->rest->fill(f->rest, buf, len);
		return;
	}
	f->out = buf;
	f->out_len = len;
	first_deliver(f);
	if (!first_available(f))
		first_step_later(f, 0);
}

static void first_on_response_end(struct api_body_source *s)
{
	struct job_first *f = container_of(s, struct job_first, source);

	if (f->rest)
		f->rest->ended(f->rest);
	if (f->client != CLIENT_DONE)
		first_step_later(f, 0);
	f->client = CLIENT_DONE;
}

/* A response begins only if the body or the cache can complete it.  The
 * client's next request must find the answer to its HeadObject. */
static void first_respond(struct job_first *f)
{
	struct job_request *j = f->job;
	const unsigned status = api_request_header(f->req, "Range") ? 206 : 200;
	const uint64_t end =
		first_is_drained(f) ? first_body_reach(&f->body) : f->body.end;

	if (job_has_method(j, "HEAD") ? f->cache == CACHE_DONE : !j->read.len) {
		f->client = CLIENT_DONE;
		job_cached_begin(f->req);
		api_respond_stream(f->req, status, NULL, j->read.len, NULL);
	} else if (first_available(f) && (f->end <= end || first_has_file(f))) {
		f->client = CLIENT_STREAMING;
		f->source = (struct api_body_source){ first_on_room,
						      first_on_response_end };
		job_cached_begin(f->req);
		api_respond_stream(f->req, status, NULL, j->read.len,
				   &f->source);
	}
}

/* Gets the bytes that the body has not brought. */
static void first_hand_over(struct job_first *f)
{
	const bool may_continue =
		f->client == CLIENT_STREAMING && first_has_file(f);

	f->client = CLIENT_DONE;
	if (may_continue) {
		const struct download_options d = {
			.attr = &f->found.attr,
			.offset = f->job->read.offset,
			.len = f->job->read.len,
		};

		f->rest = download_continue(f->req, &d, f->next - d.offset);
		f->rest->fill(f->rest, f->out, f->out_len);
	} else if (f->out) {
		api_response_filled(f->req, -EIO);
	} else if (f->found.attr.id) {
		job_cached_send(f->job, &f->found, false);
	} else {
		job_forward(f->job);
	}
	f->out = NULL;
}

/* ---- the steps ---- */

/* Watches a window. */
static void first_on_tick(struct timer *t)
{
	struct job_first *f = container_of(t, struct job_first, tick);

	if (f->cache == CACHE_DONE)
		return;
	f->idle_ticks = f->body.overflow.len ? f->idle_ticks + 1 : 0;
	if (f->cache == CACHE_FILLED) {
		if (f->idle_ticks >= CLIENT_TICKS && !f->is_released)
			first_release_claim(f);
	} else if (f->idle_ticks >= CACHE_TICKS && f->end <= f->body.end) {
		assert(f->cache == CACHE_FINDING || f->cache == CACHE_FILLING);
		if (f->cache == CACHE_FILLING)
			first_body_detach(&f->body, &f->detached);
		f->is_relaying = true;
		first_step(f);
		return;
	}
	loop_timer_start(f->req->api->loop, t, TICK_MS, first_on_tick);
}

/* As in forward.c, a read succeeds without the leader. */
static void first_on_object_outdated(struct api_request *req, int)
{
	struct job_request *j = job_of(req);
	struct job_first *f = j->first;

	f->cache = CACHE_OUTDATED;
	if (!first_is_long(f) && f->body.offset + f->body.size < f->body.end)
		loop_timer_start(req->api->loop, &f->tick, TICK_MS,
				 first_on_tick);
	if (j->guess) {
		f->client = CLIENT_DONE;
	} else if (job_cached_select(j, first_bytes_of(&f->headers),
				     f->object.length)) {
		f->next = j->read.offset;
		f->end = j->read.offset + j->read.len;
	} else {
		f->client = CLIENT_DONE;
		job_forward(j);
	}
	first_step(f);
}

static void first_accept(struct job_first *f)
{
	const struct http_answer *a = &f->request.http.answer;

	if (f->is_receiving && !f->body.buf) {
		if (f->is_overdue) /* The request is being cancelled. */
			return;
		if (!first_allocate(f)) {
			first_step_later(f, MEMORY_POLL_MS);
			return;
		}
		first_restart_limit(f);
		if (!f->body.overflow.len)
			http_resume(&f->request.http);
	}
	if (f->is_receiving && first_must_verify(f))
		return;
	f->cache = CACHE_OUTDATING;
	job_note_key(f->job, f->job->s3.at.key, a->etag, a->mtime_s);
	job_outdate(f->job, first_on_object_outdated);
}

/* A client that has left after a file's header may ask for its end next, and
 * would wait for the claim.  A checksum is worth that wait. */
static bool first_should_cut_off(const struct job_first *f)
{
	const uint64_t left = f->body.end - first_body_reach(&f->body);
	const uint64_t got = (uint64_t)f->request.http.answer.length - left;

	if (f->cache == CACHE_DONE)
		return f->client != CLIENT_STREAMING;
	if (f->is_relaying)
		return f->client == CLIENT_DONE;
	return f->is_overdue ||
	       (got >= LONG_BODY_BYTES && !first_can_verify(f) &&
		(first_is_long(f) ||
		 (f->client == CLIENT_DONE && left > FIRST_FETCH_BYTES)));
}

static void first_step_cache(struct job_first *f)
{
	const bool is_full = !f->is_receiving || f->body.overflow.len;

	if (f->cache == CACHE_OUTDATED &&
	    (is_full || first_should_cut_off(f) || f->end > f->body.end))
		first_find_file(f);
	if (f->cache == CACHE_READY && is_full)
		first_fill(f);
	if ((f->cache >= CACHE_READY || f->is_relaying) &&
	    first_should_cut_off(f)) {
		text_close(&f->body.overflow);
		if (f->is_receiving)
			http_cancel(&f->request.http);
	}
	if (f->cache == CACHE_FILLED && first_is_drained(f))
		first_end_claim(f, false);
}

static void first_slide(struct job_first *f)
{
	if (f->cache == CACHE_FILLED)
		f->cache = CACHE_READY;
	assert(!first_can_verify(f));
	f->idle_ticks = 0;
	first_body_slide(&f->body);
	if (f->is_receiving && !f->body.overflow.len)
		http_resume(&f->request.http);
	first_step_later(f, 0);
}

static void first_finish(struct job_first *f)
{
	assert(!f->is_receiving);
	loop_timer_stop(&f->limit);
	loop_timer_stop(&f->step);
	loop_timer_stop(&f->tick);
	first_body_close(&f->body);
	api_request_release(f->req);
}

static void first_step(struct job_first *f)
{
	if (f->cache == CACHE_UNAWARE) {
		first_accept(f);
		return;
	}
	if (f->cache == CACHE_OUTDATING)
		return;
	if (f->client == CLIENT_WAITING)
		first_respond(f);
	first_deliver(f);
	first_step_cache(f);
	if ((f->cache >= CACHE_FILLED || f->is_relaying) &&
	    f->body.overflow.len &&
	    (f->client == CLIENT_DONE || !first_available(f))) {
		first_slide(f);
	} else if (f->cache == CACHE_DONE && first_is_drained(f)) {
		if (f->client == CLIENT_WAITING || f->out)
			first_hand_over(f);
		if (f->client == CLIENT_DONE)
			first_finish(f);
	} else if (f->is_relaying && f->client == CLIENT_DONE &&
		   first_is_drained(f)) {
		first_body_close(&f->body); /* The stall may last. */
	}
}

/* ---- the end of the storage's response ---- */

static void first_on_error_outdated(struct api_request *req, int)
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

static bool first_is_intact(struct job_first *f)
{
	const struct s3_relay_object *o = &f->object;
	const struct first_body *b = &f->body;

	if (!b->buf)
		return !b->end;
	if (b->got < o->length)
		return !first_must_verify(f);
	return !s3_digest_check(&o->digest, b->buf, b->got, &f->req->err);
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
	const bool lacks_memory = f->body.end && !f->body.buf;
	const bool has_moved =
		a->status >= 300 &&
		s3_relay_learn_region(j->bucket->relay, &f->request,
				      region[0] ? region : NULL, &f->error);

	f->is_receiving = false;
	if (f->has_object && first_is_intact(f)) {
		first_step(f);
		return;
	}
	if (f->cache != CACHE_UNAWARE) {
		first_body_close(&f->body);
		if (f->client == CLIENT_STREAMING)
			f->client = CLIENT_FAILED;
		first_step(f);
		return;
	}
	if (j->guess && !has_moved) {
		j->guess->code = -EIO;
		first_end_claim(f, false);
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
		else if (!has_moved && !lacks_memory)
			j->bucket->claims_from_ms = job_clock_ms(j) + PAUSE_MS;
		first_end_claim(f, false);
		job_cached_ask(j);
	}
	first_finish(f);
}

/* ---- the start ---- */

static void first_free(void *first)
{
	struct job_first *f = first;

	s3_relay_request_close(&f->request);
	text_close(&f->fields);
	text_close(&f->headers);
	text_close(&f->error);
	free(f);
}

static void first_on_checked(struct job_request *j, bool is_cached)
{
	struct job_first *f = j->first;

	if (is_cached) {
		first_end_claim(f, false);
		job_cached_ask(j);
		api_request_release(f->req);
		return;
	}
	f->is_receiving = true;
	j->forwarded_ms = job_clock_ms(j);
	loop_timer_start(f->req->api->loop, &f->limit, WAIT_MS, first_on_limit);
	s3_relay_submit(j->bucket->relay, &f->request);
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
	f->body.shared = j->shared;
	list_init(&f->step.link);
	list_init(&f->tick.link);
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
	j->shared->report->filling += !j->guess;
	api_request_hold(req);
	job_pool_check(j, from, to, first_on_checked);
}
