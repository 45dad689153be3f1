/*
 * The metadata cache and other private state behind files.h and download.h.
 * files.c maintains the cache, files_find.c resolves paths, and files_list.c
 * lists directories.
 */
#pragma once

#include <string.h>

#include "api/files/files.h"
#include "base/map.h"
#include "client/name_prefetch.h"

enum { FILES_ROOT = 1, FILES_NAME_MAX = 255, FILES_LISTINGS = 64 };

/* The most recently listed page of a directory. */
struct listed_page {
	uint64_t dir, at_ms;
	char after[FILES_NAME_MAX + 1], last[FILES_NAME_MAX + 1];
	bool more;
};

struct api_files {
	struct api *api;
	struct leases *leases; /* NULL after files_stop(): nothing is cached */
	uint64_t session;      /* 0 after files_stop() */
	struct names names;
	struct name_prefetch *prefetch; /* NULL after files_stop() */

	struct map xattrs;         /* struct cached_xattrs, by the entry's id */
	struct list xattrs_by_age; /* oldest first */
	size_t xattrs_bytes;

	struct listed_page
		listings[FILES_LISTINGS]; /* hashed by directory id */
	unsigned removals;                /* of abandoned uploads, in flight */

	struct list downloads; /* those that use client_read() */
	struct timer in_use;   /* runs while `downloads` is not empty */
	size_t download_bytes; /* total size of their buffers */
};

/* Returns the cached entry, or NULL.  It lies in `room`, and is valid until the
 * loop runs its next task.  The empty name means `dir` itself. */
const struct attr *files_cached(const struct api_files *f, uint64_t dir,
				schema_bytes name, struct known_name *room);
/* Caches an entry from a reply.  `leased` is the reply's field of that name.
 * `lasting`: the reply had a `change`, so the master will invalidate it. */
void files_cache_put(struct api_files *f, uint64_t dir, schema_bytes name,
		     const struct attr *a, uint64_t leased, bool lasting);
/* The same for all entries of a page. */
void files_cache_page(struct api_files *f, uint64_t dir,
		      const struct list_reply *page);
/* Invalidates an id that proved stale before the master reported it. */
void files_invalidate(struct api_files *f, uint64_t id);

/* Returns the extended attributes, or NULL if they have to be fetched. */
const schema_xattr_array *files_cached_xattrs(const struct api_files *f,
					      const struct attr *a);
