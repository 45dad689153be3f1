/*
 * An HTTP call to a storage: one logical request, with its retries.
 *
 * The request is rebuilt for each attempt.  It is retried a bounded number of
 * times, with backoff and jitter, after timeouts, connection resets, short or
 * corrupt bodies, and errors that the driver considers transient.  Retry-After
 * is honoured.  An interrupted range GET resumes where it stopped, for the same
 * version of the object.
 *
 * A slow read, lookup or listing is hedged (http_hedge.h).  The driver sees one
 * response.
 *
 * On a mount with a retry time, a read, lookup or listing is *patient*: that
 * time replaces its number of attempts, and its error is logged after 10 s.
 *
 * A refusal for throttling uses up neither attempts nor retry time while the
 * storage serves other requests, for ten minutes.  The request keeps its place
 * in line.  After a few refusals that holds only while the storage also refuses
 * other requests, and serves them later.
 *
 * The driver supplies the storage-specific parts in `struct http_call_ops`: how
 * to build and sign a request, and what an error response means.
 *
 * To add a storage, start here.  Call http_storage_open() for each mount, with
 * an http_config (http_client.h), and http_call_init() with your ops.  For each
 * use, set the caller's fields and call http_call_start().  When done() runs,
 * `req.answer` holds the response (http_answer.h).  http_op.h and http_write.h
 * implement the common parts of reads and writes on top of this.
 *
 * Everything runs on the storage's loop.  A call keeps its header buffers for
 * reuse: one http_call_init() serves any number of http_call_start().
 */
#pragma once

#include "base/err.h"
#include "codec/text.h"
#include "ufs/http/http_client.h"
#include "ufs/http/http_hedge.h"
#include "ufs/ufs.h"

enum { HTTP_NOTICES = 8 };

/* State shared by all calls to one storage. */
struct http_storage {
	struct loop *loop;
	struct http_client *client;
	struct http_proxies *proxies; /* the client's, for token services */
	const char *scheme;           /* log module, such as "s3" */
	unsigned attempts;            /* maximum per call */
	const char *uri;              /* of the mount, for http_op.h */
	/* A call is not retried after this long without data.  A driver may
	 * raise it. */
	unsigned idle_timeout_ms;
	uint64_t retry_ms; /* as in struct http_config; a driver may raise it */
	bool strict_versions; /* see struct ufs_env */

	/* private */
	bool hedges;
	struct http_hedger hedger;
	uint64_t random;
	uint64_t warned_ms; /* when retries were last logged */
	/* Set by each request that is served after a refusal. */
	uint64_t throttles_until_ms;
	/* The latest errors that patient calls have logged, by hash. */
	struct http_notice {
		uint64_t cause, until_ms;
	} notices[HTTP_NOTICES];
};

/* `scheme` is not copied. */
void http_storage_open(struct http_storage *s, const struct http_config *c,
		       const char *scheme, unsigned attempts);
/* No call may be in flight.  May be called from the last call's done(). */
void http_storage_close(struct http_storage *s);

struct http_call;

/*
 * make(), on_error(), measure() and whole() must each continue the call with
 * one of the functions below (http_call_send(), http_call_end(),
 * http_call_retry(), ...), immediately or later.  A driver that defers this
 * must cancel its own wait before it calls http_call_cancel().
 */
