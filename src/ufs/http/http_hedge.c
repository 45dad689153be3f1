/*
 * Implements http_hedge.h.
 *
 * The first request is the owner's own, with its callbacks diverted.  Its
 * headers are held back until its body begins, and a listing is held back
 * whole.  The hedge is a copy, whose response is recorded.  When both have
 * ended, the owner gets what it still lacks of the winner.
 *
 * If the owner already has bytes of the first response, the hedge can only
 * continue them.  It must have the same status, range and validators.  Unless
 * those identify the content, it must also begin with the same bytes.
 *
 * Failures: a request that fails leaves the race to the other one.  If both
 * fail, the owner gets the failure of the first.  A hedge also fails if its
 * response does not fit into the memory for buffers.
 */
#include "ufs/http/http_hedge.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/param.h>

#include "base/crc64nvme.h"
#include "base/mem.h"
#include "runtime/memory/buffer.h"
#include "ufs/ufs.h"

enum {
	TICK_MS = 250,
	HELD_MAX = 2 << 20,      /* bytes of a listing, or of headers */
	RECORDED_MAX = 32 << 20, /* A longer download is not hedged. */
};

struct http_hedge {
	struct http_race *race;
	struct http_req req;
	struct http_response response;
};

void http_hedger_init(struct http_hedger *h, struct http_client *client,
		      const struct http_config *c)
{
	*h = (struct http_hedger){ .loop = c->loop,
				   .client = client,
				   .throttling = c->throttling,
				   .stall_s = c->stall_s };
	list_init(&h->races);
	list_init(&h->tick.link);
}

/* ---- responses ---- */

static void response_close(struct http_response *x)
{
	text_close(&x->fields);
	text_close(&x->body);
	text_close(&x->location);
}

static void response_add_field(struct http_response *x, const char *name,
			       const char *value)
{
	text_addn(&x->fields, name, strlen(name) + 1);
	text_addn(&x->fields, value, strlen(value) + 1);
}

/* Returns "" if the response lacks the field. */
static const char *response_field(const struct http_response *x,
				  const char *wanted)
{
	const char *name, *value;

	for (size_t at = 0; at < x->fields.len;) {
		name = x->fields.at + at;
		value = name + strlen(name) + 1;
		at += strlen(name) + strlen(value) + 2;
		if (strcasecmp(name, wanted) == 0)
			return value;
	}
	return "";
}

/* The location belongs to a handle that the next request may take. */
static void response_end(struct http_response *x, struct http_req *req, int rv)
{
	x->ended = true;
	x->rv = rv;
	if (!req->location)
		return;
	text_clear(&x->location);
	text_add(&x->location, req->location);
	req->location = x->location.at;
}

static struct hedge_request race_describe(const struct http_race *r,
					  const struct http_response *x)
{
	const bool has_body =
		r->req.answer.length > 0 && strcmp(r->req.method, "HEAD") != 0;

	return (struct hedge_request){
		.kind = r->kind,
		.size = r->size    ? r->size
			: has_body ? (uint64_t)r->req.answer.length
				   : x->received,
		.received = x->received,
		.sent_ms = x->sent_ms,
	};
}

static bool race_is_success(const struct http_race *r,
			    const struct http_req *req, int rv)
{
	const int status = req->answer.status;

	return !rv &&
	       (status / 100 == 2 || (status == 404 && r->finds_missing) ||
		(req->location && !req->upload));
}

static bool race_needs_crc(const struct http_race *r)
{
	return !r->is_versioned && r->streamed.etag[0] != '"';
}

/* Gives the owner the headers and the body from `skip` on.  Returns false if it
 * refuses them. */
static bool race_deliver(struct http_race *r, struct http_response *x,
			 size_t skip)
{
	const char *name, *value;

	for (size_t at = 0; !r->streams && at < x->fields.len;) {
		name = x->fields.at + at;
		value = name + strlen(name) + 1;
		at += strlen(name) + strlen(value) + 2;
		r->owner.on_field(&r->req, name, value);
	}
	r->streams = true;
	return x->body.len == skip ||
	       r->owner.on_body(&r->req, x->body.at + skip, x->body.len - skip);
}

