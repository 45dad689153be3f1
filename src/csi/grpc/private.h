/*
 * What the files of the gRPC server share.
 *
 * A stream (session.c) is the HTTP/2 side of a call, and lives as long as the
 * client waits.  A grpc_call (server.c) is the handler's side, and lives until
 * the handler answers.  Whichever ends first clears the other's pointer to it.
 */
#pragma once

#include "csi/grpc/grpc.h"

enum {
	GRPC_PREFIX_BYTES = 5, /* a compression flag and a length */
	/* Kubernetes limits a Secret to 1 MiB. */
	GRPC_MAX_REQUEST_BYTES = 2 << 20,
	GRPC_MAX_TOTAL_BYTES = 64 << 20, /* of all requests in memory */
	GRPC_MAX_CALLS = 4096,           /* that handlers have not answered */
	GRPC_MAX_STREAMS = 128,          /* per connection */
	GRPC_MAX_CONNECTIONS = 1024,
};

struct grpc_stream;

struct grpc_route {
	const struct grpc_method *method;
	void *owner;
};

struct grpc_server {
	struct loop *loop;
	grpc_result_fn result;
	struct grpc_route *routes;
	size_t n_routes;
	bool draining;
	unsigned connections, streams, calls;
	size_t request_bytes; /* held by streams and calls */
};

/* ---- server.c ---- */

/* The route has no method if the path is unknown. */
struct grpc_route grpc_server_route(const struct grpc_server *s,
				    const char *path);
/* Decodes the request, and runs the handler in a later task.  NULL if the
 * request is malformed. */
struct grpc_call *grpc_call_start(struct grpc_server *s,
				  struct grpc_stream *stream,
				  struct grpc_route route,
				  const uint8_t *request, size_t len);
/* The call's stream has ended. */
void grpc_call_cancel(struct grpc_call *call);

/* ---- session.c ---- */

void grpc_stream_reply(struct grpc_stream *st,
		       const ProtobufCMessage *response);
void grpc_stream_fail(struct grpc_stream *st, enum grpc_code code,
		      const char *message);
uint64_t grpc_stream_remaining_ms(const struct grpc_stream *st);
