/*
 * Evaluates conditional headers, and parses byte ranges and HTTP dates.
 *
 * Times are compared in whole seconds, which is the precision that clients see.
 * A condition with an invalid date is ignored.
 */
#include "api/s3/conditions.h"

#include <curl/curl.h>
#include <stdckdint.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#define NS_A_SECOND 1000000000

static const char days[] = "SunMonTueWedThuFriSat";
static const char months[] = "JanFebMarAprMayJunJulAugSepOctNovDec";

/* Consumes digits; false if there are none.  Overflow yields UINT64_MAX. */
static bool take_number(const char **s, uint64_t *n)
{
	const char *first = *s;

	for (*n = 0; **s >= '0' && **s <= '9'; ++*s)
		if (ckd_mul(n, *n, 10) || ckd_add(n, *n, **s - '0'))
			*n = UINT64_MAX;
	return *s > first;
}

bool s3_number(const char *text, uint64_t *n)
{
	return take_number(&text, n) && !*text && *n != UINT64_MAX;
}

/* ---- dates ---- */

static void put_digits(char *to, size_t len, int n)
{
	for (; len--; n /= 10)
		to[len] = (char)('0' + n % 10);
}

void s3_http_date(char date[S3_HTTP_DATE_SIZE], uint64_t time_ns)
{
	const time_t seconds = (time_t)(time_ns / NS_A_SECOND);
	struct tm tm;

	gmtime_r(&seconds, &tm);
	memcpy(date, "Thu, 01 Jan 1970 00:00:00 GMT", S3_HTTP_DATE_SIZE);
	memcpy(date, days + 3 * (size_t)tm.tm_wday, 3);
	put_digits(date + 5, 2, tm.tm_mday);
	memcpy(date + 8, months + 3 * (size_t)tm.tm_mon, 3);
	put_digits(date + 12, 4, tm.tm_year + 1900);
	put_digits(date + 17, 2, tm.tm_hour);
	put_digits(date + 20, 2, tm.tm_min);
	put_digits(date + 23, 2, tm.tm_sec);
}

/* curl_getdate() also finds a date in an ETag such as "20130524", and in a list
 * of dates.  An HTTP date starts with a weekday, has a time, and stands alone.
 */
bool s3_http_date_read(const char *date, int64_t *seconds)
{
	struct tm tm = { 0 };
	const char *rest = strptime(date, "%a", &tm);

	if (!rest || !strchr(rest, ':') || strpbrk(rest + 1, ",;"))
		return false;
	*seconds = curl_getdate(date, NULL);
	return *seconds != -1;
}

/* ---- conditions ---- */

/* Like S3, also accepts ETags without quotes. */
static bool is_listed(const char *tags, const char *etag, bool weak_counts)
{
	const size_t bare = strlen(etag) - 2;
	size_t len, quoted;
	bool weak;

	for (tags += strspn(tags, ", \t"); *tags;
	     tags += strspn(tags, ", \t")) {
		weak = strncmp(tags, "W/", 2) == 0;
		tags += weak ? 2 : 0;
		len = strcspn(tags, ", \t");
		quoted = len >= 2 && tags[0] == '"' && tags[len - 1] == '"';
		if (len == 1 && *tags == '*')
			return true;
		if ((weak_counts || !weak) && len == bare + 2 * quoted &&
		    memcmp(tags + quoted, etag + 1, bare) == 0)
			return true;
		tags += len;
	}
	return false;
}

enum s3_verdict s3_conditions_evaluate(const struct s3_conditions *c,
				       const char *etag, uint64_t mtime_ns)
{
	const int64_t modified = (int64_t)(mtime_ns / NS_A_SECOND);
	int64_t since;

	if (c->match && !is_listed(c->match, etag, false))
		return S3_FAILED;
	if (!c->match && c->unmodified_since &&
	    s3_http_date_read(c->unmodified_since, &since) && modified > since)
		return S3_FAILED;
	if (c->none_match)
		return is_listed(c->none_match, etag, true) ? S3_NOT_MODIFIED
							    : S3_MET;
	if (c->modified_since && s3_http_date_read(c->modified_since, &since) &&
	    modified <= since)
		return S3_NOT_MODIFIED;
	return S3_MET;
}

bool s3_if_range_matches(const char *value, const char *etag, uint64_t mtime_ns)
{
	int64_t seconds;

	if (s3_http_date_read(value, &seconds))
		return seconds == (int64_t)(mtime_ns / NS_A_SECOND);
	return strcmp(value, etag) == 0;
}

/* ---- ranges ---- */

enum s3_range s3_range_read(const char *value, uint64_t length,
			    uint64_t *offset, uint64_t *len)
{
	uint64_t first, last;
	bool has_first, has_last;

	if (strncasecmp(value, "bytes=", 6) != 0)
		return S3_RANGE_NONE;
	value += 6;
	has_first = take_number(&value, &first);
	if (*value++ != '-')
		return S3_RANGE_NONE;
	has_last = take_number(&value, &last);
	if (*value || (!has_first && !has_last) ||
	    (has_first && has_last && last < first))
		return S3_RANGE_NONE;
	if (!has_first && last > 0 && length == 0)
		return S3_RANGE_NONE; /* Content-Range cannot be empty */
	if (!has_first)
		first = last < length ? length - last : 0;
	if (first >= length)
		return S3_RANGE_UNSATISFIABLE;
	if (!has_first || !has_last || last >= length)
		last = length - 1;
	*offset = first;
	*len = last - first + 1;
	return S3_RANGE_PART;
}

uint64_t s3_part_find(const char *parts, uint64_t number, uint64_t *offset,
		      uint64_t *len)
{
	uint64_t count = 0, at = 0, each, run;

	for (; take_number(&parts, &each); parts += *parts == ',') {
		run = 1;
		if (*parts == 'x') {
			parts++;
			take_number(&parts, &run);
		}
		if (number > count && number - count <= run) {
			*offset = at + (number - count - 1) * each;
			*len = each;
		}
		count += run;
		at += run * each;
	}
	return count;
}
