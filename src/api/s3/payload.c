/*
 * Decodes and verifies the bodies of S3 requests; payload.h lists the checks.
 */
#include "api/s3/payload.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "codec/s3_sign.h"

#define STREAMING         "STREAMING-"
#define TRAILER_SIGNATURE "x-amz-trailer-signature"

#define payload_fail(p, name, err, ...) \
	((p)->error = S3_##name, err_set(err, -EBADMSG, __VA_ARGS__))

static const char *payload_field(const struct s3_payload *p, const char *name)
{
	return p->options.field(p->options.owner, name);
}

/* ---- the request's declared length and checksums ---- */

static int payload_read_form(struct s3_payload *p, struct err *err)
{
	const char *form = p->options.sha256;

	p->chunked = strncmp(form, STREAMING, strlen(STREAMING)) == 0;
	if (!p->chunked) {
		if (strcmp(form, S3_UNSIGNED_PAYLOAD) != 0 &&
		    !s3_digest_from_hex(&p->declared_sha256, S3_SHA256, form))
			return payload_fail(p, InvalidArgument, err,
					    "x-amz-content-sha256 is not a "
					    "valid SHA-256 digest");
		/* These headers imply chunks, whose framing would otherwise be
		 * stored as content. */
		if (payload_field(p, "x-amz-trailer") ||
		    payload_field(p, "x-amz-decoded-content-length"))
			return payload_fail(
				p, InvalidRequest, err,
				"a chunked body requires a STREAMING-* value "
				"in x-amz-content-sha256");
		return 0;
	}
	form += strlen(STREAMING);
	p->trailers_signed =
		strcmp(form, "AWS4-HMAC-SHA256-PAYLOAD-TRAILER") == 0;
	p->awaits_signature = p->trailers_signed;
	p->chunks_signed = p->trailers_signed ||
			   strcmp(form, "AWS4-HMAC-SHA256-PAYLOAD") == 0;
	if (!p->chunks_signed && strcmp(form, "UNSIGNED-PAYLOAD-TRAILER") != 0)
		return payload_fail(p, NotImplemented, err,
				    "the payload type %s is not supported",
				    p->options.sha256);
	return 0;
}

static int payload_too_large(struct s3_payload *p, struct err *err)
{
	return payload_fail(p, EntityTooLarge, err,
			    "the body exceeds the limit of %" PRIu64
			    " bytes for this request",
			    p->options.limit);
}

static int payload_read_length(struct s3_payload *p, struct err *err)
{
	const char *name =
		p->chunked ? "x-amz-decoded-content-length" : "Content-Length";
	const char *length = payload_field(p, name);

	if (!length)
		return 0;
	if (!length[0] || length[strspn(length, "0123456789")])
		return payload_fail(p, InvalidArgument, err,
				    "%s must be a non-negative integer", name);
	p->has_length = true;
	p->length = strtoull(length, NULL, 10);
	return p->length > p->options.limit ? payload_too_large(p, err) : 0;
}

/* `value` may be NULL. */
static int payload_take_checksum(struct s3_payload *p, enum s3_algorithm a,
				 const char *value, struct err *err)
{
	if (p->algorithm && p->algorithm != a)
		return payload_fail(
			p, InvalidRequest, err,
			"conflicting checksum algorithms: %s and %s",
			s3_algorithm_name(p->algorithm), s3_algorithm_name(a));
	p->algorithm = a;
	if (value && !s3_digest_from_base64(&p->declared_checksum, a, value))
		return payload_fail(p, InvalidRequest, err,
				    "%s is not a valid base64-encoded checksum",
				    s3_algorithm_field(a));
	return 0;
}

/* Takes the checksum algorithm from the header `field`, if it is present. */
static int payload_read_algorithm(struct s3_payload *p, const char *field,
				  struct err *err)
{
	const char *name = payload_field(p, field);

	if (name && !s3_checksum_named(name))
		return payload_fail(p, InvalidRequest, err,
				    "%s: unknown checksum algorithm %s", field,
				    name);
	return name ? payload_take_checksum(p, s3_checksum_named(name), NULL,
					    err)
		    : 0;
}

static int payload_read_checksums(struct s3_payload *p, struct err *err)
{
	enum s3_algorithm a;
	const char *value;

	if (payload_read_algorithm(p, "x-amz-sdk-checksum-algorithm", err) ||
	    payload_read_algorithm(p, "x-amz-trailer", err))
		return -EBADMSG;
	for (a = S3_CRC32; a < S3_ALGORITHMS; a++) {
		value = payload_field(p, s3_algorithm_field(a));
		if (value && payload_take_checksum(p, a, value, err))
			return -EBADMSG;
	}
	p->awaits_checksum = payload_field(p, "x-amz-trailer") != NULL;
	if (p->awaits_checksum && p->declared_checksum.len)
		return payload_fail(p, InvalidRequest, err,
				    "send the checksum in a header or in a "
				    "trailer, not both");
	return 0;
}

int s3_payload_open(struct s3_payload *p,
		    const struct s3_payload_options *options, struct err *err)
{
	const char *md5;

	*p = (struct s3_payload){ .options = *options,
				  .algorithm = options->algorithm };
	if (payload_read_form(p, err) || payload_read_length(p, err) ||
	    (!options->without_checksum && payload_read_checksums(p, err)))
		return -EBADMSG;
	md5 = payload_field(p, "Content-MD5");
	if (md5 && !s3_digest_from_base64(&p->declared_md5, S3_MD5, md5))
		return payload_fail(
			p, InvalidDigest, err,
			"Content-MD5 is not a valid base64-encoded MD5 digest");
	if (md5 || options->wants_md5)
		s3_digester_open(&p->of_md5, S3_MD5);
	if (p->chunks_signed || p->declared_sha256.len)
		s3_digester_open(&p->of_sha256, S3_SHA256);
	s3_digester_open(&p->of_checksum, p->algorithm);
	return 0;
}

/* ---- the body ---- */

static int payload_take_content(struct s3_payload *p, const char *data,
				size_t len, struct err *err)
{
	p->seen += len;
	if (p->has_length && p->seen > p->length)
		return payload_fail(
			p, IncompleteBody, err,
			"the body is longer than the declared %" PRIu64
			" bytes",
			p->length);
	if (p->seen > p->options.limit)
		return payload_too_large(p, err);
	s3_digester_add(&p->of_sha256, data, len);
	s3_digester_add(&p->of_md5, data, len);
	s3_digester_add(&p->of_checksum, data, len);
	return 0;
}

static int payload_check_signature(struct s3_payload *p, bool trailers,
				   const char *signature, struct err *err)
{
	const struct s3_body_digest sha256 = s3_digester_take(&p->of_sha256);

	if (strlen(signature) == S3_SHA256_HEX &&
	    p->options.is_signed(p->options.owner, trailers, sha256.bytes,
				 signature))
		return 0;
	return payload_fail(p, SignatureDoesNotMatch, err,
			    "the signature of the %s byte %" PRIu64 " is wrong",
			    trailers ? "trailers after" : "chunk that ends at",
			    p->seen);
}

static int payload_take_trailer(struct s3_payload *p, const char *name,
				const char *value, struct err *err)
{
	if (p->awaits_checksum &&
	    strcmp(name, s3_algorithm_field(p->algorithm)) == 0) {
		p->awaits_checksum = false;
		s3_digester_add(&p->of_sha256, name, strlen(name));
		s3_digester_add(&p->of_sha256, ":", 1);
		s3_digester_add(&p->of_sha256, value, strlen(value));
		s3_digester_add(&p->of_sha256, "\n", 1);
		return payload_take_checksum(p, p->algorithm, value, err);
	}
	if (!p->awaits_checksum && p->awaits_signature &&
	    strcmp(name, TRAILER_SIGNATURE) == 0) {
		p->awaits_signature = false;
		return payload_check_signature(p, true, value, err);
	}
	return payload_fail(p, MalformedTrailerError, err,
			    "unexpected trailer %s: it does not match the "
			    "request's headers",
			    name);
}

ssize_t s3_payload_read(struct s3_payload *p, const char *data, size_t len,
			bool *is_content, struct err *err)
{
	struct s3_chunks_event event = { .kind = S3_CHUNKS_BYTES };
	ssize_t n = (ssize_t)len;
	int rv = 0;

	if (p->chunked)
		n = s3_chunks_read(&p->chunks, data, len, &event, err);
	if (n < 0) {
		p->error = S3_IncompleteBody;
		return n;
	}
	*is_content = event.kind == S3_CHUNKS_BYTES;
	if (*is_content)
		rv = payload_take_content(p, data, (size_t)n, err);
	else if (event.kind == S3_CHUNKS_CHUNK && p->chunks_signed)
		rv = payload_check_signature(p, false, event.value, err);
	else if (event.kind == S3_CHUNKS_TRAILER)
		rv = payload_take_trailer(p, event.name, event.value, err);
	return rv ? rv : n;
}

static bool digest_differs(const struct s3_body_digest *actual,
			   const struct s3_body_digest *declared)
{
	return declared->len && !s3_digests_are_equal(actual, declared);
}

int s3_payload_end(struct s3_payload *p, struct err *err)
{
	const struct s3_body_digest sha256 = s3_digester_take(&p->of_sha256);
	char text[S3_DIGEST_TEXT];

	p->md5 = s3_digester_take(&p->of_md5);
	p->checksum = s3_digester_take(&p->of_checksum);
	if ((p->chunked && !s3_chunks_are_complete(&p->chunks)) ||
	    (p->has_length && p->seen != p->length))
		return payload_fail(p, IncompleteBody, err,
				    "the body ends early, after %" PRIu64
				    " bytes",
				    p->seen);
	if (p->awaits_checksum || p->awaits_signature)
		return payload_fail(p, MalformedTrailerError, err,
				    "the trailer %s is missing",
				    p->awaits_checksum
					    ? s3_algorithm_field(p->algorithm)
					    : TRAILER_SIGNATURE);
	if (digest_differs(&sha256, &p->declared_sha256))
		return payload_fail(p, XAmzContentSHA256Mismatch, err,
				    "the body's SHA-256 is %s, which does not "
				    "match the signed x-amz-content-sha256",
				    s3_digest_to_hex(&sha256, text));
	if (digest_differs(&p->md5, &p->declared_md5))
		return payload_fail(p, BadDigest, err,
				    "the body's MD5 is %s, which does not "
				    "match Content-MD5",
				    s3_digest_to_base64(&p->md5, text));
	if (digest_differs(&p->checksum, &p->declared_checksum))
		return payload_fail(p, BadDigest, err,
				    "the body's %s is %s, which does not match "
				    "the checksum in the request",
				    s3_algorithm_name(p->algorithm),
				    s3_digest_to_base64(&p->checksum, text));
	return 0;
}

void s3_payload_close(struct s3_payload *p)
{
	s3_digester_close(&p->of_sha256);
	s3_digester_close(&p->of_md5);
	s3_digester_close(&p->of_checksum);
}
