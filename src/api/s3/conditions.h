/*
 * Evaluates the conditional headers and byte ranges of S3 requests, as defined
 * by RFC 9110.  No I/O.
 */
#pragma once

#include <stdint.h>

/* Parses a decimal number; false on any other character, or on overflow. */
bool s3_number(const char *text, uint64_t *n);

/* The values of the If-* or x-amz-copy-source-if-* headers; NULL if absent. */
struct s3_conditions {
	const char *match, *none_match, *modified_since, *unmodified_since;
};

enum s3_verdict {
	S3_MET,
	S3_NOT_MODIFIED, /* 304 for GET and HEAD; otherwise a failure */
	S3_FAILED,
};

/* Evaluates the conditions for an existing object.  `etag` includes its
 * quotes. */
enum s3_verdict s3_conditions_evaluate(const struct s3_conditions *c,
				       const char *etag, uint64_t mtime_ns);

/* Whether the If-Range `value` matches, so that the Range header applies. */
bool s3_if_range_matches(const char *value, const char *etag,
			 uint64_t mtime_ns);

enum s3_range {
	/* Malformed or multiple ranges: GET returns everything. */
	S3_RANGE_NONE,
	S3_RANGE_PART,
	S3_RANGE_UNSATISFIABLE, /* entirely outside the object */
};

/* Parses "bytes=0-9", "bytes=5-" or "bytes=-5", and clamps the range to an
 * object of `length` bytes.  Sets *offset and *len only for S3_RANGE_PART. */
enum s3_range s3_range_read(const char *value, uint64_t length,
			    uint64_t *offset, uint64_t *len);

/* Finds part `number` (from 1) in `parts`, a value of S3_META_PARTS.  Returns
 * the number of parts.  Sets *offset and *len only if the part exists. */
uint64_t s3_part_find(const char *parts, uint64_t number, uint64_t *offset,
		      uint64_t *len);

/* "Fri, 24 May 2013 00:00:00 GMT" */
#define S3_HTTP_DATE_SIZE 30
void s3_http_date(char date[S3_HTTP_DATE_SIZE], uint64_t time_ns);
/* Parses an HTTP date into seconds since 1970; false if it is invalid. */
bool s3_http_date_read(const char *date, int64_t *seconds);