/* ---- the end ---- */

static int race_take_hedge(struct http_race *r)
{
	struct http_hedge *hedge = r->hedge;
	struct http_req *req = &r->req;

	text_clear(r->refusal);
	if (!r->streams)
		req->answer = hedge->req.answer;
	req->location = hedge->req.location;
	response_end(&r->first, req, 0);
	req->proxy = hedge->req.proxy;
	req->retry = req->explained = false;
	req->advice = "";
	return race_deliver(r, &hedge->response,
			    r->streams ? r->first.received : 0)
		       ? 0
		       : -EPROTO;
}

/* The owner's callbacks may cancel the race meanwhile. */
static void race_finish(struct http_race *r)
{
	struct http_hedger *h = r->hedger;
	struct http_hedge *hedge = r->hedge;
	struct hedge_request winner;
	int rv = r->first.rv;

	if (!r->first.ended || (hedge && !hedge->response.ended))
		return;
	if (r->cancelled)
		rv = -ECANCELED;
	else if (hedge && r->hedge_won)
		rv = race_take_hedge(r);
	else if (!r->streams && !race_deliver(r, &r->first, 0))
		rv = -EPROTO;
	winner = race_describe(r, hedge && r->hedge_won ? &hedge->response
							: &r->first);
	if (race_is_success(r, &r->req, rv))
		hedge_policy_note_success(&h->policy, &winner,
					  loop_now_ms(h->loop));
	if (hedge) {
		r->req.uploaded += hedge->req.uploaded;
		buffer_unreserve(hedge->response.body.len);
		response_close(&hedge->response);
		free(hedge);
	}
	text_close(&r->first.body);
	list_remove(&r->link);
	if (list_empty(&h->races))
		loop_timer_stop(&h->tick);
	r->hedger = NULL;
	r->hedge = NULL;
	r->req.started_ms = NULL;
	r->req.on_field = r->owner.on_field;
	r->req.on_body = r->owner.on_body;
	r->req.done = r->owner.done;
	r->req.done(&r->req, rv);
}

/* Cancels the requests that are still running. */
static void race_decide(struct http_race *r)
{
	r->is_decided = true;
	if (!r->first.ended)
		http_cancel(&r->req);
	if (r->hedge && !r->hedge->response.ended)
		http_cancel(&r->hedge->req);
}

void http_race_cancel(struct http_race *r)
{
	if (!r->hedger) {
		http_cancel(&r->req);
		return;
	}
	r->cancelled = true;
	race_decide(r);
}

void http_race_close(struct http_race *r)
{
	assert(!r->hedger);
	response_close(&r->first);
}

/* ---- the hedge ---- */

static void hedge_on_field(struct http_req *req, const char *name,
			   const char *value)
{
	struct http_hedge *hedge = container_of(req, struct http_hedge, req);

	if (hedge->response.fields.len <= HELD_MAX)
		response_add_field(&hedge->response, name, value);
}

static bool hedge_on_body(struct http_req *req, const void *data, size_t len)
{
	struct http_hedge *hedge = container_of(req, struct http_hedge, req);

	hedge->response.received += len;
	if (hedge->response.received > RECORDED_MAX || !buffer_reserve(len))
		return false;
	text_addn(&hedge->response.body, data, len);
	return true;
}

static bool hedge_continues_first(const struct http_hedge *hedge)
{
	const struct http_race *r = hedge->race;
	const struct http_answer *a = &r->streamed, *b = &hedge->req.answer;
	const struct text *body = &hedge->response.body;

	if (r->version_field &&
	    strcmp(response_field(&r->first, r->version_field),
		   response_field(&hedge->response, r->version_field)) != 0)
		return false;
	return a->status == b->status && a->length == b->length &&
	       a->range_from == b->range_from && a->range_to == b->range_to &&
	       a->range_size == b->range_size && a->mtime_s == b->mtime_s &&
	       strcmp(a->etag, b->etag) == 0 &&
	       body->len >= r->first.received &&
	       (!race_needs_crc(r) ||
		crc64nvme(0, body->at, r->first.received) == r->crc);
}

