/*
 * Turns the streams of an HTTP/2 connection into calls, and their answers into
 * frames.  nghttp2 does the framing, header compression and flow control.
 *
 * A request is HEADERS, then one length-prefixed message in DATA frames.  A
 * reply is HEADERS, DATA, and trailers with the status.  A failure is a single
 * HEADERS frame, which may be sent before the request is complete.
 */
#include "csi/grpc/session.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/utf8.h"
#include "csi/grpc/headers.h"
#include "csi/grpc/private.h"
#include "csi/grpc/strings.h"
#include "runtime/secrets/secret.h"

#define NO_DEADLINE UINT64_MAX

struct grpc_session {
	struct grpc_server *server;
	nghttp2_session *http2;
	struct list streams;
	void (*has_output)(void *owner);
	void *owner;
};

enum stream_state {
	STREAM_HEADERS,
	STREAM_PREFIX,
	STREAM_MESSAGE,
	STREAM_SERVING,
	STREAM_ANSWERED,
};

struct grpc_stream {
	struct list link;
	struct grpc_session *session;
	int32_t id;
	enum stream_state state;
	struct grpc_call *call; /* in STREAM_SERVING */

	char path[128];
	struct grpc_route route;
	bool is_post, is_grpc, bad_timeout;
	uint64_t deadline_ms;
	struct timer deadline;

	uint8_t prefix[GRPC_PREFIX_BYTES];
	uint8_t *request, *response;
	size_t request_len, response_len;
	size_t received; /* of the prefix, and then of the request */
	size_t sent;
};

static struct grpc_stream *grpc_stream_find(nghttp2_session *http2, int32_t id)
{
	return nghttp2_session_get_stream_user_data(http2, id);
}

static void grpc_stream_drop_request(struct grpc_stream *st)
{
	if (!st->request)
		return;
	secret_wipe(st->request, st->received);
	free(st->request);
	st->request = NULL;
	st->session->server->request_bytes -= st->request_len;
}

/* ---- answers ---- */

static nghttp2_nv grpc_header(const char *name, const char *value)
{
	return (nghttp2_nv){ (uint8_t *)(uintptr_t)name,
			     (uint8_t *)(uintptr_t)value, strlen(name),
			     strlen(value), NGHTTP2_NV_FLAG_NONE };
}

/* Every stream comes here exactly once. */
static void grpc_stream_finish(struct grpc_stream *st, enum grpc_code code,
			       const char *message)
{
	assert(st->state != STREAM_ANSWERED);
	st->state = STREAM_ANSWERED;
	st->call = NULL;
	loop_timer_stop(&st->deadline);
	grpc_stream_drop_request(st);
	st->session->server->result(st->route.method ? st->path : "", code,
				    message);
}

static void grpc_stream_submit(struct grpc_stream *st,
			       const nghttp2_nv *headers, size_t n,
			       const nghttp2_data_provider *body)
{
	struct grpc_session *s = st->session;

	if (nghttp2_submit_response(s->http2, st->id, headers, n, body))
		nghttp2_session_terminate_session(s->http2,
						  NGHTTP2_INTERNAL_ERROR);
	s->has_output(s->owner);
}

static ssize_t grpc_stream_read_response(nghttp2_session *http2, int32_t id,
					 uint8_t *to, size_t room,
					 uint32_t *flags,
					 nghttp2_data_source *source, void *)
{
	const nghttp2_nv status = grpc_header("grpc-status", "0");
	struct grpc_stream *st = source->ptr;
	const size_t left = st->response_len - st->sent;
	const size_t n = left < room ? left : room;

	memcpy(to, st->response + st->sent, n);
	st->sent += n;
	if (n < left)
		return (ssize_t)n;
	*flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
	if (nghttp2_submit_trailer(http2, id, &status, 1))
		return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
	return (ssize_t)n;
}

void grpc_stream_reply(struct grpc_stream *st, const ProtobufCMessage *response)
{
	const nghttp2_nv headers[] = {
		grpc_header(":status", "200"),
		grpc_header("content-type", "application/grpc"),
	};
	const nghttp2_data_provider body = { { .ptr = st },
					     grpc_stream_read_response };
	const size_t len =
		response ? protobuf_c_message_get_packed_size(response) : 0;
	const uint32_t len_be = htobe32((uint32_t)len);

	st->response_len = GRPC_PREFIX_BYTES + len;
	st->response = mem_alloc(st->response_len);
	memcpy(st->response + 1, &len_be, sizeof(len_be));
	if (response)
		protobuf_c_message_pack(response,
					st->response + GRPC_PREFIX_BYTES);
	grpc_stream_finish(st, GRPC_OK, "");
	grpc_stream_submit(st, headers, ARRAY_SIZE(headers), &body);
}

