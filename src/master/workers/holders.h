/*
 * Which workers have blocks of which file versions, as far as they have said.
 *
 * Soft: rebuilt from their reports, in no checkpoint.  Most files have one
 * holder: it takes 8 bytes, in an array by the slot of the inode (the lower
 * half of an id, see core/namespace/namespace.h).  Files with several are in a
 * map.
 *
 * Files name a worker by a tag.  When all that it has is removed, only its tag
 * becomes void; the entries go later, a slice at a time.
 */
#pragma once

#include <stdbool.h>

#include "base/map.h"

struct holders {
	struct only_holder **parts; /* HOLDERS_PART slots each, or NULL */
	size_t n_parts;
	size_t n_only;           /* files in them */
	struct map several;      /* by file */
	struct holder_tag *tags; /* the first one is not used */
	uint32_t n_tags;
	struct map tag_by_worker;
	size_t n_void;                  /* entries with a void tag */
	size_t swept_part, swept_place; /* where holders_sweep() goes on */
};

void holders_init(struct holders *h);
void holders_close(struct holders *h);
/* It has a part of the file, and no more. */
void holders_add(struct holders *h, uint64_t file, uint32_t worker);
/* It has all of the file. */
void holders_complete(struct holders *h, uint64_t file, uint32_t worker);
bool holders_is_complete(const struct holders *h, uint64_t file,
			 uint32_t worker);
bool holders_has(const struct holders *h, uint64_t file, uint32_t worker);
void holders_remove(struct holders *h, uint64_t file, uint32_t worker);
/* All that a worker has: it begins its report anew, or is gone. */
void holders_remove_worker(struct holders *h, uint32_t worker);
/* Frees some of what removed workers have left; whether there is more. */
bool holders_sweep(struct holders *h);
void holders_forget(struct holders *h, uint64_t file);
/* How many files have one, or had one that is not swept yet. */
size_t holders_files_held(const struct holders *h);
/* Up to `max` of them; how many. */
unsigned holders_get(const struct holders *h, uint64_t file, uint32_t *out,
		     unsigned max);
/* Likewise, but only the holders that have all of the file. */
unsigned holders_get_complete(const struct holders *h, uint64_t file,
			      uint32_t *out, unsigned max);

/* Up to `max` files that a worker has (0: that any has), from the place *at on,
 * which is 0 for the first and again behind the last; perhaps none, when many
 * others were passed. A file that changes its holders meanwhile may be missed.
 */
unsigned holders_files(const struct holders *h, uint32_t worker, uint64_t *at,
		       uint64_t *out, unsigned max);
