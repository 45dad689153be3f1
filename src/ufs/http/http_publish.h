/*
 * Sends the request that publishes an object (makes it visible), subject to the
 * write's precondition (struct ufs_condition).
 *
 * A conditional write stores its unique tag in the object's metadata.  If the
 * server rejects the request, the target is inspected: if it has our tag, an
 * earlier attempt created it and the write succeeds.  If the server might
 * ignore the precondition, the target is also inspected just before each
 * attempt.
 *
 * If the inspection is denied, a lenient condition relies on the server alone.
 * It is waived if the request cannot carry it.
 *
 * An unconditional write is sent once, without any inspection.
 */
#pragma once

#include "ufs/http/http_client.h"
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
	/* Optional.  By default `part` is completed if it is set, and otherwise
	 * the write. */
	void (*ended)(struct http_write *x, int code);
	struct ufs_part *part;
	bool enforced; /* The server is known to honour the condition. */
	bool once;     /* send() cannot be repeated. */
	bool omitted;  /* send() cannot pass the condition to the server. */
	unsigned extra_attempts; /* beyond HTTP_PUBLISH_ATTEMPTS */

	unsigned attempt;

	/* private */
	bool gone;          /* http_publish_gone() was called */
	struct err refusal; /* error of the last attempt */
	unsigned refusals;  /* attempts that the condition may have failed */
	struct http_refusals throttled;
};

enum { HTTP_PUBLISH_ATTEMPTS = 3 };

void http_publish_start(struct http_write *x);
/* Returns whether the write has a condition that the server may ignore. */
bool http_publish_is_checked_before(const struct http_write *x);
/*
 * Reports the result of send().  On success the driver must have set
 * w->version.  `refused` means that the condition may have caused the failure.
 * If the condition turns out to hold, the request is resent; after the last
 * attempt the write fails with `code`.
 */
void http_publish_sent(struct http_write *x, int code, bool refused);
/* Reports that the staged data cannot be published.  The write succeeds if an
 * earlier attempt has done that, and else ends with a conflict or -ESTALE. */
void http_publish_gone(struct http_write *x);
/* Reports the result of inspect().  `code` is -ENOENT if there is no target.
 * `tag` comes from the target's metadata and may be NULL.  Only the size and
 * version of `st` are used. */
void http_publish_seen(struct http_write *x, int code,
		       const struct ufs_stat *st, const char *tag);

/* Implements `recognize` of ufs_write_ops, and completes the write. */
void http_publish_recognize(struct http_write *x,
			    void (*inspect)(struct http_write *x));

/* Writes the tag as it is stored in metadata. */
void http_publish_tag(const struct ufs_write *w, char text[HTTP_TAG_TEXT]);
