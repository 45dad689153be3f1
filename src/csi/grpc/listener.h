/*
 * A unix socket on which a gRPC server accepts connections.
 *
 * Only the socket's owner may connect.  The listener replaces a socket that is
 * already there, so the newest process wins.  It never removes or replaces a
 * socket that has replaced its own, but it creates its socket again within a
 * second if the path is gone.
 */
#pragma once

#include "csi/grpc/grpc.h"

struct grpc_listener;

/* `rebound`, if not NULL, is called whenever the socket has been created again.
 */
int grpc_listener_open(struct grpc_listener **out, struct grpc_server *server,
		       const char *path, void (*rebound)(void *owner),
		       void *owner, struct err *err) MUST_CHECK;
/* Replaces the socket with a new one, for clients that watch the directory. */
void grpc_listener_rebind(struct grpc_listener *l);
/* Removes the socket.  Accepted connections stay until their clients close
 * them. */
void grpc_listener_close(struct grpc_listener *l);
