/*
 * Manages the lifetime, body and response of an HTTP request to a gateway or to
 * the web UI.
 *
 * A request is reference-counted.  References are held by the HTTP exchange
 * until it ends, by the response until it starts, by a response buffer while it
 * is being filled, and by each call in flight.  After the last release, a
 * separate task records the request and frees it.
 */
#include "api/request/request.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "api/request/accounting.h"
#include "codec/text.h"

struct request_cleanup {
	struct request_cleanup *next;
	void (*drop)(void *memory);
	void *memory;
};

/* ---- lifetime ---- */

static void api_request_free(struct api_request *req)
{
	struct request_cleanup *o;

	if (req->ex)
		api_account_request(req);
	if (req->kind->close)
		req->kind->close(req);
	while ((o = req->owned)) {
		req->owned = o->next;
		o->drop(o->memory);
		free(o);
	}
	http_head_close(&req->head);
	if (req->ex)
		req->api->active_requests--;
	free(req);
}

static void on_end(struct task *t)
{
	api_request_free(container_of(t, struct api_request, end));
}

void api_request_hold(struct api_request *req)
{
	req->holds++;
}

void api_request_release(struct api_request *req)
{
	assert(req->holds > 0);
	if (--req->holds == 0)
		loop_post(req->api->loop, &req->end, on_end);
}

void api_request_defer(struct api_request *req, void (*drop)(void *memory),
		       void *memory)
{
	struct request_cleanup *o = mem_alloc(sizeof(*o));

	*o = (struct request_cleanup){ req->owned, drop, memory };
	req->owned = o;
}

void *api_request_own(struct api_request *req, void *memory)
{
	api_request_defer(req, free, memory);
	return memory;
}

static void end_sink(struct api_request *req, int code)
{
	struct api_body_sink *sink = req->sink;

	req->sink = NULL;
	if (sink && code)
		err_set(&req->err, code, "the client disconnected");
	if (sink)
		sink->ended(sink, code);
}

static void end_source(struct api_request *req)
{
	struct api_body_source *source = req->source;

	req->source = NULL;
	if (source)
		source->ended(source);
}

static size_t on_take(void *owner, struct http_exchange *, const char *data,
		      size_t len)
{
	struct api_request *req = owner;

	if (len == 0) {
		end_sink(req, 0);
		return 0;
	}
	len = req->sink->take(req->sink, data, len);
	req->bytes_in += len;
	return len;
}

static void on_fill(void *owner, struct http_exchange *, char *buf, size_t len)
{
	struct api_request *req = owner;

	req->filling = true;
	api_request_hold(req);
	req->source->fill(req->source, buf, len);
}

static void on_over(void *owner, struct http_exchange *, bool complete)
{
	struct api_request *req = owner;

	req->over = true;
	req->complete = complete;
	if (complete && req->kind->sent)
		req->kind->sent(req);
	end_sink(req, -ECONNRESET);
	if (!req->filling)
		end_source(req);
	api_request_release(req);
}

void *api_request_begin(struct api *api, struct http_exchange *ex,
			const struct api_request_kind *kind)
{
	static const struct http_stream stream = { on_take, on_fill, on_over };
	struct api_request *req = mem_alloc(kind->size);

	req->api = api;
	req->kind = kind;
	req->ex = ex;
	req->holds = 2; /* the exchange and the response */
	req->began_us = loop_clock_us(api->loop);
	http_head_copy(&req->head, ex);
	http_stream(ex, &stream, req);
	api->active_requests++;
	return req;
}

void *api_request_begin_internal(struct api *api, const struct http_head *head,
				 const struct api_request_kind *kind)
{
	struct api_request *req = mem_alloc(kind->size);

	req->api = api;
	req->kind = kind;
	req->head = *head;
	req->holds = 1;
	req->over = true;
	return req;
}

bool api_request_is_abandoned(const struct api_request *req)
{
	return req->over;
}

/* ---- headers, query and body ---- */

const char *api_request_header(const struct api_request *req, const char *name)
{
	const struct http_pair *p;

	for (p = req->head.fields; p->name; p++)
		if (strcasecmp(p->name, name) == 0)
			return p->value;
	return NULL;
}

const char *api_request_argument(const struct api_request *req,
				 const char *name)
{
	const struct http_pair *p;

	for (p = req->head.arguments; p->name; p++)
		if (strcmp(p->name, name) == 0)
			return p->value;
	return NULL;
}

/* Behind a proxy, Host may differ from the name that the browser used, so
 * Origin is only a fallback for Sec-Fetch-Site.  The value "none" means that a
 * person typed the URL. */
