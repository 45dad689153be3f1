/*
 * Fetches and renews the OAuth access token of a mount.
 *
 * The first call finds no token and is queued.  A timer then has the driver
 * build a token request.  When the token arrives, all queued calls are sent.  A
 * call that finds the token close to expiry triggers the same fetch, but does
 * not wait for it.
 *
 * If the fetch fails, that counts against the retry limit of each queued call,
 * and the call's retry triggers another fetch; enum bearer_retries has the
 * exceptions.  A token that has not expired stays in use meanwhile.
 */
#include "ufs/http/bearer.h"

#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>
#include <time.h>

#include "base/mem.h"
#include "runtime/config/textfile.h"
#include "runtime/secrets/secret.h"
#include "ufs/http/http_backoff.h"
#include "ufs/ufs_expiry.h"

#define LOG_MODULE "ufs"
#include "runtime/report/log_job.h"

enum {
	CONNECT_TIMEOUT_MS = 2000,
	STALL_S = 10,
	MAX_ANSWER = 64 << 10,
	MAX_CODE = 48, /* characters of an error code */
	DEFAULT_LIFE_S = 300,
	MAX_LIFE_S = 24 * 3600,
	/* Renew this early; metadata servers have a new token by then. */
	EARLY_MS = 200000,
	PAUSE_MS = 250, /* between a response and the next request */
	RENEW_AGAIN_MS = 5000,
	POLL_MS = 20,
	/* Calls wait for so long while a token request is repeated. */
	REPEAT_MS = 30000,
	REPEAT_GONE_MS = 70000, /* the longest update of Azure's service */
	PROBE_REPEATS = 3,
	RECONNECT_MS = 1000,
	MAX_DOUBLINGS = 4, /* of a pause of one second */
};

enum bearer_state {
	BEARER_IDLE,
	BEARER_DUE,       /* the timer for the next request is running */
	BEARER_IN_FLIGHT, /* the request is in flight */
	BEARER_FREED,     /* freed; waiting for the request's cancellation */
};

struct bearer {
	struct bearer_config config;
	enum bearer_state state;
	struct list waiting; /* of bearer_use */

	struct text authorization; /* "Bearer ..." */
	unsigned number;           /* number of tokens received */
	uint64_t renew_ms, expires_ms, pause_until_ms;
	/* Transient error responses since the last token. */
	unsigned failures;
	uint64_t first_failure_ms;
	unsigned reconnects; /* before the first response */
	/* Whose metadata service the server calls itself. */
	enum { CLOUD_UNKNOWN, CLOUD_AZURE, CLOUD_OTHER } cloud;

	struct timer due;
	struct http_client *http;
	struct http_req req;
	struct bearer_request request;
	const char **headers;
	struct text answer;
};

static void on_due(struct timer *t);

static void wipe_text(struct text *t)
{
	if (t->at)
		explicit_bzero(t->at, t->size);
	text_close(t);
	*t = (struct text){ 0 };
}

/* ---- token requests ---- */

void bearer_add_param(struct bearer_request *q, const char *name,
		      const char *value)
{
	if (!value)
		return;
	text_addf(&q->body, "%s%s=", q->body.len ? "&" : "", name);
	text_encode(&q->body, value, strlen(value), false);
}

void bearer_add_field(struct bearer_request *q, const char *name,
		      const char *value)
{
	text_addn(&q->fields, name, strcspn(name, "\r\n"));
	text_add(&q->fields, ": ");
	text_addn(&q->fields, value, strcspn(value, "\r\n"));
	text_addn(&q->fields, "", 1);
	q->n_fields++;
}

static const char *member_text(const json_t *object, const char *name)
{
	return json_string_value(json_object_get(object, name));
}

/* Truncates `text` to its first line and trims white space. */
static char *first_line(char *text)
{
	text[strcspn(text, "\r\n")] = '\0';
	return textfile_trim(text);
}

