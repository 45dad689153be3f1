/*
 * Handles one HTTP exchange: a request and its response.
 *
 * libmicrohttpd (MHD) calls, in this order:
 *
 * 1. http_on_line() with the request line.
 * 2. http_on_request() for the headers, which calls the route's handler; then
 *    for each part of the body; then once more when the request is complete,
 *    which is when a response may be queued.
 * 3. on_response_buffer() for each part of a streamed response.
 * 4. http_on_end() when it has finished with the request.
 *
 * While the server waits for the handler, the connection is suspended.
 * http_more(), http_give() or a response resumes it.
 *
 * Failures: if the handler rejects a request before its body, the response is
 * sent at once when the client expects "100 Continue" or the body is large.
 * Otherwise the body is read and discarded first, because a client that is
 * still writing would miss the response.  If a response stream fails, the
 * connection is reset.  The client may disconnect at any time; timeouts.c
 * detects the cases that MHD misses.
 */
#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "http/internal.h"
#include "http/strict.h"
#include "runtime/memory/buffer.h"

enum {
	/* Maximum bytes of an unwanted body that are read and discarded: on
	 * GET-only routes, and on routes that accept uploads. */
	DROP_PAGE = 64 << 10,
	DROP_UPLOAD = 16 << 20,

	CHUNK = 32 << 10, /* size of a part of a response of unknown length */

	/* Initial sizes for all response headers and for one value; enough for
	 * most responses. */
	FIELDS_GROWTH = 512,
	USUAL_VALUE = 128,
};

/* ---- Suspending, resuming and closing. ---- */

static void exchange_resume(struct http_exchange *ex)
{
	if (!ex->suspended)
		return;
	ex->suspended = false;
	MHD_resume_connection(ex->conn);
	http_wake(ex->http); /* Resuming alone does not make MHD run. */
}

static void exchange_suspend(struct http_exchange *ex)
{
	ex->suspended = true;
	MHD_suspend_connection(ex->conn);
}

void http_exchange_cut(struct http_exchange *ex)
{
	ex->gone = true;
	shutdown(http_socket(ex->conn), SHUT_RDWR); /* MHD then closes it. */
	exchange_resume(ex);
}

/* Resets the connection, so that the client sees an error.  With HTTP/1.0, a
 * normal close would look like the end of a response of unknown length. */
static void reset(struct MHD_Connection *conn)
{
	const struct sockaddr unspecified = { .sa_family = AF_UNSPEC };

	/* Fails harmlessly if the connection is already closed. */
	connect(http_tcp_socket(conn), &unspecified, sizeof(unspecified));
}

static void exchange_free_if_over(struct http_exchange *ex)
{
	bool owed = ex->phase != LINE && !ex->stream && !ex->answered;

	if (ex->conn || owed || ex->piece == ASKED)
		return;
	if (ex->response)
		MHD_destroy_response(ex->response);
	free(ex->fields);
	free(ex->chunk);
	if (ex->reserved)
		buffer_unreserve(ex->reserved);
	free((void *)ex->request.method);
	free((void *)ex->request.path);
	free((void *)ex->request.raw_path);
	free(ex);
}

/* ---- The request. ---- */

/* Returns the length of "http://HOST" in an absolute target, or 0. */
static size_t target_origin_len(const char *target)
{
	const size_t len = strncasecmp(target, "http://", 7) == 0    ? 7
			   : strncasecmp(target, "https://", 8) == 0 ? 8
								     : 0;

	return len ? len + strcspn(target + len, "/?") : 0;
}

/* Returns the path and the query (RFC 9112, section 3.2.2). */
static char *target_without_origin(const char *target)
{
	const size_t len = target_origin_len(target);

	return len && target[len] != '/' ? mem_printf("/%s", target + len)
					 : mem_str(target + len);
}

void *http_on_line(void *http, const char *target, struct MHD_Connection *conn)
{
	struct http *h = http;
	struct http_exchange *ex = mem_alloc(sizeof(*ex));
	char *raw = target ? target_without_origin(target) : mem_str("");
	char *query = strchr(raw, '?');

	if (query)
		*query++ = '\0';
	ex->http = h;
	ex->conn = conn;
	ex->request.raw_path = raw;
	ex->request.query = query ? query : raw + strlen(raw);
	list_push_back(&h->exchanges, &ex->link);
	http_timeout_line(h, conn);
	return ex;
}

/* Also closes the connection: data after a rejected request is not trusted. */
static void refuse(struct http_exchange *ex, unsigned status, const char *why)
{
	http_field(ex, "Connection", "close");
	http_answer(ex, status, "text/plain", mem_str(why), strlen(why));
}

