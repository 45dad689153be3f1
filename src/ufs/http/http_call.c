/*
 * Runs one HTTP call to a storage: validates each response, and retries.
 *
 * In the normal case make() sends the request, the response headers match the
 * requested version and range, on_data() receives the body, whole() verifies
 * it, and done(0) is called.  Failures are handled as follows:
 *
 *	no or partial response	retry from the first missing byte
 *	error status		on_error() decides
 *	different version	ERR_CHANGED
 *	wrong range or length	resend if adapt() returns true, else -EIO
 *	range past the end	success with no data, if a HEAD confirms it
 *	corrupt data		retry the whole range
 *	no data for a minute	fail as after the last attempt, unless patient
 */
#include "ufs/http/http_call.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "base/crc64nvme.h"
#include "base/pinned_version.h"
#include "codec/url.h"
#include "runtime/report/log_job.h"
#include "runtime/report/metrics.h"
#include "runtime/secrets/secret.h"
#include "ufs/http/http_backoff.h"
#include "ufs/http/http_proxy.h"

enum {
	MAX_ERROR_BODY = 64 << 10,
	MAX_REDIRECTS = 10,
	WARN_EVERY_MS = 10000,
	IDLE_TIMEOUT_MS = 60000, /* without data, even if attempts remain */
	THROTTLED_TIMEOUT_MS = 600000,
	/* For so long, a request that was refused and then served shows that
	 * the storage throttles. */
	THROTTLES_MS = 30000,
	NOTICE_AFTER_MS = 10000,
	NOTICE_EVERY_MS = 60000, /* for one cause */
};

void http_storage_open(struct http_storage *s, const struct http_config *c,
		       const char *scheme, unsigned attempts)
{
	*s = (struct http_storage){
		.loop = c->loop,
		.client = http_client_new(c),
		.proxies = c->proxies,
		.scheme = scheme,
		.attempts = attempts,
		.idle_timeout_ms = IDLE_TIMEOUT_MS,
		.retry_ms = c->retry_ms,
		.hedges = c->hedges,
	};
	http_hedger_init(&s->hedger, s->client, c);
	secret_random(&s->random, sizeof(s->random));
	s->random |= 1;
}

void http_storage_close(struct http_storage *s)
{
	http_client_free(s->client);
}

void http_call_init(struct http_call *c, struct http_storage *s,
		    const struct http_call_ops *ops)
{
	*c = (struct http_call){ .storage = s, .ops = ops };
	c->refusals = &c->own_refusals;
	list_init(&c->timer.link);
	list_init(&c->notice.link);
}

static void http_call_stop_failing(struct http_call *c)
{
	if (c->deadline_ms)
		loop_timer_stop(&c->notice);
	c->deadline_ms = 0;
}

static void http_call_finish(struct http_call *c, int rv)
{
	http_call_stop_failing(c);
	c->done(c, rv);
}

static bool http_storage_throttles(const struct http_storage *s)
{
	return loop_now_ms(s->loop) < s->throttles_until_ms;
}

static bool http_call_only_reads(const struct http_call *c)
{
	const char *method = c->req.method;

	return !c->req.upload &&
	       (strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0 ||
		strcmp(method, "PROPFIND") == 0);
}

void http_call_close(struct http_call *c)
{
	http_call_stop_failing(c);
	http_race_close(&c->race);
	text_close(&c->text);
	text_close(&c->refusal);
	text_close(&c->location);
}

int http_version(struct ufs_version *v, const char *etag)
{
	size_t len = strlen(etag);

	if (len >= 2 && etag[0] == '"' && etag[len - 1] == '"') {
		etag++;
		len -= 2;
	}
	if (len == 0 || strpbrk(etag, "\r\n"))
		return -EBADMSG;
	if (len > sizeof(v->bytes))
		return -EOVERFLOW;
	*v = (struct ufs_version){ .len = (uint8_t)len };
	memcpy(v->bytes, etag, len);
	return 0;
}

