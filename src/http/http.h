/*
 * HTTP on one of our loops: libmicrohttpd with its own epoll descriptor
 * watched by the loop.
 *
 * A table of routes; a handler answers at once or later, on the loop.  What is
 * malformed (RFC 9112: two lengths, a length and a transfer coding, control
 * characters, ...) is refused before a handler sees it, and so is a head that
 * does not fit into 32 KiB, or into the limit of http_start_with().
 *
 * A page needs http_answer() only, and the body of its request is dropped.  Who
 * takes the bytes of a request, or gives those of an answer piece by piece,
 * says so with http_stream().  A connection needs some 32 KiB, and while it
 * sends a stream up to HTTP_PIECE more, however long the bodies are.
 *
 * Everything on the loop's thread.  SIGPIPE must be ignored by the process.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "runtime/loop/loop.h"

#include "base/err.h"
#include "http/certificate.h"

/*
 * How long a client is waited for; then its connection is ended.  A handler may
 * take as long as it likes.
 */
enum {
	/* In all: for the first line of a request, for the rest of its head,
	 * and for a body that nobody takes. */
	HTTP_HEAD_MS = 30 * 1000,
	/* For the next byte: of a body, of one without a length, whose writer
	 * may be computing it, and to be taken of an answer. */
	HTTP_BODY_MS = 60 * 1000,
	HTTP_OPEN_BODY_MS = 3600 * 1000,
	HTTP_ANSWER_MS = 300 * 1000,
};

#define HTTP_FEW_CONNECTIONS 128 /* the limit of http_start() */

struct http;
struct http_exchange; /* a request and the answer to it */

/* Called when the head of a request is there.  Answers once, inside or later,
 * by one of the http_answer...(). */
typedef void (*http_serve_fn)(void *owner, struct http_exchange *ex);

/*
 * `path` is compared with the decoded one: whole, or with what it begins with
 * if it ends in a slash.  The first route that matches serves.  Methods other
 * than GET and HEAD stand before it as in the field Allow, and the rest is
 * refused with 405: "GET, HEAD, PUT /data/".
 */
struct http_route {
	const char *path;
	http_serve_fn serve;
	void *owner;
};

/*
 * `address` is HOST:PORT, a numeric host in brackets if it has colons; port 0:
 * the kernel's choice.  `routes` end with a path of NULL and are copied.
 *
 * http_start() is for a few pages: 128 connections.  http_start_for() takes as
 * many as it is told.  Half of them may wait for a request; for one more, the
 * one that has waited longest is ended, among those that have never sent one if
 * these are the most.
 */
int http_start(struct http **out, struct loop *loop, const char *address,
	       const struct http_route *routes, struct err *err) MUST_CHECK;
int http_start_for(unsigned connections, struct http **out, struct loop *loop,
		   const char *address, const struct http_route *routes,
		   struct err *err) MUST_CHECK;

struct http_limits {
	unsigned connections;
	/* 0, or a longer head than usual that a request may have.  A connection
	 * then needs twice that, since a redirect repeats the URL. */
	size_t head_bytes;
	/* With HTTPS, a connection needs three descriptors. */
	struct http_tls_options tls;
	/* The start fails with -EREMOTE unless the address is on loopback. */
	bool only_loopback;

	/* If above 1, up to so many servers share the address, and each gets an
	 * equal part of `connections`.  `grow` is called when a client connects
	 * while each server has a connection.  It may call http_share(). */
	unsigned loops;
	void (*grow)(void *owner);
	/* Optional, for plain HTTP.  Called on the first loop for a client that
	 * begins a TLS handshake, which is then disconnected. */
	void (*on_tls)(void);
	void *owner;
};
int http_start_with(const struct http_limits *limits, struct http **out,
		    struct loop *loop, const char *address,
		    const struct http_route *routes,
		    struct err *err) MUST_CHECK;

/* Creates a server like `first` for a loop that does not run yet.  Call it on
 * the loop of `first`, whose `tls` options must still be valid. */
int http_start_beside(const struct http *first, struct http **out,
		      struct loop *loop, const struct http_route *routes,
		      struct err *err) MUST_CHECK;
/* Gives `other` a share of the connections from now on.  To stop them, stop
 * `first`, and then post a task from its loop that stops `other`. */
void http_share(struct http *first, struct http *other);

/* Where it listens, "HOST:PORT". */
const char *http_address(const struct http *h);
/* Returns NULL if it serves plain HTTP. */
struct http_certificate *http_certificate_of(const struct http *h);

/* Ends all connections; not from inside a handler.  http_answer() on an
 * exchange without a stream has to come all the same, and does nothing any
 * more. */
void http_stop(struct http *h);