static const struct http_route *find_route(const struct http *h,
					   const char *path)
{
	const struct http_route *r;

	for (r = h->routes; r->path; r++) {
		const char *own = strchr(r->path, '/');
		size_t len = strlen(own);

		if (own[len - 1] == '/' ? strncmp(own, path, len) == 0
					: strcmp(own, path) == 0)
			return r;
	}
	return NULL;
}

/* `methods` is a list as in the Allow header, optionally followed by a path. */
static bool is_allowed(const char *methods, const char *method)
{
	size_t len;

	for (; *methods && *methods != '/'; methods += len) {
		methods += strspn(methods, ", ");
		len = strcspn(methods, ", /");
		if (len == strlen(method) && strncmp(methods, method, len) == 0)
			return true;
	}
	return false;
}

static char *exchange_decode_path(const struct http_exchange *ex)
{
	char *path = mem_str(ex->request.raw_path);

	MHD_http_unescape(path);
	return path;
}

/* Calls the route's handler, or rejects the request. */
static void exchange_serve(struct http_exchange *ex, const char *method)
{
	char *path = exchange_decode_path(ex);
	const struct http_route *route = find_route(ex->http, path);
	const bool uploads = route && route->path[0] != '/';
	const char *methods = uploads ? route->path : "GET, HEAD", *why;
	/* Without the space before the path. */
	const int methods_len = (int)strcspn(methods, "/") - uploads;
	unsigned status;

	ex->uploads = uploads;
	ex->request.method = mem_str(method);
	ex->request.path = path;
	status = http_strict_refusal(ex->conn, &ex->request, &why);
	if (status) {
		ex->malformed = true;
		refuse(ex, status, why);
	} else if (!is_allowed(methods, method)) {
		http_field(ex, "Allow", "%.*s", methods_len, methods);
		refuse(ex, MHD_HTTP_METHOD_NOT_ALLOWED,
		       uploads ? "method not allowed\n"
			       : "only GET and HEAD\n");
	} else if (!route) {
		refuse(ex, MHD_HTTP_NOT_FOUND, "no such page\n");
	} else {
		route->serve(route->owner, ex);
	}
}

/* An unwanted body is read and discarded, so that a reset does not destroy the
 * response.  Beyond this limit the connection is closed. */
static uint64_t drop_max(const struct http_exchange *ex)
{
	return ex->uploads ? DROP_UPLOAD : DROP_PAGE;
}

static enum MHD_Result take_body(struct http_exchange *ex, const char *data,
				 size_t *len)
{
	const struct http_stream *stream = ex->stream;
	size_t n;

	while (*len && !ex->answered && stream && stream->take) {
		if (!ex->ready) {
			exchange_suspend(ex);
			return MHD_YES;
		}
		ex->ready = false;
		n = stream->take(ex->owner, ex, data, *len);
		assert(n <= *len);
		data += n;
		*len -= n;
		ex->ready |= *len == 0;
	}
	ex->dropped += *len;
	*len = 0;
	return ex->dropped <= drop_max(ex) ? MHD_YES : MHD_NO;
}

static enum MHD_Result send_answer(struct http_exchange *ex)
{
	ex->queued = true;
	return ex->response
		       ? MHD_queue_response(ex->conn, ex->status, ex->response)
		       : MHD_NO;
}

/* Whether to respond without reading the body: the client waits for "100
 * Continue", or the body is too large to discard.  In the second case the
 * client sees the response only if it reads while it is still sending. */
static bool answers_before_body(const struct http_exchange *ex)
{
	const char *expect = http_header(ex, "Expect");
	const char *length = http_header(ex, "Content-Length");

	return (expect && strcasecmp(expect, "100-continue") == 0) ||
	       (ex->uploads && length &&
		strtoull(length, NULL, 10) > DROP_UPLOAD);
}

enum MHD_Result http_on_request(void *, struct MHD_Connection *conn,
				const char *, const char *method, const char *,
				const char *data, size_t *len, void **state)
{
	struct http_exchange *ex = *state;

	ex->unread_checks = 0;
	if (ex->gone)
		return MHD_NO;
	if (ex->suspended) /* MHD may still call us; consume nothing. */
		return MHD_YES;
	if (ex->phase == LINE) {
		ex->phase = HEAD;
		ex->moved_ms = loop_now_ms(ex->http->loop);
		http_timeout_served(conn);
		exchange_serve(ex, method);
	}
	if (*len)
		return take_body(ex, data, len);
	if (ex->phase == HEAD && (ex->answered || ex->ready)) {
		/* MHD closes the connection after a response at this stage. */
		if (ex->malformed || (ex->answered && answers_before_body(ex)))
			return send_answer(ex);
		ex->phase = BODY;
		return MHD_YES;
	}
	if (ex->phase == BODY) {
		ex->phase = WHOLE;
		if (!ex->answered && ex->stream && ex->stream->take)
			ex->stream->take(ex->owner, ex, NULL, 0);
	}
	if (ex->answered)
		return send_answer(ex);
	exchange_suspend(ex);
	return MHD_YES;
}

