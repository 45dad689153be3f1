/*
 * What the files of this folder share: http.c has the server and its
 * connections, exchange.c a request from its head to the end of its answer, and
 * patience.c says how long a client is waited for.
 */
#pragma once

#include <microhttpd.h>
#include <netinet/in.h>

#include "base/list.h"
#include "http/http.h"

/* Connections of which no request is being served; who waits longest first. */
struct idlers {
	struct list all;
	unsigned n;
};

struct connection {
	struct list link;
	struct idlers *among; /* NULL: it is served, or about to be closed */
	uint64_t since_ms;    /* among them */
	int fd;
	bool served;                 /* ever */
	char host[INET6_ADDRSTRLEN]; /* "" until somebody asks */
};

struct http {
	struct loop *loop;
	struct MHD_Daemon *daemon;
	struct watch *watch;
	struct timer timer;
	struct list exchanges;      /* whose connection is there */
	struct idlers silent, kept; /* before and after their first request */
	unsigned idle_max;          /* of both together */
	struct http_route *routes;
	char address[80];
	bool running; /* inside MHD_run() */
	bool woken;   /* MHD_run() is wanted, whatever MHD_get_timeout() says */

	struct timer look; /* for clients that have gone, or take too long */
	bool looking;      /* `look` runs */
};

enum phase {
	LINE,  /* the first line has been read */
	HEAD,  /* the handler was called, and has said nothing yet */
	BODY,  /* comes piece by piece */
	WHOLE, /* the request is complete: an answer may be queued */
};

/* The next bytes of a streamed answer. */
enum piece {
	NONE,
	ASKED, /* `fill` was called */
	GIVEN,
};

/* Lives until libmicrohttpd has done with it and nothing is owed: the answer of
 * a page, or a piece. */
struct http_exchange {
	struct http *http;
	struct MHD_Connection *conn; /* NULL: MHD has done with it */
	struct list link;            /* in http->exchanges until then */
	struct http_request request;
	enum phase phase;
	bool suspended; /* ours: suspending twice corrupts MHD's lists */
	bool gone;      /* the client, or it was given up */
	bool malformed;
	bool uploads; /* its route has other methods than GET and HEAD */
	bool ready;   /* for more of the body */
	uint64_t dropped;
	/* The bytes that the connection had carried when it was looked at last,
	 * and since when the client has been waited for. */
	uint64_t moved, moved_ms;
	/* Looks in a row that found bytes waiting, and none taken between. */
	unsigned unread_looks;

	const struct http_stream *stream;
	void *owner; /* of `stream` */

	bool answered;
	char *fields; /* names and values in turn, each with its NUL */
	size_t fields_len, fields_room;
	unsigned status;
	/* Ours until the exchange ends: `fill` may be writing to the buffer of
	 * one whose connection is closed. */
	struct MHD_Response *response;
	bool queued;

	enum piece piece;
	ssize_t given;
	/* For an answer without a length: MHD's own room for that goes with the
	 * connection, perhaps while `fill` writes to it.  CHUNK bytes. */
	char *chunk;
};

/* Lets libmicrohttpd go on soon, for what it cannot notice itself. */
void http_wake(struct http *h);

/* A connection waits for a request, has its first line, and has all of its head
 * or is closed. */
void http_patience_idle(struct http *h, struct MHD_Connection *conn);
void http_patience_line(struct http *h, struct MHD_Connection *conn);
void http_patience_served(struct MHD_Connection *conn);

/* Ends its connection. */
void http_exchange_cut(struct http_exchange *ex);

struct connection *http_connection(struct MHD_Connection *conn);
int http_socket(struct MHD_Connection *conn);
const char *http_peer(struct MHD_Connection *conn);

void http_head_fill(struct http_head *h, struct MHD_Connection *conn,
		    const struct http_request *r);

/* Callbacks of libmicrohttpd, in the order in which they come: the first line
 * of a request, its head, body and end (several times), and that it is over. */
void *http_on_line(void *http, const char *target, struct MHD_Connection *conn);
enum MHD_Result http_on_request(void *http, struct MHD_Connection *conn,
				const char *path, const char *method,
				const char *version, const char *data,
				size_t *len, void **ex);
void http_on_end(void *http, struct MHD_Connection *conn, void **ex,
		 enum MHD_RequestTerminationCode code);

/* Before the daemon stops. */
void http_exchanges_stop(struct http *h);