int http_call_stat(struct http_call *c, struct ufs_stat *st)
{
	const struct http_answer *a = &c->req.answer;
	int64_t size = a->status == 206 ? a->range_size : a->length;
	int rv;

	if (size < 0)
		return err_set(&c->err, -EIO,
			       "the response does not give the object's size");
	ufs_stat_file(st, (uint64_t)size, a->mtime_s);
	rv = http_version(&st->version, a->etag);
	if (rv == -EOVERFLOW)
		return err_set(&c->err, rv, "the object's ETag is too long");
	return rv ? err_set(&c->err, -EIO, "the response has no ETag") : 0;
}

/* ---- the request ---- */

static void http_call_make(struct http_call *c)
{
	c->received = 0;
	c->checked = c->unranged = c->throttled = c->is_rejected = false;
	c->refused = 0;
	c->n_fields = 0;
	text_clear(&c->text);
	text_clear(&c->refusal);
	http_answer_clear(&c->req.answer);
	c->req.method = c->head ? "HEAD" : "GET";
	c->req.body = NULL;
	c->req.body_len = 0;
	c->req.upload = NULL;
	c->req.proxy = NULL;
	c->ops->make(c);
}

static void http_call_attempt(struct http_call *c)
{
	c->attempt++;
	c->redirects = 0;
	c->foreign = false;
	http_call_make(c);
}

static void http_call_first(struct http_call *c)
{
	c->attempt = 0;
	c->own_refusals = (struct http_refusals){ 0 };
	c->req.began_us = loop_clock_us(c->storage->loop);
	c->since_ms = loop_now_ms(c->storage->loop);
	http_call_attempt(c);
}

/* The range is empty or past the end of the object.  Sends a HEAD to confirm
 * that, and that the version is unchanged. */
static void http_call_check_eof(struct http_call *c)
{
	c->checking_eof = c->head = true;
	c->ranged = false;
	c->from = c->first;
	http_call_first(c);
}

void http_call_start(struct http_call *c)
{
	c->first = c->furthest = c->from;
	c->sent = c->cancelled = c->checking_eof = false;
	c->err = (struct err){ 0 };
	if (c->ranged && c->to + 1 == c->from)
		http_call_check_eof(c);
	else
		http_call_first(c);
}

void http_call_add(struct http_call *c, const char *name, const char *value)
{
	if (c->foreign && (strcasecmp(name, "Authorization") == 0 ||
			   strcasecmp(name, "Cookie") == 0))
		return;
	assert(c->n_fields < HTTP_CALL_MAX_FIELDS);
	c->fields[c->n_fields++] = c->text.len;
	text_add(&c->text, name);
	text_add(&c->text, ": ");
	text_add(&c->text, value);
	text_addn(&c->text, "", 1);
}

const char *http_call_field(const struct http_call *c, const char *name)
{
	const size_t len = strlen(name);
	const char *field;
	size_t i;

	for (i = 0; i < c->n_fields; i++) {
		field = c->text.at + c->fields[i];
		if (strncmp(field, name, len) == 0 && field[len] == ':')
			return field + len + strlen(": ");
	}
	return NULL;
}

void http_call_add_conditions(struct http_call *c)
{
	const struct ufs_version *v = c->version;
	char value[sizeof(v->bytes) + 3];
	const char *quote;

	if (c->ranged && !c->unranged) {
		snprintf(value, sizeof(value), "bytes=%" PRIu64 "-%" PRIu64,
			 c->from, c->to);
		http_call_add(c, "Range", value);
	}
	/* A version from a manifest may be unfit for a header.  No response
	 * then matches it. */
	if (!v || memchr(v->bytes, '\r', v->len))
		return;
	/* A weak ETag is stored with its quotes, so none are added. */
	quote = v->bytes[0] == 'W' && v->bytes[1] == '/' ? "" : "\"";
	snprintf(value, sizeof(value), "%s%.*s%s", quote,
		 (int)version_live_len(v->bytes, v->len), v->bytes, quote);
	http_call_add(c, "If-Match", value);
}

static bool on_body(struct http_req *r, const void *data, size_t len);