void http_on_end(void *http, struct MHD_Connection *conn, void **state,
		 enum MHD_RequestTerminationCode code)
{
	const bool complete = code == MHD_REQUEST_TERMINATED_COMPLETED_OK;
	struct http_exchange *ex = *state;

	*state = NULL;
	if (ex->phase != LINE)
		http_timeout_idle(http, conn);
	if (ex->queued && !complete)
		reset(conn);
	if (!complete) {
		/* MHD 0.9.75 fails to close a connection whose stream failed
		 * after a suspension.  But each run checks the connections that
		 * have a timeout of their own. */
		MHD_set_connection_option(conn, MHD_CONNECTION_OPTION_TIMEOUT,
					  1u);
		http_wake(http);
	}
	if (ex->stream)
		ex->stream->over(ex->owner, ex, ex->queued && complete);
	list_remove(&ex->link);
	ex->conn = NULL;
	exchange_free_if_over(ex);
}

/* MHD refuses to stop while connections are suspended. */
void http_exchanges_stop(struct http *h)
{
	struct list *at;

	for (at = h->exchanges.next; at != &h->exchanges; at = at->next) {
		struct http_exchange *ex =
			list_entry(at, struct http_exchange, link);

		if (ex->suspended)
			MHD_resume_connection(ex->conn);
		ex->suspended = false;
		if (ex->queued)
			reset(ex->conn); /* before MHD closes it */
	}
}

/* ---- Functions for handlers. ---- */

const struct http_request *http_request(const struct http_exchange *ex)
{
	return &ex->request;
}

const char *http_header(const struct http_exchange *ex, const char *name)
{
	return ex->conn ? MHD_lookup_connection_value(ex->conn, MHD_HEADER_KIND,
						      name)
			: NULL;
}

const char *http_argument(const struct http_exchange *ex, const char *name)
{
	const char *value = NULL;

	if (!ex->conn || MHD_lookup_connection_value_n(
				 ex->conn, MHD_GET_ARGUMENT_KIND, name,
				 strlen(name), &value, NULL) != MHD_YES)
		return NULL;
	return value ? value : "";
}

const char *http_client_host(const struct http_exchange *ex)
{
	return http_peer(ex->conn);
}

uint64_t http_connection_id(const struct http_exchange *ex)
{
	return (uintptr_t)ex->conn;
}

void http_head_copy(struct http_head *h, const struct http_exchange *ex)
{
	http_head_fill(h, ex->conn, &ex->request);
	h->https = ex->http->tunnels != NULL;
}

void http_stream(struct http_exchange *ex, const struct http_stream *stream,
		 void *owner)
{
	ex->stream = stream;
	ex->owner = owner;
}

void http_more(struct http_exchange *ex)
{
	ex->ready = true;
	exchange_resume(ex);
}

/* Makes space for `len` more bytes of headers, and returns where they go. */
static char *fields_end(struct http_exchange *ex, size_t len)
{
	if (ex->fields_len + len > ex->fields_capacity) {
		ex->fields_capacity = ex->fields_len + len + FIELDS_GROWTH;
		ex->fields = mem_resize(ex->fields, ex->fields_capacity, 1);
	}
	return ex->fields + ex->fields_len;
}

bool http_field(struct http_exchange *ex, const char *name, const char *fmt,
		...)
{
	const size_t name_size = strlen(name) + 1;
	size_t size = USUAL_VALUE, capacity;
	char *value;
	va_list ap;

	do {
		capacity = size;
		value = mempcpy(fields_end(ex, name_size + capacity), name,
				name_size);
		va_start(ap, fmt);
		size = (unsigned)vsnprintf(value, capacity, fmt, ap) +
		       (size_t)1;
		va_end(ap);
	} while (size > capacity);
	if (!http_strict_field(name, value))
		return false;
	ex->fields_len += name_size + size;
	return true;
}

static void add_fields(const struct http_exchange *ex, const char *type)
{
	bool sniffing_set = false, caching_set = false;
	const char *name, *value;

	if (type)
		MHD_add_response_header(ex->response, "Content-Type", type);
	for (size_t at = 0; at < ex->fields_len;) {
		name = ex->fields + at;
		value = name + strlen(name) + 1;
		at = (size_t)(value - ex->fields) + strlen(value) + 1;
		sniffing_set |= !strcasecmp(name, "X-Content-Type-Options");
		caching_set |= !strcasecmp(name, "Cache-Control");
		if (value[0])
			MHD_add_response_header(ex->response, name, value);
	}
	if (!sniffing_set)
		MHD_add_response_header(ex->response, "X-Content-Type-Options",
					"nosniff");
	if (!caching_set)
		MHD_add_response_header(ex->response, "Cache-Control",
					"no-store");
}

