/*
 * A request waits until there is a slot for it (http_slots.h), gets a
 * handle and is curl's, in `active`; curl calls its on_field() and on_body()
 * as its answer comes, and when it has ended http_finish() calls done().
 *
 * What ends it early: its owner (http_cancel()), or silence, which a timer
 * looks for every TICK_MS.  Either goes through `ended`, since curl's calls may
 * not be made from inside of curl: http_work() does all that after each call
 * into it.
 */
#include "ufs/http/http_client.h"

#include <assert.h>
#include <curl/curl.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/mem.h"
#include "codec/url.h"
#include "runtime/report/metrics.h"
#include "ufs/http/http_handle.h"
#include "ufs/http/http_proxy.h"
#include "ufs/http/http_slots.h"
#include "ufs/http/http_sockets.h"
#include "ufs/http/http_uploaders.h"

enum {
	TICK_MS = 250,
	PROXY_CONNECT_MS = 10000, /* the proxy resolves and connects, too */
	NAME_MS = 30000,          /* for the resolver */
	DEAD_ADDRESS_MS = 30000,  /* how long is remembered that there is one */
	/* A copy may be silent for so long, plus its time at this speed. */
	COPY_MS = 2000,
	COPY_BYTES_PER_MS = 8 << 10,
};

struct http_client {
	struct loop *loop;
	struct http_sockets sockets;
	struct http_slots_user slots;
	struct http_trust *trust;
	struct http_proxies *proxies;
	struct http_uploaders *uploaders; /* or NULL */
	struct billing *billing;          /* or NULL */
	bool is_billed;
	unsigned connect_timeout_ms, stall_s;
	/* Until then the time for a name is not added to that for connecting:
	 * curl gives half of both to the first address, which is dead. */
	uint64_t dead_address_ms;
	/* It runs while a request is active, or connections are scarce. */
	struct timer tick;
	uint64_t tick_ms;     /* when it is due */
	unsigned kept;        /* connections that the backlog has counted */
	uint64_t answered_ms; /* that of the backlog, at the last tick */

	struct list active; /* of requests that curl has */
	struct list ended;  /* of requests that were cancelled or are silent */
	struct list idle;   /* of handles */
	struct task work;   /* to end those that were cancelled */
	bool work_posted;
	unsigned busy; /* depth of calls into curl or of done() */
	bool closing;
};

static void on_tick(struct timer *t);

static void start_tick(struct http_client *c)
{
	if (!list_empty(&c->tick.link))
		return;
	c->tick_ms = loop_now_ms(c->loop) + TICK_MS;
	loop_timer_start(c->loop, &c->tick, TICK_MS, on_tick);
}

/* ---- servers with a limit on connections (backlog.h) ---- */

/* Its socket looks idle, and curl does not tell which one it is.  A paused
 * upload still waits for a response on its socket. */
static bool http_has_paused_download(const struct http_client *c)
{
	const struct http_req *r;

	for (struct list *l = c->active.next; l != &c->active; l = l->next) {
		r = list_entry(l, struct http_req, link);
		if (r->paused && r->answer.status)
			return true;
	}
	return false;
}

/* Closes the idle connections whose places are needed.  `ended` is NULL, or the
 * handle of a request that has just ended. */
static void http_yield_connections(struct http_client *c,
				   const struct http_handle *ended)
{
	struct backlog *b = http_slots_lock_backlog(&c->slots);
	const uint64_t now_ms = loop_now_ms(c->loop);
	uint64_t since_ms;

	if (ended)
		backlog_note_end(b, ended->backlog.state, ended->silence_ms,
				 now_ms);
	if (backlog_wants_idle(b, now_ms) && !http_has_paused_download(c)) {
		while (http_sockets_oldest_idle(&c->sockets, &since_ms) &&
		       backlog_take_idle(b, since_ms, now_ms))
			http_sockets_end_idle(&c->sockets);
		if (c->sockets.kept)
			start_tick(c);
	}
	b->kept += c->sockets.kept - c->kept;
	c->kept = c->sockets.kept;
	http_slots_unlock_backlog(&c->slots);
}

static bool is_unanswered(const struct http_req *r)
{
	return r->handle->phase != HTTP_RESOLVING && !r->answer.status &&
	       !r->paused;
}

