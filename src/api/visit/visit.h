/*
 * A visit: one request to a face, from its head to its line in the audit log.
 *
 * A visit is answered exactly once, and lives until then whatever its client
 * does: what was asked on its behalf always calls back, and the answer to a
 * client that has gone is dropped.  So a face needs no code for hang-ups.  It
 * is still there when the function that answers it returns.
 *
 * In all of api/ a callback gets a code that is 0 or negative; v->err then has
 * the sentence.  Unless its header says otherwise it may come before the call
 * returns.
 */
#pragma once

#include "api/visit/api.h"
#include "base/mem.h"
#include "client/operations.h"

struct visit;
typedef void (*visit_fn)(struct visit *v, int code);

struct visit_kind {
	const struct face *face;
	size_t size; /* of the face's own struct, which begins with the visit */
	void (*close)(struct visit *v); /* before it is freed; or NULL */
};

/* Takes the body of a request.  The owner's memory until `ended`, or until the
 * visit is answered, after which nothing comes. */
struct visit_sink {
	/* Returns how many bytes it has taken; after fewer than `len` the next
	 * come when visit_more() was called. */
	size_t (*take)(struct visit_sink *s, const char *data, size_t len);
	/* 0: the body is complete.  -ECONNRESET: the client has gone. */
	void (*ended)(struct visit_sink *s, int code);
};

/* Gives the body of an answer.  The owner's memory until `ended`. */
struct visit_source {
	/* Writes up to `len` bytes to `room` and calls visit_give(), inside or
	 * later.  NULL: the body comes from a file. */
	void (*fill)(struct visit_source *s, char *room, size_t len);
	/* The last that is heard of the answer, and never while it is filled.
	 */
	void (*ended)(struct visit_source *s);
};

/* The entry whose permissions stood in the way. */
struct denial {
	const char *path; /* NULL: the refusal has another cause */
	uint32_t mode, uid, gid;
	unsigned access; /* R_OK | W_OK | X_OK; 0: only its owner may */
};

struct visit {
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
	struct changing *change;
	struct subtree *subtree;
	struct upload *upload;

	/* private */
	const struct visit_kind *kind;
	struct http_exchange *ex;
	struct visit_sink *sink;
	struct visit_source *source;
	struct owned *owned;
	unsigned holds, status;
	bool over, complete, filling;
	uint64_t began_us, bytes_in, bytes_out;
	struct task end;
};

/* In a face's `serve`.  Returns the face's own struct, zeroed. */
void *visit_begin(struct api *api, struct http_exchange *ex,
		  const struct visit_kind *kind);

/* The client has gone, or the process stops: long work had better end. */
bool visit_is_abandoned(const struct visit *v);

/* Keeps the visit beyond its answer, until as many releases. */
void visit_hold(struct visit *v);
void visit_release(struct visit *v);

/* `memory` is freed with the visit.  Returns it. */
void *visit_own(struct visit *v, void *memory);
/* The same by another function than free(). */
void visit_defer(struct visit *v, void (*drop)(void *memory), void *memory);
#define visit_printf(v, ...) ((char *)visit_own(v, mem_printf(__VA_ARGS__)))

/* The first header field of that name, in any case; the first argument of the
 * query, decoded, "" if it has no value.  NULL: there is none. */
const char *visit_header(const struct visit *v, const char *name);
const char *visit_argument(const struct visit *v, const char *name);

/* Whether a browser says that a page of another site has made the request. */
bool visit_is_from_elsewhere(const struct visit *v);

/* client_run() for the visit; any number at a time.  `done` comes later, and
 * `reply` is valid during it. */
typedef void (*visit_reply_fn)(struct visit *v, int code, const void *reply);
void visit_run(struct visit *v, struct client_operation operation,
	       visit_reply_fn done);

/*
 * The body of the request, by one of these, once.  It is dropped if nobody asks
 * for it, and who waits for "100 Continue" gets the answer instead.
 */

void visit_receive(struct visit *v, struct visit_sink *sink);
void visit_more(struct visit *v);

/* All of it, with a NUL behind it, for as long as the visit lives.  -EFBIG: it
 * has more than `limit` bytes, or says so. */
typedef void (*visit_body_fn)(struct visit *v, int code, const char *body,
			      size_t len);
void visit_read_body(struct visit *v, size_t limit, visit_body_fn done);

/*
 * The answer, as in http/http.h.
 */

#define visit_field(v, ...) \
	((void)((v)->over || http_field((v)->ex, __VA_ARGS__)))

void visit_answer(struct visit *v, unsigned status, const char *type,
		  char *body, size_t len);
/* `source` may be NULL, and its `fill` is. */
void visit_answer_file(struct visit *v, unsigned status, const char *type,
		       int fd, uint64_t offset, uint64_t len,
		       struct visit_source *source);
/* `source` may be NULL for an answer to HEAD, which tells only the length. */
void visit_answer_stream(struct visit *v, unsigned status, const char *type,
			 uint64_t len, struct visit_source *source);
void visit_give(struct visit *v, ssize_t n);