/* `response` is NULL if MHD could not create it; the connection then closes. */
static void answer(struct http_exchange *ex, unsigned status, const char *type,
		   struct MHD_Response *response)
{
	assert(ex->phase != LINE && !ex->answered);
	ex->answered = true;
	ex->status = status;
	ex->response = response;
	if (response)
		add_fields(ex, type);
	if (ex->conn)
		exchange_resume(ex);
	else
		exchange_free_if_over(ex);
}

void http_answer(struct http_exchange *ex, unsigned status, const char *type,
		 char *body, size_t len)
{
	answer(ex, status, type,
	       MHD_create_response_from_buffer(len, body,
					       MHD_RESPMEM_MUST_FREE));
}

void http_send_early(struct http_exchange *ex, const char *response, size_t len,
		     bool final)
{
	const int fd = http_socket(ex->conn);

	assert(!ex->answered);
	if (send(fd, response, len, MSG_NOSIGNAL) != (ssize_t)len)
		http_exchange_cut(ex);
	else if (final)
		shutdown(fd, SHUT_WR);
}

bool http_has_input(const struct http_exchange *ex)
{
	struct pollfd p = { .fd = http_socket(ex->conn), .events = POLLIN };

	return poll(&p, 1, 0) > 0;
}

void http_answer_file(struct http_exchange *ex, unsigned status,
		      const char *type, int fd, uint64_t offset, uint64_t len)
{
	struct MHD_Response *response =
		MHD_create_response_from_fd_at_offset64(len, fd, offset);

	if (!response)
		close(fd);
	answer(ex, status, type, response);
}

/* MHD requests up to `max` bytes of the response at `to`.  It passes the same
 * buffer until we return some data. */
static ssize_t on_response_buffer(void *owner, uint64_t, char *to, size_t max)
{
	struct http_exchange *ex = owner;

	if (ex->gone)
		return MHD_CONTENT_READER_END_WITH_ERROR;
	if (ex->piece == NONE) {
		ex->piece = ASKED;
		if (ex->chunk)
			ex->stream->fill(ex->owner, ex, ex->chunk,
					 max < CHUNK ? max : CHUNK);
		else
			ex->stream->fill(ex->owner, ex, to, max);
	}
	if (ex->piece == ASKED) {
		exchange_suspend(ex);
		return 0;
	}
	ex->piece = NONE;
	if (ex->given == 0 && ex->chunk)
		return MHD_CONTENT_READER_END_OF_STREAM;
	if (ex->given <= 0 || (size_t)ex->given > max)
		return MHD_CONTENT_READER_END_WITH_ERROR;
	if (ex->chunk)
		memcpy(to, ex->chunk, (size_t)ex->given);
	return ex->given;
}

void http_answer_stream(struct http_exchange *ex, unsigned status,
			const char *type, uint64_t len)
{
	const bool known = len != HTTP_LENGTH_UNKNOWN;
	const bool has_body = strcmp(ex->request.method, "HEAD") != 0 &&
			      status != MHD_HTTP_NOT_MODIFIED;
	struct MHD_Response *response;
	size_t capacity = HTTP_PIECE;

	if (!has_body || !len)
		capacity = 1; /* Unused, but MHD rejects a size of 0. */
	else if (!known)
		ex->chunk = mem_alloc(capacity = CHUNK);
	else if (len < HTTP_PIECE)
		capacity = (size_t)len;
	/* Longer pieces only save CPU time, so they need spare memory. */
	if (capacity > CHUNK && buffer_reserve(capacity))
		ex->reserved = capacity;
	else if (capacity > CHUNK)
		capacity = CHUNK;
	response = MHD_create_response_from_callback(
		known ? len : MHD_SIZE_UNKNOWN, capacity, on_response_buffer,
		ex, NULL);
	/* Otherwise MHD 0.9.75 sends a final chunk although there is no body,
	 * and the client reads it as the start of the next response. */
	if (response && !known && !has_body)
		MHD_set_response_options(response,
					 MHD_RF_HTTP_1_0_COMPATIBLE_STRICT,
					 MHD_RO_END);
	answer(ex, status, type, response);
}

void http_give(struct http_exchange *ex, ssize_t n)
{
	assert(ex->piece == ASKED);
	ex->piece = GIVEN;
	ex->given = n;
	if (ex->conn)
		exchange_resume(ex);
	else
		exchange_free_if_over(ex);
}