int bearer_add_file(struct bearer_request *q, const char *name,
		    const char *path, const char *member, struct err *err)
{
	struct textfile f;
	const char *token;
	json_t *json;
	int rv = 0;

	if (textfile_open(&f, path, MAX_ANSWER, err))
		return err->code = -EAGAIN;
	json = member ? json_loads(f.text, 0, NULL) : NULL;
	token = member ? member_text(json, member) : first_line(f.text);
	if (!member && textfile_has_comment(token))
		log_warn("a secret may include a comment",
			 "file=%s line=1 why=\"" TEXTFILE_COMMENT "\"", path);
	if (token && token[0])
		bearer_add_param(q, name, token);
	else
		rv = err_set(err, -EAGAIN, "%s contains no token", path);
	json_decref(json);
	textfile_close(&f);
	return rv;
}

static void request_close(struct bearer *b)
{
	wipe_text(&b->request.url);
	wipe_text(&b->request.body);
	wipe_text(&b->request.fields);
	b->request = (struct bearer_request){ 0 };
	wipe_text(&b->answer);
	free(b->headers);
	b->headers = NULL;
}

/* ---- token responses ---- */

/* Returns 0 if the member is missing.  Microsoft's services send numbers as
 * strings. */
static long long member_number(const json_t *object, const char *name)
{
	const json_t *value = json_object_get(object, name);

	if (json_is_string(value))
		return strtoll(json_string_value(value), NULL, 10);
	return json_integer_value(value);
}

static uint64_t bounded_life_ms(long long s)
{
	return (uint64_t)(s > 0 ? MIN(s, MAX_LIFE_S) : DEFAULT_LIFE_S) * 1000;
}

static uint64_t life_ms(const json_t *answer, unsigned default_s)
{
	const long long end = member_number(answer, "expires_on");
	long long s = member_number(answer, "expires_in");

	if (s <= 0 && end > 0)
		s = end - time(NULL);
	return bounded_life_ms(s > 0 ? s : default_s);
}

/* Returns whether `s` is safe to send in an HTTP header. */
static bool is_token(const char *s)
{
	if (!s || !*s)
		return false;
	while (*s > ' ' && *s <= '~')
		s++;
	return !*s;
}

/* The description in an error response may quote the secret that was sent, so
 * only the error codes are shown. */
static int describe_error_response(int status, const json_t *answer,
				   struct err *err)
{
	const json_t *error = json_object_get(answer, "error");
	const json_t *number =
		json_array_get(json_object_get(answer, "error_codes"), 0);
	const char *code = json_is_object(error) ? member_text(error, "status")
						 : json_string_value(error);
	/* Azure's metadata service returns 410 while it is being updated. */
	const bool transient =
		http_status_is_transient(status) || status == 410;
	const int rv = transient ? -EAGAIN : -EACCES;

	if (!is_token(code) || strlen(code) > MAX_CODE)
		return err_set(err, rv, "%d", status);
	if (!json_is_integer(number))
		return err_set(err, rv, "%d %s", status, code);
	return err_set(err, rv, "%d %s AADSTS%lld", status, code,
		       (long long)json_integer_value(number));
}

/* Extracts the token and its lifetime from the complete response. */
static int read_answer(struct bearer *b, struct text *token, uint64_t *life,
		       struct err *err)
{
	const struct bearer_request *q = &b->request;
	const int status = b->req.answer.status;
	const char *found;
	json_t *json;
	int rv = 0;

	text_add(&b->answer, "\n"); /* the body may be empty */
	json = json_loadb(b->answer.at, b->answer.len, 0, NULL);
	found = q->plain ? first_line(b->answer.at)
			 : member_text(json,
				       q->member ? q->member : "access_token");
	if (status < 200 || status >= 300)
		rv = describe_error_response(status, json, err);
	else if (!is_token(found))
		rv = err_set(err, -EACCES, "the response contains no token");
	else
		text_add(token, found);
	*life = life_ms(json, q->life_s);
	json_decref(json);
	return rv;
}

/* Adds the token endpoint before the cause, and the advice after it. */
static void add_error_context(const struct bearer_request *q, struct err *err)
{
	const char *host = q->url.len ? strstr(q->url.at, "://") : NULL;
	const char *user_end;

	if (host) {
		host += strlen("://");
		user_end = memrchr(host, '@', strcspn(host, "/?"));
		host = user_end ? user_end + 1 : host;
		err_wrap(err, err->code, "cannot get a token from %.*s",
			 (int)strcspn(host, "?"), host);
	} else {
		err_wrap(err, err->code, "cannot get a token");
	}
	if (q->advice)
		err_set(err, err->code, "%s; %s", err->msg, q->advice);
}

