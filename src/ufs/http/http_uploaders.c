/*
 * Hands long uploads to HTTP clients on other loops.
 *
 * The other loop sends a copy of the request from the caller's memory, and
 * records the response.  The caller's loop then passes that to the request's
 * callbacks.  All clients share one limit on requests (http_slots.h).
 *
 * Failures: they are those of the copy.  A cancellation follows the request to
 * its loop, and done() waits until both have returned.
 */
#include "ufs/http/http_uploaders.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/map.h"
#include "base/mem.h"
#include "codec/text.h"
#include "runtime/loop/loop_pool.h"
#include "ufs/http/http_proxy.h"

enum {
	LONG_UPLOAD_BYTES = 1 << 20,
	RESPONSE_MAX = 16 << 20, /* bytes of its fields, and of its body */
};

struct uploader {
	struct loop *loop;
	struct http_client *client; /* belongs to `loop`; or NULL */
	struct task close;
};

struct http_uploaders {
	struct http_config config; /* constant, so any loop may read it */
	char *ca_file;
	struct map by_loop;
};

struct http_handover {
	struct http_uploaders *all;
	struct uploader *on;
	struct task work, cancel;

	/* These belong to the caller's loop. */
	struct http_req *req;
	unsigned tasks_away; /* of `work` and `cancel` */

	/* These belong to the other loop until both tasks have returned. */
	struct http_req copy;
	struct text fields; /* names and values, each with its NUL */
	struct text body;
	char *location;
	bool finished;
	int result;
};

static void handover_on_work_returned(struct task *t);
static void handover_on_cancel_returned(struct task *t);

/* ---- on the other loop ---- */

static void handover_on_field(struct http_req *r, const char *name,
			      const char *value)
{
	struct http_handover *h = container_of(r, struct http_handover, copy);

	if (h->fields.len > RESPONSE_MAX)
		return;
	text_addn(&h->fields, name, strlen(name) + 1);
	text_addn(&h->fields, value, strlen(value) + 1);
}

static bool handover_on_body(struct http_req *r, const void *data, size_t len)
{
	struct http_handover *h = container_of(r, struct http_handover, copy);

	text_addn(&h->body, data, len);
	return h->body.len <= RESPONSE_MAX;
}

static void handover_on_done(struct http_req *r, int rv)
{
	struct http_handover *h = container_of(r, struct http_handover, copy);

	h->location = r->location ? mem_str(r->location) : NULL;
	h->finished = true;
	h->result = rv;
	loop_post(h->all->config.loop, &h->work, handover_on_work_returned);
}

static void handover_on_work(struct task *t)
{
	struct http_handover *h = container_of(t, struct http_handover, work);
	struct http_config config = h->all->config;

	config.loop = h->on->loop;
	config.loops = NULL;
	config.proxies = NULL;
	if (!h->on->client)
		h->on->client = http_client_new(&config);
	http_submit(h->on->client, &h->copy);
}

static void handover_on_cancel(struct task *t)
{
	struct http_handover *h = container_of(t, struct http_handover, cancel);

	if (!h->finished)
		http_cancel(&h->copy);
	loop_post(h->all->config.loop, t, handover_on_cancel_returned);
}

static void uploader_on_close(struct task *t)
{
	struct uploader *on = container_of(t, struct uploader, close);

	http_client_free(on->client);
	free(on);
}

/* ---- on the caller's loop ---- */

static struct uploader *uploader_get(struct http_uploaders *all,
				     struct loop *loop)
{
	struct uploader *on = map_get(&all->by_loop, (uintptr_t)loop);

	if (!on) {
		on = mem_alloc(sizeof(*on));
		on->loop = loop;
		map_put(&all->by_loop, (uintptr_t)loop, on);
	}
	return on;
}

bool http_uploaders_take(struct http_uploaders *all, struct http_req *r)
{
	struct http_handover *h;
	struct loop *loop;

	/* A proxy's password and fill() belong to this loop. */
	if (!r->upload || r->upload->len < LONG_UPLOAD_BYTES ||
	    r->upload->fill || r->proxy)
		return false;
	loop = loop_pool_begin_job(all->config.loops, true);
	if (!loop)
		return false;
	h = mem_alloc(sizeof(*h));
	h->all = all;
	h->on = uploader_get(all, loop);
	h->req = r;
	h->tasks_away = 1;
	h->copy = *r;
	h->copy.on_field = r->on_field ? handover_on_field : NULL;
	h->copy.on_body = handover_on_body;
	h->copy.is_throttled = NULL;
	h->copy.done = handover_on_done;
	r->handover = h;
	loop_post(loop, &h->work, handover_on_work);
	return true;
}

void http_uploaders_cancel(struct http_req *r)
{
	struct http_handover *h = r->handover;

	if (!h->tasks_away) /* inside handover_replay() */
		return;
	h->tasks_away++;
	loop_post(h->on->loop, &h->cancel, handover_on_cancel);
}

/* Gives the response to the request, and returns the result for done(). */
static int handover_replay(const struct http_handover *h)
{
	struct http_req *r = h->req;
	const char *name, *value;
	bool refused;

	r->answer = h->copy.answer;
	r->location = h->location;
	memcpy(r->error, h->copy.error, sizeof(r->error));
	r->uploaded = h->copy.uploaded;
	r->retry = h->copy.retry;
	r->slot.paced = h->copy.slot.paced;
	r->sent_ms = h->copy.sent_ms;
	r->explained = h->copy.explained;
	r->advice = h->copy.unreached
			    ? http_proxies_advice(h->all->config.proxies)
			    : "";
	for (size_t at = 0; at < h->fields.len;) {
		name = h->fields.at + at;
		value = name + strlen(name) + 1;
		at += strlen(name) + strlen(value) + 2;
		r->on_field(r, name, value);
	}
	refused = h->body.len && !r->cancelled &&
		  !r->on_body(r, h->body.at, h->body.len);
	if (!refused && !r->cancelled)
		return h->result;
	snprintf(r->error, sizeof(r->error), "the response was not accepted");
	r->retry = false;
	r->upload->unsure |= h->copy.delivered;
	return r->cancelled ? -ECANCELED : -EPROTO;
}

static void handover_task_returned(struct http_handover *h)
{
	int rv;

	if (--h->tasks_away)
		return;
	loop_pool_end_job(h->all->config.loops, h->on->loop);
	rv = handover_replay(h);
	h->req->handover = NULL;
	h->req->done(h->req, rv); /* It may free the client. */
	text_close(&h->fields);
	text_close(&h->body);
	free(h->location);
	free(h);
}

static void handover_on_work_returned(struct task *t)
{
	handover_task_returned(container_of(t, struct http_handover, work));
}

static void handover_on_cancel_returned(struct task *t)
{
	handover_task_returned(container_of(t, struct http_handover, cancel));
}

struct http_uploaders *http_uploaders_new(const struct http_config *c)
{
	struct http_uploaders *all = mem_alloc(sizeof(*all));

	assert(c->slots && *c->slots);
	all->config = *c;
	all->config.name = NULL; /* Only new slots need it. */
	if (c->ca_file)
		all->config.ca_file = all->ca_file = mem_str(c->ca_file);
	return all;
}

void http_uploaders_free(struct http_uploaders *all)
{
	const struct map_slot *slot;
	struct uploader *on;
	size_t at = 0;

	while ((slot = map_next(&all->by_loop, &at))) {
		on = slot->value;
		loop_post(on->loop, &on->close, uploader_on_close);
	}
	map_close(&all->by_loop);
	free(all->ca_file);
	free(all);
}
