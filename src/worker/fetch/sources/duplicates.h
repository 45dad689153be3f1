/*
 * Copies a range from the cached bytes of a duplicate: a file of another mount
 * with the same content (master/workers/duplicates.h).
 *
 * The content of an id never changes, so an outdated list of duplicates can
 * only cause a miss.  Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/sources/source.h"

struct fetcher;

/* A place where the bytes may be cached. */
struct duplicate_place {
	uint64_t id;
	uint32_t worker; /* may be this one */
};

struct duplicate_search {
	unsigned step;                /* places considered so far */
	struct duplicate_place place; /* the last of them */
};

extern const struct source source_duplicates;

/* A fetch of the file `other` has asked this worker for the bytes of `id`, so
 * `other` is about to be cached.  If our info of `id` does not name it, the
 * master is asked again before `id` is next fetched. */
void duplicates_note_request(struct fetcher *fetcher, uint64_t id,
			     uint64_t other);
