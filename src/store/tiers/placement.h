/* Tells which cache directory has a file, or would get it. */
#pragma once

#include "store/store.h"

struct store_place {
	const char *path;          /* valid until store_close() */
	uint64_t capacity;         /* bytes */
	uint64_t withheld, pinned; /* bytes of that */
	/* Whether `share` fits into it, or into any, even without other files.
	 */
	bool fits, fits_any;
	bool is_only;     /* The store has no other directory. */
	bool takes_fills; /* Its disk is neither full nor read-only. */
	bool lacks_inodes;
};

/* `share` is the part of the file's `size` that the store is to have.  Returns
 * false if the file is not cached, and no directory takes fills. */
bool store_find_place(struct store *s, uint64_t file, uint64_t size,
		      uint64_t share, struct store_place *out);
