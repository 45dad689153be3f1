/*
 * Base64 encoding and decoding (RFC 4648).
 */
#include "codec/base64.h"

#include <stdint.h>
#include <string.h>

#define LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

void base64_add(struct text *t, const void *bytes, size_t len, bool url)
{
	const char *digits = url ? LETTERS "-_" : LETTERS "+/";
	const uint8_t *p = bytes;
	char four[4];

	text_add(t, "");
	for (size_t at = 0; at < len; at += 3) {
		const size_t n = len - at < 3 ? len - at : 3;
		uint32_t bits = 0;

		for (size_t i = 0; i < n; i++)
			bits |= (uint32_t)p[at + i] << (16 - 8 * i);
		memset(four, '=', sizeof(four));
		for (size_t i = 0; i <= n; i++)
			four[i] = digits[bits >> (18 - 6 * i) & 63];
		text_addn(t, four, url ? n + 1 : 4);
	}
}

static int digit_value(char c)
{
	static const char letters[] = LETTERS;
	const char *at = memchr(letters, c, sizeof(letters) - 1);

	if (at)
		return (int)(at - letters);
	if (c == '+' || c == '-')
		return 62;
	return c == '/' || c == '_' ? 63 : -1;
}

bool base64_decode(struct text *t, const char *s, size_t len)
{
	uint32_t bits = 0;
	unsigned n_bits = 0;

	text_add(t, "");
	for (int pads = 0; pads < 2 && len && s[len - 1] == '='; pads++)
		len--;
	for (size_t i = 0; i < len; i++) {
		const int value = digit_value(s[i]);

		if (value < 0)
			return false;
		bits = (bits & 0xff) << 6 | (uint32_t)value;
		n_bits += 6;
		if (n_bits >= 8) {
			n_bits -= 8;
			text_addn(t, &(uint8_t){ (uint8_t)(bits >> n_bits) },
				  1);
		}
	}
	return len % 4 != 1;
}
