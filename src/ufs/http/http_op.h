/*
 * Serves one stat, list or read request (ufs.h) with a sequence of HTTP calls.
 *
 * A driver embeds a `struct http_op` in its own per-request struct.  It calls
 * http_op_init(), starts a call with http_op_read(), http_op_document() or
 * http_op_head(), continues in the `then` callback, and finishes with
 * http_op_answer().  Its http_call_ops (http_call.h) provide URLs, signatures
 * and error handling.
 *
 * Everything runs on the storage's loop.
 */
#pragma once

#include "ufs/http/http_call.h"
#include "ufs/http/http_proxy.h"
#include "ufs/ufs_option.h"

/* The mount options that every HTTP-based storage has. */
#define HTTP_OPTION_NAMES(prefix)                                           \
	prefix ".timeout", prefix ".attempts", prefix ".retry-time",        \
		prefix ".hedge", prefix ".min-requests",                    \
		prefix ".max-requests", prefix ".ca-file", prefix ".proxy", \
		prefix ".no-proxy", prefix ".proxy-user",                   \
		prefix ".proxy-password"

/* Parses the numeric options into `c` and `attempts`.  Returns 0 or -EINVAL.
 * Leaves loop, name, ca_file and proxies unset. */
int http_config_read(struct http_config *c, unsigned *attempts,
		     const struct ufs_options *o, const char *prefix,
		     struct err *err) MUST_CHECK;

/* Calls http_storage_open() with those options.  Returns 0 or -EINVAL.
 * `prefix` (such as "gs") is also the log module.  `uri` is the mount's URI
 * without secrets, for errors and logs.  Neither string is copied. */
int http_storage_open_with(struct http_storage *s, const struct ufs_env *env,
			   const struct ufs_options *o, const char *prefix,
			   const char *uri, struct err *err) MUST_CHECK;

struct http_op;

/* Called when a call has ended, with 0 or an error described in `call.err`. */
typedef void (*http_op_fn)(struct http_op *op, int rv);

struct http_op_ops {
	struct http_call_ops call;
	/* Frees the driver's struct.  The storage may already be closed. */
	void (*free)(struct http_op *op);
	/*
	 * Optional; by default the version is the ETag, which http_call.h sends
	 * and compares.  Fills req->stat from the response headers of a read,
	 * before any data is accepted.  Returns 0, or a code such as
	 * ERR_CHANGED with `call.err` set.  With this callback, an interrupted
	 * read starts over unless `call.check` compares the versions.
	 */
	int (*read_stat)(struct http_op *op);
	/* Optional.  Cancels whatever make() is waiting for, before the call is
	 * cancelled. */
	void (*cancel_wait)(struct http_op *op);
};

struct http_op {
	struct http_call call;
	struct ufs_req *req;
	struct text url;      /* for make() to use */
	struct text document; /* the body fetched by http_op_document() */
	/* The driver sets this if it verifies the data after the transfer.
	 * Progress is then reported only when the read completes. */
	bool hold_bytes;

	/* private */
	const struct http_op_ops *ops;
	http_op_fn then;
	int stat_code;   /* the error from read_stat(), if any */
	size_t reported; /* bytes reported to progress() */
	struct ufs_entry *entries;
	size_t n_entries, capacity;
};

static inline struct http_op *http_op_of(struct http_call *c)
{
	return container_of(c, struct http_op, call);
}

/* Also clears the results of any earlier use of `req`. */
void http_op_init(struct http_op *op, struct http_storage *s,
		  const struct http_op_ops *ops, struct ufs_req *req,
		  ufs_done_fn done);

/* Reads the request's range into its buffer and fills req->stat.  If `then` is
 * NULL, completes the request afterwards. */
void http_op_read(struct http_op *op, http_op_fn then);
/* Returns the number of bytes read.  Valid until the next call starts. */
size_t http_op_read_length(const struct http_op *op);

/* Fetches a body of up to HTTP_DOCUMENT_MAX bytes into `document`, and
 * NUL-terminates it. */
#define HTTP_DOCUMENT_MAX (256u << 20)
void http_op_document(struct http_op *op, http_op_fn then);
void http_op_head(struct http_op *op, http_op_fn then);

/* Adds a copy of a name and its attributes to the listing page.  An invalid
 * file name is skipped, logged and counted. */
void http_op_add_entry(struct http_op *op, const char *name, size_t len,
		       const struct ufs_stat *st);
/* Sets the continuation token.  NULL or "" marks the last page. */
void http_op_set_token(struct http_op *op, const char *token);

/* Calls the request's callback and frees the op.  An error message consists of
 * the file's URI and the message in `call.err`. */
void http_op_answer(struct http_op *op, ssize_t rv);

/* Frees an op without completing its request, for an op whose call served
 * another purpose. */
void http_op_free(struct http_op *op);

/* Implements `cancel` of ufs_ops. */
void http_op_cancel(struct ufs *u, struct ufs_req *req);
