/*
 * What the files of this folder share: http.c has the server and its
 * connections, exchange.c a request from its head to the end of its answer.
 */
#pragma once

#include <microhttpd.h>

#include "base/list.h"
#include "http/http.h"

struct http {
	struct loop *loop;
	struct MHD_Daemon *daemon;
	struct watch *watch;
	struct timer timer;
	struct list exchanges; /* whose connection is there */
	struct list clients;   /* without a request, who waits longest first */
	unsigned idle, idle_max; /* of these */
	struct http_route *routes;
	char address[80];
	bool running; /* inside MHD_run() */
	bool woken;   /* MHD_run() is wanted, whatever MHD_get_timeout() says */

	struct timer look; /* for clients that have gone; exchange.c */
	bool looking;      /* `look` runs */
};

/* Lets libmicrohttpd go on soon, for what it cannot notice itself. */
void http_wake(struct http *h);

/* A request of the client begins, and ends. */
void http_connection_is_served(struct http *h, struct MHD_Connection *conn);
void http_connection_idles(struct http *h, struct MHD_Connection *conn);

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
