/*
 * An incremental parser for request bodies in the aws-chunked encoding:
 *
 *     LENGTH[;chunk-signature=HEX] CRLF BYTES CRLF     any number of times
 *     0[;chunk-signature=HEX] CRLF
 *     NAME:VALUE CRLF                                  any number of trailers
 *     CRLF
 *
 * Input may be split at any byte.  The parser does not copy chunk data, and
 * checks only the syntax.  No I/O.
 *
 * Source: "Signature Calculations for the Authorization Header: Transferring
 * Payload in Multiple Chunks" in the S3 API reference.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"

enum {
	S3_CHUNKS_LINE_MAX = 256,
	S3_CHUNKS_TRAILERS_MAX = 16, /* lines, including blank ones */
};

/* Zero-initialize it to start a body.  All fields are private. */
struct s3_chunks {
	enum {
		S3_IN_CHUNK_HEAD,
		S3_IN_CHUNK_BYTES,
		S3_IN_CHUNK_END,
		S3_IN_TRAILERS,
	} state;
	uint64_t left; /* bytes left in this chunk */
	unsigned trailers;
	size_t line_len;
	char line[S3_CHUNKS_LINE_MAX];
	char signature[S3_CHUNKS_LINE_MAX];
};

/* The meaning of the bytes just consumed; valid until the next read. */
struct s3_chunks_event {
	enum {
		S3_CHUNKS_NOTHING, /* no complete element yet */
		S3_CHUNKS_BYTES,   /* all consumed bytes are content */
		/* A chunk ended, possibly the final empty one.  `value` is its
		 * signature, or "". */
		S3_CHUNKS_CHUNK,
		S3_CHUNKS_TRAILER, /* `name`, in lower case, and `value` */
	} kind;
	const char *name, *value;
};

/* Returns the number of bytes consumed, at least one.  After -EBADMSG the
 * parser cannot be used again. */
ssize_t s3_chunks_read(struct s3_chunks *c, const char *data, size_t len,
		       struct s3_chunks_event *event, struct err *err);

/* Whether the body may end here. */
bool s3_chunks_are_complete(const struct s3_chunks *c);
