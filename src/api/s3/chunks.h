/*
 * Takes a body apart that is encoded as aws-chunked, in whatever pieces it
 * comes:
 *
 *     LENGTH[;chunk-signature=HEX] CRLF BYTES CRLF     any number of times
 *     0[;chunk-signature=HEX] CRLF
 *     NAME:VALUE CRLF                                  any number of trailers
 *     CRLF
 *
 * It copies no byte of a chunk, and verifies nothing but the form.  Pure.
 *
 * Source: "Signature Calculations for the Authorization Header: Transferring
 * Payload in Multiple Chunks" of the S3 API reference.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"

enum {
	S3_CHUNKS_LINE_MAX = 256,
	S3_CHUNKS_TRAILERS_MAX = 16, /* lines, blank ones too */
};

/* All zero: at the beginning of a body.  Its fields are private. */
struct s3_chunks {
	enum {
		S3_IN_CHUNK_HEAD,
		S3_IN_CHUNK_BYTES,
		S3_IN_CHUNK_END,
		S3_IN_TRAILERS,
	} place;
	uint64_t left; /* bytes of this chunk */
	unsigned trailers;
	size_t line_len;
	char line[S3_CHUNKS_LINE_MAX];
	char signature[S3_CHUNKS_LINE_MAX];
};

/* What some bytes of a body have turned out to be; valid until the next are
 * read. */
struct s3_chunks_event {
	enum {
		S3_CHUNKS_NOTHING, /* so far */
		S3_CHUNKS_BYTES,   /* they are all content */
		/* A chunk has ended, the last and empty one too.  `value` is
		 * its signature, or "". */
		S3_CHUNKS_CHUNK,
		S3_CHUNKS_TRAILER, /* `name`, in lower case, and `value` */
	} kind;
	const char *name, *value;
};

/* Returns how many of `len` bytes it has consumed, one at least; or -EBADMSG,
 * after which it is of no more use. */
ssize_t s3_chunks_read(struct s3_chunks *c, const char *data, size_t len,
		       struct s3_chunks_event *event, struct err *err);

/* Whether the body may end here. */
bool s3_chunks_are_complete(const struct s3_chunks *c);
