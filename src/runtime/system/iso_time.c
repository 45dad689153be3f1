/* Implements iso_time.h with strptime(3). */
#include "runtime/system/iso_time.h"

#include <string.h>
#include <time.h>

#define DIGITS "0123456789"

static int64_t iso_time_read(const char *text, bool is_local)
{
	struct tm tm = { .tm_isdst = -1 }, zone = { 0 };
	const char *at = text ? strptime(text, "%Y-%m-%d", &tm) : NULL;

	if (at && (*at == 'T' || *at == ' '))
		at = strptime(at + 1, "%H:%M", &tm);
	if (at && *at == ':')
		at = strptime(at + 1, "%S", &tm);
	if (!at)
		return 0;
	if (*at == '.')
		at += strspn(at, "." DIGITS);
	if (*at != '+' && *at != '-' && *at != 'Z')
		return is_local ? mktime(&tm) : timegm(&tm);
	return strptime(at, "%z", &zone) ? timegm(&tm) - zone.tm_gmtoff : 0;
}

int64_t iso_time_parse(const char *text)
{
	return iso_time_read(text, false);
}

int64_t iso_time_parse_local(const char *text)
{
	return iso_time_read(text, true);
}

bool iso_time_parse_basic(const char *text, int64_t *seconds)
{
	struct tm tm = { 0 };

	/* strptime() alone would allow spaces and shorter numbers. */
	if (strspn(text, DIGITS) != 8 || text[8] != 'T' ||
	    strspn(text + 9, DIGITS) != 6 || strcmp(text + 15, "Z") != 0 ||
	    !strptime(text, "%Y%m%dT%H%M%SZ", &tm))
		return false;
	*seconds = timegm(&tm);
	return true;
}
