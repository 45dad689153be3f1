/*
 * Asks a storage for a name that may be a directory.
 *
 * An object store needs a request for the name's own key, and a listing below
 * it.  The listing is a sample (dir_sample.h), and both start together, so the
 * search takes one round trip.  Runs on the master's loop.
 */
#pragma once

#include "master/metadata/dir_sample.h"

struct name_search {
	struct storage_req req; /* gets the result, as from storage_stat() */
	/* Of a directory that was found, or NULL.  The caller ends it. */
	struct dir_sample *sample;

	/* private */
	bool awaits_sample; /* The request for the key has been answered. */
	void (*missing_key)(struct name_search *q);
	void (*done)(struct storage_req *req);
};

/* Searches for `name` in `dir`, which is at `path` in `storage`.  May call
 * `missing_key` first, when only a directory or a link can have the name. */
void name_search_start(struct name_search *q, struct loader *l, uint64_t dir,
		       const char *name, struct storage *storage,
		       const char *path,
		       void (*missing_key)(struct name_search *q),
		       void (*done)(struct storage_req *req));
