/*
 * Turns a client's request into one for the storage.  No I/O.
 *
 * The signature is left out, and so are the signatures of aws-chunked, which
 * depend on it.  Checksums stay, so the storage still verifies them.
 */
#pragma once

#include "api/job/job.h"
#include "api/s3/chunks.h"

/* Initialize to zero. */
struct outgoing {
	struct s3_relay_request request;
	uint64_t length;  /* of the body, or HTTP_LENGTH_UNKNOWN */
	struct text body; /* The caller removes what it has sent. */

	/* private */
	enum {
		OUTGOING_UNCHANGED,
		OUTGOING_DECODED,
		OUTGOING_UNSIGNED_CHUNKS, /* to carry a trailer */
	} coding;
	struct s3_chunks chunks;
	uint64_t content_left, chunk_left;
	struct text trailers;
};

/* These return 0 or the result of s3_refuse(). */
int outgoing_init(struct outgoing *o, struct job_request *j);
int outgoing_add(struct outgoing *o, struct job_request *j, const char *data,
		 size_t len);
int outgoing_end(struct outgoing *o, struct job_request *j);

void outgoing_close(struct outgoing *o);

/* Whether a header applies only to one connection. */
bool outgoing_is_hop_header(const char *name);
