/*
 * Runs a libcurl multi handle on an event loop, which watches its sockets and
 * runs its timer.  The owner gets a callback whenever curl has work to do.
 */
#pragma once

#include <curl/curl.h>

#include "base/map.h"
#include "runtime/loop/loop.h"
#include "ufs/http/http_addresses.h"

struct http_sockets {
	CURLM *multi;
	struct http_addresses *addresses;
	unsigned kept; /* open connections from http_sockets_keep() */

	/* private */
	struct loop *loop;
	struct timer timer;
	struct map by_fd;
	struct list idle;    /* of kept sockets, the longest idle first */
	bool attempt_failed; /* and another address remains */
	void (*wake)(struct http_sockets *s, int fd, int what);
};

/* `wake` must pass its arguments to http_sockets_act().  Up to
 * `max_connections` connections are kept for reuse. */
void http_sockets_init(struct http_sockets *s, struct loop *loop,
		       unsigned max_connections,
		       void (*wake)(struct http_sockets *s, int fd, int what));
/* No request may be in flight, and all easy handles must have been freed. */
void http_sockets_close(struct http_sockets *s);

/* Aborts unless `code` is CURLM_OK.  For curl_multi calls that can fail only
 * from lack of memory or a bug. */
void http_must(CURLMcode code);
/* Like curl_version_info(), which rewrites static data, but thread-safe. */
const curl_version_info_data *http_curl_version(void);

/* For CURLOPT_OPENSOCKETFUNCTION: makes a socket for the next attempt to reach
 * `url`, and may change the address. */
curl_socket_t http_sockets_open(struct http_sockets *all, const char *url,
				struct http_dial *dial,
				struct curl_sockaddr *a);
/* Returns how many of those sockets the whole process has.  Any thread. */
unsigned http_sockets_count(void);
/* Makes `easy` close its sockets through `s`. */
void http_sockets_serve(struct http_sockets *s, CURL *easy);

/* Call it when `easy` has had the first response of a connection. */
void http_sockets_keep(struct http_sockets *s, CURL *easy);
/* Returns false if no kept connection is idle, and else since when the oldest
 * is.  The connection of a paused download looks idle too. */
bool http_sockets_oldest_idle(const struct http_sockets *s, uint64_t *since_ms);
/* Ends that connection. */
void http_sockets_end_idle(struct http_sockets *s);

/* Lets curl handle an event.  It may invoke the callbacks of any request. */
void http_sockets_act(struct http_sockets *s, int fd, int what);