/* A server that has finished a TLS handshake has accepted the connection. */
static bool may_be_in_backlog(const struct http_req *r)
{
	return r->handle->backlog.state != BACKLOG_KEPT && is_unanswered(r) &&
	       !(r->handle->phase == HTTP_CONNECTED && url_is_https(r->url));
}

/* Returns when the request's silence begins to count, which may be later. */
static uint64_t silent_since_ms(const struct http_req *r)
{
	if (r->handle->phase != HTTP_CONNECTED || !r->upload ||
	    !r->upload->copies)
		return r->moved_ms;
	return r->moved_ms + COPY_MS + r->upload->copies / COPY_BYTES_PER_MS;
}

/* Whether half of this client's kept connections are silent since `ms`. */
static bool http_is_server_slow(const struct http_client *c, uint64_t ms)
{
	const struct http_req *r;
	unsigned silent = 0;

	for (struct list *l = c->active.next; l != &c->active; l = l->next) {
		r = list_entry(l, struct http_req, link);
		silent += r->handle->backlog.state == BACKLOG_KEPT &&
			  is_unanswered(r) && silent_since_ms(r) < ms;
	}
	return silent && 2 * silent >= c->sockets.kept;
}

static void http_find_waiting(struct http_client *c, uint64_t now_ms)
{
	struct backlog *b = http_slots_lock_backlog(&c->slots);
	const bool slow =
		http_is_server_slow(c, excess(now_ms, backlog_patience_ms(b)));
	struct http_req *r;
	bool found = false;

	for (struct list *l = c->active.next; l != &c->active; l = l->next) {
		r = list_entry(l, struct http_req, link);
		if (!slow && may_be_in_backlog(r))
			found |= backlog_note_silent(b, &r->handle->backlog,
						     silent_since_ms(r),
						     c->answered_ms, now_ms);
	}
	c->answered_ms = b->answered_ms;
	http_slots_unlock_backlog(&c->slots);
	if (found)
		http_slots_alert(&c->slots);
}

/* ---- requests ---- */

/* Whether the request connects to an address of version 4 or 6. */
static bool is_address(const struct http_req *r)
{
	const char *url = r->proxy ? r->proxy->url : r->url;
	const char *host = strstr(url, "://");

	host = host ? host + 3 : url;
	host += strspn(host, "0123456789.");
	return host[0] == '[' || host[0] == ':' || host[0] == '/';
}

static unsigned connect_limit_ms(const struct http_client *c,
				 const struct http_req *r)
{
	return r->proxy ? PROXY_CONNECT_MS : c->connect_timeout_ms;
}

/* Gives a request to curl. */
static void http_start(struct http_client *c, struct http_req *r)
{
	struct list *idle = list_pop_front(&c->idle);
	struct http_handle *h =
		idle ? list_entry(idle, struct http_handle, link)
		     : http_handle_new(c->loop, &c->sockets, c->trust,
				       c->proxies);
	unsigned connect_ms = connect_limit_ms(c, r);

	r->moved_ms = r->sent_ms = loop_now_ms(c->loop);
	if (r->started_ms)
		*r->started_ms = r->sent_ms;
	if (!is_address(r) && r->sent_ms >= c->dead_address_ms)
		connect_ms += NAME_MS;
	h->is_billed = c->is_billed;
	h->billing = c->billing;
	http_handle_set(h, r, connect_ms);
	r->handle = h;
	start_tick(c);
	list_push_back(&c->active, &r->link);
	http_must(curl_multi_add_handle(c->sockets.multi, h->easy));
}

/* Starts what there are slots for. */
static void http_start_queued(struct http_client *c)
{
	struct http_req *r;

	while ((r = http_slots_next(&c->slots)))
		http_start(c, r);
}

static enum pace_outcome outcome_for_pace(const struct http_req *r, int rv,
					  bool throttled)
{
	const int status = r->answer.status;

	if (rv)
		return r->retry ? PACE_FAILED : PACE_OTHER;
	if (throttled && !r->suspect)
		return PACE_REFUSED;
	if (throttled || http_status_is_transient(status))
		return PACE_FAILED;
	/* Google accepts a chunk of an upload with 308. */
	if (status / 100 == 2 || status == 404 || (status == 308 && r->upload))
		return PACE_SERVED;
	return PACE_OTHER;
}

