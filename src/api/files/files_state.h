/*
 * What the parts of files.h and download.h share: files.c keeps what the master
 * has said, files_find.c goes along paths, files_list.c through directories.
 */
#pragma once

#include <string.h>

#include "api/files/files.h"
#include "base/map.h"
#include "client/names.h"

enum { FILES_ROOT = 1, FILES_NAME_MAX = 255, FILES_LISTINGS = 64 };

/* The page of a directory that was listed last. */
struct listing {
	uint64_t dir, at_ms;
	char after[FILES_NAME_MAX + 1], last[FILES_NAME_MAX + 1];
	bool more;
};

struct api_files {
	struct api *api;
	struct leases *leases; /* NULL: they have ended, and nothing is kept */
	uint64_t session;      /* then 0 */
	struct names names;

	struct map xattrs;         /* struct kept_xattrs, by the entry's id */
	struct list xattrs_by_age; /* the oldest first */
	size_t xattrs_bytes;

	struct listing listings[FILES_LISTINGS]; /* by the directory's id */
	unsigned removals;                       /* of old uploads, under way */

	struct list downloads; /* that read by client_read() */
	struct timer in_use;   /* runs while there are any */
	size_t download_bytes; /* in their buffers */
};

/* What is known to be at that name, until the loop's next task; or NULL.  The
 * empty name is `dir` itself. */
const struct attr *files_known(const struct api_files *f, uint64_t dir,
			       const char *name, size_t len);
/* Keeps an entry of an answer that has come with `leased`, and with a `change`
 * if it is `lasting`. */
void files_keep(struct api_files *f, uint64_t dir, schema_bytes name,
		const struct attr *a, uint64_t leased, bool lasting);
/* That id is no more, though the master has not said so yet. */
void files_doubt(struct api_files *f, uint64_t id);

/* As files_xattrs() if that needs no call; else NULL. */
const schema_xattr_array *files_known_xattrs(const struct api_files *f,
					     const struct attr *a);
