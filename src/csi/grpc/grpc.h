/*
 * A gRPC server for unary calls on unix sockets.
 *
 * Calls overlap, and a handler may answer at any later time.  It must answer
 * each call exactly once, even if the client has cancelled it; the answer is
 * then dropped.  The call and its request are valid until then.  The request's
 * memory is wiped afterwards, because it may hold secrets.
 *
 * Everything runs on the server's loop.  The server never logs a request, but
 * it logs the message of a failure, which therefore must not have a secret.
 *
 * That message also becomes a pod's event.  The sockets have mode 0600.  The
 * server answers ResourceExhausted beyond 2 MiB for a request, 64 MiB for all,
 * or 4,096 unanswered calls, including cancelled ones.  Clients wait beyond 128
 * calls on a connection, or 1,024 connections.  Compression is not supported.
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "base/err.h"
#include "runtime/loop/loop.h"

/* The numbers are those of the protocol. */
enum grpc_code {
	GRPC_OK,
	GRPC_CANCELLED,
	GRPC_UNKNOWN,
	GRPC_INVALID_ARGUMENT,
	GRPC_DEADLINE_EXCEEDED,
	GRPC_NOT_FOUND,
	GRPC_ALREADY_EXISTS,
	GRPC_PERMISSION_DENIED,
	GRPC_RESOURCE_EXHAUSTED,
	GRPC_FAILED_PRECONDITION,
	GRPC_ABORTED,
	GRPC_OUT_OF_RANGE,
	GRPC_UNIMPLEMENTED,
	GRPC_INTERNAL,
	GRPC_UNAVAILABLE,
	GRPC_DATA_LOSS,
	GRPC_UNAUTHENTICATED,
};

struct grpc_call;
struct grpc_server;

/* ---- services ---- */

struct grpc_method {
	const char *path; /* "/csi.v1.Node/NodeGetInfo" */
	/* NULL: the request is ignored, and `serve` gets NULL. */
	const ProtobufCMessageDescriptor *request;
	/* Absent strings are "", and absent messages are NULL. */
	void (*serve)(void *owner, struct grpc_call *call, const void *request);
};

/* `methods` ends with a zeroed row, and must outlive the server.  A method that
 * nobody has added is answered with GRPC_UNIMPLEMENTED. */
void grpc_server_add(struct grpc_server *s, const struct grpc_method *methods,
		     void *owner);

/* Encodes `response` at once, so it may be on the stack.  NULL is an empty
 * message. */
void grpc_reply(struct grpc_call *call, const ProtobufCMessage *response);
/* The message may have any bytes.  It is cut off at about 1 KiB. */
void grpc_fail(struct grpc_call *call, enum grpc_code code, const char *fmt,
	       ...) ATTR_PRINTF(3, 4);

/* A call is cancelled when its deadline passes, or when the client resets it or
 * disconnects. */
bool grpc_is_cancelled(const struct grpc_call *call);
/* Calls `cancelled` at most once, from the loop, if the call is cancelled later
 * and has not been answered by then.  The callback may answer it. */
void grpc_on_cancel(struct grpc_call *call, void (*cancelled)(void *arg),
		    void *arg);
/* The time until the client's deadline.  UINT64_MAX if it has set none, and 0
 * if the call is cancelled. */
uint64_t grpc_remaining_ms(const struct grpc_call *call);

/* ---- the server ---- */

/* Called once for each call, with the result that the client sees.  `path` is
 * "" for an unknown method. */
typedef void (*grpc_result_fn)(const char *path, enum grpc_code code,
			       const char *message);

struct grpc_server *grpc_server_new(struct loop *loop, grpc_result_fn result);
/* No connection or unanswered call may be left. */
void grpc_server_free(struct grpc_server *s);

/* From now on, new calls fail with GRPC_UNAVAILABLE. */
void grpc_server_drain(struct grpc_server *s);
/* Whether no call is being received, served or sent. */
bool grpc_server_is_idle(const struct grpc_server *s);

/* "NotFound", as Kubernetes shows it. */
const char *grpc_code_name(enum grpc_code code);
