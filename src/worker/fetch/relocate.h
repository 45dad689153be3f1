/*
 * Decides how a fetch continues when its bytes are not at the file's own
 * location, in a draft or in the storage.  The file may have been persisted or
 * renamed meanwhile, or it may have changed.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/fetch.h"

/* The source to try next.  If that is NULL, the fetch fails with `code` and
 * `err`. */
struct relocation {
	const struct source *source;
	int code;
	struct err err;
};

/* Call when the master has been asked again after the miss in `fetch->tried`.
 * `code` and `err` are the result of that lookup. */
struct relocation relocate(struct fetch *fetch, int code,
			   const struct err *err);
