/*
 * A visit is held by its exchange until that is over, by the answer that it
 * owes, by a piece of the answer that is being filled, and by each call that is
 * under way for it.  When the last lets go it is accounted for and freed, in a
 * task of its own.
 */
#include "api/visit/visit.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "api/visit/account.h"
#include "codec/text.h"

struct owned {
	struct owned *next;
	void (*drop)(void *memory);
	void *memory;
};

/* ---- its life ---- */

static void visit_free(struct visit *v)
{
	struct owned *o;

	visit_account(v);
	if (v->kind->close)
		v->kind->close(v);
	while ((o = v->owned)) {
		v->owned = o->next;
		o->drop(o->memory);
		free(o);
	}
	http_head_close(&v->head);
	v->api->visits--;
	free(v);
}

static void on_end(struct task *t)
{
	visit_free(container_of(t, struct visit, end));
}

void visit_hold(struct visit *v)
{
	v->holds++;
}

void visit_release(struct visit *v)
{
	assert(v->holds > 0);
	if (--v->holds == 0)
		loop_post(v->api->loop, &v->end, on_end);
}

void visit_defer(struct visit *v, void (*drop)(void *memory), void *memory)
{
	struct owned *o = mem_alloc(sizeof(*o));

	*o = (struct owned){ v->owned, drop, memory };
	v->owned = o;
}

void *visit_own(struct visit *v, void *memory)
{
	visit_defer(v, free, memory);
	return memory;
}

static void end_sink(struct visit *v, int code)
{
	struct visit_sink *sink = v->sink;

	v->sink = NULL;
	if (sink && code)
		err_set(&v->err, code, "the client has gone");
	if (sink)
		sink->ended(sink, code);
}

static void end_source(struct visit *v)
{
	struct visit_source *source = v->source;

	v->source = NULL;
	if (source)
		source->ended(source);
}

static size_t on_take(void *owner, struct http_exchange *ex ATTR_UNUSED,
		      const char *data, size_t len)
{
	struct visit *v = owner;

	if (len == 0) {
		end_sink(v, 0);
		return 0;
	}
	len = v->sink->take(v->sink, data, len);
	v->bytes_in += len;
	return len;
}

static void on_fill(void *owner, struct http_exchange *ex ATTR_UNUSED,
		    char *room, size_t len)
{
	struct visit *v = owner;

	v->filling = true;
	visit_hold(v);
	v->source->fill(v->source, room, len);
}

static void on_over(void *owner, struct http_exchange *ex ATTR_UNUSED,
		    bool complete)
{
	struct visit *v = owner;

	v->over = true;
	v->complete = complete;
	end_sink(v, -ECONNRESET);
	if (!v->filling)
		end_source(v);
	visit_release(v);
}

void *visit_begin(struct api *api, struct http_exchange *ex,
		  const struct visit_kind *kind)
{
	static const struct http_stream stream = { on_take, on_fill, on_over };
	struct visit *v = mem_alloc(kind->size);

	v->api = api;
	v->kind = kind;
	v->ex = ex;
	v->holds = 2;
	v->began_us = loop_clock_us(api->loop);
	http_head_copy(&v->head, ex);
	http_stream(ex, &stream, v);
	api->visits++;
	return v;
}

bool visit_is_abandoned(const struct visit *v)
{
	return v->over;
}

/* ---- the request ---- */

const char *visit_header(const struct visit *v, const char *name)
{
	const struct http_pair *p;

	for (p = v->head.fields; p->name; p++)
		if (strcasecmp(p->name, name) == 0)
			return p->value;
	return NULL;
}

const char *visit_argument(const struct visit *v, const char *name)
{
	const struct http_pair *p;

	for (p = v->head.arguments; p->name; p++)
		if (strcmp(p->name, name) == 0)
			return p->value;
	return NULL;
}

/* Behind a proxy Host need not be what the browser knows us by, so Origin
 * counts only where nothing better is said.  "none": a person has typed the
 * URL. */
