/* Encodes and decodes extended attribute values for WebHDFS. */
#include "api/webhdfs/xattr_value.h"

#include <openssl/crypto.h>
#include <string.h>
#include <strings.h>

#include "base/utf8.h"
#include "codec/base64.h"

void xattr_value_write(struct text *out, enum xattr_encoding encoding,
		       const void *value, size_t len)
{
	static const char *const marks[] = { "\"", "0x", "0s" };
	const unsigned char *bytes = value;
	size_t n;

	text_add(out, marks[encoding]);
	for (size_t at = 0; at < len; at += n) {
		if (encoding == ENCODING_HEX) {
			n = 1;
			text_addf(out, "%02x", bytes[at]);
		} else if (encoding == ENCODING_BASE64) {
			n = len;
			base64_add(out, bytes, len, false);
		} else if ((n = utf8_length(bytes + at, len - at))) {
			text_addn(out, bytes + at, n);
		} else {
			n = 1;
			text_add(out, "\xef\xbf\xbd");
		}
	}
	if (encoding == ENCODING_TEXT)
		text_add(out, "\"");
}

static bool read_hex(struct text *out, const char *c)
{
	for (; *c; c += 2) {
		const int high = OPENSSL_hexchar2int((unsigned char)c[0]);
		const int low = OPENSSL_hexchar2int((unsigned char)c[1]);

		if (high < 0 || low < 0)
			return false;
		text_addn(out, &(unsigned char){ high << 4 | low }, 1);
	}
	return true;
}

bool xattr_value_read(struct text *out, const char *text)
{
	const size_t len = strlen(text);

	if (strncasecmp(text, "0x", 2) == 0)
		return read_hex(out, text + 2);
	if (strncasecmp(text, "0s", 2) == 0)
		return base64_decode(out, text + 2, len - 2);
	if (len >= 2 && text[0] == '"' && text[len - 1] == '"')
		text_addn(out, text + 1, len - 2);
	else
		text_add(out, text);
	return true;
}
