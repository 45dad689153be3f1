/*
 * Manages the OAuth access token of one mount.
 *
 * The token is fetched when the first call needs it, with requests that the
 * driver builds.  It is renewed before it expires, while calls continue with
 * the old token, and also when the storage rejects it.
 *
 * A driver keeps a `struct bearer_use` with each http_call, and calls:
 *
 *	in make()	bearer_send() instead of http_call_send()
 *	in on_error()	bearer_refused() for a 401
 *	to cancel	bearer_cancel_wait() before http_call_cancel()
 *
 * Everything runs on the storage's loop.  See RFC 6749, section 5, and RFC
 * 6750.
 */
#pragma once

#include "ufs/http/http_call.h"

struct bearer;

/* One request for a token.  Some flows have several steps, each of which
 * exchanges the previous step's token for another. */
struct bearer_request {
	unsigned step;        /* from 0 */
	const char *previous; /* the previous step's token, or NULL */

	/* The driver sets these fields, which start out empty. */
	struct text url; /* shown in errors without its query */
	/* If set, the request is a POST (of a form by default). */
	struct text body;
	/* JSON member that holds the token; NULL means "access_token". */
	const char *member;
	bool plain;  /* the response is the bare token, not JSON */
	bool more;   /* another step follows */
	bool direct; /* a metadata service: never use a proxy */
	/* Lifetime if the response gives none; 0 means five minutes. */
	unsigned life_s;
	/* Appended to errors, such as "check azure.tenant". */
	const char *advice;

	/* private */
	struct text fields; /* NUL-terminated header lines */
	size_t n_fields;
};

/* Adds name=value to the form in the body, unless `value` is NULL. */
void bearer_add_param(struct bearer_request *q, const char *name,
		      const char *value);
/* Adds an HTTP header. */
void bearer_add_field(struct bearer_request *q, const char *name,
		      const char *value);
/* Reads a token from the file `path` and adds it to the form.  The token is the
 * first line of the file, or its JSON member `member`.  Failures return
 * -EAGAIN, since another process may be about to write the file. */
int bearer_add_file(struct bearer_request *q, const char *name,
		    const char *path, const char *member,
		    struct err *err) MUST_CHECK;

enum bearer_retries {
	/* Each failed token request counts as an attempt of the waiting calls.
	 */
	BEARER_RETRY_CALLS,
	/* As Microsoft asks, 410, 429 and 5xx are repeated after growing
	 * pauses, while the calls keep waiting. */
	BEARER_RETRY_ENTRA,
	BEARER_RETRY_METADATA, /* So is 404. */
	/* The same, but other credentials are at hand.  The service may be
	 * absent, or be another cloud's, which answers 404 for good. */
	BEARER_RETRY_PROBE,
	/* The same, for a request that may get a 404 or 500 for good. */
	BEARER_RETRY_ONCE,
};

struct bearer_config {
	struct loop *loop;
	const char *ca_file; /* NULL for the system's CAs */
	struct http_proxies *proxies;
	/* Fills in the token request.  Returns 0 or an error code, which is
	 * -EAGAIN if the error is transient. */
	int (*make)(void *owner, struct bearer_request *q, struct err *err);
	/* Replaces make() for a token that a command prints.  Also returns
	 * -EINPROGRESS, and is then called again.  A *life_s of 0 is unknown.
	 */
	int (*poll)(void *owner, struct text *token, long long *life_s,
		    struct err *err);
	/* Optional.  The service is absent (-ENOTCONN) or refuses, and has
	 * never issued a token.  If this returns true, the driver has chosen
	 * other credentials, and the waiting calls are made again.  Otherwise
	 * it may change `err`. */
	bool (*unavailable)(void *owner, struct err *err);
	void *owner;
	enum bearer_retries retries;
	/* A probed service should exist here, so it counts as absent only after
	 * several failed connections. */
	bool is_expected;
	/* These may be NULL, and must outlive the bearer. */
	struct ufs_expiry *expiry;
	const char *origin; /* of the credentials, for errors */
};

/* Sends no request yet. */
struct bearer *bearer_new(const struct bearer_config *c);
/* No call may be waiting for a token.  May be called from the last call's
 * done().  `b` may be NULL. */
void bearer_free(struct bearer *b);

/* Private per-call state.  Zero it once; it can serve consecutive calls. */
struct bearer_use {
	struct list link;
	struct http_call *waiting; /* the call, while it waits for a token */
	struct ufs_expiry *expiry; /* which counts that wait */
	unsigned number;           /* serial number of the token last sent */
	bool refused;              /* the call is being rebuilt after a 401 */
	bool resent;               /* the last request was such a resend */
};

/* Sends the call, whose URL must be set, with an Authorization header as soon
 * as there is a token.  If no token can be obtained, the call is retried later
 * or fails with -EACCES. */
void bearer_send(struct bearer *b, struct bearer_use *u, struct http_call *c);

/* Reports that the storage rejected the token; the call's `err` must be set.
 * The call is resent with a new token.  If it has just been resent for this
 * reason, it fails with that error. */
void bearer_refused(struct bearer *b, struct bearer_use *u,
		    struct http_call *c);

/* Removes the call from the queue of calls that wait for a token, if it is in
 * it. */
void bearer_cancel_wait(struct bearer_use *u);