bool api_request_is_cross_site(const struct api_request *req)
{
	const char *site = api_request_header(req, "Sec-Fetch-Site");
	const char *origin = api_request_header(req, "Origin");
	const char *host = api_request_header(req, "Host"), *its;

	if (site)
		return strcmp(site, "same-origin") != 0 &&
		       strcmp(site, "none") != 0;
	if (!origin)
		return false;
	its = strstr(origin, "://");
	return !its || !host || strcasecmp(its + 3, host) != 0;
}

void api_request_resume_body(struct api_request *req)
{
	if (!req->over)
		http_more(req->ex);
}

void api_request_stream_body(struct api_request *req,
			     struct api_body_sink *sink)
{
	req->sink = sink;
	if (req->over)
		end_sink(req, -ECONNRESET);
	else
		http_more(req->ex);
}

struct buffered_body {
	struct api_body_sink sink;
	struct api_request *request;
	struct text text;
	size_t limit;
	api_body_fn done;
};

static void body_ended(struct api_body_sink *sink, int code)
{
	const struct buffered_body b =
		*container_of(sink, struct buffered_body, sink);
	const char *bytes =
		b.text.at ? api_request_own(b.request, b.text.at) : "";

	b.request->sink = NULL;
	if (code == -EFBIG)
		err_set(&b.request->err, code,
			"the request body is larger than the limit of %zu "
			"bytes",
			b.limit);
	b.done(b.request, code, bytes, code ? 0 : b.text.len);
}

static size_t body_take(struct api_body_sink *sink, const char *data,
			size_t len)
{
	struct buffered_body *b =
		container_of(sink, struct buffered_body, sink);

	if (len > b->limit - b->text.len) {
		body_ended(sink, -EFBIG);
		return 0;
	}
	text_addn(&b->text, data, len);
	return len;
}

void api_request_read_body(struct api_request *req, size_t limit,
			   api_body_fn done)
{
	const char *length = api_request_header(req, "Content-Length");
	struct buffered_body *b = api_request_own(req, mem_alloc(sizeof(*b)));

	*b = (struct buffered_body){
		.sink = { body_take, body_ended },
		.request = req,
		.limit = limit,
		.done = done,
	};
	if (length && strtoull(length, NULL, 10) > limit)
		body_ended(&b->sink, -EFBIG);
	else
		api_request_stream_body(req, &b->sink);
}

/* ---- calls to the cluster ---- */

struct request_call {
	struct cluster_call call;
	struct api_request *request;
	api_reply_fn done;
};

static void on_reply(struct cluster_call *call, int code, const void *reply)
{
	struct request_call *a = container_of(call, struct request_call, call);

	if (code)
		a->request->err = call->err;
	a->done(a->request, code, reply);
	api_request_release(a->request);
	free(a);
}

void api_request_run(struct api_request *req, struct client_operation operation,
		     api_reply_fn done)
{
	struct request_call *a = mem_alloc(sizeof(*a));

	a->request = req;
	a->done = done;
	api_request_hold(req);
	client_run(req->api->client, &a->call, operation, on_reply);
}

/* ---- the response ---- */

/* Returns false if the client has disconnected. */
static bool begin_response(struct api_request *req, unsigned status,
			   struct api_body_source *source)
{
	assert(req->ex && !req->status);
	req->status = status;
	req->sink = NULL;
	req->source = source;
	if (req->over)
		end_source(req);
	api_request_release(req);
	return !req->over;
}

void api_respond(struct api_request *req, unsigned status, const char *type,
		 char *body, size_t len)
{
	if (!begin_response(req, status, NULL)) {
		free(body);
		return;
	}
	req->bytes_out = len;
	http_answer(req->ex, status, type, body, len);
}

void api_respond_file(struct api_request *req, unsigned status,
		      const char *type, int fd, uint64_t offset, uint64_t len,
		      struct api_body_source *source)
{
	if (!begin_response(req, status, source)) {
		close(fd);
		return;
	}
	req->bytes_out = len;
	http_answer_file(req->ex, status, type, fd, offset, len);
}

void api_respond_stream(struct api_request *req, unsigned status,
			const char *type, uint64_t len,
			struct api_body_source *source)
{
	if (begin_response(req, status, source))
		http_answer_stream(req->ex, status, type, len);
}

void api_response_filled(struct api_request *req, ssize_t n)
{
	req->filling = false;
	if (n > 0)
		req->bytes_out += (uint64_t)n;
	http_give(req->ex, n);
	if (req->over)
		end_source(req);
	api_request_release(req);
}