static bool http_call_is_throttled(struct http_req *r)
{
	struct http_call *c = container_of(r, struct http_call, req);

	return http_status_is_throttling(r->answer.status) ||
	       (r->answer.status >= 400 && c->ops->is_throttled &&
		c->ops->is_throttled(c));
}

static void on_done(struct http_req *r, int rv);

/* A probe measures the storage, and is never repeated. */
static void http_call_submit(struct http_call *c)
{
	struct http_storage *s = c->storage;
	const struct http_upload *upload = c->req.upload;
	struct http_race *r = &c->race;

	r->hedged = false;
	if (!s->hedges || c->max_attempts == 1 ||
	    (upload ? !c->hedges_upload : !http_call_only_reads(c))) {
		http_submit(s->client, &c->req);
		return;
	}
	r->kind = upload         ? HEDGE_PART
		  : c->req.lists ? HEDGE_LISTING
				 : HEDGE_READ;
	r->size = upload ? upload->len : c->ranged ? c->to - c->from + 1 : 0;
	r->allowed = c->hedges_upload;
	r->holds_body = upload || c->listing;
	r->finds_missing = !upload && !c->ranged && !c->version;
	r->is_versioned = c->confirms_version || (c->ranged && c->version);
	r->version_field = c->version_field;
	r->refusal = &c->refusal;
	http_race_start(&s->hedger, r);
}

void http_call_send(struct http_call *c)
{
	size_t i;

	for (i = 0; i < c->n_fields; i++)
		c->headers[i] = c->text.at + c->fields[i];
	c->headers[i] = NULL;
	if (c->redirects)
		c->req.url = c->location.at;
	c->req.headers = c->headers;
	c->req.untimed = c->listing || c->req.upload;
	c->req.lists = c->listing && !c->single_object;
	c->req.on_body = on_body;
	c->req.is_throttled = http_call_is_throttled;
	c->req.done = on_done;
	c->sent = true;
	c->queued_ms = loop_now_ms(c->storage->loop);
	c->req.suspect = c->refusals->excused >= HTTP_SUSPECT_REFUSALS;
	c->req.isolated = !http_storage_throttles(c->storage);
	c->req.probe = c->req.upload ? strcmp(c->req.method, "HEAD") == 0
				     : c->max_attempts == 1;
	if (!c->refusals->count)
		c->refusals->served = http_client_served(c->storage->client);
	http_call_submit(c);
}

/* ---- the response ---- */

static bool is_success(const struct http_answer *a)
{
	return a->status >= 200 && a->status < 300;
}

/* Returns whether Content-Length and Content-Range contradict each other. */
static bool has_inconsistent_length(const struct http_answer *a)
{
	return a->status == 206 && a->length >= 0 && a->range_from >= 0 &&
	       a->length != a->range_to - a->range_from + 1;
}

/* Checks that a successful response has the requested version and range.
 * Returns 0 or an error code. */
static int check_answer(struct http_call *c)
{
	const struct http_answer *a = &c->req.answer;
	uint64_t wanted = c->to - c->from + 1;
	int rv = c->ops->check ? c->ops->check(c) : 0;
	struct ufs_version v;

	if (rv)
		return rv;
	if (!c->listing && !c->unsized && a->status == 200 && a->length < 0)
		return err_set(&c->err, -EIO,
			       "the response does not give the object's size");
	if (c->version && !c->ops->check &&
	    (http_version(&v, a->etag) ||
	     !version_same_content(v.bytes, v.len, c->version->bytes,
				   c->version->len)))
		return err_set(&c->err, ERR_CHANGED, "%s",
			       err_text(ERR_CHANGED));
	if (!c->ranged)
		return 0;
	if (c->unranged && a->status == 200)
		return a->length == (int64_t)wanted
			       ? 0
			       : err_set(&c->err, -EIO,
					 "the response has %" PRIi64
					 " bytes, expected %" PRIu64,
					 a->length, wanted);
	if (a->status == 200 && c->from == 0 && a->length >= 0 &&
	    (uint64_t)a->length <= wanted)
		return 0; /* the whole object, and it fits the range */
	if (has_inconsistent_length(a))
		return err_set(&c->err, -EIO,
			       "the response's Content-Length and "
			       "Content-Range contradict each other");
	if (a->status != 206 || a->range_from != (int64_t)c->from ||
	    a->range_to < a->range_from || a->range_to > (int64_t)c->to ||
	    (a->range_to < (int64_t)c->to && a->range_to + 1 != a->range_size))
		return err_set(&c->err, -EIO,
			       "requested bytes %" PRIu64 "-%" PRIu64
			       ", got status %d and bytes %" PRIi64 "-%" PRIi64,
			       c->from, c->to, a->status, a->range_from,
			       a->range_to);
	return 0;
}