static void hedge_on_done(struct http_req *req, int rv)
{
	struct http_hedge *hedge = container_of(req, struct http_hedge, req);
	struct http_race *r = hedge->race;
	struct http_hedger *h = r->hedger;

	response_end(&hedge->response, req, rv);
	hedge_policy_end_hedge(&h->policy);
	if (!rv && http_status_is_throttling(req->answer.status))
		hedge_policy_note_refusal(&h->policy, loop_now_ms(h->loop));
	if (!r->is_decided && race_is_success(r, req, rv) &&
	    (!r->streams || hedge_continues_first(hedge))) {
		r->hedge_won = true;
		race_decide(r);
	} else {
		buffer_unreserve(hedge->response.body.len);
		text_close(&hedge->response.body);
	}
	race_finish(r);
}

static void hedge_send(struct http_race *r)
{
	struct http_hedge *hedge = mem_alloc(sizeof(*hedge));
	const struct http_req *first = &r->req;

	hedge->race = r;
	hedge->req = (struct http_req){
		.method = first->method,
		.url = first->url,
		.headers = first->headers,
		.body = first->body,
		.body_len = first->body_len,
		.upload = first->upload,
		.untimed = first->untimed,
		.lists = first->lists,
		.urgent = true, /* The first request has waited in line. */
		.background = first->background,
		.awaited = first->awaited,
		.began_us = first->began_us,
		.started_ms = &hedge->response.sent_ms,
		.expected_status = first->expected_status,
		.direct = first->direct,
		.all_fields = first->all_fields,
		.on_field = first->on_field ? hedge_on_field : NULL,
		.on_body = hedge_on_body,
		.done = hedge_on_done,
	};
	r->hedge = hedge;
	r->hedged = true;
	http_submit(r->hedger->client, &hedge->req);
}

/* ---- finding slow requests ---- */

static bool race_is_in_flight(const struct http_race *r)
{
	return r->first.sent_ms && !r->first.ended && !r->is_decided &&
	       !(r->req.paused && !r->req.upload);
}

/* A request that times out first is retried instead. */
static bool race_may_hedge(const struct http_race *r,
			   const struct hedge_request *q, uint64_t now_ms)
{
	const struct http_hedger *h = r->hedger;

	return !r->hedged && (!r->allowed || *r->allowed) &&
	       now_ms >= q->sent_ms + HEDGE_AFTER_MS &&
	       (r->req.upload || q->size <= RECORDED_MAX) &&
	       (q->received || hedge_policy_limit_ms(&h->policy, q) <
				       h->stall_s * UINT64_C(1000));
}

static void hedger_send_due(struct http_hedger *h, uint64_t now_ms)
{
	struct hedge_request q;
	unsigned lagging = 0;
	struct http_race *r;
	struct list *l;

	for (l = h->races.next; l != &h->races; l = l->next) {
		r = list_entry(l, struct http_race, link);
		q = race_describe(r, &r->first);
		lagging += race_is_in_flight(r) &&
			   hedge_policy_is_lagging(&h->policy, &q, now_ms);
	}
	for (l = h->races.next; l != &h->races; l = l->next) {
		r = list_entry(l, struct http_race, link);
		q = race_describe(r, &r->first);
		if (q.sent_ms && race_is_in_flight(r) &&
		    race_may_hedge(r, &q, now_ms) &&
		    hedge_policy_begin_hedge(&h->policy, &q, now_ms, lagging))
			hedge_send(r);
	}
}