bool visit_is_from_elsewhere(const struct visit *v)
{
	const char *site = visit_header(v, "Sec-Fetch-Site");
	const char *origin = visit_header(v, "Origin");
	const char *host = visit_header(v, "Host"), *its;

	if (site)
		return strcmp(site, "same-origin") != 0 &&
		       strcmp(site, "none") != 0;
	if (!origin)
		return false;
	its = strstr(origin, "://");
	return !its || !host || strcasecmp(its + 3, host) != 0;
}

void visit_more(struct visit *v)
{
	if (!v->over)
		http_more(v->ex);
}

void visit_receive(struct visit *v, struct visit_sink *sink)
{
	v->sink = sink;
	if (v->over)
		end_sink(v, -ECONNRESET);
	else
		http_more(v->ex);
}

struct body {
	struct visit_sink sink;
	struct visit *visit;
	struct text text;
	size_t limit;
	visit_body_fn done;
};

static void body_ended(struct visit_sink *sink, int code)
{
	const struct body b = *container_of(sink, struct body, sink);
	const char *bytes = b.text.at ? visit_own(b.visit, b.text.at) : "";

	b.visit->sink = NULL;
	if (code == -EFBIG)
		err_set(&b.visit->err, code,
			"the body of this request has %zu bytes at most",
			b.limit);
	b.done(b.visit, code, bytes, code ? 0 : b.text.len);
}

static size_t body_take(struct visit_sink *sink, const char *data, size_t len)
{
	struct body *b = container_of(sink, struct body, sink);

	if (len > b->limit - b->text.len) {
		body_ended(sink, -EFBIG);
		return 0;
	}
	text_addn(&b->text, data, len);
	return len;
}

void visit_read_body(struct visit *v, size_t limit, visit_body_fn done)
{
	const char *length = visit_header(v, "Content-Length");
	struct body *b = visit_own(v, mem_alloc(sizeof(*b)));

	*b = (struct body){
		.sink = { body_take, body_ended },
		.visit = v,
		.limit = limit,
		.done = done,
	};
	if (length && strtoull(length, NULL, 10) > limit)
		body_ended(&b->sink, -EFBIG);
	else
		visit_receive(v, &b->sink);
}

/* ---- the cluster ---- */

struct asked {
	struct cluster_call call;
	struct visit *visit;
	visit_reply_fn done;
};

static void on_reply(struct cluster_call *call, int code, const void *reply)
{
	struct asked *a = container_of(call, struct asked, call);

	if (code)
		a->visit->err = call->err;
	a->done(a->visit, code, reply);
	visit_release(a->visit);
	free(a);
}

void visit_run(struct visit *v, struct client_operation operation,
	       visit_reply_fn done)
{
	struct asked *a = mem_alloc(sizeof(*a));

	a->visit = v;
	a->done = done;
	visit_hold(v);
	client_run(v->api->client, &a->call, operation, on_reply);
}

/* ---- the answer ---- */

/* Whether there is still a client to get it. */
static bool begin_answer(struct visit *v, unsigned status,
			 struct visit_source *source)
{
	assert(!v->status);
	v->status = status;
	v->sink = NULL;
	v->source = source;
	if (v->over)
		end_source(v);
	visit_release(v);
	return !v->over;
}

void visit_answer(struct visit *v, unsigned status, const char *type,
		  char *body, size_t len)
{
	if (!begin_answer(v, status, NULL)) {
		free(body);
		return;
	}
	v->bytes_out = len;
	http_answer(v->ex, status, type, body, len);
}

void visit_answer_file(struct visit *v, unsigned status, const char *type,
		       int fd, uint64_t offset, uint64_t len,
		       struct visit_source *source)
{
	if (!begin_answer(v, status, source)) {
		close(fd);
		return;
	}
	v->bytes_out = len;
	http_answer_file(v->ex, status, type, fd, offset, len);
}

void visit_answer_stream(struct visit *v, unsigned status, const char *type,
			 uint64_t len, struct visit_source *source)
{
	if (begin_answer(v, status, source))
		http_answer_stream(v->ex, status, type, len);
}

void visit_give(struct visit *v, ssize_t n)
{
	v->filling = false;
	if (n > 0)
		v->bytes_out += (uint64_t)n;
	http_give(v->ex, n);
	if (v->over)
		end_source(v);
	visit_release(v);
}