static void note_latency(uint64_t ms)
{
	const uint64_t us = most(ms * 1000, 1);

	if (!metric_value(METRIC_ufs_least_us) ||
	    us < metric_value(METRIC_ufs_least_us))
		metric_set(METRIC_ufs_least_us, us);
}

/* Another may have its slot; and what it says of how many there may be. */
static void release_slot(struct http_client *c, struct http_req *r, int rv)
{
	const int status = r->answer.status;
	const bool throttled =
		!rv && (r->is_throttled ? r->is_throttled(r)
					: http_status_is_throttling(status));
	struct http_outcome o = {
		.what = HTTP_INCONCLUSIVE,
		.answered = status != 0,
		.sent_ms = r->sent_ms,
		.for_pace = outcome_for_pace(r, rv, throttled),
		.suspect = r->suspect,
	};

	if (throttled && r->isolated)
		o.what = r->suspect ? HTTP_INCONCLUSIVE : HTTP_REFUSED;
	else if (throttled)
		o.what = HTTP_THROTTLED;
	else if (rv ? r->retry : status >= 500)
		o.what = HTTP_REFUSED;
	else if (!rv && r->upload)
		o.what = HTTP_WRITTEN;
	else if (!rv && !r->untimed)
		o.what = HTTP_ANSWERED;
	if (o.what == HTTP_ANSWERED)
		o.wait_us = http_handle_wait_us(r->handle);
	if (c->is_billed && o.for_pace == PACE_SERVED)
		note_latency(excess(loop_now_ms(c->loop), r->sent_ms));
	http_slots_release(&c->slots, r, &o);
}

/* How long the request may make no progress in its current phase. */
static uint64_t silence_limit_ms(const struct http_client *c,
				 const struct http_req *r)
{
	const uint64_t copies = r->upload ? r->upload->copies : 0;
	const uint64_t ms = c->stall_s * UINT64_C(1000) * (1 + (copies >> 25));

	if (r->handle->phase == HTTP_RESOLVING)
		return NAME_MS + c->connect_timeout_ms;
	if (r->handle->phase == HTTP_CONNECTING && connect_limit_ms(c, r) < ms)
		return connect_limit_ms(c, r);
	return ms;
}

static void describe_silence(struct http_handle *h, uint64_t ms)
{
	if (h->phase == HTTP_CONNECTED)
		snprintf(h->error, sizeof(h->error),
			 "no data received for %u seconds",
			 (unsigned)(ms / 1000));
	else
		snprintf(h->error, sizeof(h->error), "%s timed out after %u ms",
			 h->phase == HTTP_RESOLVING ? "name lookup"
						    : "connection",
			 (unsigned)ms);
}

/* Adds the server, the proxy and a fix to r->error.  `status` is that of the
 * proxy's refusal, or 0. */
static void explain_proxy(struct http_req *r, int status)
{
	const char *host = url_host(r->url);
	const struct http_proxy *x = r->proxy;
	struct text t = { 0 };

	text_addf(&t, "could not connect to %.*s",
		  (int)(url_path(r->url) - host), host);
	if (!status)
		text_addf(&t, " through the proxy %s: %s; check %s", x->url,
			  r->error, x->url_source);
	else if (status == 407 || status == 401)
		text_addf(&t,
			  ": the proxy %s requires valid credentials (%d); "
			  "check %s",
			  x->url, status, x->password_source);
	else
		text_addf(&t,
			  ": the proxy %s answered with its own status %d; "
			  "check that it allows and can reach this host and "
			  "port, or change %s",
			  x->url, status, x->url_source);
	snprintf(r->error, sizeof(r->error), "%s", t.at);
	text_close(&t);
	r->explained = true;
}

static bool has_bad_proxy(const struct http_req *r)
{
	return r->proxy && r->proxy->problem;
}

static int explain_bad_proxy(struct http_req *r)
{
	const char *host = url_host(r->url);

	snprintf(r->error, sizeof(r->error),
		 "could not connect to %.*s: %s; change it, or add this server "
		 "to no_proxy",
		 (int)(url_path(r->url) - host), host, r->proxy->problem);
	r->explained = true;
	return -ECONNREFUSED;
}

