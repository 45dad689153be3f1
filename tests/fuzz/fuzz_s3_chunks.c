/* Fuzzes the S3 gateway's decoder of aws-chunked request bodies.  The decoded
 * content and the error must not depend on how the input is split into reads.
 */

#include <assert.h>
#include <string.h>

#include "api/s3/payload.h"
#include "base/crc32c.h"
#include "fuzz/fuzz.h"

struct outcome {
	enum s3_error error;
	uint32_t content; /* CRC32C of the decoded bytes */
};

static const char *field(void *, const char *name)
{
	return strcmp(name, "x-amz-trailer") == 0 ? "x-amz-checksum-crc32"
						  : NULL;
}

static bool is_signed(void *, bool, const unsigned char *,
		      const char *signature)
{
	return signature[63] == '0';
}

static struct outcome decode(const char *form, const char *body, size_t size,
			     size_t piece)
{
	const struct s3_payload_options terms = {
		.sha256 = form,
		.limit = UINT64_MAX,
		.field = field,
		.is_signed = is_signed,
	};
	struct outcome out = { 0 };
	struct s3_payload p;
	bool is_content;
	size_t at, len;
	ssize_t n = s3_payload_open(&p, &terms, NULL);

	assert(n == 0);
	for (at = 0; n >= 0 && at < size; at += (size_t)n) {
		len = size - at < piece ? size - at : piece;
		n = s3_payload_read(&p, body + at, len, &is_content, NULL);
		assert(n < 0 ? p.error != S3_NO_ERROR
			     : n > 0 && (size_t)n <= len);
		if (n > 0 && is_content)
			out.content = crc32c(out.content, body + at, (size_t)n);
	}
	if (n < 0 || s3_payload_end(&p, NULL))
		out.error = p.error;
	s3_payload_close(&p);
	return out;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const char *const forms[] = {
		"STREAMING-UNSIGNED-PAYLOAD-TRAILER",
		"STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER",
	};
	struct outcome whole, pieces;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(forms); i++) {
		whole = decode(forms[i], (const char *)data, size, size);
		pieces = decode(forms[i], (const char *)data, size,
				size % 7 + 1);
		assert(whole.error == pieces.error &&
		       whole.content == pieces.content);
	}
	return 0;
}