static bool on_body(struct http_req *r, const void *data, size_t len)
{
	struct http_call *c = container_of(r, struct http_call, req);

	if (!is_success(&r->answer)) {
		if (c->refusal.len + len <= MAX_ERROR_BODY)
			text_addn(&c->refusal, data, len);
		return true;
	}
	if (!c->checked) {
		c->checked = true;
		c->refused = check_answer(c);
		if (c->refused)
			return false;
	}
	if (c->ranged && len > c->to - c->from + 1 - c->received)
		c->refused =
			err_set(&c->err, -EIO,
				"the server sent more data than requested");
	else if (!c->on_data(c, data, len))
		c->refused = -EIO; /* on_data() has set the message */
	c->received += len;
	return !c->refused;
}

/* Removes the bytes received in this attempt from the remaining range.  Returns
 * whether the range is complete. */
static bool advance(struct http_call *c)
{
	if (c->ranged && c->received)
		c->since_ms = loop_now_ms(c->storage->loop);
	c->from += c->received;
	c->received = 0;
	return c->ranged && c->from > c->to;
}

static void http_call_whole(struct http_call *c)
{
	if (c->ops->whole)
		c->ops->whole(c);
	else
		http_call_end(c, 0);
}

/* Handles an interrupted transfer by resuming the range.  Without a version the
 * rest could belong to a different object, so the transfer starts over. */
static void http_call_interrupted(struct http_call *c)
{
	if (advance(c)) { /* interrupted after the last byte */
		http_call_whole(c);
		return;
	}
	if (!c->ranged || !c->version)
		c->from = c->first;
	if (c->from > c->furthest) {
		c->furthest = c->from;
		http_call_stop_failing(c);
	}
	http_call_retry(c);
}

/* Returns whether a successful response has fewer bytes than it announced. */
static bool is_short(const struct http_call *c)
{
	const struct http_answer *a = &c->req.answer;
	int64_t announced =
		a->status == 206 ? a->range_to - a->range_from + 1 : a->length;

	return c->ranged && (int64_t)c->received < announced;
}

static bool adapts(struct http_call *c)
{
	return c->ops->adapt && c->ops->adapt(c);
}

static void on_eof_checked(struct http_call *c)
{
	const bool empty = c->to + 1 == c->first;

	if (empty || (int64_t)c->first >= c->req.answer.length)
		http_call_end(c, 0);
	else
		http_call_end(c, err_set(&c->err, -EIO,
					 "the storage rejected a byte range "
					 "that lies within the object"));
}

void http_call_accept(struct http_call *c)
{
	int rv = c->checked ? 0 : check_answer(c);

	if (!rv && is_short(c)) {
		err_set(&c->err, -EIO, "the response body ended early");
		http_call_interrupted(c);
	} else if (rv && adapts(c)) {
		http_call_resend(c);
	} else if (rv) {
		http_call_end(c, rv);
	} else if (c->checking_eof) {
		on_eof_checked(c);
	} else {
		http_call_whole(c);
	}
}

static void on_success(struct http_call *c)
{
	const struct http_answer *a = &c->req.answer;

	if (c->head && a->status == 200 && a->length < 0 && c->ops->measure)
		c->ops->measure(c);
	else
		http_call_accept(c);
}

