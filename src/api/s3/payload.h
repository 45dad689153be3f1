/*
 * Decodes the body of an S3 request, and verifies it against everything that
 * the request declares: the length, x-amz-content-sha256, chunk and trailer
 * signatures, Content-MD5, and a checksum in a header or trailer.
 *
 * Content is passed on before it is verified, so the caller must not commit it
 * until s3_payload_end() succeeds.  No I/O.
 */
#pragma once

#include "api/s3/chunks.h"
#include "api/s3/digest.h"
#include "api/s3/errors.h"

struct s3_payload_options {
	const char *sha256; /* the value of x-amz-content-sha256 */
	uint64_t limit;     /* maximum bytes of content */

	/* Returns a request header, or NULL. */
	const char *(*field)(void *owner, const char *name);
	/* Verifies the 64-character signature of the next chunk, or of the
	 * trailers. */
	bool (*is_signed)(void *owner, bool trailers,
			  const unsigned char *sha256, const char *signature);
	void *owner;

	bool wants_md5;
	/* If set, the only checksum algorithm that the request may use.  It is
	 * computed even if the request declares none. */
	enum s3_algorithm algorithm;
	/* Ignore the x-amz-checksum-* headers; they do not describe the
	 * body. */
	bool without_checksum;
};

/* A zero-initialized payload can be closed safely. */
struct s3_payload {
	enum s3_error error; /* set after a failure */

	/* Set by s3_payload_end().  `md5` is empty unless wants_md5 was set or
	 * the request has Content-MD5. */
	enum s3_algorithm algorithm;
	struct s3_body_digest md5, checksum;

	/* private */
	struct s3_payload_options options;
	bool chunked, chunks_signed, trailers_signed;
	bool awaits_checksum, awaits_signature; /* expected trailers */
	bool has_length;
	uint64_t length, seen;
	struct s3_chunks chunks;
	struct s3_body_digest declared_sha256, declared_md5, declared_checksum;
	/* `of_sha256` covers the whole body or, if it is chunked, the current
	 * chunk or the trailers. */
	struct s3_digester of_sha256, of_md5, of_checksum;
};

/* On failure, these return -EBADMSG and set p->error and `err`. */

int s3_payload_open(struct s3_payload *p,
		    const struct s3_payload_options *options,
		    struct err *err) MUST_CHECK;

/* Returns the number of bytes consumed, at least one.  They are either all
 * content or all framing, as *is_content reports. */
ssize_t s3_payload_read(struct s3_payload *p, const char *data, size_t len,
			bool *is_content, struct err *err) MUST_CHECK;

int s3_payload_end(struct s3_payload *p, struct err *err) MUST_CHECK;

void s3_payload_close(struct s3_payload *p);