/* ---- The request. ---- */

struct http_request {
	const char *method;
	const char *path;     /* decoded: "/a b" */
	const char *raw_path; /* as it came: "/a%20b" */
	const char *query;    /* as it came, without the '?'; "": none */
};

/* Valid as long as the exchange. */
const struct http_request *http_request(const struct http_exchange *ex);

/* The first header field of that name; and what the query has for a name,
 * decoded, "" if it has no value.  NULL: there is none, or the client has gone.
 * Valid until the answer was sent. */
const char *http_header(const struct http_exchange *ex, const char *name);
const char *http_argument(const struct http_exchange *ex, const char *name);
/* The client's numeric host.  Only in the handler, before it returns. */
const char *http_client_host(const struct http_exchange *ex);
/* Differs between the connections that are open at one time. */
uint64_t http_connection_id(const struct http_exchange *ex);

struct http_pair {
	const char *name, *value;
};

/* A copy of the head of a request, which may outlive its exchange. */
struct http_head {
	const char *method, *path, *raw_path, *query; /* as above */
	/* In the order in which they came, up to a name of NULL. */
	const struct http_pair *fields, *arguments;
	const char *peer; /* the client's numeric host */
	bool https;
};

/* In the handler, before it returns. */
void http_head_copy(struct http_head *h, const struct http_exchange *ex);
void http_head_close(struct http_head *h);

/* ---- The answer. ---- */

/* A header field of the answer that is to come.  Unless the handler says
 * otherwise, Cache-Control is "no-store"; an empty value says that there is no
 * such field.  False: there is a control character in it, and it is left out.
 */
bool http_field(struct http_exchange *ex, const char *name, const char *fmt,
		...) ATTR_PRINTF(3, 4);

/* `type` may be NULL.  `body` is the http's from now on, to be freed with
 * free(). */
void http_answer(struct http_exchange *ex, unsigned status, const char *type,
		 char *body, size_t len);

/* From `fd`, which is the http's from now on, by sendfile.  The loop waits for
 * the disk: for what is likely to be in the page cache. */
void http_answer_file(struct http_exchange *ex, unsigned status,
		      const char *type, int fd, uint64_t offset, uint64_t len);

/* By `fill` of the exchange's stream. */
#define HTTP_LENGTH_UNKNOWN UINT64_MAX
void http_answer_stream(struct http_exchange *ex, unsigned status,
			const char *type, uint64_t len);

/* Sends a short response that libmicrohttpd cannot: an interim one, or a
 * `final` one while the request's body still arrives.  Nothing else is sent
 * after that, but the exchange still needs its answer.  A failure ends the
 * connection. */
void http_send_early(struct http_exchange *ex, const char *response, size_t len,
		     bool final);

/* Whether the socket has unread bytes, or the client has closed it. */
bool http_has_input(const struct http_exchange *ex);

/* ---- Bodies piece by piece. ---- */

#define HTTP_PIECE (256 << 10) /* bytes that `fill` is asked for at most */

struct http_stream {
	/*
	 * Takes bytes of the request's body, and returns how many; after fewer
	 * than `len` the next come when http_more() was called.  `len` 0: the
	 * body is complete.  None comes after the answer.  NULL: the body is
	 * dropped.
	 */
	size_t (*take)(void *owner, struct http_exchange *ex, const char *data,
		       size_t len);

	/* Writes the next bytes of the answer to `room`, up to `len`, which is
	 * never more than are left, and calls http_give(), inside or later.
	 * NULL: there is no such answer. */
	void (*fill)(void *owner, struct http_exchange *ex, char *room,
		     size_t len);

	/*
	 * The last that is heard of an exchange, once: the answer was sent in
	 * full, or the client has gone, perhaps before the answer, or
	 * http_stop() was called.  The exchange is no more when this returns;
	 * but a `room` that is being written to is there until http_give(),
	 * which has to come all the same.
	 */
	void (*over)(void *owner, struct http_exchange *ex, bool complete);
};

/* In the handler, before it returns. */
void http_stream(struct http_exchange *ex, const struct http_stream *stream,
		 void *owner);

/*
 * Ready for the body, or for more of it; inside `take` too.  Nothing is taken
 * before the first time, and who asks by "Expect: 100-continue" whether to send
 * a body waits for this or for the answer.  Who does not ask gets an early
 * answer after the rest of the body, which is dropped; if that is over 16 MiB,
 * perhaps only a reset.
 */
void http_more(struct http_exchange *ex);

/* `n` bytes were written to `room`; 0: there are no more; negative: it failed.
 * An answer that ends before its length, or failed, resets the connection:
 * nobody takes a part for the whole. */
void http_give(struct http_exchange *ex, ssize_t n);