static void on_no_answer(struct http_call *c, int rv)
{
	if (c->ops->explain)
		rv = c->ops->explain(c, rv);
	if (!c->ops->explain || c->req.explained)
		rv = err_set(&c->err, -EIO, "%s", c->req.error);
	err_set(&c->err, rv, "%s%s", c->err.msg, c->req.advice);
	c->is_rejected = !c->req.retry;
	if (c->req.retry)
		http_call_interrupted(c);
	else
		http_call_end(c, rv);
}

static void on_range_rejected(struct http_call *c)
{
	if (c->version && c->storage->strict_versions)
		http_call_end(c, err_set(&c->err, ERR_CHANGED, "%s",
					 err_text(ERR_CHANGED)));
	else
		http_call_check_eof(c);
}

static void on_error_response(struct http_call *c)
{
	const int status = c->req.answer.status;

	c->is_rejected = true; /* unless it is retried */
	if (c->ops->on_error) {
		c->ops->on_error(c);
		return;
	}
	err_set(&c->err, http_status_code(status), "%d", status);
	if (http_status_is_transient(status))
		http_call_retry(c);
	else
		http_call_end(c, c->err.code);
}

static void on_done(struct http_req *r, int rv)
{
	struct http_call *c = container_of(r, struct http_call, req);

	c->sent = false;
	metric_add(METRIC_ufs_retries, c->race.hedged);
	c->throttled = !rv && http_call_is_throttled(r);
	if (!rv && c->refusals->count && !c->throttled &&
	    !http_status_is_transient(r->answer.status) &&
	    r->answer.status / 100 != 3)
		c->storage->throttles_until_ms =
			loop_now_ms(c->storage->loop) + THROTTLES_MS;
	if (c->ignores_retry_after)
		r->answer.retry_after_s = -1;
	if (r->slot.paced && r->sent_ms > c->queued_ms) { /* It was not idle. */
		c->since_ms += r->sent_ms - c->queued_ms;
		if (c->deadline_ms)
			c->deadline_ms += r->sent_ms - c->queued_ms;
	}
	if (r->uploaded) /* A long upload does not count as idle time. */
		c->since_ms = loop_now_ms(c->storage->loop);
	if (c->cancelled || rv == -ECANCELED)
		http_call_finish(c, err_set(&c->err, -ECANCELED, "cancelled"));
	else if (c->refused && has_inconsistent_length(&r->answer))
		http_call_retry(c);
	else if (c->refused && adapts(c))
		http_call_resend(c);
	else if (c->refused)
		http_call_end(c, c->refused);
	else if (rv)
		on_no_answer(c, rv);
	else if (is_success(&r->answer))
		on_success(c);
	else if (r->answer.status == 416 && c->ranged)
		on_range_rejected(c);
	else
		on_error_response(c);
}

/* ---- completing and retrying ---- */

void http_call_end(struct http_call *c, int rv)
{
	if (c->cancelled) /* on_delay_over() calls done() */
		return;
	if ((rv == -EIO || rv == -EACCES) && c->req.proxy && !c->req.explained)
		err_set(&c->err, rv, "%s (through the proxy %s)", c->err.msg,
			c->req.proxy->url);
	http_call_finish(c, rv);
}

void http_call_note_progress(struct http_call *c)
{
	http_call_stop_failing(c);
	c->since_ms = loop_now_ms(c->storage->loop);
}

void http_call_next(struct http_call *c)
{
	c->attempt--;
	http_call_attempt(c);
}

void http_call_resend(struct http_call *c)
{
	if (c->cancelled)
		return;
	metric_add(METRIC_ufs_retries, 1);
	http_call_next(c);
}

bool http_call_follow(struct http_call *c)
{
	const char *to = c->req.location, *why = NULL;

	if (!to)
		return false;
	if (c->redirects == MAX_REDIRECTS)
		why = "too many times";
	else if (!url_is_web(to))
		why = "to a URL that is not http:// or https://";
	else if (url_is_https(c->req.url) && !url_is_https(to))
		why = "from https to http, which is not allowed";
	if (why) {
		http_call_end(c, err_set(&c->err, -EIO,
					 "the server redirects %s", why));
		return true;
	}
	c->redirects++;
	c->foreign |= !url_same_origin(c->req.url, to);
	text_clear(&c->location);
	text_add(&c->location, to);
	c->req.url = c->location.at;
	http_call_make(c);
	return true;
}