/* ---- fetching ---- */

static void send_with_token(struct bearer *b, struct bearer_use *u,
			    struct http_call *c)
{
	u->number = b->number;
	http_call_add(c, "Authorization", b->authorization.at);
	http_call_send(c);
}

/* Resumes the queued calls.  `err` is NULL if a token was received.  The
 * callback of the last call may free `b`. */
static void resume_calls(struct bearer *b, struct list *waited,
			 const struct err *err)
{
	struct bearer_use *u;
	struct http_call *c;
	struct list *link;

	while ((link = list_pop_front(waited))) {
		u = list_entry(link, struct bearer_use, link);
		c = u->waiting;
		u->waiting = NULL;
		ufs_expiry_end_wait(u->expiry);
		if (!err) {
			send_with_token(b, u, c);
		} else if (err->code == -ERESTART) {
			http_call_next(c);
		} else if (err->code == -EAGAIN) {
			err_set(&c->err, -EIO, "%s", err->msg);
			http_call_retry(c);
		} else {
			err_set(&c->err, -EACCES, "%s", err->msg);
			http_call_end(c, -EACCES);
		}
	}
}

static void fetch_end(struct bearer *b, const struct err *err)
{
	struct list waited;

	request_close(b);
	b->state = BEARER_IDLE;
	b->pause_until_ms =
		MAX(b->pause_until_ms, loop_now_ms(b->config.loop) + PAUSE_MS);
	list_take(&waited, &b->waiting);
	resume_calls(b, &waited, err);
}

static void bearer_note_expiry(const struct bearer *b, bool expired,
			       struct err *err)
{
	ufs_expiry_note(b->config.expiry, expired);
	if (expired && b->config.origin)
		err_set(err, err->code, "%s; the credentials come from %s",
			err->msg, b->config.origin);
}

static void fetch_fail(struct bearer *b, struct err *err)
{
	if (!b->config.poll)
		add_error_context(&b->request, err);
	if (err->code != -EAGAIN && !b->number && b->config.unavailable &&
	    b->config.unavailable(b->config.owner, err))
		err->code = -ERESTART;
	else if (!list_empty(&b->waiting))
		bearer_note_expiry(b, true, err);
	else /* No call reports it. */
		log_job_warn(LOG_JOB_CANNOT_RENEW,
			     "cannot renew the storage token", "error=\"%s\"",
			     err->msg);
	b->renew_ms = loop_now_ms(b->config.loop) + RENEW_AGAIN_MS;
	fetch_end(b, err);
}

static void fetch_step(struct bearer *b, unsigned step, const char *previous)
{
	struct bearer_request *q = &b->request;
	struct err err = { 0 };
	size_t i, at = 0;

	request_close(b);
	q->step = step;
	q->previous = previous;
	err.code = b->config.make(b->config.owner, q, &err);
	q->previous = NULL;
	if (err.code) {
		fetch_fail(b, &err);
		return;
	}
	b->headers = mem_array(q->n_fields + 1, sizeof(*b->headers));
	for (i = 0; i < q->n_fields; i++) {
		b->headers[i] = q->fields.at + at;
		at += strlen(b->headers[i]) + 1;
	}
	b->req.method = q->body.len ? "POST" : "GET";
	b->req.url = q->url.at;
	b->req.direct = q->direct;
	b->req.headers = b->headers;
	b->req.body = q->body.at;
	b->req.body_len = q->body.len;
	b->state = BEARER_IN_FLIGHT;
	http_submit(b->http, &b->req);
}

static void keep_token(struct bearer *b, const char *token, uint64_t life)
{
	wipe_text(&b->authorization);
	text_addf(&b->authorization, "Bearer %s", token);
	b->number++;
	b->failures = 0;
	b->expires_ms = loop_now_ms(b->config.loop) + life;
	b->renew_ms =
		b->expires_ms - (life / 2 < EARLY_MS ? life / 2 : EARLY_MS);
}