/* The message ends up in an event that kubectl prints, and may quote a tenant's
 * text, so control characters are escaped. */
void grpc_stream_fail(struct grpc_stream *st, enum grpc_code code,
		      const char *message)
{
	char *printable = utf8_for_terminal(message, strlen(message));
	char *encoded = grpc_encode_message(printable);
	char *number = mem_printf("%d", code);
	const nghttp2_nv headers[] = {
		grpc_header(":status",
			    st->is_post && st->is_grpc ? "200" : "415"),
		grpc_header("content-type", "application/grpc"),
		grpc_header("grpc-status", number),
		grpc_header("grpc-message", encoded),
	};

	grpc_stream_finish(st, code, printable);
	grpc_stream_submit(st, headers, ARRAY_SIZE(headers), NULL);
	free(number);
	free(encoded);
	free(printable);
}

uint64_t grpc_stream_remaining_ms(const struct grpc_stream *st)
{
	const uint64_t now = loop_now_ms(st->session->server->loop);

	if (st->deadline_ms == NO_DEADLINE)
		return UINT64_MAX;
	return st->deadline_ms > now ? st->deadline_ms - now : 0;
}

static void grpc_stream_on_deadline(struct timer *t)
{
	struct grpc_stream *st = container_of(t, struct grpc_stream, deadline);

	if (st->call)
		grpc_call_cancel(st->call);
	grpc_stream_fail(st, GRPC_DEADLINE_EXCEEDED,
			 "the call did not finish before its deadline");
}

/* ---- requests ---- */

static bool grpc_is_request_headers(const nghttp2_frame *frame)
{
	return frame->hd.type == NGHTTP2_HEADERS &&
	       frame->headers.cat == NGHTTP2_HCAT_REQUEST;
}

static int grpc_on_begin_headers(nghttp2_session *http2,
				 const nghttp2_frame *frame, void *session)
{
	struct grpc_session *s = session;
	struct grpc_stream *st;

	if (!grpc_is_request_headers(frame))
		return 0;
	st = mem_alloc(sizeof(*st));
	st->session = s;
	st->id = frame->hd.stream_id;
	st->deadline_ms = NO_DEADLINE;
	list_init(&st->deadline.link);
	list_push_back(&s->streams, &st->link);
	s->server->streams++;
	return nghttp2_session_set_stream_user_data(http2, st->id, st);
}

static bool grpc_text_is(const uint8_t *text, size_t len, const char *word)
{
	return len == strlen(word) && memcmp(text, word, len) == 0;
}

static int grpc_on_header(nghttp2_session *http2, const nghttp2_frame *frame,
			  const uint8_t *name, size_t name_len,
			  const uint8_t *value, size_t len, uint8_t,
			  void *session)
{
	struct grpc_stream *st = grpc_stream_find(http2, frame->hd.stream_id);
	const struct grpc_session *s = session;
	uint64_t ms;

	if (!st || st->state != STREAM_HEADERS)
		return 0;
	if (grpc_text_is(name, name_len, ":path")) {
		/* nghttp2 terminates values with a NUL. */
		snprintf(st->path, sizeof(st->path), "%s", (const char *)value);
		if (strlen(st->path) != len)
			st->path[0] = '\0';
		st->route = grpc_server_route(s->server, st->path);
	} else if (grpc_text_is(name, name_len, ":method")) {
		st->is_post = grpc_text_is(value, len, "POST");
	} else if (grpc_text_is(name, name_len, "content-type")) {
		st->is_grpc = grpc_is_content_type(value, len);
	} else if (grpc_text_is(name, name_len, "grpc-timeout")) {
		if (grpc_parse_timeout(value, len, &ms))
			st->deadline_ms = loop_now_ms(s->server->loop) + ms;
		else
			st->bad_timeout = true;
	}
	return 0;
}

