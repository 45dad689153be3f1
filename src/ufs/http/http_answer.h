/*
 * What the head of an HTTP answer tells that is the same with every storage.
 * Fields that one storage alone has are handed to who asked (http_client.h).
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* -1 and "" where nothing was told. */
struct http_answer {
	int status;                               /* 0: none came */
	int64_t length;                           /* of this body, in bytes */
	int64_t range_from, range_to, range_size; /* Content-Range */
	int64_t mtime_s;                          /* Last-Modified */
	int64_t date_s;        /* of its clock, if `status` is no success */
	int64_t retry_after_s; /* a date: from the server's own on */
	char etag[256];        /* as it came; longer ones: ends in "..." */
};

/* Nothing came yet. */
void http_answer_clear(struct http_answer *a);

/* Whether the same request may succeed a little later. */
bool http_status_is_transient(int status);
/* What a refusal is to who asked for a file: -EACCES, -ENOENT, ERR_CHANGED,
 * else -EIO. */
int http_status_code(int status);

/* Takes a field of the head; false: it is none of those above. */
bool http_answer_take(struct http_answer *a, const char *name,
		      const char *value);
