/* Tests the parsing and verification of AWS Signature Version 4. */
#include "lib/test.h"

#include <openssl/sha.h>
#include <string.h>

#include "api/s3/signature.h"

/* The examples from Amazon's S3 API reference. */
#define SECRET     "wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY"
#define CREDENTIAL "AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request"
#define DATE       "20130524T000000Z"
#define THEN       1369353600
#define HOST       "examplebucket.s3.amazonaws.com"
#define NAMES      "host;range;x-amz-content-sha256;x-amz-date"
#define OF_GET \
	"f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41"
#define OF_URL \
	"aeeed9bbccd4d02ee5c0109b86d86835f995330da4c265957d157751f604d404"

#define AUTHORIZATION(credential, names, signature)                       \
	"AWS4-HMAC-SHA256 Credential=" credential ",SignedHeaders=" names \
	",Signature=" signature

static struct s3_signer *signer;
static struct s3_request_signature auth;
static struct http_pair fields[16], arguments[16];
static struct http_head head;

/* A NULL value removes the pair. */
static void set(struct http_pair *p, const char *name, const char *value)
{
	while (p->name && strcmp(p->name, name) != 0)
		p++;
	*p = (struct http_pair){ name, value };
	for (; !value && p->name; p++)
		p[0] = p[1];
}

static int setup(void **)
{
	signer = s3_signer_new();
	memset(fields, 0, sizeof(fields));
	memset(arguments, 0, sizeof(arguments));
	head = (struct http_head){ .method = "GET",
				   .raw_path = "/test.txt",
				   .fields = fields,
				   .arguments = arguments };
	set(fields, "Host", HOST);
	return 0;
}

static int teardown(void **)
{
	s3_signer_free(signer);
	return 0;
}

static void be_signed_get(void)
{
	set(fields, "Authorization", AUTHORIZATION(CREDENTIAL, NAMES, OF_GET));
	set(fields, "Range", "bytes=0-9");
	set(fields, "X-Amz-Content-Sha256", S3_EMPTY_SHA256);
	set(fields, "x-amz-date", DATE);
}

static void be_presigned(void)
{
	set(arguments, "X-Amz-Signature", OF_URL);
	set(arguments, "X-Amz-Algorithm", "AWS4-HMAC-SHA256");
	set(arguments, "X-Amz-Credential", CREDENTIAL);
	set(arguments, "X-Amz-Date", DATE);
	set(arguments, "X-Amz-Expires", "86400");
	set(arguments, "X-Amz-SignedHeaders", "host");
}

static enum s3_error check(int64_t later)
{
	struct err err = { 0 };
	const enum s3_error error =
		s3_signature_parse(&auth, &head, THEN + later, &err);

	assert_int_equal(error != S3_NO_ERROR, err.msg[0] != '\0');
	if (error)
		return error;
	return s3_signature_verify(&auth, &head, signer, SECRET)
		       ? S3_NO_ERROR
		       : S3_SignatureDoesNotMatch;
}

static void a_signature_is_valid_for_fifteen_minutes(void **)
{
	be_signed_get();
	assert_int_equal(check(-900), S3_NO_ERROR);
	assert_int_equal(check(900), S3_NO_ERROR);
	assert_string_equal(auth.access_key, "AKIAIOSFODNN7EXAMPLE");
	assert_false(s3_signature_verify(&auth, &head, signer, "another"));
	assert_int_equal(check(-901), S3_RequestTimeTooSkewed);
	assert_int_equal(check(901), S3_RequestTimeTooSkewed);
}

static void a_presigned_url_is_valid_until_it_expires(void **)
{
	be_presigned();
	assert_int_equal(check(86400), S3_NO_ERROR);
	assert_string_equal(auth.payload, S3_UNSIGNED_PAYLOAD);
	assert_int_equal(check(86401), S3_AccessDenied);
	assert_int_equal(check(-901), S3_AccessDenied);
	set(arguments, "X-Amz-Expires", "86401");
	assert_int_equal(check(0), S3_SignatureDoesNotMatch);
	set(arguments, "X-Amz-Expires", "604801");
	assert_int_equal(check(0), S3_AuthorizationQueryParametersError);
	set(arguments, "X-Amz-Expires", NULL);
	assert_int_equal(check(0), S3_AuthorizationQueryParametersError);
}

