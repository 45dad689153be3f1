/*
 * Asks a storage for a name that may be a directory, or missing.
 *
 * An object store needs a request for the name's own key, and a listing below
 * it.  The listing is a sample (dir_sample.h), and both start together.  If
 * they find nothing, a third request looks for a link object.  It starts with
 * them if the name is probably missing.  So a search takes one round trip if
 * its guess is right.  Runs on the master's loop.
 */
#pragma once

#include "master/metadata/dir_sample.h"

enum name_guess { GUESS_FILE, GUESS_DIRECTORY, GUESS_MISSING };

struct name_search {
	enum name_guess guess;  /* set by the caller; a file needs no search */
	struct storage_req req; /* gets the result, as from storage_stat() */
	/* Of a directory that was found, or NULL.  The caller ends it. */
	struct dir_sample *sample;

	/* private */
	enum { AWAITS_KEY, AWAITS_SAMPLE, AWAITS_LINK } state;
	struct loader *l;
	struct link_search *link; /* or NULL */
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
