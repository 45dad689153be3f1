/*
 * Fetches the names of a directory page by page while programs look up its
 * files one by one, as a shuffled epoch does.
 *
 * Every few lookups at the master earn one page of 1,000 names.  So a data set
 * costs a few calls per 1,000 files, and a program that opens five files of a
 * huge directory causes one page.  Pages get rarer while they bring few new
 * names, or while the cache is too small to keep them until they are used.
 *
 * Only names that the master already knows are fetched, and no lookup waits for
 * a page.  Call all functions on the client's loop.
 */
#pragma once

#include "client/names.h"

struct name_prefetch;

struct name_prefetch_options {
	struct client *client;
	struct leases *leases;
	uint64_t session; /* of the leases */
	struct names *names;
	/* Optional; taken around each use of `leases` and `names`. */
	struct mutex *lock;
};

struct name_prefetch *name_prefetch_new(const struct name_prefetch_options *o);
/* Call before the leases are closed.  Accepts NULL. */
void name_prefetch_free(struct name_prefetch *p);

/* Call with the master's reply to each lookup in `dir`.  Accepts NULL. */
void name_prefetch_note_lookup(struct name_prefetch *p, uint64_t dir,
			       const struct lookup_reply *reply);
