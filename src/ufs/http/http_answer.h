/*
 * The status and standard headers of an HTTP response, in parsed form.  Headers
 * specific to one storage go to the request's on_field() callback instead
 * (http_client.h).
 */
#pragma once

#include <stdint.h>

/* Fields are -1 or "" if the header was absent. */
struct http_answer {
	int status;                               /* 0 if no response arrived */
	int64_t length;                           /* of this body, in bytes */
	int64_t range_from, range_to, range_size; /* Content-Range */
	int64_t mtime_s;                          /* Last-Modified */
	/* The server's clock; only if `status` is 300 or more. */
	int64_t date_s;
	/* A date is converted using the server's clock. */
	int64_t retry_after_s;
	char etag[256]; /* verbatim; ends in "..." if truncated */
};

/* Resets `a` to "no response yet". */
void http_answer_clear(struct http_answer *a);

/* Returns whether the same request may succeed if it is retried later. */
bool http_status_is_transient(int status);
/* Returns whether the status may mean that there are too many requests. */
bool http_status_is_throttling(int status);
/* Maps an error status to -EACCES, -ENOENT, ERR_CHANGED or, by default,
 * -EIO. */
int http_status_code(int status);

/* Parses one header.  Returns false if struct http_answer does not store it. */
bool http_answer_take(struct http_answer *a, const char *name,
		      const char *value);
