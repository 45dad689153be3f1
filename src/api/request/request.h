/*
 * One HTTP request to a gateway or to the web UI, from its headers to its line
 * in the audit log.
 *
 * Every request gets exactly one response, and stays alive until then even if
 * the client disconnects.  Operations started for it always call back, and the
 * response to a disconnected client is discarded.  A service therefore needs no
 * code for disconnects.  The request is still valid when the function that
 * sends the response returns.
 *
 * Throughout api/, a callback receives 0 or a negative error code, and after an
 * error req->err holds the message.  A callback may run before the function
 * that started the operation returns, unless its header states otherwise.
 */
#pragma once

#include "api/request/api.h"
#include "base/mem.h"
#include "client/operations.h"

struct api_request;
typedef void (*api_request_fn)(struct api_request *req, int code);

struct api_request_kind {
	const struct api_service *service;
	/* Of the service's request struct, which starts with an api_request. */
	size_t size;
	/* Optional; called before the request is freed. */
	void (*close)(struct api_request *req);
	/* Optional; called when all of the response has been sent. */
	void (*sent)(struct api_request *req);
};

/* Receives a request body.  The caller keeps it valid until `ended` runs or the
 * response starts; no callback runs after that. */
struct api_body_sink {
	/* Returns the number of bytes consumed.  Fewer than `len` pauses the
	 * body until api_request_resume_body() is called. */
	size_t (*take)(struct api_body_sink *s, const char *data, size_t len);
	/* 0: the body is complete.  -ECONNRESET: the client disconnected. */
	void (*ended)(struct api_body_sink *s, int code);
};

/* Produces a response body.  The caller keeps it valid until `ended` runs. */
struct api_body_source {
	/* Writes up to `len` bytes to `room`, then calls api_response_filled(),
	 * before or after returning.  NULL if the body is sent from a file. */
	void (*fill)(struct api_body_source *s, char *buf, size_t len);
	/* The last callback; never runs while a fill is in progress. */
	void (*ended)(struct api_body_source *s);
};

/* The entry whose permissions caused a refusal. */
struct denial {
	const char *path; /* NULL: the refusal has another cause */
	uint32_t mode, uid, gid;
	unsigned access; /* needed R_OK | W_OK | X_OK; 0: ownership is needed */
};

struct api_request {
	struct api *api;
	/* Method, path, query and headers; valid as long as the request. */
	struct http_head head;

	/* The authenticated user; NULL before authentication. */
	const struct user *user;

	/* For the audit log; the service sets each as soon as it is known. */
	const char *claimed;   /* user name or access key in the request */
	const char *agent;     /* proxy user that acts, or tries to, for it */
	const char *operation; /* the protocol's name for it */
	const char *path, *to; /* in the namespace; or NULL */
	bool changes;          /* the request is about to modify something */
	bool throttled;        /* refused by attempts_check() */

	struct err err;       /* the most recent error */
	struct denial denial; /* set by api/files with -EACCES and -EPERM */

	/* State of the operations of api/files for this request; or NULL. */
	struct api_change *change;
	struct subtree_check *subtree;
	struct api_upload *upload;

	/* private */
	const struct api_request_kind *kind;
	struct http_exchange *ex;
	struct api_body_sink *sink;
	struct api_body_source *source;
	struct request_cleanup *owned;
	unsigned holds, status;
	bool over, complete, filling;
	uint64_t began_us, bytes_in, bytes_out;
	struct task end;
};

/* Call this from a service's `serve`.  Returns the service's request struct,
 * with its own fields zeroed. */
void *api_request_begin(struct api *api, struct http_exchange *ex,
			const struct api_request_kind *kind);

/* The same for work that no client has asked for, and that the process does not
 * wait for when it stops.  The request takes over `head`.  It is abandoned from
 * the start, gets no response and is not recorded.  The caller releases it. */
void *api_request_begin_internal(struct api *api, const struct http_head *head,
				 const struct api_request_kind *kind);

/* True if the client has disconnected or the process is stopping.  Long-running
 * work should then stop. */
bool api_request_is_abandoned(const struct api_request *req);

/* Take and drop a reference, to keep the request after its response. */
void api_request_hold(struct api_request *req);
void api_request_release(struct api_request *req);

/* Frees `memory` when the request is freed.  Returns `memory`. */
void *api_request_own(struct api_request *req, void *memory);
/* The same, but calls `drop` in place of free(). */
void api_request_defer(struct api_request *req, void (*drop)(void *memory),
		       void *memory);
#define api_request_printf(req, ...) \
	((char *)api_request_own(req, mem_printf(__VA_ARGS__)))

/* Return the first header (case-insensitive) or the first query parameter of
 * that name, or NULL.  A parameter is decoded, and is "" if it has no value. */
const char *api_request_header(const struct api_request *req, const char *name);
const char *api_request_argument(const struct api_request *req,
				 const char *name);

/* Whether the browser's headers show that another site's page sent it. */
bool api_request_is_cross_site(const struct api_request *req);

/* Calls client_run() and holds the request meanwhile; calls may overlap.
 * `done` runs after this function returns; `reply` is valid only during it. */
typedef void (*api_reply_fn)(struct api_request *req, int code,
			     const void *reply);
void api_request_run(struct api_request *req, struct client_operation operation,
		     api_reply_fn done);

/*
 * The request body can be read once, either streamed or as a whole.  A body
 * that is not read is discarded, and a client that waits for "100 Continue"
 * gets the final response instead.
 */

void api_request_stream_body(struct api_request *req,
			     struct api_body_sink *sink);
void api_request_resume_body(struct api_request *req);

/* Reads the whole body.  It is NUL-terminated, and valid as long as the
 * request. -EFBIG: the body or its Content-Length exceeds `limit` bytes. */
typedef void (*api_body_fn)(struct api_request *req, int code, const char *body,
			    size_t len);
void api_request_read_body(struct api_request *req, size_t limit,
			   api_body_fn done);

/*
 * The response.  These wrap the corresponding functions of http/http.h.
 */

#define api_response_header(req, ...) \
	((void)((req)->over || http_field((req)->ex, __VA_ARGS__)))

#define api_send_early(req, ...) \
	((req)->over ? (void)0 : http_send_early((req)->ex, __VA_ARGS__))

void api_respond(struct api_request *req, unsigned status, const char *type,
		 char *body, size_t len);
/* `source` is optional, and its `fill` must be NULL. */
void api_respond_file(struct api_request *req, unsigned status,
		      const char *type, int fd, uint64_t offset, uint64_t len,
		      struct api_body_source *source);
/* `source` may be NULL in a response to HEAD, which reports only the length. */
void api_respond_stream(struct api_request *req, unsigned status,
			const char *type, uint64_t len,
			struct api_body_source *source);
/* Completes a `fill` with `n` bytes, or aborts the response if n < 0. */
void api_response_filled(struct api_request *req, ssize_t n);
