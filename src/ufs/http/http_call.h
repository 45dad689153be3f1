/*
 * One call to a storage over HTTP, as often as it takes (within bounds): made
 * anew for each attempt, sent again with back-off and jitter (the server's
 * Retry-After is honoured) after timeouts, resets, short and wrong bodies, and
 * whatever the storage says may pass; a GET of a range goes on where it broke
 * off, for the same version.
 *
 * What only the storage knows it says in `struct http_call_ops`: how a request
 * is made and signed, and what a refusal means.
 *
 * Who adds a storage begins here: http_storage_open() for each mount, with the
 * http_config of http_client.h; http_call_init() with the ops; then for each
 * use the caller's fields, http_call_start(), and done(), when `req.answer` has
 * what http_answer.h says.  Of this folder's other headers only text.h is for
 * storages, too.
 *
 * All on the storage's loop.  Memory of a call (its header fields) is kept for
 * its next use: http_call_init() once, then any number of http_call_start().
 */
#pragma once

#include "base/err.h"
#include "codec/text.h"
#include "ufs/http/http_client.h"
#include "ufs/ufs.h"

/* What calls to one storage share. */
struct http_storage {
	struct loop *loop;
	struct http_client *client;
	const char *scheme; /* "s3": the module that logs */
	unsigned attempts;  /* of a call, at most */
	const char *uri;    /* of the mount, for http_op.h */
	/* A call without a byte for so long ends; a driver may raise it. */
	unsigned idle_timeout_ms;

	/* private */
	uint64_t random;
	uint64_t warned_ms; /* when retries were last logged */
};

/* `scheme` stays the caller's. */
void http_storage_open(struct http_storage *s, const struct http_config *c,
		       const char *scheme, unsigned attempts);
/* No call may be under way; inside the last one's done() too. */
void http_storage_close(struct http_storage *s);

struct http_call;

/*
 * make(), judge() and whole() each end with one of the verbs below, at once or
 * later; one that waits for something until then gives that up before
 * http_call_cancel().
 */
struct http_call_ops {
	/* Makes the request for the next attempt, as things are now: sets
	 * `req.url`, and `req.on_field` if it wants to see more of the answer's
	 * head; `req.method` and `req.body` if it is no GET or HEAD; adds
	 * header fields, http_call_send().  `head` may be true where the caller
	 * did not say so: a HEAD tells whether a range that is empty, or
	 * refused with 416, lies behind the end. */
	void (*make)(struct http_call *c);
	/* NULL: by the status alone.  Or: the answer is no success,
	 * `req.answer` and `refusal` have it; says in `err` what is wrong.
	 * Redirects come here, too: see http_call_follow(). */
	void (*on_error)(struct http_call *c);
	/* NULL: the ETag must be `version`.  Or, for a storage that tells
	 * versions in another way: looks at the head of each success before any
	 * byte is taken.  Returns 0, or a code (ERR_CHANGED) that `err` has. */
	int (*check)(struct http_call *c);
	/* NULL, or: a success that is not what was asked for, `err` says why.
	 * True: it is worth asking at once in another way, which make() knows
	 * by now. */
	bool (*adapt)(struct http_call *c);
	/* NULL: http_call_end(c, 0).  All has come, from the first byte that
	 * was wanted. */
	void (*whole)(struct http_call *c);
	/* NULL, or: says in `err` that no answer came, or not a whole one; `rv`
	 * and `req.error` are http_req's.  Returns the code. */
	int (*explain)(struct http_call *c, int rv);
};

enum { HTTP_CALL_MAX_FIELDS = 60 };

