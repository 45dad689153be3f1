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

/* The caller's memory until `done`, which never comes before the call returns.
 */
struct staged_read {
	struct staged from; /* its workers are copied at once */
	uint64_t offset;
	void *buf;
	size_t len; /* any, within the content */
	/* -ENODATA: each worker has said that it lacks it.  -EHOSTUNREACH: one
	 * that may have it does not answer.  -EIO: what there is, is damaged.
	 */
	void (*done)(struct staged_read *read, int code);
	struct err err;
	/* Answers: how long the content is, and that so many zeros at least
	 * follow the range. */
	uint64_t length, hole;
};

/* Checked bytes from this worker's disk, else from the other workers in turn.
 * It ends soon when the worker stops. */
void staged_fetch(struct fetcher *fetcher, struct staged_read *read);
