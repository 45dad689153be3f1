/*
 * Tests the decoding and verification of S3 request bodies.
 *
 * A "signature" here is simply the SHA-256 of the signed data.  Each body is
 * fed in two pieces, split at every position, and also byte by byte.
 */
#include "lib/test.h"

#include <stdio.h>
#include <string.h>

#include "api/s3/payload.h"
#include "codec/s3_sign.h"
#include "codec/text.h"

#define SIGNED         "STREAMING-AWS4-HMAC-SHA256-PAYLOAD"
#define SIGNED_TRAILER SIGNED "-TRAILER"
#define UNSIGNED       "STREAMING-UNSIGNED-PAYLOAD-TRAILER"

#define NINE       "123456789"
#define NINE_CRC32 "x-amz-checksum-crc32:y/Q5Jg=="
#define NINE_SHA256 \
	"15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225"
#define IN_CHUNKS "4\r\n1234\r\n5\r\n56789\r\n0\r\n"

#define FIELDS(...) ((const char *[]){ __VA_ARGS__, NULL })
#define WITH_TRAILER                                    \
	FIELDS("x-amz-trailer", "x-amz-checksum-crc32", \
	       "x-amz-decoded-content-length", "9")

static const char *field_of(void *fields, const char *name)
{
	const char **f;

	for (f = fields; *f; f += 2)
		if (strcmp(*f, name) == 0)
			return f[1];
	return NULL;
}

static bool is_signed(void *, bool, const unsigned char *sha256,
		      const char *signature)
{
	struct s3_body_digest declared;

	return s3_digest_from_hex(&declared, S3_SHA256, signature) &&
	       memcmp(declared.bytes, sha256, declared.len) == 0;
}

static const char *signature_of(const char *data)
{
	static char hex[S3_DIGEST_TEXT];
	struct s3_digester d;
	struct s3_body_digest digest;

	s3_digester_open(&d, S3_SHA256);
	s3_digester_add(&d, data, strlen(data));
	digest = s3_digester_take(&d);
	s3_digester_close(&d);
	return s3_digest_to_hex(&digest, hex);
}

/* The first piece has `first` bytes, and the others `step`. */
static enum s3_error verdict_in_pieces(const char *form, const char **fields,
				       const char *body, size_t first,
				       size_t step)
{
	const struct s3_payload_options options = {
		.sha256 = form,
		.limit = 100,
		.field = field_of,
		.is_signed = is_signed,
		.owner = fields,
	};
	const size_t len = strlen(body);
	struct text content = { 0 };
	struct s3_payload p;
	struct err err = { 0 };
	size_t at = 0, end = first;
	bool is_content;
	ssize_t n = s3_payload_open(&p, &options, &err);

	for (; n >= 0 && at < len; at += (size_t)n) {
		if (at == end)
			end = len - at < step ? len : at + step;
		n = s3_payload_read(&p, body + at, end - at, &is_content, &err);
		assert_true(n < 0 || (n > 0 && (size_t)n <= end - at));
		if (n > 0 && is_content)
			text_addn(&content, body + at, (size_t)n);
	}
	if (n >= 0 && s3_payload_end(&p, &err) == 0)
		assert_string_equal(content.at, NINE);
	else
		assert_true(p.error && err.msg[0]);
	s3_payload_close(&p);
	text_close(&content);
	return p.error;
}

static const char *verdict(const char *form, const char **fields,
			   const char *body)
{
	const enum s3_error error = verdict_in_pieces(form, fields, body, 0, 1);
	size_t split;

	for (split = 0; split <= strlen(body); split++)
		assert_int_equal(
			verdict_in_pieces(form, fields, body, split, SIZE_MAX),
			error);
	return error ? s3_error_name(error) : "OK";
}

#define assert_verdict(expected, ...) \
	assert_string_equal(verdict(__VA_ARGS__), expected)

/* `ending` follows the last chunk.  Valid until the next call. */
static char *signed_chunks(const char *ending)
{
	static const char *const chunks[] = { "1234", "56789", "" };
	static char body[1024];
	size_t i, n = 0;

	for (i = 0; i < ARRAY_SIZE(chunks); i++)
		n += (size_t)snprintf(body + n, sizeof(body) - n,
				      "%zx;chunk-signature=%s\r\n%s%s",
				      strlen(chunks[i]),
				      signature_of(chunks[i]), chunks[i],
				      chunks[i][0] ? "\r\n" : ending);
	return body;
}