/* The result of a request that curl has ended; sets r->retry and r->error. */
static int to_result(const struct http_client *c, struct http_req *r,
		     CURLcode code)
{
	struct http_handle *h = r->handle;
	const int refusal = http_handle_proxy_refusal(h);
	int rv;

	if (refusal) {
		http_answer_clear(&r->answer); /* It is not the server's. */
		r->retry = refusal != 401 && refusal != 403 && refusal != 407;
		explain_proxy(r, refusal);
		return -ECONNREFUSED;
	}
	if (r->stalled && code == CURLE_OK) {
		code = CURLE_OPERATION_TIMEDOUT;
		describe_silence(h, silence_limit_ms(c, r));
	}
	if (code == CURLE_OK && !r->head_ended)
		code = CURLE_PARTIAL_FILE; /* curl takes half a head for one */
	if (code == CURLE_OK)
		return 0;
	snprintf(r->error, sizeof(r->error), "%s",
		 h->error[0] ? h->error : curl_easy_strerror(code));
	rv = http_handle_code(h, code, &r->retry);
	if (code == CURLE_SSL_CACERT_BADFILE) {
		snprintf(r->error, sizeof(r->error),
			 "cannot load trusted SSL certificates from %s; "
			 "install or repair this PEM file",
			 http_trust_name(c->trust));
		r->explained = true;
	} else if (rv != -EPROTO && h->phase != HTTP_CONNECTED) {
		r->unconnected = true;
		r->unreached = !r->proxy && !r->direct;
		if (r->proxy)
			explain_proxy(r, 0);
		else if (r->unreached)
			r->advice = http_proxies_advice(c->proxies);
	}
	return rv;
}

/* Whether a request that got this answer may have been carried out, or may be
 * yet. */
static bool leaves_open(int status)
{
	return status >= 500 && status != 501 && status != 503;
}

/* Whether a status of 4xx only answers the request's question: a name is
 * missing or taken, a version has changed, or a range is past the end. */
static bool http_status_is_expected(const struct http_req *r)
{
	const int status = r->answer.status;
	const bool stores =
		strcmp(r->method, "PUT") == 0 || strcmp(r->method, "POST") == 0;

	return status == (stores ? 409 : 404) || status == 412 ||
	       status == 416 || status == r->expected_status;
}

/* If the owner has ended the request, only its status can make it a failure. */
static void http_count_result(const struct http_req *r, int rv)
{
	const bool is_abandoned = rv == -ECANCELED || rv == -EPROTO;
	const int status = !rv || is_abandoned ? r->answer.status : 0;

	if (rv == -ECANCELED && !status)
		return;
	metric_add(status == 0    ? METRIC_ufs_error
		   : status < 400 ? METRIC_ufs_ok
		   : status < 500 ? METRIC_ufs_4xx
				  : METRIC_ufs_5xx,
		   1);
	metric_add(METRIC_ufs_failed,
		   !status || (status >= 400 && !http_status_is_expected(r)));
}

/* Ends a request that curl has or that waits. */
static void http_finish(struct http_req *r, CURLcode code)
{
	struct http_client *c = r->client;
	struct http_handle *h = r->handle;
	int rv;

	r->retry = r->explained = r->unreached = r->unconnected = false;
	r->advice = "";
	r->error[0] = '\0';
	r->location = NULL;
	if (has_bad_proxy(r))
		rv = explain_bad_proxy(r);
	else
		rv = h ? to_result(c, r, code) : 0;
	if (r->cancelled) {
		rv = -ECANCELED;
		r->retry = false;
	}
	if (r->delivered && (rv || leaves_open(r->answer.status)))
		r->upload->unsure = true;
	if (r->upload && r->upload->in_flight)
		*r->upload->in_flight -= r->uploaded;
	if (c->is_billed)
		http_count_result(r, rv);
	list_remove(&r->link);
	if (h) {
		release_slot(c, r, rv);
		if (h->backlog.state != BACKLOG_KEPT && r->answer.status)
			http_sockets_keep(&c->sockets, h->easy);
		http_must(curl_multi_remove_handle(c->sockets.multi, h->easy));
		http_yield_connections(c, h);
		if (!rv && r->answer.status / 100 == 3)
			r->location = http_handle_location(h);
		http_handle_clear(h);
		list_push_front(&c->idle, &h->link);
	}
	r->handle = NULL;
	r->done(r, rv);
}

