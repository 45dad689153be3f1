/*
 * Shares the cached files of a job with other jobs, through the pool
 * (store/pool/pool.h).  A fill with a key shares its file by itself.
 *
 * The requests follow the rules of store.h.
 */
#pragma once

#include "store/pool/pool.h"
#include "store/store.h"

/* Returns the key under which a cached file is shared, or zeros. */
struct pool_key store_file_key(struct store *s, uint64_t file);

/* Returns the descriptor of the store's pool, or -1 if it has none.  The calls
 * below need a pool. */
int store_pool(const struct store *s);

struct store_pool_read {
	struct store_req req; /* loop, key, file_size, offset, len and buf */
	struct pool_found found;
	/* The range is at an end of the file, and all pages are published. */
	bool is_whole;
};

/* Runs pool_read() on a disk thread.  The result is `found.head`. */
void store_read_pool(struct store *s, struct store_pool_read *r,
		     store_done_fn done);

struct store_share {
	struct store_req req; /* loop and file */
	const struct pool_object *objects;
	size_t n;
};

/* Publishes the cached pages of a file as those of `objects`, which replace any
 * earlier ones.  The first gives the file's key, and the others get aliases.
 * The result is 0, or a code if the file stays private.
 *
 * Without objects, the file leaves the pool, unless an earlier job has given it
 * aliases.  This job does not know whether their objects still exist. */
void store_share(struct store *s, struct store_share *r, store_done_fn done);