/* Other loops may share the storage. */
static bool hedger_is_throttled(const struct http_hedger *h, uint64_t now_ms)
{
	return http_client_is_paced(h->client) ||
	       (h->throttling && ufs_throttling_ms(h->throttling, now_ms));
}

static void hedger_on_tick(struct timer *t);

static void hedger_start_tick(struct http_hedger *h)
{
	h->tick_ms = loop_now_ms(h->loop) + TICK_MS;
	loop_timer_start(h->loop, &h->tick, TICK_MS, hedger_on_tick);
}

/* After this thread has stood still, the responses may only be unread.  Tests
 * that count or hold requests set the variable. */
static void hedger_on_tick(struct timer *t)
{
	struct http_hedger *h = container_of(t, struct http_hedger, tick);
	const uint64_t now_ms = loop_now_ms(h->loop);

	if (now_ms <= h->tick_ms + TICK_MS && !hedger_is_throttled(h, now_ms) &&
	    !getenv("ACACHED_TEST_NO_HEDGE"))
		hedger_send_due(h, now_ms);
	hedger_start_tick(h);
}

/* ---- the first request ---- */

static void first_on_field(struct http_req *req, const char *name,
			   const char *value)
{
	struct http_race *r = container_of(req, struct http_race, req);

	/* After the body has begun, it is a trailer.  A code of an error cannot
	 * wait, because it tells whether the storage throttles. */
	if (r->streams ||
	    (req->answer.status >= 500 && strcasestr(name, "-error-code")))
		r->owner.on_field(req, name, value);
	else if (r->first.fields.len <= HELD_MAX)
		response_add_field(&r->first, name, value);
}

static bool first_on_body(struct http_req *req, const void *data, size_t len)
{
	struct http_race *r = container_of(req, struct http_race, req);
	struct http_response *x = &r->first;
	bool accepted;

	if (req->answer.status / 100 != 2)
		return r->owner.on_body(req, data, len);
	if (!x->received)
		r->streamed = req->answer;
	x->received += len;
	if (race_needs_crc(r))
		r->crc = crc64nvme(r->crc, data, len);
	if (r->holds_body && !r->streams && x->received <= HELD_MAX) {
		text_addn(&x->body, data, len);
		return true;
	}
	accepted = (r->streams || race_deliver(r, x, 0)) && !r->cancelled &&
		   r->owner.on_body(req, data, len);
	r->is_decided |= !accepted;
	return accepted;
}

static void first_on_done(struct http_req *req, int rv)
{
	struct http_race *r = container_of(req, struct http_race, req);
	struct http_hedger *h = r->hedger;

	response_end(&r->first, req, rv);
	if (!rv && !req->suspect && req->is_throttled && req->is_throttled(req))
		hedge_policy_note_refusal(&h->policy, loop_now_ms(h->loop));
	/* A hedge that still waits in line is no better than a retry. */
	if (!r->hedge_won && (r->is_decided || race_is_success(r, req, rv) ||
			      !r->hedge || !r->hedge->response.sent_ms))
		race_decide(r);
	race_finish(r);
}

void http_race_start(struct http_hedger *h, struct http_race *r)
{
	struct http_req *req = &r->req;

	assert(!r->hedger && !req->on_head);
	assert(!req->upload ||
	       (!req->upload->fill && !req->upload->may_publish));
	r->hedger = h;
	r->hedged = r->streams = r->is_decided = false;
	r->hedge_won = r->cancelled = r->first.ended = false;
	r->first.received = r->crc = 0;
	r->first.sent_ms = 0;
	text_clear(&r->first.fields);
	r->owner.on_field = req->on_field;
	r->owner.on_body = req->on_body;
	r->owner.done = req->done;
	req->started_ms = &r->first.sent_ms;
	req->on_field = req->on_field ? first_on_field : NULL;
	req->on_body = first_on_body;
	req->done = first_on_done;
	if (list_empty(&h->races))
		hedger_start_tick(h);
	list_push_back(&h->races, &r->link);
	http_submit(h->client, req);
}
