/*
 * The table of methods, and the handler's side of a call.
 */
#include <assert.h>
#include <malloc.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "csi/grpc/private.h"
#include "runtime/secrets/secret.h"

/* Escaping makes a message up to four times as long, and clients accept 8 KiB
 * of headers. */
enum { MAX_MESSAGE_BYTES = 1024 };

struct grpc_call {
	struct grpc_server *server;
	struct grpc_stream *stream; /* NULL: cancelled */
	struct grpc_route route;
	ProtobufCMessage *request;
	size_t request_bytes;
	struct task dispatch;
	struct timer cancel_timer;
	void (*cancelled)(void *arg);
	void *cancelled_arg;
};

struct grpc_server *grpc_server_new(struct loop *loop, grpc_result_fn result)
{
	struct grpc_server *s = mem_alloc(sizeof(*s));

	s->loop = loop;
	s->result = result;
	return s;
}

void grpc_server_free(struct grpc_server *s)
{
	assert(grpc_server_is_idle(s) && s->connections == 0);
	assert(s->request_bytes == 0);
	free(s->routes);
	free(s);
}

void grpc_server_add(struct grpc_server *s, const struct grpc_method *methods,
		     void *owner)
{
	for (const struct grpc_method *m = methods; m->path; m++) {
		assert(!grpc_server_route(s, m->path).method);
		s->routes = mem_resize(s->routes, s->n_routes + 1,
				       sizeof(*s->routes));
		s->routes[s->n_routes++] = (struct grpc_route){ m, owner };
	}
}

struct grpc_route grpc_server_route(const struct grpc_server *s,
				    const char *path)
{
	for (size_t i = 0; i < s->n_routes; i++)
		if (strcmp(s->routes[i].method->path, path) == 0)
			return s->routes[i];
	return (struct grpc_route){ 0 };
}

void grpc_server_drain(struct grpc_server *s)
{
	s->draining = true;
}

bool grpc_server_is_idle(const struct grpc_server *s)
{
	return s->streams == 0 && s->calls == 0;
}

const char *grpc_code_name(enum grpc_code code)
{
	static const char *const names[] = {
		[GRPC_OK] = "OK",
		[GRPC_CANCELLED] = "Canceled",
		[GRPC_UNKNOWN] = "Unknown",
		[GRPC_INVALID_ARGUMENT] = "InvalidArgument",
		[GRPC_DEADLINE_EXCEEDED] = "DeadlineExceeded",
		[GRPC_NOT_FOUND] = "NotFound",
		[GRPC_ALREADY_EXISTS] = "AlreadyExists",
		[GRPC_PERMISSION_DENIED] = "PermissionDenied",
		[GRPC_RESOURCE_EXHAUSTED] = "ResourceExhausted",
		[GRPC_FAILED_PRECONDITION] = "FailedPrecondition",
		[GRPC_ABORTED] = "Aborted",
		[GRPC_OUT_OF_RANGE] = "OutOfRange",
		[GRPC_UNIMPLEMENTED] = "Unimplemented",
		[GRPC_INTERNAL] = "Internal",
		[GRPC_UNAVAILABLE] = "Unavailable",
		[GRPC_DATA_LOSS] = "DataLoss",
		[GRPC_UNAUTHENTICATED] = "Unauthenticated",
	};

	assert((size_t)code < ARRAY_SIZE(names));
	return names[code];
}

/* ---- calls ---- */

static void *grpc_request_alloc(void *, size_t size)
{
	return malloc(size);
}

static void grpc_request_free(void *, void *p)
{
	secret_wipe(p, malloc_usable_size(p));
	free(p);
}

static ProtobufCAllocator wiping_allocator = { grpc_request_alloc,
					       grpc_request_free, NULL };

static void grpc_call_free(struct grpc_call *call)
{
	call->server->calls--;
	call->server->request_bytes -= call->request_bytes;
	loop_timer_stop(&call->cancel_timer);
	if (call->request)
		protobuf_c_message_free_unpacked(call->request,
						 &wiping_allocator);
	free(call);
}

/* Handlers run outside nghttp2's callbacks, so they may do anything. */
static void grpc_call_dispatch(struct task *t)
{
	struct grpc_call *call = container_of(t, struct grpc_call, dispatch);

	if (call->stream)
		call->route.method->serve(call->route.owner, call,
					  call->request);
	else
		grpc_call_free(call);
}

struct grpc_call *grpc_call_start(struct grpc_server *s,
				  struct grpc_stream *stream,
				  struct grpc_route route,
				  const uint8_t *request, size_t len)
{
	ProtobufCMessage *decoded = NULL;
	struct grpc_call *call;

	if (route.method->request) {
		decoded = protobuf_c_message_unpack(
			route.method->request, &wiping_allocator, len, request);
		if (!decoded)
			return NULL;
	}
	call = mem_alloc(sizeof(*call));
	*call = (struct grpc_call){ .server = s,
				    .stream = stream,
				    .route = route,
				    .request = decoded,
				    .request_bytes = len };
	list_init(&call->cancel_timer.link);
	s->calls++;
	s->request_bytes += len;
	loop_post(s->loop, &call->dispatch, grpc_call_dispatch);
	return call;
}

static void grpc_call_on_cancel_timer(struct timer *t)
{
	struct grpc_call *call =
		container_of(t, struct grpc_call, cancel_timer);

	call->cancelled(call->cancelled_arg);
}

void grpc_call_cancel(struct grpc_call *call)
{
	assert(call->stream);
	call->stream = NULL;
	if (call->cancelled)
		loop_timer_start(call->server->loop, &call->cancel_timer, 0,
				 grpc_call_on_cancel_timer);
}

bool grpc_is_cancelled(const struct grpc_call *call)
{
	return !call->stream;
}

void grpc_on_cancel(struct grpc_call *call, void (*cancelled)(void *arg),
		    void *arg)
{
	assert(cancelled);
	call->cancelled = cancelled;
	call->cancelled_arg = arg;
}

uint64_t grpc_remaining_ms(const struct grpc_call *call)
{
	return call->stream ? grpc_stream_remaining_ms(call->stream) : 0;
}

void grpc_reply(struct grpc_call *call, const ProtobufCMessage *response)
{
	if (call->stream)
		grpc_stream_reply(call->stream, response);
	grpc_call_free(call);
}

void grpc_fail(struct grpc_call *call, enum grpc_code code, const char *fmt,
	       ...)
{
	char message[MAX_MESSAGE_BYTES];
	va_list args;

	assert(code != GRPC_OK);
	va_start(args, fmt);
	vsnprintf(message, sizeof(message), fmt, args);
	va_end(args);
	if (call->stream)
		grpc_stream_fail(call->stream, code, message);
	grpc_call_free(call);
}
