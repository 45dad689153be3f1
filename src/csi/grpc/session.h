/*
 * gRPC over one HTTP/2 connection, without the socket: bytes in, bytes out.
 */
#pragma once

#include <sys/types.h>

#include "csi/grpc/grpc.h"

struct grpc_session;

/* `has_output` asks for a call of grpc_session_output() soon.  It must not call
 * the session itself. */
struct grpc_session *grpc_session_new(struct grpc_server *server,
				      void (*has_output)(void *owner),
				      void *owner);
/* Cancels the calls that are not answered yet. */
void grpc_session_free(struct grpc_session *s);

/* Takes all the bytes.  -EPROTO: the connection must be closed. */
int grpc_session_receive(struct grpc_session *s, const uint8_t *data,
			 size_t len) MUST_CHECK;
/* Returns the number of bytes to send next, which are valid until the next call
 * of this function.  0: none for now.  Negative: the connection is over. */
ssize_t grpc_session_output(struct grpc_session *s, const uint8_t **data);
