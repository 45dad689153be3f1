/*
 * Terminates TLS for the HTTP server.
 *
 * libmicrohttpd (MHD) cannot use OpenSSL.  So each TCP connection becomes a
 * tunnel, which relays the plain text to and from a socket pair, and MHD gets
 * the other socket of that pair.  MHD has it from the start, so the timeouts
 * for idle connections also cover the handshake.
 *
 * A tunnel and its MHD connection may end in either order.  Runs on the
 * server's loop.
 */
#pragma once

#include <stdatomic.h>
#include <sys/socket.h>

#include "http/certificate.h"
#include "runtime/loop/loop.h"

struct http_tunnels;
struct http_tunnel;

struct http_tunnels_options {
	struct loop *loop;
	struct http_certificate *certificate;
	atomic_uint *count; /* is raised by one for the life of each tunnel */
	/* Hands `fd` to MHD, which closes it even on failure.  On success it
	 * calls http_tunnel_attach(), now or later. */
	bool (*opened)(void *owner, int fd, const struct sockaddr *peer,
		       socklen_t len);
	void *owner;
};

struct http_tunnels *http_tunnels_new(const struct http_tunnels_options *o);
/* Ends all tunnels.  Call it after MHD has closed its connections. */
void http_tunnels_free(struct http_tunnels *all);

/* Takes over an accepted TCP socket, and closes it if that fails. */
void http_tunnel_open(struct http_tunnels *all, int tcp,
		      const struct sockaddr *peer, socklen_t len);

/* Returns the tunnel of a descriptor that `opened` was given.  It stays valid
 * until http_tunnel_detach(). */
struct http_tunnel *http_tunnel_attach(struct http_tunnels *all, int fd);
/* MHD is closing the connection.  What it has written is still sent. */
void http_tunnel_detach(struct http_tunnel *t);

/* The TCP socket, or -1 if it has been closed. */
int http_tunnel_socket(const struct http_tunnel *t);
