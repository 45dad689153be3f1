/*
 * Accepts the TCP connections of one address, and spreads them over the servers
 * that share it, each on its own loop.
 *
 * A new connection goes to the server that has the fewest, and stays there.
 * While all servers are full, connections wait in the kernel's backlog.
 *
 * Runs on the loop of the first server.
 */
#pragma once

#include "http/http.h"

struct http_listener;

/* Uses `only_loopback`, `loops`, `grow` and `owner` of `limits`. */
int http_listener_new(struct http_listener **out, struct loop *loop,
		      const char *address, const struct http_limits *limits,
		      struct err *err) MUST_CHECK;
/* Closes the socket. */
void http_listener_free(struct http_listener *l);

/* "HOST:PORT", with the port that the kernel has chosen. */
const char *http_listener_address(const struct http_listener *l);

/* The server must stay until the listener is freed, and its loop has run the
 * tasks that were posted until then. */
void http_listener_add(struct http_listener *l, struct http *server);

/* Put this before an address that another socket of this account reserves with
 * SO_REUSEPORT. */
#define HTTP_RESERVED "reserved "
