/*
 * Conditions and ranges of requests, as RFC 9110 has them.  Pure.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

/* Digits and nothing else, that fit. */
bool s3_number(const char *text, uint64_t *n);

/* The values of If-Match and so on, or of x-amz-copy-source-if-match and so on;
 * NULL: there is none. */
struct s3_conditions {
	const char *match, *none_match, *modified_since, *unmodified_since;
};

enum s3_verdict {
	S3_MET,
	S3_NOT_MODIFIED, /* 304 to GET and HEAD; else it has failed too */
	S3_FAILED,
};

/* Of an object that is there.  `etag` has its quotes. */
enum s3_verdict s3_conditions_judge(const struct s3_conditions *c,
				    const char *etag, uint64_t mtime_ns);

/* Whether a Range holds, by the value of If-Range. */
bool s3_if_range_holds(const char *value, const char *etag, uint64_t mtime_ns);

enum s3_range {
	S3_RANGE_NONE, /* it is malformed, or several: GET gives the whole */
	S3_RANGE_PART,
	S3_RANGE_BEYOND, /* none of it lies within the object */
};

/* Reads "bytes=0-9", "bytes=5-" or "bytes=-5" for an object of `length`, to
 * which it is cut.  Sets the last two for S3_RANGE_PART only. */
enum s3_range s3_range_read(const char *value, uint64_t length,
			    uint64_t *offset, uint64_t *len);

/* Finds part `number`, from 1, among lengths as S3_META_PARTS has them. Returns
 * how many parts there are; if they are fewer, the last two are not set. */
uint64_t s3_part_find(const char *parts, uint64_t number, uint64_t *offset,
		      uint64_t *len);

/* "Fri, 24 May 2013 00:00:00 GMT" */
#define S3_HTTP_DATE_SIZE 30
void s3_http_date(char date[S3_HTTP_DATE_SIZE], uint64_t time_ns);
/* Seconds since 1970 of such a date; false: it is none. */
bool s3_http_date_read(const char *date, int64_t *seconds);
