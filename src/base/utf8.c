/* Validates UTF-8, and escapes arbitrary bytes for terminals and for JSON. */

#include "base/utf8.h"

#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"

#define REPLACEMENT "\xef\xbf\xbd" /* U+FFFD */

size_t utf8_length(const void *s, size_t left)
{
	const unsigned char *c = s;
	const size_t n = !left                         ? 0
			 : c[0] < 0x80                 ? 1
			 : c[0] >= 0xc2 && c[0] < 0xe0 ? 2
			 : c[0] >= 0xe0 && c[0] < 0xf0 ? 3
			 : c[0] >= 0xf0 && c[0] < 0xf5 ? 4
						       : 0;
	size_t i;

	if (n == 0 || n > left)
		return 0;
	for (i = 1; i < n; i++)
		if ((c[i] & 0xc0) != 0x80)
			return 0;
	/* Reject overlong encodings, surrogates and values above U+10FFFF. */
	if ((c[0] == 0xe0 && c[1] < 0xa0) || (c[0] == 0xed && c[1] > 0x9f) ||
	    (c[0] == 0xf0 && c[1] < 0x90) || (c[0] == 0xf4 && c[1] > 0x8f))
		return 0;
	return n;
}

static uint32_t code_point(const unsigned char *c, size_t n)
{
	uint32_t code = n == 1 ? c[0] : c[0] & (0x7fu >> n);
	size_t i;

	for (i = 1; i < n; i++)
		code = code << 6 | (c[i] & 0x3f);
	return code;
}

uint32_t utf8_unsafe_code_point(const void *character, size_t len)
{
	const uint32_t code = code_point(character, len);
	const bool controls = code < 0x20 || (code >= 0x7f && code < 0xa0);
	const bool ends_line = code == 0x2028 || code == 0x2029;
	const bool changes_direction = code == 0x061c || code == 0x200e ||
				       code == 0x200f ||
				       (code >= 0x202a && code <= 0x202e) ||
				       (code >= 0x2066 && code <= 0x2069);

	return controls || ends_line || changes_direction ? code : 0;
}

char *utf8_for_terminal(const void *s, size_t len)
{
	const unsigned char *c = s;
	char *text = mem_alloc(4 * len + 1), *to = text;
	size_t n;

	for (; len; c += n, len -= n) {
		n = utf8_length(c, len);
		if (n && *c && !utf8_unsafe_code_point(c, n)) {
			memcpy(to, c, n);
			to += n;
			continue;
		}
		n = 1; /* Its remaining bytes get escaped as invalid. */
		to += snprintf(to, 5, "\\%03o", *c);
	}
	return text;
}

static bool is_digit(unsigned char c)
{
	return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'f');
}

/* Whether `c` starts with the escape sequence for an invalid byte. */
static bool looks_replaced(const unsigned char *c, size_t left)
{
	return left >= 5 && memcmp(c, REPLACEMENT, 3) == 0 && is_digit(c[3]) &&
	       is_digit(c[4]);
}

char *utf8_for_json(const void *s, size_t len)
{
	const unsigned char *c = s;
	char *text = mem_alloc(5 * len + 1), *to = text;
	size_t n;

	for (; len; c += n, len -= n) {
		n = utf8_length(c, len);
		if (n && !looks_replaced(c, len)) {
			memcpy(to, c, n);
			to += n;
			continue;
		}
		n = 1;
		to += snprintf(to, 6, REPLACEMENT "%02x", *c);
	}
	return text;
}

static unsigned digit_value(unsigned char c)
{
	return c <= '9' ? c - '0' : c - 'a' + 10;
}

char *utf8_from_json(const char *s, size_t *len)
{
	const unsigned char *c = (const unsigned char *)s, *end = c + strlen(s);
	char *bytes = mem_alloc((size_t)(end - c) + 1), *to = bytes;

	while (c < end) {
		if (looks_replaced(c, (size_t)(end - c))) {
			*to++ = (char)(digit_value(c[3]) << 4 |
				       digit_value(c[4]));
			c += 5;
		} else {
			*to++ = (char)*c++;
		}
	}
	if (len)
		*len = (size_t)(to - bytes);
	return bytes;
}
