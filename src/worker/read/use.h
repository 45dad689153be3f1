/*
 * The one place where a worker learns that programs use a file.  Loads,
 * scrubbing and the reads of other workers are not use.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdint.h>

struct reads;

enum use_kind {
	/* A program has opened the file.  Its reads may be invisible. */
	USE_OPEN,
	/* A client asks for a range, which may extend beyond the file. */
	USE_READ,
	/* The file is still open or mapped, or is read from another copy.  Each
	 * client repeats this, so it is no evidence of reuse. */
	USE_ONGOING,
};

struct use {
	enum use_kind kind;
	uint64_t file;        /* never the id of a local replica */
	uint64_t offset, len; /* only for USE_READ */
};

/* The file need not be cached. */
void use_note(struct reads *reads, const struct use *use);
/* The interval at which USE_ONGOING must be repeated. */
uint32_t use_report_ms(const struct reads *reads);