struct http_call_ops {
	/*
	 * Builds the request for the next attempt.  It sets `req.url`.  For
	 * methods other than GET and HEAD it sets `req.method` and `req.body`.
	 * It may set `req.on_field` to see more response headers.  It then adds
	 * headers and calls http_call_send().
	 *
	 * `head` may be true although the caller did not set it: a HEAD checks
	 * whether a range that is empty, or was rejected with 416, lies past
	 * the end.
	 */
	void (*make)(struct http_call *c);
	/* Optional; by default the status alone decides.  Handles a response
	 * that is not 2xx, found in `req.answer` and `refusal`, and sets `err`.
	 * This includes redirects: see http_call_follow(). */
	void (*on_error)(struct http_call *c);
	/* Optional.  Returns whether an error response means throttling,
	 * although its status is neither 429 nor 503. */
	bool (*is_throttled)(struct http_call *c);
	/*
	 * Optional; by default the ETag must equal `version`.  For storages
	 * that report versions differently: checks the headers of each
	 * successful response before any data is accepted.  Returns 0, or a
	 * code such as ERR_CHANGED with `err` set.
	 */
	int (*check)(struct http_call *c);
	/* Optional.  Called when a successful response does not match the
	 * request; `err` has the reason.  Returns true to resend immediately,
	 * after arranging for make() to build the request differently. */
	bool (*adapt)(struct http_call *c);
	/* Optional.  Called if the response to a HEAD has status 200 and no
	 * length.  It may complete `req.answer`, and call http_call_accept().
	 */
	void (*measure)(struct http_call *c);
	/* Optional; the default is http_call_end(c, 0).  Called when all
	 * requested data has arrived. */
	void (*whole)(struct http_call *c);
	/* Optional.  Sets `err` when the response is missing or incomplete, and
	 * returns the error code.  `rv` and `req.error` come from the
	 * http_req. */
	int (*explain)(struct http_call *c, int rv);
};

enum { HTTP_CALL_MAX_FIELDS = 60 };

struct http_call {
	/* set by the caller before each start */
	bool head; /* HEAD, not GET */
	/* The ETag that the response must have, or NULL to accept any.  Drivers
	 * for storages without ETags compare versions themselves, before and
	 * after the read. */
	const struct ufs_version *version;
	bool ranged;
	/* The remaining byte range, inclusive; empty if `to` + 1 == `from`.  A
	 * range past the end of the object yields no data. */
	uint64_t from, to;
	/* The server generates the response on demand.  It may have no
	 * Content-Length, and its latency does not indicate server load. */
	bool listing;
	/* The listing describes one object, and is billed as a GET. */
	bool single_object;
	bool unsized; /* not a listing, but may lack a Content-Length */
	/* Lowers the storage's limit; 0 keeps it.  With any other value the
	 * call is not patient.  With 1, not even throttling repeats it. */
	unsigned max_attempts;
	bool ignores_retry_after;
	/* While this points to true, the upload may be sent twice at once, and
	 * a copy may land late. */
	const bool *hedges_upload;
	/* The driver confirms the version after the read. */
	bool confirms_version;
	const char *version_field; /* as in struct http_race */
	/*
	 * Receives data of a successful response, starting at offset `from` +
	 * `received`.  After an interruption, delivery restarts at the first
	 * byte unless the call has both a range and a version.  Return false,
	 * with `err` set, to fail the call with -EIO.
	 */
	bool (*on_data)(struct http_call *c, const void *data, size_t len);
	/* Called exactly once, never before http_call_start() returns.  The
	 * data received ends just before offset `from` + `received`. */
	void (*done)(struct http_call *c, int rv);
	/* Appends the name of the object or directory.  If this is NULL, a
	 * patient call does not log its error. */
	void (*name)(struct http_call *c, struct text *out);

	/* make() sets this if the attempt has no Range header, because the
	 * range is in the URL or covers the whole object.  `to` must lie within
	 * the object, and the response must be exactly as long as the range. */
	bool unranged;
	/* make() may replace this by a record that outlives the call, if the
	 * owner repeats the request by itself. */
	struct http_refusals *refusals;
	/* The response is a refusal for throttling.  A driver sets it if the
	 * body of a 200 says so. */
	bool throttled;

	/* For make() and later callbacks: the number of redirects that led to
	 * this request, and whether any of them changed the scheme, host or
	 * port. */
	unsigned redirects;
	bool foreign;

	/* results */
	union {
		struct http_req req;
		struct http_race race; /* private; it begins with `req` */
	};
	struct text refusal; /* the body of an error response */
	uint64_t received;
	struct err err;   /* does not name the object */
	bool is_rejected; /* as in struct ufs_req */

