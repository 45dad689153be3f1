#include "csi/grpc/headers.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"

enum { MAX_TIMEOUT_DIGITS = 8 };

bool grpc_parse_timeout(const uint8_t *text, size_t len, uint64_t *ms)
{
	static const struct {
		uint8_t letter;
		uint64_t times, per;
	} units[] = {
		{ 'H', 3600000, 1 }, { 'M', 60000, 1 }, { 'S', 1000, 1 },
		{ 'm', 1, 1 },       { 'u', 1, 1000 },  { 'n', 1, 1000000 },
	};
	uint64_t n = 0;

	if (len < 2 || len > MAX_TIMEOUT_DIGITS + 1)
		return false;
	for (size_t i = 0; i < len - 1; i++) {
		if (text[i] < '0' || text[i] > '9')
			return false;
		n = 10 * n + (uint64_t)(text[i] - '0');
	}
	for (size_t i = 0; i < ARRAY_SIZE(units); i++)
		if (units[i].letter == text[len - 1]) {
			*ms = (n * units[i].times + units[i].per - 1) /
			      units[i].per;
			return true;
		}
	return false;
}

bool grpc_is_content_type(const uint8_t *text, size_t len)
{
	static const char full[] = "application/grpc+proto";
	const uint8_t *parameters = memchr(text, ';', len);

	if (parameters)
		len = (size_t)(parameters - text);
	return (len == strlen(full) || len == strlen("application/grpc")) &&
	       memcmp(text, full, len) == 0;
}

char *grpc_encode_message(const char *message)
{
	const size_t len = strlen(message);
	char *encoded = mem_array(3 * len + 1, 1), *out = encoded;

	for (size_t i = 0; i < len; i++) {
		const unsigned char c = (unsigned char)message[i];
		/* HTTP/2 forbids a space at either end of a value. */
		const bool outer_space = c == ' ' && (i == 0 || i == len - 1);

		if (c < ' ' || c > '~' || c == '%' || outer_space)
			out += snprintf(out, 4, "%%%02X", c);
		else
			*out++ = (char)c;
	}
	return encoded;
}