struct http_call {
	/* the caller's, for each start */
	bool head; /* HEAD, not GET */
	/* The ETag that the answer must have.  NULL: any, as for storages that
	 * have none, which compare versions by themselves, before and after. */
	const struct ufs_version *version;
	bool ranged;
	/* The bytes still wanted, both inclusive; `to` is from - 1 if there are
	 * none.  Of a range behind the end of the object none come. */
	uint64_t from, to;
	/* The answer is made when it is asked for: it may come without a
	 * length, and how long it takes says nothing of how busy the storage
	 * is. */
	bool listing;
	bool single_object; /* That listing is of one object, and priced as a
			     * GET.
			     */
	bool unsized; /* It may come without a length, but is no listing. */
	unsigned max_attempts; /* 0: as the storage says, and never more */
	/* Bytes of a good answer, the first of which is that at `from` +
	 * `received`, what this attempt had before.  After a break those of a
	 * range without a version, and all that is no range, come again from
	 * the first.  False ends the call with -EIO, `err` says why. */
	bool (*on_data)(struct http_call *c, const void *data, size_t len);
	/* Exactly once, never before http_call_start() returns.  The bytes that
	 * came end before `from` + `received`. */
	void (*done)(struct http_call *c, int rv);

	/* Set by make(), for this attempt: the range is asked for without a
	 * Range field, by the URL or since it is all of the object.  The answer
	 * is as long as the range, or wrong: `to` lies in the object. */
	bool unranged;

	/* For make() and later: so many redirects have led to this request, and
	 * one of them has left the scheme, host or port of the first. */
	unsigned redirects;
	bool foreign;

	/* the answer */
	struct http_req req;
	struct text refusal; /* the body of an answer that is no success */
	uint64_t received;
	struct err err; /* without the name of the object */

	/* private */
	struct http_storage *storage;
	const struct http_call_ops *ops;
	struct timer timer;   /* until the next attempt */
	bool sent, cancelled; /* `sent`: the client has the request */
	bool checked;         /* its answer is what was asked for */
	int refused;          /* why on_body() ended an attempt */
	bool behind_end;      /* a HEAD is asked whether the range is */
	unsigned attempt;
	uint64_t first;       /* `from` in the beginning */
	uint64_t since_ms;    /* it began, or last got on */
	struct text text;     /* of the header fields, one behind the other */
	struct text location; /* where the last redirect leads */
	size_t fields[HTTP_CALL_MAX_FIELDS], n_fields;
	const char *headers[HTTP_CALL_MAX_FIELDS + 1];
};

void http_call_init(struct http_call *c, struct http_storage *s,
		    const struct http_call_ops *ops);
void http_call_close(struct http_call *c);

void http_call_start(struct http_call *c);
/* done() comes with -ECANCELED, or its result if that was too late. */
void http_call_cancel(struct http_call *c);

/* For make(). */
void http_call_add(struct http_call *c, const char *name, const char *value);
/* Range, unless `unranged`, and If-Match: those of the bytes still wanted. */
void http_call_add_conditions(struct http_call *c);
/* The value of a field that has been added, valid until the next is; or NULL.
 */
const char *http_call_field(const struct http_call *c, const char *name);
void http_call_send(struct http_call *c);

/* The call is over: 0, or the code that `err` has. */
void http_call_end(struct http_call *c, int rv);
/* What `err` says may pass: once more a little later, or the end. */
void http_call_retry(struct http_call *c);
/* Once more at once, which is no attempt more: it was our mistake, and make()
 * knows better by now. */
void http_call_resend(struct http_call *c);
/* For judge() and whole(), at once: the same, but nothing has gone wrong. */
void http_call_next(struct http_call *c);
/*
 * For judge(), at once.  False: the answer is no redirect, and nothing is done.
 * Else make() is called again, and its request goes to the new place whatever
 * `req.url` it sets; if that is `foreign`, without Authorization and Cookie.
 * Each retry, and http_call_resend(), begins at the URL of make().  A circle,
 * or a step from https to http, ends the call.
 */
bool http_call_follow(struct http_call *c);
/* The bytes that came are wrong, `err` says how: all of them once more, a
 * little later. */
void http_call_refetch(struct http_call *c);

/* What the answer tells of the object, to HEAD or GET.  0, or -EIO, -EOVERFLOW
 * with the sentence in `err`. */
int http_call_stat(struct http_call *c, struct ufs_stat *st) MUST_CHECK;

/* A version from an ETag, without its quotes; -EOVERFLOW, -EBADMSG: none. */
int http_version(struct ufs_version *v, const char *etag) MUST_CHECK;
