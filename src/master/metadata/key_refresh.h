/*
 * Refreshes the metadata of one object key after a bucket notification has
 * reported a change to it.
 *
 * In every mount of the bucket, the key is looked up in the storage if the
 * change could invalidate cached metadata.  Paths that were never listed or
 * looked up are skipped, because they are loaded on first use.  If the last
 * file of a directory is gone, the directory may be gone too, so its ancestors
 * are checked in turn.  Runs on the master's loop.
 */
#pragma once

#include "master/metadata/loader.h"

struct key_refresh {
	/* `code` is 0, or the error of a lookup that failed. */
	void (*done)(struct key_refresh *k, int code);
	unsigned asked; /* number of lookups sent to the storage */

	/* private */
	struct loader *loader;
	struct loader_wait wait;
	struct task task;
	schema_str bucket;
	schema_bytes key;
	bool removed;
	uint32_t mount; /* the mount being processed */
	bool link_next; /* That mount may show the key as a link. */
	uint64_t dir;   /* the parent of the name being looked up */
	int code;
};

/* `bucket` is the name in s3://BUCKET.  `removed` means that the key may be
 * gone, and its directory with it.  The strings and `*k` must stay valid until
 * `done`, which is called in a later loop iteration. */
void key_refresh_start(struct key_refresh *k, struct loader *l,
		       schema_str bucket, schema_bytes key, bool removed,
		       void (*done)(struct key_refresh *k, int code));
