/*
 * Fetches the names of a directory page by page while programs look up its
 * files one by one, as a shuffled epoch does.
 *
 * Every few lookups at the master earn one page of 1,000 names.  So a data set
 * costs a few calls per 1,000 files, and a program that opens five files of a
 * huge directory causes one page.  Pages get rarer while they bring few new
 * names, or while the cache is too small to keep them until they are used.
 *
 * Only names that the master already knows are fetched.  Call all functions on
 * the client's loop.
 */
#pragma once

#include "client/names/names.h"

struct name_prefetch;

struct name_prefetch_options {
	struct client *client;
	struct leases *leases;
	uint64_t session; /* of the leases */
	struct names *names;
	/* Optional; taken around each use of `leases` and `names`. */
	struct mutex *lock;
	/* Optional.  Called after each page, with the number of its entries.
	 * Pages are then fetched only by name_prefetch_note_miss(). */
	void (*paged)(void *owner, size_t entries);
	void *owner;
};

struct name_prefetch *name_prefetch_new(const struct name_prefetch_options *o);
/* Call before the leases are closed.  Accepts NULL. */
void name_prefetch_free(struct name_prefetch *p);

/* Call with the master's reply to each lookup in `dir`.  Accepts NULL. */
void name_prefetch_note_lookup(struct name_prefetch *p, uint64_t dir,
			       const struct lookup_reply *reply);

/* For a caller that would rather wait for a page than look a name of `dir` up.
 * Counts as a lookup, and returns whether it has requested a page. */
bool name_prefetch_note_miss(struct name_prefetch *p, uint64_t dir);
bool name_prefetch_is_fetching(const struct name_prefetch *p, uint64_t dir);