static void a_plain_body_is_compared_with_its_hash(void **)
{
	const char **nine = FIELDS("Content-Length", "9");

	assert_verdict("OK", NINE_SHA256, nine, NINE);
	assert_verdict("OK", S3_UNSIGNED_PAYLOAD, nine, NINE);
	assert_verdict("XAmzContentSHA256Mismatch", NINE_SHA256, nine,
		       "123456780");
	assert_verdict("XAmzContentSHA256Mismatch", NINE_SHA256, FIELDS(NULL),
		       "");
	assert_verdict("InvalidArgument", "15e2", nine, NINE);
	assert_verdict("IncompleteBody", S3_UNSIGNED_PAYLOAD, nine, "1234");
}

static void each_digest_has_its_known_value(void **)
{
	static const char *const known[][2] = {
		{ "Content-MD5", "JfnnlDI7RTiF9RgfG2JNCw==" },
		{ "x-amz-checksum-crc32", "y/Q5Jg==" },
		{ "x-amz-checksum-crc32c", "4waSgw==" },
		{ "x-amz-checksum-crc64nvme", "rosUhgp5mIg=" },
		{ "x-amz-checksum-sha1", "98O8HYCOBHMq32eZZczDTKeuNEE=" },
		{ "x-amz-checksum-sha256",
		  "FeKw08M4keuw8e9gnsQZQgwg4yDOlMZfvIwzEkSOsiU=" },
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(known); i++) {
		const char **fields = FIELDS(known[i][0], known[i][1]);

		assert_verdict("OK", S3_UNSIGNED_PAYLOAD, fields, NINE);
		assert_verdict("BadDigest", S3_UNSIGNED_PAYLOAD, fields,
			       "123456780");
		assert_verdict(i ? "InvalidRequest" : "InvalidDigest",
			       S3_UNSIGNED_PAYLOAD,
			       FIELDS(known[i][0], known[i][1] + 1), NINE);
	}
}

static void a_request_has_one_checksum(void **)
{
	assert_verdict("InvalidRequest", S3_UNSIGNED_PAYLOAD,
		       FIELDS("x-amz-checksum-crc32",
			      "y/Q5Jg==", "x-amz-checksum-crc32c", "4waSgw=="),
		       NINE);
	assert_verdict("InvalidRequest", UNSIGNED,
		       FIELDS("x-amz-trailer", "x-amz-checksum-crc7"),
		       IN_CHUNKS "\r\n");
}

static void oversized_bodies_are_refused(void **)
{
	char body[102] = "";

	memset(body, 'x', 101);
	assert_verdict("EntityTooLarge", S3_UNSIGNED_PAYLOAD,
		       FIELDS("Content-Length", "101"), "");
	assert_verdict("EntityTooLarge", UNSIGNED,
		       FIELDS("x-amz-decoded-content-length",
			      "99999999999999999999999"),
		       "");
	assert_verdict("EntityTooLarge", S3_UNSIGNED_PAYLOAD, FIELDS(NULL),
		       body);
}

static void a_declared_trailer_is_required_and_verified(void **)
{
	assert_verdict("OK", UNSIGNED, WITH_TRAILER,
		       IN_CHUNKS NINE_CRC32 "\r\n\r\n");
	assert_verdict("OK", UNSIGNED, WITH_TRAILER,
		       IN_CHUNKS "X-Amz-Checksum-CRC32: y/Q5Jg==\n\r\n\r\n");
	assert_verdict("BadDigest", UNSIGNED, WITH_TRAILER,
		       IN_CHUNKS "x-amz-checksum-crc32:AAAAAA==\r\n\r\n");
	assert_verdict("MalformedTrailerError", UNSIGNED, WITH_TRAILER,
		       IN_CHUNKS "\r\n");
	assert_verdict("MalformedTrailerError", UNSIGNED, WITH_TRAILER,
		       IN_CHUNKS NINE_CRC32 "\r\n" NINE_CRC32 "\r\n\r\n");
	assert_verdict("MalformedTrailerError", UNSIGNED, FIELDS(NULL),
		       IN_CHUNKS NINE_CRC32 "\r\n\r\n");
}

