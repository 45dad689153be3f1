/*
 * Picks the content out of the body of a request, and compares it with all that
 * the request says of it: its length, x-amz-content-sha256, the signatures of
 * chunks and trailers, Content-MD5, and a checksum in a field or a trailer.
 *
 * Content is handed on before it is verified, so nothing may come of it until
 * s3_payload_end() has agreed.  No I/O.
 */
#pragma once

#include "api/s3/chunks.h"
#include "api/s3/digest.h"
#include "api/s3/errors.h"

struct s3_payload_terms {
	const char *sha256; /* as x-amz-content-sha256 has it */
	uint64_t limit;     /* bytes of content */

	/* A header field of the request, or NULL. */
	const char *(*field)(void *owner, const char *name);
	/* Whether that is the signature of the next chunk, or of the trailers.
	 * It has 64 characters. */
	bool (*is_signed)(void *owner, bool trailers,
			  const unsigned char *sha256, const char *signature);
	void *owner;

	bool wants_md5;
	/* The only checksum that may be given; it is made if none is. */
	enum s3_algorithm algorithm;
	/* The fields x-amz-checksum-* are of something else than the body. */
	bool without_checksum;
};

/* All zero may be closed. */
struct s3_payload {
	enum s3_error error; /* after a failure */

	/* After the end.  `md5` has no length unless it was wanted or given. */
	enum s3_algorithm algorithm;
	struct s3_digest md5, checksum;

	/* private */
	struct s3_payload_terms terms;
	bool chunked, chunks_signed, trailers_signed;
	bool awaits_checksum, awaits_signature; /* among the trailers */
	bool has_length;
	uint64_t length, seen;
	struct s3_chunks chunks;
	struct s3_digest said_sha256, said_md5, said_checksum;
	/* `of_sha256`: of the body, else of the chunk or the trailers. */
	struct s3_digester of_sha256, of_md5, of_checksum;
};

/* These fail with -EBADMSG, p->error and the sentence in `err`. */

int s3_payload_open(struct s3_payload *p, const struct s3_payload_terms *terms,
		    struct err *err) MUST_CHECK;

/* Returns how many of `len` bytes it has consumed, one at least.  They are all
 * content, or none is. */
ssize_t s3_payload_read(struct s3_payload *p, const char *data, size_t len,
			bool *is_content, struct err *err) MUST_CHECK;

int s3_payload_end(struct s3_payload *p, struct err *err) MUST_CHECK;

void s3_payload_close(struct s3_payload *p);
