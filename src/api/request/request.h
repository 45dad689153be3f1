/*
 * A visit: one request to a face, from its head to its line in the audit log.
 *
 * A visit is answered exactly once, and lives until then whatever its client
 * does: what was asked on its behalf always calls back, and the answer to a
 * client that has gone is dropped.  So a face needs no code for hang-ups.  It
 * is still there when the function that answers it returns.
 *
 * In all of api/ a callback gets a code that is 0 or negative; req->err then
 * has the sentence.  Unless its header says otherwise it may come before the
 * call returns.
 */
#pragma once

#include "api/request/api.h"
#include "base/mem.h"
#include "client/operations.h"

struct api_request;
typedef void (*api_request_fn)(struct api_request *req, int code);

struct api_request_kind {
	const struct api_service *service;
	size_t size; /* of the face's own struct, which begins with the visit */
	void (*close)(
		struct api_request *req); /* before it is freed; or NULL */
};

/* Takes the body of a request.  The owner's memory until `ended`, or until the
 * visit is answered, after which nothing comes. */
struct api_body_sink {
	/* Returns how many bytes it has taken; after fewer than `len` the next
	 * come when api_request_resume_body() was called. */
	size_t (*take)(struct api_body_sink *s, const char *data, size_t len);
	/* 0: the body is complete.  -ECONNRESET: the client has gone. */
	void (*ended)(struct api_body_sink *s, int code);
};

/* Gives the body of an answer.  The owner's memory until `ended`. */
struct api_body_source {
	/* Writes up to `len` bytes to `room` and calls api_response_filled(),
	 * inside or later.  NULL: the body comes from a file. */
	void (*fill)(struct api_body_source *s, char *room, size_t len);
	/* The last that is heard of the answer, and never while it is filled.
	 */
	void (*ended)(struct api_body_source *s);
};

/* The entry whose permissions stood in the way. */
struct denial {
	const char *path; /* NULL: the refusal has another cause */
	uint32_t mode, uid, gid;
	unsigned access; /* R_OK | W_OK | X_OK; 0: only its owner may */
};

struct api_request {
	struct api *api;
	/* The request; all of it stays for as long as the visit. */
	struct http_head head;

	/* Who asks, once the face is sure of it; before that NULL. */
	const struct user *user;

	/* The face says these for the audit log, as soon as it knows them. */
	const char *claimed; /* the name or key that the request gave */
	const char *agent;   /* the user who acts, or tries to, for that one */
	const char *operation; /* by the protocol's own word */
	const char *path, *to; /* in the namespace; or NULL */
	bool changes;          /* it is about to change something */

	struct err err;       /* of what has failed last */
	struct denial denial; /* with -EACCES and -EPERM of api/files */

	/* What api/files is doing for it; or NULL. */
	struct api_change *change;
	struct subtree_check *subtree;
	struct api_upload *upload;

	/* private */
	const struct api_request_kind *kind;
	struct http_exchange *ex;
	struct api_body_sink *sink;
	struct api_body_source *source;
	struct owned *owned;
	unsigned holds, status;
	bool over, complete, filling;
	uint64_t began_us, bytes_in, bytes_out;
	struct task end;
};

/* In a face's `serve`.  Returns the face's own struct, zeroed. */
void *api_request_begin(struct api *api, struct http_exchange *ex,
			const struct api_request_kind *kind);

/* The client has gone, or the process stops: long work had better end. */
bool api_request_is_abandoned(const struct api_request *req);

/* Keeps the visit beyond its answer, until as many releases. */
void api_request_hold(struct api_request *req);
void api_request_release(struct api_request *req);

/* `memory` is freed with the visit.  Returns it. */
void *api_request_own(struct api_request *req, void *memory);
/* The same by another function than free(). */
void api_request_defer(struct api_request *req, void (*drop)(void *memory),
		       void *memory);
#define api_request_printf(req, ...) \
	((char *)api_request_own(req, mem_printf(__VA_ARGS__)))

/* The first header field of that name, in any case; the first argument of the
 * query, decoded, "" if it has no value.  NULL: there is none. */
const char *api_request_header(const struct api_request *req, const char *name);
const char *api_request_argument(const struct api_request *req,
				 const char *name);

/* Whether a browser says that a page of another site has made the request. */
bool api_request_is_cross_site(const struct api_request *req);

/* client_run() for the visit; any number at a time.  `done` comes later, and
 * `reply` is valid during it. */
typedef void (*api_reply_fn)(struct api_request *req, int code,
			     const void *reply);
void api_request_run(struct api_request *req, struct client_operation operation,
		     api_reply_fn done);

/*
 * The body of the request, by one of these, once.  It is dropped if nobody asks
 * for it, and who waits for "100 Continue" gets the answer instead.
 */

void api_request_stream_body(struct api_request *req,
			     struct api_body_sink *sink);
void api_request_resume_body(struct api_request *req);

/* All of it, with a NUL behind it, for as long as the visit lives.  -EFBIG: it
 * has more than `limit` bytes, or says so. */
typedef void (*api_body_fn)(struct api_request *req, int code, const char *body,
			    size_t len);
void api_request_read_body(struct api_request *req, size_t limit,
			   api_body_fn done);

/*
 * The answer, as in http/http.h.
 */

#define api_response_header(req, ...) \
	((void)((req)->over || http_field((req)->ex, __VA_ARGS__)))

void api_respond(struct api_request *req, unsigned status, const char *type,
		 char *body, size_t len);
/* `source` may be NULL, and its `fill` is. */
void api_respond_file(struct api_request *req, unsigned status,
		      const char *type, int fd, uint64_t offset, uint64_t len,
		      struct api_body_source *source);
/* `source` may be NULL for an answer to HEAD, which tells only the length. */
void api_respond_stream(struct api_request *req, unsigned status,
			const char *type, uint64_t len,
			struct api_body_source *source);
void api_response_filled(struct api_request *req, ssize_t n);