static void fetch_poll(struct bearer *b)
{
	struct text token = { 0 };
	struct err err = { 0 };
	long long life_s = 0;
	int rv = b->config.poll(b->config.owner, &token, &life_s, &err);

	if (!rv && !is_token(token.at))
		rv = err_set(&err, -EACCES, "the command printed no token");
	if (rv == -EINPROGRESS) {
		loop_timer_start(b->config.loop, &b->due, POLL_MS, on_due);
	} else if (rv) {
		fetch_fail(b, &err);
	} else {
		keep_token(b, token.at, bounded_life_ms(life_s));
		fetch_end(b, NULL);
	}
	wipe_text(&token);
}

static void on_due(struct timer *t)
{
	struct bearer *b = container_of(t, struct bearer, due);

	if (b->config.poll)
		fetch_poll(b);
	else
		fetch_step(b, 0, NULL);
}

static void on_field(struct http_req *r, const char *name, const char *value)
{
	struct bearer *b = container_of(r, struct bearer, req);

	if (strcasecmp(name, "Server") != 0)
		return;
	if (strstr(value, "IMDS"))
		b->cloud = CLOUD_AZURE;
	else if (strstr(value, "EC2ws") || strstr(value, "Metadata Server"))
		b->cloud = CLOUD_OTHER;
}

static bool on_body(struct http_req *r, const void *data, size_t len)
{
	struct bearer *b = container_of(r, struct bearer, req);

	text_addn(&b->answer, data, len);
	return b->answer.len <= MAX_ANSWER;
}

/* Whether the error response that set `code` may pass. */
static bool fetch_may_recover(const struct bearer *b, int code)
{
	const enum bearer_retries retries = b->config.retries;
	const int status = b->req.answer.status;

	if (retries == BEARER_RETRY_ONCE && !b->number &&
	    (status == 404 || status == 500))
		return !b->failures;
	if (status != 404)
		return code == -EAGAIN;
	if (retries == BEARER_RETRY_PROBE && !b->number &&
	    b->cloud != CLOUD_AZURE)
		return b->cloud == CLOUD_UNKNOWN && b->failures < PROBE_REPEATS;
	return retries >= BEARER_RETRY_METADATA && b->cloud != CLOUD_OTHER;
}

/* Schedules the next request.  Only calls with a single attempt fail now. */
static void fetch_repeat(struct bearer *b, struct err *err)
{
	struct list failed;

	add_error_context(&b->request, err);
	/* Some machines fail the first requests of every process. */
	if (b->number || b->failures > PROBE_REPEATS) {
		bearer_note_expiry(b, true, err);
		log_job_warn(LOG_JOB_CANNOT_RENEW,
			     "cannot renew the storage token", "error=\"%s\"",
			     err->msg);
	}
	b->state = BEARER_DUE;
	loop_timer_start(b->config.loop, &b->due,
			 b->pause_until_ms - loop_now_ms(b->config.loop),
			 on_due);
	list_init(&failed);
	for (struct list *l = b->waiting.next, *next; l != &b->waiting;
	     l = next) {
		const struct http_call *c =
			list_entry(l, struct bearer_use, link)->waiting;

		next = l->next;
		if (c->max_attempts == 1 || c->storage->attempts == 1) {
			list_remove(l);
			list_push_back(&failed, l);
		}
	}
	resume_calls(b, &failed, err);
}

static void fetch_on_refusal(struct bearer *b, struct err *err)
{
	const uint64_t now = loop_now_ms(b->config.loop);
	const struct http_answer *a = &b->req.answer;
	const int64_t pause_s = 1 << MIN(b->failures, MAX_DOUBLINGS);
	uint64_t random;
	bool repeats;

	err->code = fetch_may_recover(b, err->code) ? -EAGAIN : -EACCES;
	if (err->code != -EAGAIN || b->config.retries == BEARER_RETRY_CALLS) {
		fetch_fail(b, err);
		return;
	}
	if (!b->failures++)
		b->first_failure_ms = now;
	repeats = !list_empty(&b->waiting) &&
		  now - b->first_failure_ms <
			  (a->status == 410 ? REPEAT_GONE_MS : REPEAT_MS);
	secret_random(&random, sizeof(random));
	random |= 1;
	b->pause_until_ms = now + http_backoff_ms(&random, 1,
						  MAX(repeats ? pause_s : 1,
						      a->retry_after_s));
	if (repeats)
		fetch_repeat(b, err);
	else
		fetch_fail(b, err);
}

