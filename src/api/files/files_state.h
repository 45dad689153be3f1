/*
 * The metadata cache and other private state behind files.h and download.h.
 * files.c maintains the cache, files_find.c resolves paths, and files_list.c
 * lists directories.
 */
#pragma once

#include <limits.h>
#include <stdatomic.h>
#include <string.h>

#include "api/files/files.h"
#include "base/map.h"
#include "client/names/name_prefetch.h"

enum { FILES_ROOT = 1, FILES_NAME_MAX = 255, FILES_LISTINGS = 64 };

/* The most recently listed page of a directory. */
struct listed_page {
	uint64_t dir, at_ms;
	char after[FILES_NAME_MAX + 1], last[FILES_NAME_MAX + 1];
	bool more;
};

/* What the loops of the process share.  They have one cache under one lease
 * session, so more loops cost the masters no more lookups or renewals. */
struct files_shared {
	struct api
		*first; /* Its loop renews the leases and prefetches names. */
	struct name_prefetch *prefetch; /* NULL after files_stop() */
	_Atomic uint64_t session;       /* 0 after files_stop() */
	atomic_size_t download_bytes;   /* total size of the buffers */
	atomic_uint uploads;

	struct mutex lock;     /* protects the rest */
	struct leases *leases; /* NULL after files_stop(): nothing is cached */
	struct names names;

	struct map xattrs;         /* struct cached_xattrs, by the entry's id */
	struct list xattrs_by_age; /* oldest first */
	size_t xattrs_bytes;

	struct listed_page
		listings[FILES_LISTINGS]; /* hashed by directory id */
};

/* The state of one loop. */
struct api_files {
	struct api *api;
	struct files_shared *shared;
	unsigned removals; /* of abandoned uploads, in flight */

	struct list downloads; /* those that are being sent */
	struct timer in_use;   /* runs while `downloads` is not empty */
};

/* A copy of a cached entry. */
struct cached_entry {
	struct known_name name;
	char bytes[2 * PATH_MAX]; /* its version and target */
};

/* Returns the cached entry, which lies in `room`, or NULL.  The empty name
 * means `dir` itself. */
const struct attr *files_cached(const struct api_files *f, uint64_t dir,
				schema_bytes name, struct cached_entry *room);

/* Call it before a request whose reply will be cached; see leases_epoch(). */
uint64_t files_cache_epoch(const struct api_files *f);
/* Caches the master's reply about `name` in `dir`. */
void files_cache_lookup(struct api_files *f, uint64_t epoch, uint64_t dir,
			schema_bytes name, const struct lookup_reply *reply);
void files_cache_root(struct api_files *f, uint64_t epoch,
		      const struct getattr_reply *reply);
/* The same for all entries of a page. */
void files_cache_page(struct api_files *f, uint64_t epoch, uint64_t dir,
		      const struct list_reply *page);
/* For a caller that keeps the reply about an entry of `dir` itself. */
struct lease_stamp files_stamp(struct api_files *f, uint64_t epoch,
			       uint64_t dir, const struct attr *a,
			       uint64_t leased);
bool files_stamp_is_valid(const struct api_files *f, uint64_t id,
			  struct lease_stamp stamp);
/* Invalidates an id that proved stale before the master reported it. */
void files_invalidate(struct api_files *f, uint64_t id);

extern const schema_xattr_array files_no_xattrs;
/* Returns the extended attributes, or NULL if they have to be fetched. */
const schema_xattr_array *files_cached_xattrs(const struct api_files *f,
					      const struct attr *a);
/* Releases such a result.  Accepts NULL and files_no_xattrs. */
void files_put_xattrs(const schema_xattr_array *xattrs);