static void chunks_of_a_wrong_form_are_refused(void **)
{
	static const char *const wrong[] = {
		"",
		"9\r\n" NINE "\r\n",
		"9\r\n" NINE "\r\n0",
		"8\r\n" NINE "\r\n0\r\n\r\n",
		"a\r\n" NINE "\r\n0\r\n\r\n",
		"9\n" NINE "\r\n0\r\n\r\n",
		"+9\r\n" NINE "\r\n0\r\n\r\n",
		"9;x=y\r\n" NINE "\r\n0\r\n\r\n",
		"10000000000000009\r\n" NINE "\r\n0\r\n\r\n",
		"4\r\n1234\r\n0\r\n\r\n",
		"9\r\n" NINE "\r\n1\r\n0\r\n0\r\n\r\n",
		IN_CHUNKS "\r\nmore",
		IN_CHUNKS "\n\n\n\n\n\n\n\n\n\n\n\n\n\n\n\n\n",
	};
	const char **nine = FIELDS("x-amz-decoded-content-length", "9");
	char endless[S3_CHUNKS_LINE_MAX + 2] = "";
	size_t i;

	assert_verdict("OK", UNSIGNED, nine, IN_CHUNKS "\r\n");
	for (i = 0; i < ARRAY_SIZE(wrong); i++)
		assert_verdict("IncompleteBody", UNSIGNED, nine, wrong[i]);
	memset(endless, '0', sizeof(endless) - 1);
	assert_verdict("IncompleteBody", UNSIGNED, nine, endless);
}

static void chunk_framing_is_never_stored_as_content(void **)
{
	assert_verdict("InvalidRequest", S3_UNSIGNED_PAYLOAD, WITH_TRAILER,
		       IN_CHUNKS NINE_CRC32 "\r\n\r\n");
	assert_verdict("NotImplemented",
		       "STREAMING-AWS4-ECDSA-P256-SHA256-PAYLOAD", FIELDS(NULL),
		       IN_CHUNKS "\r\n");
}

static void each_chunk_has_to_be_signed(void **)
{
	char *body = signed_chunks("\r\n");

	assert_verdict("OK", SIGNED, FIELDS(NULL), body);
	strstr(body, "\n56789")[1] = '0';
	assert_verdict("SignatureDoesNotMatch", SIGNED, FIELDS(NULL), body);
	body = signed_chunks("\r\n");
	/* Corrupts the final, empty chunk's signature. */
	strrchr(body, '=')[1] = '0';
	assert_verdict("SignatureDoesNotMatch", SIGNED, FIELDS(NULL), body);
	assert_verdict("SignatureDoesNotMatch", SIGNED, FIELDS(NULL),
		       IN_CHUNKS "\r\n");
}

static void signed_trailers_need_their_signature(void **)
{
	char ending[256];

	snprintf(ending, sizeof(ending),
		 NINE_CRC32 "\r\nx-amz-trailer-signature:%s\r\n\r\n",
		 signature_of(NINE_CRC32 "\n"));
	assert_verdict("OK", SIGNED_TRAILER, WITH_TRAILER,
		       signed_chunks(ending));
	strchr(ending, ':')[1] = 'z';
	assert_verdict("SignatureDoesNotMatch", SIGNED_TRAILER, WITH_TRAILER,
		       signed_chunks(ending));
	assert_verdict("MalformedTrailerError", SIGNED_TRAILER, WITH_TRAILER,
		       signed_chunks(NINE_CRC32 "\r\n\r\n"));
}

TEST_MAIN(TEST(a_plain_body_is_compared_with_its_hash),
	  TEST(each_digest_has_its_known_value),
	  TEST(a_request_has_one_checksum), TEST(oversized_bodies_are_refused),
	  TEST(a_declared_trailer_is_required_and_verified),
	  TEST(chunks_of_a_wrong_form_are_refused),
	  TEST(chunk_framing_is_never_stored_as_content),
	  TEST(each_chunk_has_to_be_signed),
	  TEST(signed_trailers_need_their_signature))
