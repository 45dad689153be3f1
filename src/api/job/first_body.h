/*
 * Buffers the body of a first read (first_read.c), within a memory budget that
 * all first reads share.
 *
 * The buffer holds the whole body while memory is plentiful, so that neither
 * the client nor the workers delay the other.  Otherwise it is a window that
 * slides over the body, and ends at multiples of FILL_PAGE.
 *
 * Offsets are those of the object, and sizes are in bytes.  No I/O.
 */
#pragma once

#include "api/job/job.h"

/* A worker fetches this much at once, and verifies objects up to this size. */
enum { FIRST_FETCH_BYTES = 4 << 20 };

/* Zero it, and set the first three fields. */
struct first_body {
	struct job_shared *shared;
	uint64_t offset; /* of `buf` */
	uint64_t end;    /* of the body */
	char *buf;
	size_t size, got;
	struct text overflow; /* has arrived, but does not fit yet */
};

/* Whether a further read would get its buffer at once. */
bool first_body_has_memory(const struct job_shared *shared);

/* Gets a buffer for `wanted` bytes, or a window if `may_slide`.  Returns false
 * if the budget is used up.  The last buffer may exceed it. */
bool first_body_allocate(struct first_body *b, size_t wanted, bool may_slide);
/* The caller must pause the response while there is an overflow. */
void first_body_add(struct first_body *b, const char *data, size_t len);
/* Drops the buffer's bytes to make room for the overflow. */
void first_body_slide(struct first_body *b);
/* Continues in a copy of the buffer.  The original stays valid until `old` is
 * closed. */
void first_body_detach(struct first_body *b, struct first_body *old);
/* May be called again. */
void first_body_close(struct first_body *b);

/* The offset after the last byte in the buffer. */
static inline uint64_t first_body_reach(const struct first_body *b)
{
	return b->offset + b->got;
}