static void on_delay_over(struct timer *t)
{
	struct http_call *c = container_of(t, struct http_call, timer);

	if (c->cancelled)
		http_call_finish(c, err_set(&c->err, -ECANCELED, "cancelled"));
	else if (c->refusals->resend)
		http_call_end(c, c->err.code);
	else
		http_call_attempt(c);
}

static void warn_retry(struct http_call *c, unsigned delay_ms)
{
	const char *path = url_path(c->req.url);
	struct http_storage *s = c->storage;
	uint64_t now = loop_now_ms(s->loop);

	if (s->warned_ms && now - s->warned_ms < WARN_EVERY_MS)
		return;
	s->warned_ms = now;
	if (log_enabled(LOG_LEVEL_WARN))
		log_write(LOG_LEVEL_WARN, s->scheme,
			  "storage request failed, retrying",
			  "path=%.*s reason=\"%s\" attempt=%u delay_ms=%u",
			  (int)strcspn(path, "?"), path, c->err.msg, c->attempt,
			  delay_ms);
}

/* Returns false if the storage has logged this error lately.  Digits do not
 * count, since they may be times or sizes. */
static bool http_storage_take_notice(struct http_storage *s, const char *error)
{
	const uint64_t now_ms = loop_now_ms(s->loop);
	struct http_notice *oldest = s->notices;
	uint64_t cause = 0;

	for (; *error; error++)
		if (!isdigit((unsigned char)*error))
			cause = crc64nvme(cause, error, 1);
	for (struct http_notice *n = s->notices; n < s->notices + HTTP_NOTICES;
	     n++) {
		if (n->cause == cause && now_ms < n->until_ms)
			return false;
		if (n->until_ms < oldest->until_ms)
			oldest = n;
	}
	if (now_ms < oldest->until_ms)
		return false;
	*oldest = (struct http_notice){ cause, now_ms + NOTICE_EVERY_MS };
	return true;
}

/* `acached run` shows this line to the user (cli/run/keeper/log_watch.c). */
static void on_notice(struct timer *t)
{
	struct http_call *c = container_of(t, struct http_call, notice);
	struct text name = { 0 };

	if (c->cancelled || (c->sent && c->received) || !c->name ||
	    !log_enabled(LOG_LEVEL_WARN) ||
	    !http_storage_take_notice(c->storage, c->err.msg))
		return;
	c->name(c, &name);
	log_write_with(LOG_LEVEL_WARN, c->storage->scheme, LOG_JOB_WARNING,
		       "waiting for the storage", "waiting for the storage",
		       "error=\"%s: %s\"", name.at, c->err.msg);
	text_close(&name);
}

bool http_call_is_patient(const struct http_call *c)
{
	return c->storage->retry_ms && !c->max_attempts &&
	       http_call_only_reads(c);
}

/* The retry time counts from the moment at which the request fell silent. */
static void http_call_note_failure(struct http_call *c)
{
	const struct http_storage *s = c->storage;
	const uint64_t now_ms = loop_now_ms(s->loop);
	uint64_t notice_ms;

	if (!c->deadline_ms) {
		c->failing_ms = MIN(MAX(c->req.moved_ms, c->since_ms), now_ms);
		c->deadline_ms = c->failing_ms + s->retry_ms;
	}
	notice_ms = MAX(c->failing_ms + NOTICE_AFTER_MS, now_ms);
	loop_timer_stop(&c->notice);
	loop_timer_start(s->loop, &c->notice, notice_ms - now_ms, on_notice);
}

