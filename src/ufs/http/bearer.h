/*
 * The OAuth access token of one mount: fetched when the first call needs it, by
 * requests that the driver makes up; renewed before it expires, while calls go
 * on with the old one; and renewed when the storage refuses it.
 *
 * A driver has a `struct bearer_use` beside each http_call, and three lines:
 *
 *	make()		bearer_send() in the place of http_call_send()
 *	judge()		bearer_refused() for a 401
 *	cancelling	bearer_cancel_wait() before http_call_cancel()
 *
 * All on the storage's loop.  Source: RFC 6749, section 5, and RFC 6750.
 */
#pragma once

#include "ufs/http/http_call.h"

struct bearer;

/* One request for a token.  Some take several, each of which trades the token
 * of the one before for another. */
struct bearer_request {
	unsigned step;        /* from 0 */
	const char *previous; /* the token of the step before, or NULL */

	/* The driver sets these, which are empty at first. */
	struct text url;    /* errors show it without its query */
	struct text body;   /* with one it is a POST, by default of a form */
	const char *member; /* of the answer's JSON; NULL: "access_token" */
	bool plain;         /* the answer is the token itself, and no JSON */
	bool more;          /* another step follows */
	unsigned life_s;    /* if the answer does not tell; 0: five minutes */
	const char *advice; /* what to do if it fails: "check azure.tenant" */

	/* private */
	struct text fields; /* each ends in a NUL */
	size_t n_fields;
};

/* Adds name=value to the form in the body; nothing if the value is NULL. */
void bearer_add_param(struct bearer_request *q, const char *name,
		      const char *value);
/* Adds a header field. */
void bearer_add_field(struct bearer_request *q, const char *name,
		      const char *value);
/* Adds to the form the token that a file has now: all of its text, or that
 * `member` of its JSON.  -EAGAIN, since somebody may be about to write it. */
int bearer_add_file(struct bearer_request *q, const char *name,
		    const char *path, const char *member,
		    struct err *err) MUST_CHECK;

struct bearer_config {
	struct loop *loop;
	const char *ca_file; /* NULL: the system's */
	/* Fills the question.  0, or a code: -EAGAIN if it may pass. */
	int (*make)(void *owner, struct bearer_request *q, struct err *err);
	void *owner;
};

/* Asks nobody yet. */
struct bearer *bearer_new(const struct bearer_config *c);
/* No call may wait; inside the last one's done() too.  NULL is allowed. */
void bearer_free(struct bearer *b);

/* Private; zeroed once, and good for any number of calls in a row. */
struct bearer_use {
	struct list link;
	struct http_call *waiting; /* the call, while it waits for a token */
	unsigned number;           /* of the token that it was last sent with */
	bool refused;              /* it is being made again after a 401 */
	bool resent;               /* its last request came of that */
};

/* Sends the call, which has its URL, with the field Authorization, as soon as
 * there is a token.  If none can be had, the call is tried again later, or ends
 * with -EACCES. */
void bearer_send(struct bearer *b, struct bearer_use *u, struct http_call *c);

/* The storage refused the token, as the call's `err` says.  The call is made
 * again with a new one; it ends with that error if that has just been tried. */
void bearer_refused(struct bearer *b, struct bearer_use *u,
		    struct http_call *c);

/* The call waits no longer, if it did. */
void bearer_cancel_wait(struct bearer_use *u);
