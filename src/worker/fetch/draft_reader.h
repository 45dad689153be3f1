/*
 * Reads a draft (the bytes of a file that are not persisted yet) from whichever
 * worker has it.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/err.h"
#include "wire/messages.h"

#define DRAFT_READ_MAX (UINT32_C(4) << 20) /* bytes per draft_read call */

struct fetcher;

/* The caller keeps this valid until `done`, which is always called
 * asynchronously. */
struct draft_range_read {
	struct staged from; /* The array of workers is copied. */
	uint64_t offset;
	void *buf;
	size_t len; /* no limit, but within the draft's length */
	/* -ENODATA: every worker reports that it lacks the draft.
	 * -EHOSTUNREACH: a worker that may have it does not reply.  -EIO: all
	 * replicas found are damaged. */
	void (*done)(struct draft_range_read *read, int code);
	struct err err;
	/* Results: the draft's length, and the minimum number of zeros that
	 * follow the range. */
	uint64_t length, hole;
};

/* Reads checksummed bytes from the local disk, or else from the other workers
 * in turn.  Ends promptly at shutdown. */
void draft_reader_start(struct fetcher *fetcher, struct draft_range_read *read);

/* Masks all but the first digits of the draft ids in a message.  An id is its
 * writer's secret, and errors reach other readers and writers of the file. */
void draft_ids_mask(struct err *err);
