/*
 * Private declarations of the HTTP server, which is built on libmicrohttpd
 * (MHD).
 *
 * listener.c accepts connections.  http.c manages a server and its connections.
 * exchange.c handles one request and its response.  timeouts.c disconnects idle
 * and slow clients.  For HTTPS, tunnel.c relays each connection to MHD.
 */
#pragma once

#include <microhttpd.h>
#include <netinet/in.h>
#include <stdatomic.h>

#include "base/list.h"
#include "http/http.h"
#include "http/tunnel.h"

#define HTTP_ADDRESS_SIZE 80

/* Connections that are waiting for a request, the longest-waiting first. */
struct http_idle_list {
	struct list all;
	unsigned n;
};

struct http_connection {
	struct list link;
	struct http_idle_list *idle_list; /* NULL if it is not idle */
	uint64_t since_ms;                /* when it joined that list */
	int fd;                           /* the socket that MHD uses */
	struct http_tunnel *tunnel;       /* NULL for plain HTTP */
	bool served;      /* It has sent at least one request. */
	bool has_account; /* see peer_account.h */
	uid_t account;
	char host[INET6_ADDRSTRLEN]; /* "" until http_peer() fills it in */
};

struct http {
	struct loop *loop;
	struct http_limits limits; /* `connections` is this server's share */
	struct http_listener *listener; /* NULL unless it is the first server */
	/* Includes those that are on their way from the listener's loop. */
	atomic_uint connections;
	struct MHD_Daemon *daemon;
	struct http_certificate *certificate; /* NULL for plain HTTP */
	struct http_tunnels *tunnels;         /* likewise */
	struct watch *watch;
	struct timer timer;
	struct list exchanges; /* those that still have a connection */
	/* Idle connections, before and after their first request. */
	struct http_idle_list idle_new, idle_keep_alive;
	unsigned idle_max; /* limit for both lists together */
	struct http_route *routes;
	char address[HTTP_ADDRESS_SIZE];
	bool running; /* inside MHD_run() */
	bool woken;   /* Call MHD_run() again, regardless of its timeout. */

	struct timer check_timer; /* checks for disconnected and slow clients */
	bool check_scheduled;     /* That timer is running. */
};

enum http_phase {
	LINE,  /* The request line has been read. */
	HEAD,  /* The handler has not yet responded or requested the body. */
	BODY,  /* The body is arriving. */
	WHOLE, /* The request is complete, so a response may be queued. */
};

/* The state of the next part of a streamed response. */
enum http_piece_state {
	NONE,
	ASKED, /* `fill` was called. */
	GIVEN, /* http_give() was called. */
};

/* A request and its response.  It is freed when MHD has finished with it and
 * the handler owes neither a non-streamed response nor a call of http_give().
 */
struct http_exchange {
	struct http *http;
	struct MHD_Connection *conn; /* NULL once MHD has finished with it */
	struct list link;            /* in http->exchanges until then */
	struct http_request request;
	enum http_phase phase;
	bool suspended; /* Suspending twice would corrupt MHD's lists. */
	bool gone;      /* The client disconnected or timed out. */
	bool malformed;
	bool uploads;     /* The route lists its own methods, such as PUT. */
	bool ready;       /* The handler can take more of the body. */
	uint64_t dropped; /* bytes of the body that were discarded */
	/* Bytes transferred as of the last check, and the time from which the
	 * client's timeout is counted. */
	uint64_t moved, moved_ms;
	/* Consecutive checks that found unread bytes while MHD made no
	 * progress. */
	unsigned unread_checks;

	const struct http_stream *stream;
	void *owner; /* of `stream` */

	bool answered;
	char *fields; /* alternating NUL-terminated names and values */
	size_t fields_len, fields_capacity;
	unsigned status;
	/* Referenced until the exchange is freed, because `fill` may still be
	 * writing to its buffer after the connection has closed. */
	struct MHD_Response *response;
	bool queued;

	enum http_piece_state piece;
	ssize_t given;
	/* A buffer of CHUNK bytes for a response of unknown length.  MHD frees
	 * its own with the connection, possibly while `fill` writes to it. */
	char *chunk;
	size_t reserved; /* bytes in the pool of buffers */
};

/* Takes over an accepted TCP socket, and closes it if that fails. */
void http_adopt(struct http *h, int fd, const struct sockaddr *peer,
		socklen_t len);

/* Schedules a run of MHD, for events that it cannot detect by itself. */
void http_wake(struct http *h);

/* Update a connection's timeout when it starts to wait for a request, when the
 * request line arrives, and when the headers are complete or it is closed. */
void http_timeout_idle(struct http *h, struct MHD_Connection *conn);
void http_timeout_line(struct http *h, struct MHD_Connection *conn);
void http_timeout_served(struct MHD_Connection *conn);

/* Shuts down the exchange's connection. */
void http_exchange_cut(struct http_exchange *ex);

struct http_connection *http_connection(struct MHD_Connection *conn);
int http_socket(struct MHD_Connection *conn);
/* The same socket for plain HTTP.  Otherwise the tunnel's, which may be -1. */
int http_tcp_socket(struct MHD_Connection *conn);
const char *http_peer(struct MHD_Connection *conn);

void http_head_fill(struct http_head *h, struct MHD_Connection *conn,
		    const struct http_request *r);

/* MHD callbacks, in the order of their calls: the request line; the headers,
 * body and end of the request (several calls); the end of the exchange. */
void *http_on_line(void *http, const char *target, struct MHD_Connection *conn);
enum MHD_Result http_on_request(void *http, struct MHD_Connection *conn,
				const char *path, const char *method,
				const char *version, const char *data,
				size_t *len, void **ex);
void http_on_end(void *http, struct MHD_Connection *conn, void **ex,
		 enum MHD_RequestTerminationCode code);

/* Resumes all suspended connections.  Call it before MHD_stop_daemon(). */
void http_exchanges_stop(struct http *h);