static void http_destroy(struct http_client *c)
{
	struct list *link;

	assert(list_empty(&c->ended));
	while ((link = list_pop_front(&c->idle)))
		http_handle_free(list_entry(link, struct http_handle, link));
	http_sockets_close(&c->sockets);
	loop_timer_stop(&c->tick);
	curl_global_cleanup();
	http_slots_lock_backlog(&c->slots)->kept -= c->kept;
	http_slots_unlock_backlog(&c->slots);
	http_slots_leave(&c->slots);
	http_proxies_unref(c->proxies);
	free(c);
}

/* After every call into curl: what has ended, what was cancelled, what can
 * start now. */
static void http_work(struct http_client *c)
{
	struct list *link;
	CURLMsg *m;
	int left;

	while ((m = curl_multi_info_read(c->sockets.multi, &left)))
		if (m->msg == CURLMSG_DONE)
			http_finish(http_handle_req(m->easy_handle),
				    m->data.result);
	while ((link = list_pop_front(&c->ended)))
		http_finish(list_entry(link, struct http_req, link), CURLE_OK);
	http_start_queued(c);
}

/* Whether a function or a task of the client is running or still to run. */
static bool is_in_use(struct http_client *c)
{
	return c->busy || c->work_posted || http_slots_is_waking(&c->slots);
}

static void http_leave(struct http_client *c)
{
	http_work(c);
	c->busy--;
	if (c->closing && !is_in_use(c))
		http_destroy(c);
}

static void on_wake(struct http_sockets *s, int fd, int what)
{
	struct http_client *c = container_of(s, struct http_client, sockets);

	c->busy++;
	http_sockets_act(s, fd, what);
	http_leave(c);
}

static void on_slot_ready(struct http_slots_user *u)
{
	struct http_client *c = container_of(u, struct http_client, slots);

	http_yield_connections(c, NULL);
	c->busy++;
	http_leave(c);
}

/* Whether a request has been silent for too long. */
static bool is_stalled(const struct http_client *c, const struct http_req *r,
		       uint64_t now)
{
	if (r->answer.status && r->paused)
		return false;
	return now - r->moved_ms >= silence_limit_ms(c, r);
}

static void http_note_silence(struct http_client *c, uint64_t now_ms)
{
	struct outage *outage = http_slots_lock_outage(&c->slots);

	FOR_EACH (struct http_req, r, &c->active, link)
		if (r->answer.status || r->uploaded)
			outage_note_data(outage, r->moved_ms);
	FOR_EACH (struct http_req, r, &c->active, link)
		if (!r->paused)
			outage_note_silence(outage, http_is_awaited_read(r),
					    silent_since_ms(r), now_ms);
	http_slots_unlock_outage(&c->slots);
}

/* Ends what has been silent for too long.  That it was not looked at, because
 * this thread did not run, is no silence. */
static void on_tick(struct timer *t)
{
	struct http_client *c = container_of(t, struct http_client, tick);
	uint64_t now = loop_now_ms(c->loop), late;
	struct list *link, *next;
	struct http_req *r;

	late = now > c->tick_ms ? now - c->tick_ms : 0;
	for (link = c->active.next; link != &c->active; link = next) {
		next = link->next;
		r = list_entry(link, struct http_req, link);
		if (late > TICK_MS)
			r->moved_ms += late;
		if (r->moved_ms > now) /* something came since */
			r->moved_ms = now;
		if (!is_stalled(c, r, now))
			continue;
		if (r->handle->phase == HTTP_CONNECTING)
			c->dead_address_ms = now + DEAD_ADDRESS_MS;
		r->stalled = true;
		list_remove(link);
		list_push_back(&c->ended, link);
	}
	if (c->is_billed)
		http_note_silence(c, now);
	http_find_waiting(c, now);
	http_yield_connections(c, NULL);
	c->busy++;
	if (!list_empty(&c->active))
		start_tick(c);
	http_leave(c);
}