	/* private */
	struct http_storage *storage;
	const struct http_call_ops *ops;
	struct timer timer;   /* until the next attempt */
	bool sent, cancelled; /* `sent`: the request is in flight */
	bool checked;         /* the response headers have been validated */
	int refused; /* the error with which on_body() ended the attempt */
	bool checking_eof; /* a HEAD checks if the range is past the end */
	unsigned attempt;
	struct http_refusals own_refusals;
	uint64_t queued_ms; /* when this attempt was submitted */
	uint64_t first;     /* the initial value of `from` */
	uint64_t since_ms;  /* time of the start or the last progress */
	/* A patient call has been failing since `failing_ms`, unless the
	 * deadline is 0.  Bytes beyond `furthest` end that. */
	uint64_t failing_ms, deadline_ms, furthest;
	struct timer notice;  /* until its error is logged */
	struct text text;     /* the request headers, concatenated */
	struct text location; /* target of the last redirect */
	size_t fields[HTTP_CALL_MAX_FIELDS], n_fields;
	const char *headers[HTTP_CALL_MAX_FIELDS + 1];
};

void http_call_init(struct http_call *c, struct http_storage *s,
		    const struct http_call_ops *ops);
void http_call_close(struct http_call *c);

void http_call_start(struct http_call *c);
/* done() is called with -ECANCELED, or with the result if it was too late. */
void http_call_cancel(struct http_call *c);

/* For make(). */
void http_call_add(struct http_call *c, const char *name, const char *value);
/* Adds If-Match and, unless `unranged`, a Range header for the remaining
 * bytes. */
void http_call_add_conditions(struct http_call *c);
/* Returns the value of a header that was added, or NULL.  It is valid until the
 * next header is added. */
const char *http_call_field(const struct http_call *c, const char *name);
void http_call_send(struct http_call *c);

/* Restarts the idle timeout and the retry time, for a driver that waits or
 * resumes by itself. */
void http_call_note_progress(struct http_call *c);

/* Checks a successful response, and continues the call.  For measure(). */
void http_call_accept(struct http_call *c);
/* Completes the call with 0, or with the code in `err`. */
void http_call_end(struct http_call *c, int rv);
/* Retries after a backoff, because `err` is transient.  Fails the call if no
 * attempts remain. */
void http_call_retry(struct http_call *c);
/* Returns whether the mount's retry time limits the call. */
bool http_call_is_patient(const struct http_call *c);
/* Returns whether http_call_retry() would use up no attempt. */
bool http_call_is_excused(const struct http_call *c);
/* Resends immediately without using up an attempt.  Use it when the request was
 * wrong and make() will now build a better one. */
void http_call_resend(struct http_call *c);
/* Like http_call_resend(), but does not count as a retry in the metrics.  Call
 * it directly from on_error() or whole(). */
void http_call_next(struct http_call *c);
/*
 * Follows a redirect.  Call it directly from on_error().  Returns false, and
 * does nothing, if the response is not a redirect.
 *
 * Otherwise make() is called again, and its request goes to the new location
 * regardless of the `req.url` that it sets.  If the location is `foreign`,
 * Authorization and Cookie are dropped.  Retries and http_call_resend() start
 * from make()'s URL again.  A redirect loop, or a redirect from https to http,
 * fails the call.
 */
bool http_call_follow(struct http_call *c);
/* Fetches all data again after a backoff, because it was corrupt.  `err` must
 * be set. */
void http_call_refetch(struct http_call *c);

/* Fills `st` from the response to a HEAD or GET.  Returns 0, or -EIO or
 * -EOVERFLOW with a message in `err`. */
int http_call_stat(struct http_call *c, struct ufs_stat *st) MUST_CHECK;

/* Converts an ETag to a version, dropping its quotes.  Returns -EOVERFLOW if it
 * is too long, or -EBADMSG if it is empty or has a line break. */
int http_version(struct ufs_version *v, const char *etag) MUST_CHECK;
