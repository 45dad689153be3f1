/*
 * Sends the request that publishes an object, under the write's condition
 * (struct ufs_condition).
 *
 * A conditional write stores its tag in the object's metadata.  When the server
 * refuses the request, the target is inspected: if it has our tag, an earlier
 * attempt has made it and the write succeeds.  A server that may ignore the
 * condition gets the same inspection just before each attempt.
 *
 * A write without a condition is sent once, and nothing is inspected.
 */
#pragma once

#include "ufs/ufs_parts.h"

enum { HTTP_TAG_TEXT = 17 }; /* 16 hexadecimal digits and a NUL */

struct http_write;

struct http_publish {
	/* The driver sets these before http_publish_start(). */
	/* Sends the request with the condition and the tag, and reports to
	 * http_publish_sent().  `attempt` counts its calls from 0. */
	void (*send)(struct http_write *x);
	/* Fetches the target's attributes for http_publish_seen(). */
	void (*inspect)(struct http_write *x);
	/* NULL: `part` is ended if there is one, else the write. */
	void (*ended)(struct http_write *x, int code);
	struct ufs_part *part;
	bool enforced; /* The server is known to honour the condition. */
	bool once;     /* send() cannot be repeated. */

	unsigned attempt;

	/* private */
	struct err refusal; /* of the last attempt */
};

enum { HTTP_PUBLISH_ATTEMPTS = 3 };

void http_publish_start(struct http_write *x);
/* Whether the write has a condition that the server may ignore. */
bool http_publish_is_checked_before(const struct http_write *x);
/* On success the driver has set w->version.  `refused`: the failure may be due
 * to the condition.  If the condition turns out to hold, the request is sent
 * again, and after the last attempt the write fails with `code`. */
void http_publish_sent(struct http_write *x, int code, bool refused);
/* `code` is -ENOENT if there is no target.  `tag` is from its metadata, and may
 * be NULL.  Only size and version of `st` are used. */
void http_publish_seen(struct http_write *x, int code,
		       const struct ufs_stat *st, const char *tag);

/* The `recognize` of ufs_write_ops; it ends the write. */
void http_publish_recognize(struct http_write *x,
			    void (*inspect)(struct http_write *x));

/* Writes the tag as it is stored in metadata. */
void http_publish_tag(const struct ufs_write *w, char text[HTTP_TAG_TEXT]);
