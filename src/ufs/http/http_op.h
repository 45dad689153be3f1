/*
 * One request of ufs.h, served by one HTTP call after the other.
 *
 * A driver puts a `struct http_op` into a struct of its own for each request.
 * It calls http_op_init(), starts a call by http_op_read(), http_op_document()
 * or http_op_head(), goes on in `then`, and ends with http_op_answer().  URLs,
 * signatures and refusals are its http_call_ops' (http_call.h).
 *
 * All on the storage's loop.
 */
#pragma once

#include "ufs/http/http_call.h"
#include "ufs/ufs_option.h"

/* Every storage over HTTP has these options. */
#define HTTP_OPTION_NAMES(prefix)                                      \
	prefix ".timeout", prefix ".attempts", prefix ".min-requests", \
		prefix ".max-requests", prefix ".ca-file"

/* Reads those that are numbers; -EINVAL.  Loop, name and ca_file stay unset. */
int http_config_read(struct http_config *c, unsigned *attempts,
		     const struct ufs_options *o, const char *prefix,
		     struct err *err) MUST_CHECK;

/* http_storage_open() by those options; -EINVAL.  `prefix` ("gs") is also the
 * module that logs.  `uri` is the mount's without any secret, for errors and
 * logs.  Both stay the caller's. */
int http_storage_open_with(struct http_storage *s, struct loop *loop,
			   const struct ufs_options *o, const char *prefix,
			   const char *uri, struct err *err) MUST_CHECK;

struct http_op;

/* A call has ended: with 0, or with a code and its sentence in `call.err`. */
typedef void (*http_op_fn)(struct http_op *op, int rv);

struct http_op_ops {
	struct http_call_ops call;
	/* Frees the driver's struct.  The storage may be closed by then. */
	void (*free)(struct http_op *op);
	/* NULL: the version is the ETag, which http_call.h sends and compares.
	 * Or: fills req->stat from the head of a read's answer, before its
	 * first byte is taken; 0, or a code (ERR_CHANGED) with `call.err`.
	 * A read that breaks off then begins again, unless `call.check`
	 * compares the versions. */
	int (*read_stat)(struct http_op *op);
	/* NULL, or: gives up what make() waits for, before a cancel. */
	void (*cancel_wait)(struct http_op *op);
};

struct http_op {
	struct http_call call;
	struct ufs_req *req;
	struct text url;      /* for make() to use */
	struct text document; /* what http_op_document() has brought */
	/* The driver sets this where bytes are not final as they come, since it
	 * checks them afterwards.  They are then told with the answer. */
	bool hold_bytes;

	/* private */
	const struct http_op_ops *ops;
	http_op_fn then;
	int stat_code; /* why read_stat() has ended the call */
	size_t told;   /* bytes of which progress() has heard */
	struct ufs_entry *entries;
	size_t n_entries, room;
};

static inline struct http_op *http_op_of(struct http_call *c)
{
	return container_of(c, struct http_op, call);
}

/* Also clears the answer that `req` has of an earlier use. */
void http_op_init(struct http_op *op, struct http_storage *s,
		  const struct http_op_ops *ops, struct ufs_req *req,
		  ufs_done_fn done);

/* Gets the request's range into its buffer, and fills req->stat.  With `then`
 * NULL the request is answered. */
void http_op_read(struct http_op *op, http_op_fn then);
/* How many bytes that has brought; valid until the next call starts. */
size_t http_op_read_length(const struct http_op *op);

/* Gets a body of up to HTTP_DOCUMENT_MAX into `document`, ending in a NUL. */
#define HTTP_DOCUMENT_MAX (256u << 20)
void http_op_document(struct http_op *op, http_op_fn then);
void http_op_head(struct http_op *op, http_op_fn then);

/* Adds copies of a name and its attributes to the page that answers a listing.
 * A name that no file can have is left out, logged and counted. */
void http_op_add_entry(struct http_op *op, const char *name, size_t len,
		       const struct ufs_stat *st);
/* Says where the next page begins; NULL or "": this is the last. */
void http_op_set_token(struct http_op *op, const char *token);

/* Calls the request's callback, and frees the op.  An error gets the sentence
 * of `call.err`, behind the URI of the file. */
void http_op_answer(struct http_op *op, ssize_t rv);

/* For an op whose call was used for something else than its request. */
void http_op_free(struct http_op *op);

/* The `cancel` of ufs_ops. */
void http_op_cancel(struct ufs *u, struct ufs_req *req);