struct http_client *http_client_new(const struct http_config *config)
{
	struct http_client *c = mem_alloc(sizeof(*c));

	if (curl_global_init(CURL_GLOBAL_DEFAULT))
		abort();
	c->loop = config->loop;
	c->connect_timeout_ms = config->connect_timeout_ms;
	c->stall_s = config->stall_s;
	c->is_billed = config->is_billed;
	c->billing = config->billing;
	c->trust = http_trust_get(config->ca_file);
	c->proxies = http_proxies_ref(config->proxies);
	list_init(&c->active);
	list_init(&c->tick.link);
	list_init(&c->ended);
	list_init(&c->idle);
	http_slots_join(&c->slots, config, on_slot_ready);
	if (config->loops && config->slots)
		c->uploaders = http_uploaders_new(config);
	/* Fewer connections than there are requests would close what is about
	 * to be used again. */
	http_sockets_init(&c->sockets, c->loop, config->max_in_flight, on_wake);
	return c;
}

void http_client_free(struct http_client *c)
{
	http_slots_stop_alerts(&c->slots);
	if (c->uploaders)
		http_uploaders_free(c->uploaders);
	if (is_in_use(c))
		c->closing = true; /* http_leave() does it */
	else
		http_destroy(c);
}

uint64_t http_client_served(struct http_client *c)
{
	return http_slots_served(&c->slots);
}

void http_client_note_hold(struct http_client *c)
{
	http_slots_note_hold(&c->slots);
}

void http_client_note_failure(struct http_client *c, const struct http_req *r,
			      uint64_t queued_ms, unsigned delay_ms)
{
	/* The part of a body that has arrived was not in vain. */
	const uint64_t since_ms =
		r->answer.status / 100 == 2 ? r->moved_ms : r->sent_ms;

	if (!c->is_billed)
		return;
	outage_note_failure(http_slots_lock_outage(&c->slots),
			    http_is_awaited_read(r), most(since_ms, queued_ms),
			    loop_now_ms(c->loop) + delay_ms);
	http_slots_unlock_outage(&c->slots);
}

bool http_client_is_paced(struct http_client *c)
{
	return http_slots_are_paced(&c->slots);
}

static void run_work(struct task *t)
{
	struct http_client *c = container_of(t, struct http_client, work);

	c->work_posted = false;
	c->busy++;
	http_leave(c);
}

/* The request is in no list. */
static void end_later(struct http_client *c, struct http_req *r)
{
	list_push_back(&c->ended, &r->link);
	if (!c->work_posted) {
		c->work_posted = true;
		loop_post(c->loop, &c->work, run_work);
	}
}

void http_submit(struct http_client *c, struct http_req *r)
{
	r->client = c;
	r->proxy = r->direct ? NULL
			     : http_proxies_choose(c->proxies, r->url,
						   loop_now_ms(c->loop));
	r->paused = r->delivered = false;
	r->uploaded = 0;
	r->handle = NULL;
	r->handover = NULL;
	r->cancelled = r->head_ended = r->stalled = false;
	http_answer_clear(&r->answer);
	if (has_bad_proxy(r)) {
		end_later(c, r);
		return;
	}
	if (c->uploaders && http_uploaders_take(c->uploaders, r))
		return;
	http_slots_queue(&c->slots, r, !is_address(r));
	if (!c->busy) /* else we may be inside of curl; http_leave() does it */
		http_start_queued(c);
}

void http_pause(struct http_req *r)
{
	r->paused = true;
}

void http_resume(struct http_req *r)
{
	if (!r->paused || !r->handle)
		return;
	r->paused = false;
	r->moved_ms = loop_now_ms(r->client->loop);
	curl_easy_pause(r->handle->easy, CURLPAUSE_CONT);
}

void http_cancel(struct http_req *r)
{
	struct http_client *c = r->client;

	if (r->cancelled)
		return;
	r->cancelled = true;
	if (r->handover) {
		http_uploaders_cancel(r);
		return;
	}
	if (r->handle || has_bad_proxy(r))
		list_remove(&r->link);
	else
		http_slots_withdraw(&c->slots, r);
	end_later(c, r);
}