static void grpc_stream_check_headers(struct grpc_stream *st)
{
	const struct grpc_server *server = st->session->server;
	char *why;

	if (!st->is_post || !st->is_grpc) {
		grpc_stream_fail(st, GRPC_INVALID_ARGUMENT,
				 "this socket only serves gRPC");
	} else if (!st->route.method) {
		why = mem_printf("the method \"%s\" is not implemented",
				 st->path);
		grpc_stream_fail(st, GRPC_UNIMPLEMENTED, why);
		free(why);
	} else if (st->bad_timeout) {
		grpc_stream_fail(st, GRPC_INTERNAL,
				 "grpc-timeout is malformed");
	} else if (server->draining) {
		grpc_stream_fail(st, GRPC_UNAVAILABLE,
				 "the server is stopping; try again");
	} else {
		st->state = STREAM_PREFIX;
		if (st->deadline_ms != NO_DEADLINE)
			loop_timer_start(server->loop, &st->deadline,
					 grpc_stream_remaining_ms(st),
					 grpc_stream_on_deadline);
	}
}

static void grpc_stream_check_prefix(struct grpc_stream *st)
{
	struct grpc_server *server = st->session->server;
	uint32_t len;

	memcpy(&len, st->prefix + 1, sizeof(len));
	len = be32toh(len);
	if (st->prefix[0] != 0) {
		grpc_stream_fail(st, GRPC_UNIMPLEMENTED,
				 "compressed requests are not supported");
	} else if (len > GRPC_MAX_REQUEST_BYTES) {
		grpc_stream_fail(st, GRPC_RESOURCE_EXHAUSTED,
				 "the request is larger than 2 MiB");
	} else if (server->request_bytes + len > GRPC_MAX_TOTAL_BYTES ||
		   !(st->request = malloc((size_t)len + 1))) {
		grpc_stream_fail(st, GRPC_RESOURCE_EXHAUSTED,
				 "the requests in progress use too much "
				 "memory; try again");
	} else {
		st->state = STREAM_MESSAGE;
		st->request_len = len;
		st->received = 0;
		server->request_bytes += len;
	}
}

static int grpc_on_data(nghttp2_session *http2, uint8_t, int32_t id,
			const uint8_t *data, size_t len, void *)
{
	struct grpc_stream *st = grpc_stream_find(http2, id);

	for (; st && st->state == STREAM_PREFIX && len > 0; len--) {
		st->prefix[st->received++] = *data++;
		if (st->received == GRPC_PREFIX_BYTES)
			grpc_stream_check_prefix(st);
	}
	if (!st || st->state != STREAM_MESSAGE)
		return 0;
	if (len > st->request_len - st->received) {
		grpc_stream_fail(st, GRPC_INTERNAL,
				 "the request has more than one message");
		return 0;
	}
	memcpy(st->request + st->received, data, len);
	st->received += len;
	return 0;
}

/* Returns false if it has failed the call. */
static bool grpc_stream_check_strings(struct grpc_stream *st)
{
	const ProtobufCMessageDescriptor *type = st->route.method->request;
	const char *field =
		type ? grpc_find_nul(type, st->request, st->request_len) : NULL;
	char *why;

	if (!field)
		return true;
	why = mem_printf(
		"the request's field %s has a NUL character: remove it", field);
	grpc_stream_fail(st, GRPC_INVALID_ARGUMENT, why);
	free(why);
	return false;
}

/* The client has sent its whole request. */
static void grpc_stream_start_call(struct grpc_stream *st)
{
	struct grpc_server *server = st->session->server;

	if (st->state != STREAM_MESSAGE || st->received < st->request_len) {
		grpc_stream_fail(st, GRPC_INTERNAL,
				 "the request is incomplete");
		return;
	}
	if (server->calls >= GRPC_MAX_CALLS) {
		grpc_stream_fail(st, GRPC_RESOURCE_EXHAUSTED,
				 "too many calls are in progress; try again");
		return;
	}
	if (!grpc_stream_check_strings(st))
		return;
	st->call = grpc_call_start(server, st, st->route, st->request,
				   st->request_len);
	grpc_stream_drop_request(st);
	if (st->call)
		st->state = STREAM_SERVING;
	else
		grpc_stream_fail(st, GRPC_INTERNAL, "the request is malformed");
}

static bool grpc_ends_stream(const nghttp2_frame *frame)
{
	return (frame->hd.type == NGHTTP2_HEADERS ||
		frame->hd.type == NGHTTP2_DATA) &&
	       (frame->hd.flags & NGHTTP2_FLAG_END_STREAM);
}

