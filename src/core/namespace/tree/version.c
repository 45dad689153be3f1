/* Encodes and decodes the compact form of storage versions (version.h). */

#include "core/namespace/tree/version.h"

#include <assert.h>
#include <string.h>

#define HEX_DIGITS 32
#define HEX        0x80 /* plus the number of verbatim bytes */
#define NUMBERS    0xa0 /* plus the number of characters beyond 32 */

/* Up to 16 characters that are encoded in four bits each.  `place` maps a byte
 * to its 1-based index, or 0.  The table avoids branching on digits, which are
 * unpredictable in a checksum. */
struct alphabet {
	char characters[17];
	uint8_t place[256];
};

#define DECIMAL                                                           \
	['0'] = 1, ['1'] = 2, ['2'] = 3, ['3'] = 4, ['4'] = 5, ['5'] = 6, \
	['6'] = 7, ['7'] = 8, ['8'] = 9, ['9'] = 10

static const struct alphabet hex = {
	"0123456789abcdef",
	{ DECIMAL, ['a'] = 11, ['b'] = 12, ['c'] = 13, ['d'] = 14, ['e'] = 15,
	  ['f'] = 16 },
};
static const struct alphabet numbers = {
	"0123456789-.",
	{ DECIMAL, ['-'] = 11, ['.'] = 12 },
};

static bool all_of(const struct alphabet *a, const unsigned char *text,
		   size_t len)
{
	unsigned others = 0;
	size_t i;

	for (i = 0; i < len; i++)
		others += !a->place[text[i]];
	return others == 0;
}

static unsigned char *pack(unsigned char *to, const struct alphabet *a,
			   const unsigned char *text, size_t len)
{
	size_t i;

	for (i = 0; i + 1 < len; i += 2)
		*to++ = (unsigned char)((a->place[text[i]] - 1) << 4 |
					(a->place[text[i + 1]] - 1));
	if (i < len)
		*to++ = (unsigned char)((a->place[text[i]] - 1) << 4);
	return to;
}

static void unpack(char *to, const struct alphabet *a,
		   const unsigned char *from, size_t len)
{
	size_t i;

	for (i = 0; i < len; i++)
		to[i] = a->characters[i % 2 ? from[i / 2] & 15
					    : from[i / 2] >> 4];
}

/* Returns the first byte of the encoding. */
static unsigned char head_of(schema_bytes text)
{
	assert(text.len <= VERSION_MAX);
	if (text.len < HEX_DIGITS)
		return (unsigned char)text.len;
	if (text.len - HEX_DIGITS < NUMBERS - HEX &&
	    all_of(&hex, text.ptr, HEX_DIGITS))
		return (unsigned char)(HEX + text.len - HEX_DIGITS);
	if (all_of(&numbers, text.ptr, text.len))
		return (unsigned char)(NUMBERS + text.len - HEX_DIGITS);
	return (unsigned char)text.len;
}

static size_t size_of(unsigned char head)
{
	if (head < HEX)
		return 1 + (size_t)head;
	if (head < NUMBERS)
		return 1 + HEX_DIGITS / 2 + (size_t)(head - HEX);
	return 1 + ((size_t)(head - NUMBERS) + HEX_DIGITS + 1) / 2;
}

size_t version_size(schema_bytes text)
{
	return size_of(head_of(text));
}

unsigned char *version_put(unsigned char *to, schema_bytes text)
{
	const unsigned char head = head_of(text);
	const unsigned char *from = text.ptr;
	size_t len = text.len;

	*to++ = head;
	if (head >= NUMBERS)
		return pack(to, &numbers, from, len);
	if (head >= HEX) {
		to = pack(to, &hex, from, HEX_DIGITS);
		from += HEX_DIGITS;
		len -= HEX_DIGITS;
	}
	if (len)
		memcpy(to, from, len);
	return to + len;
}

const unsigned char *version_end(struct stored_version v)
{
	return v.bytes + size_of(*v.bytes);
}

schema_bytes version_text(struct stored_version v, char buf[VERSION_MAX])
{
	const unsigned char head = *v.bytes, *from = v.bytes + 1;
	size_t len = head;

	if (head < HEX)
		return (schema_bytes){ from, len };
	if (head >= NUMBERS) {
		len = (size_t)(head - NUMBERS) + HEX_DIGITS;
		unpack(buf, &numbers, from, len);
	} else {
		len = (size_t)(head - HEX);
		unpack(buf, &hex, from, HEX_DIGITS);
		memcpy(buf + HEX_DIGITS, from + HEX_DIGITS / 2, len);
		len += HEX_DIGITS;
	}
	return (schema_bytes){ buf, len };
}

bool version_is(struct stored_version v, schema_bytes text)
{
	char buf[VERSION_MAX];
	const schema_bytes known = version_text(v, buf);

	return known.len == text.len &&
	       (text.len == 0 || memcmp(known.ptr, text.ptr, text.len) == 0);
}