bool http_call_is_excused(const struct http_call *c)
{
	const struct http_refusals *r = c->refusals;
	const struct http_storage *s = c->storage;

	if (!c->throttled || (c->max_attempts == 1 && r == &c->own_refusals))
		return false;
	if (c->req.suspect &&
	    (!http_storage_throttles(s) ||
	     loop_now_ms(s->loop) - r->first_ms >= THROTTLED_TIMEOUT_MS))
		return false;
	/* A refusal in the body of a 200 has been counted as served. */
	return http_client_served(s->client) >
	       r->served + is_success(&c->req.answer);
}

/* Returns true if the refusal is excused, and the call waits for a retry. */
static bool http_call_take_refusal(struct http_call *c)
{
	const int64_t retry_after_s = c->req.answer.retry_after_s;
	const uint64_t now_ms = loop_now_ms(c->storage->loop);
	const bool excused = http_call_is_excused(c);
	struct http_refusals *r = c->refusals;
	struct http_storage *s = c->storage;
	unsigned delay_ms = 0;

	if (!r->count++)
		r->first_ms = now_ms;
	r->served = http_client_served(s->client);
	r->charged++;
	if (!excused)
		return false;
	c->attempt -= MIN(r->charged, c->attempt);
	r->charged = 0;
	r->excused++;
	r->resend = r != &c->own_refusals;
	c->since_ms = now_ms;
	if (c->deadline_ms && http_storage_throttles(s))
		c->deadline_ms = MAX(c->deadline_ms,
				     MIN(now_ms + s->retry_ms,
					 r->first_ms + THROTTLED_TIMEOUT_MS));
	/* The pace replaces the backoff, in which others would overtake. */
	if (retry_after_s > 0 || c->req.suspect ||
	    !http_client_is_paced(s->client))
		delay_ms =
			http_backoff_ms(&s->random, r->excused, retry_after_s);
	metric_add(METRIC_ufs_retries, 1);
	loop_timer_start(s->loop, &c->timer, delay_ms, on_delay_over);
	return true;
}

static bool http_call_is_exhausted(const struct http_call *c)
{
	const struct http_storage *s = c->storage;
	const uint64_t now_ms = loop_now_ms(s->loop);

	if (http_call_is_patient(c))
		return now_ms >= c->deadline_ms;
	return c->attempt >= s->attempts ||
	       (c->max_attempts && c->attempt >= c->max_attempts) ||
	       now_ms >= c->since_ms + s->idle_timeout_ms;
}

void http_call_retry(struct http_call *c)
{
	struct http_storage *s = c->storage;
	unsigned delay;

	if (c->cancelled)
		return;
	c->is_rejected = false;
	if (http_call_is_patient(c))
		http_call_note_failure(c);
	if (c->throttled && http_call_take_refusal(c))
		return;
	if (http_call_is_exhausted(c)) {
		http_client_note_failure(s->client, &c->req, c->queued_ms, 0);
		/* Its owner repeats it, after checking its condition again. */
		if (c->max_attempts == 1 && c->refusals != &c->own_refusals) {
			metric_add(METRIC_ufs_retries, 1);
			warn_retry(c, 0);
		}
		err_set(&c->err, c->err.code, "%s (%u attempts)", c->err.msg,
			c->attempt);
		http_call_end(c, c->err.code);
		return;
	}
	delay = http_backoff_ms(&s->random, c->attempt,
				c->req.answer.retry_after_s);
	http_client_note_failure(s->client, &c->req, c->queued_ms, delay);
	metric_add(METRIC_ufs_retries, 1);
	warn_retry(c, delay);
	loop_timer_start(s->loop, &c->timer, delay, on_delay_over);
}

void http_call_refetch(struct http_call *c)
{
	metric_add(METRIC_ufs_wrong_bytes, 1);
	c->from = c->first;
	c->received = 0;
	http_call_retry(c);
}

void http_call_cancel(struct http_call *c)
{
	if (c->cancelled)
		return;
	c->cancelled = true;
	if (c->sent) {
		http_race_cancel(&c->race);
		return;
	}
	loop_timer_stop(&c->timer);
	loop_timer_start(c->storage->loop, &c->timer, 0, on_delay_over);
}