static int grpc_on_frame_received(nghttp2_session *http2,
				  const nghttp2_frame *frame, void *)
{
	struct grpc_stream *st = grpc_stream_find(http2, frame->hd.stream_id);

	if (st && grpc_is_request_headers(frame))
		grpc_stream_check_headers(st);
	if (st && st->state < STREAM_SERVING && grpc_ends_stream(frame))
		grpc_stream_start_call(st);
	return 0;
}

/* After an early failure, tells the client to stop sending its request. */
static int grpc_on_frame_sent(nghttp2_session *http2,
			      const nghttp2_frame *frame, void *)
{
	const int32_t id = frame->hd.stream_id;

	if (!grpc_ends_stream(frame) ||
	    nghttp2_session_get_stream_remote_close(http2, id) != 0)
		return 0;
	return nghttp2_submit_rst_stream(http2, NGHTTP2_FLAG_NONE, id,
					 NGHTTP2_NO_ERROR);
}

static void grpc_stream_free(struct grpc_stream *st)
{
	if (st->call)
		grpc_call_cancel(st->call);
	if (st->state != STREAM_ANSWERED)
		grpc_stream_finish(st, GRPC_CANCELLED,
				   "the client cancelled the call");
	st->session->server->streams--;
	list_remove(&st->link);
	free(st->response);
	free(st);
}

static int grpc_on_stream_closed(nghttp2_session *http2, int32_t id, uint32_t,
				 void *)
{
	struct grpc_stream *st = grpc_stream_find(http2, id);

	if (!st)
		return 0;
	nghttp2_session_set_stream_user_data(http2, id, NULL);
	grpc_stream_free(st);
	return 0;
}

/* ---- the session ---- */

static nghttp2_session *grpc_http2_new(struct grpc_session *s)
{
	const nghttp2_settings_entry limit = {
		NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, GRPC_MAX_STREAMS
	};
	nghttp2_session_callbacks *c;
	nghttp2_session *http2;
	nghttp2_option *options;

	/* These calls fail only for lack of memory. */
	if (nghttp2_session_callbacks_new(&c) || nghttp2_option_new(&options))
		abort();
	nghttp2_session_callbacks_set_on_begin_headers_callback(
		c, grpc_on_begin_headers);
	nghttp2_session_callbacks_set_on_header_callback(c, grpc_on_header);
	nghttp2_session_callbacks_set_on_data_chunk_recv_callback(c,
								  grpc_on_data);
	nghttp2_session_callbacks_set_on_frame_recv_callback(
		c, grpc_on_frame_received);
	nghttp2_session_callbacks_set_on_frame_send_callback(
		c, grpc_on_frame_sent);
	nghttp2_session_callbacks_set_on_stream_close_callback(
		c, grpc_on_stream_closed);
	/* Some Go clients send the socket's path as :authority, which nghttp2's
	 * checks of HTTP would refuse. */
	nghttp2_option_set_no_http_messaging(options, 1);
	nghttp2_option_set_no_closed_streams(options, 1);
	if (nghttp2_session_server_new2(&http2, c, s, options) ||
	    nghttp2_submit_settings(http2, NGHTTP2_FLAG_NONE, &limit, 1))
		abort();
	nghttp2_option_del(options);
	nghttp2_session_callbacks_del(c);
	return http2;
}

struct grpc_session *grpc_session_new(struct grpc_server *server,
				      void (*has_output)(void *owner),
				      void *owner)
{
	struct grpc_session *s = mem_alloc(sizeof(*s));

	s->server = server;
	s->has_output = has_output;
	s->owner = owner;
	list_init(&s->streams);
	s->http2 = grpc_http2_new(s);
	server->connections++;
	return s;
}

void grpc_session_free(struct grpc_session *s)
{
	nghttp2_session_del(s->http2);
	while (!list_empty(&s->streams))
		grpc_stream_free(list_entry(list_pop_front(&s->streams),
					    struct grpc_stream, link));
	s->server->connections--;
	free(s);
}

int grpc_session_receive(struct grpc_session *s, const uint8_t *data,
			 size_t len)
{
	return nghttp2_session_mem_recv(s->http2, data, len) < 0 ? -EPROTO : 0;
}

ssize_t grpc_session_output(struct grpc_session *s, const uint8_t **data)
{
	const ssize_t n = nghttp2_session_mem_send(s->http2, data);

	if (n < 0 || (n == 0 && !nghttp2_session_want_read(s->http2) &&
		      !nghttp2_session_want_write(s->http2)))
		return -EPIPE;
	return n;
}
