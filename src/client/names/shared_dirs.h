/*
 * What a client remembers of the directories that workers serve: their parts,
 * how much it uses each, and refusals.  All of it decides only speed.  Private
 * to shared_names.c.  Does no I/O.
 */
#pragma once

#include "base/map.h"
#include "runtime/memory/record_cache.h"
#include "wire/messages.h"

struct shared_dirs {
	struct record_cache parts;
	struct map splits; /* by directory */
	size_t splits_bytes;
};

struct part_use {
	uint64_t dir;
	uint32_t index;
	uint32_t names;   /* about how many the part has; 0: unknown */
	uint32_t lookups; /* since `counted_ms` */
	uint64_t counted_ms, refused_until_ms;
};

/* Part `index` of `count`. */
struct part {
	uint32_t index, count;
	schema_bytes after, until; /* valid until splits are set */
};

void shared_dirs_init(struct shared_dirs *d);
void shared_dirs_close(struct shared_dirs *d);

/* The result is valid until the next call. */
struct part_use *shared_dirs_use(struct shared_dirs *d, uint64_t dir,
				 uint32_t index);

void shared_dirs_set_splits(struct shared_dirs *d, uint64_t dir,
			    const struct names_reply *r);
/* The part that has the wanted entries.  Ignores splits from before the
 * request's position. */
struct part shared_dirs_route(const struct shared_dirs *d,
			      const struct names_request *req);