static void nothing_can_be_added_to_what_was_signed(void **)
{
	be_signed_get();
	set(fields, "User-Agent", "any");
	assert_int_equal(check(0), S3_NO_ERROR);
	set(fields, "range", "bytes=0-99");
	assert_int_equal(check(0), S3_SignatureDoesNotMatch);
	set(fields, "range", NULL);
	set(arguments, "acl", "");
	assert_int_equal(check(0), S3_SignatureDoesNotMatch);
	set(arguments, "acl", NULL);
	set(fields, "X-Amz-Acl", "public-read");
	assert_int_equal(check(0), S3_AccessDenied);
	set(fields, "X-Amz-Acl", NULL);
	be_presigned();
	assert_int_equal(check(0), S3_InvalidArgument);
}

static void malformed_signatures_get_specific_errors(void **)
{
	static const struct {
		const char *authorization;
		enum s3_error error;
	} cases[] = {
		{ NULL, S3_AccessDenied },
		{ "AWS key:c2lnbmF0dXJl", S3_InvalidRequest },
		{ "AWS4-HMAC-SHA256 ", S3_AuthorizationHeaderMalformed },
		{ AUTHORIZATION("key", NAMES, OF_GET),
		  S3_AuthorizationHeaderMalformed },
		{ AUTHORIZATION("k/20130524/r/sts/aws4_request", NAMES, OF_GET),
		  S3_AuthorizationHeaderMalformed },
		{ AUTHORIZATION("k/20130525/r/s3/aws4_request", NAMES, OF_GET),
		  S3_AuthorizationHeaderMalformed },
		{ AUTHORIZATION(CREDENTIAL, "range;x-amz-date", OF_GET),
		  S3_AccessDenied },
		{ AUTHORIZATION(CREDENTIAL, "host;" NAMES, OF_GET),
		  S3_SignatureDoesNotMatch },
		{ AUTHORIZATION(CREDENTIAL, NAMES, ""),
		  S3_SignatureDoesNotMatch },
		{ AUTHORIZATION(CREDENTIAL, NAMES, OF_GET "0"),
		  S3_SignatureDoesNotMatch },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		be_signed_get();
		set(fields, "Authorization", cases[i].authorization);
		assert_int_equal(check(0), cases[i].error);
	}
}

static void only_a_body_requires_a_payload_hash(void **)
{
	struct err err;

	be_signed_get();
	set(fields, "X-Amz-Content-Sha256", NULL);
	assert_int_equal(s3_signature_parse(&auth, &head, THEN, &err),
			 S3_NO_ERROR);
	assert_string_equal(auth.payload, S3_EMPTY_SHA256);
	set(fields, "Content-Length", "1");
	assert_int_equal(check(0), S3_InvalidRequest);
}

/* Verifies `trailer` or, if it is NULL, a chunk of `len` bytes "a". */
static bool verify_chunk(const char *trailer, size_t len, const char *signature)
{
	static unsigned char data[65536];
	unsigned char sha256[SHA256_DIGEST_LENGTH];

	memset(data, 'a', len);
	if (trailer)
		SHA256((const unsigned char *)trailer, strlen(trailer), sha256);
	else
		SHA256(data, len, sha256);
	return s3_signature_verify_chunk(&auth, signer, SECRET, trailer != NULL,
					 sha256, signature);
}

static void chunks_and_trailer_verify_only_in_order(void **)
{
	static const char *const signatures[] = {
		"b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5a"
		"a2",
		"1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5"
		"c7",
		"2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f9"
		"92",
		"d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e4"
		"35",
	};

	be_signed_get();
	set(fields, "Authorization",
	    AUTHORIZATION(CREDENTIAL, NAMES,
			  "106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3"
			  "b74544bfeb8e"));
	assert_int_equal(s3_signature_parse(&auth, &head, THEN, NULL),
			 S3_NO_ERROR);
	assert_false(verify_chunk(NULL, 1024, signatures[1]));
	assert_false(verify_chunk(NULL, 65535, signatures[0]));
	assert_true(verify_chunk(NULL, 65536, signatures[0]));
	assert_true(verify_chunk(NULL, 1024, signatures[1]));
	assert_true(verify_chunk(NULL, 0, signatures[2]));
	assert_true(verify_chunk("x-amz-checksum-crc32c:sOO8/Q==\n", 0,
				 signatures[3]));
}

TEST_MAIN(TEST_WITH(a_signature_is_valid_for_fifteen_minutes),
	  TEST_WITH(a_presigned_url_is_valid_until_it_expires),
	  TEST_WITH(nothing_can_be_added_to_what_was_signed),
	  TEST_WITH(malformed_signatures_get_specific_errors),
	  TEST_WITH(only_a_body_requires_a_payload_hash),
	  TEST_WITH(chunks_and_trailer_verify_only_in_order))
