/*
 * Advises a client that opens a file on the check of its version
 * (wire/version_check.h).  Only the worker knows how the bytes have come here.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include <stdint.h>

#include "wire/version_check.h"

struct reads;

/* The latest first uses of files that were fetched ahead, hashed by id.  Zero
 * it. */
struct check_hints {
	struct first_use {
		uint64_t file, until_ms;
	} recent[1021];
};

/* Call before use_note(), for an open or a read of the file's start.  An
 * `unawaited` read fetches ahead itself. */
enum check_hint check_hint_note_use(struct reads *reads, uint64_t file,
				    bool unawaited);
/* The hint for a file that was not fetched ahead.  A read may change it. */
enum check_hint check_hint_from_pool(const struct reads *reads, uint64_t file);