/* A probe cannot connect to a service that has never answered. */
static void fetch_on_absence(struct bearer *b, struct err *err)
{
	if (!b->config.is_expected || b->reconnects == PROBE_REPEATS) {
		err->code = -ENOTCONN;
		fetch_fail(b, err);
		return;
	}
	b->reconnects++;
	b->pause_until_ms = loop_now_ms(b->config.loop) + RECONNECT_MS;
	err->code = -EAGAIN;
	fetch_repeat(b, err);
}

static void on_answered(struct http_req *r, int rv)
{
	struct bearer *b = container_of(r, struct bearer, req);
	struct text token = { 0 };
	struct err err = { 0 };
	uint64_t life;

	if (b->state == BEARER_FREED) {
		bearer_free(b);
	} else if (rv) {
		err_set(&err, r->retry ? -EAGAIN : -EACCES, "%s%s", r->error,
			r->advice);
		if (r->unconnected && !b->number && !b->failures &&
		    b->config.retries >= BEARER_RETRY_PROBE)
			fetch_on_absence(b, &err);
		else
			fetch_fail(b, &err);
	} else if (read_answer(b, &token, &life, &err)) {
		fetch_on_refusal(b, &err);
	} else if (b->request.more) {
		fetch_step(b, b->request.step + 1, token.at);
	} else {
		keep_token(b, token.at, life);
		fetch_end(b, NULL);
	}
	wipe_text(&token);
}

/* ---- for drivers ---- */

struct bearer *bearer_new(const struct bearer_config *c)
{
	struct bearer *b = mem_alloc(sizeof(*b));

	b->config = *c;
	list_init(&b->waiting);
	list_init(&b->due.link);
	b->req.on_field = on_field;
	b->req.on_body = on_body;
	b->req.done = on_answered;
	b->http = http_client_new(&(struct http_config){
		.loop = c->loop,
		.ca_file = c->ca_file,
		.proxies = c->proxies,
		.max_in_flight = 1,
		.connect_timeout_ms = CONNECT_TIMEOUT_MS,
		.stall_s = STALL_S,
	});
	return b;
}

void bearer_free(struct bearer *b)
{
	if (!b)
		return;
	if (b->state == BEARER_IN_FLIGHT) {
		b->state = BEARER_FREED;
		/* on_answered() calls bearer_free() again. */
		http_cancel(&b->req);
		return;
	}
	loop_timer_stop(&b->due);
	http_client_free(b->http);
	request_close(b);
	wipe_text(&b->authorization);
	free(b);
}

void bearer_send(struct bearer *b, struct bearer_use *u, struct http_call *c)
{
	const uint64_t now = loop_now_ms(b->config.loop);
	const uint64_t pause =
		b->pause_until_ms > now ? b->pause_until_ms - now : 0;
	const bool valid = now < b->expires_ms;

	u->resent = u->refused;
	u->refused = false;
	if (b->state == BEARER_IDLE && (!valid || now >= b->renew_ms)) {
		b->state = BEARER_DUE;
		loop_timer_start(b->config.loop, &b->due, pause, on_due);
	}
	if (valid) {
		send_with_token(b, u, c);
	} else {
		u->waiting = c;
		u->expiry = b->config.expiry;
		ufs_expiry_begin_wait(u->expiry);
		list_push_back(&b->waiting, &u->link);
	}
}

void bearer_refused(struct bearer *b, struct bearer_use *u, struct http_call *c)
{
	if (u->resent) {
		if (c->refusal.len)
			bearer_note_expiry(
				b, strcasestr(c->refusal.at, "expired") != NULL,
				&c->err);
		http_call_end(c, c->err.code);
		return;
	}
	if (u->number == b->number)
		b->expires_ms = 0;
	u->refused = true;
	http_call_resend(c);
}

void bearer_cancel_wait(struct bearer_use *u)
{
	if (!u->waiting)
		return;
	list_remove(&u->link);
	ufs_expiry_end_wait(u->expiry);
	u->waiting = NULL;
}
