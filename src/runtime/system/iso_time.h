/*
 * Parses times in ISO 8601 into seconds since 1970.  For HTTP dates, use
 * curl_getdate().
 */
#pragma once

#include <stdint.h>

/* Parses a date with an optional time and zone, such as
 * "2009-10-12T17:50:30.000Z".  The default zone is UTC, and further text is
 * ignored.  Returns 0 if `text` is NULL or invalid. */
int64_t iso_time_parse(const char *text);
/* The same, but the default zone is the local one. */
int64_t iso_time_parse_local(const char *text);
/* Accepts exactly the form "20091012T175030Z", which signatures use. */
bool iso_time_parse_basic(const char *text, int64_t *seconds);
