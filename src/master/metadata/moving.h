/*
 * Serves lookups and listings in a renamed directory while the rename of its
 * files in the storage (the *move*) is still in progress.
 *
 * The source of the move is read first, then its target
 * (core/namespace/persist/route.h).  Only names that the namespace lacks are
 * journalled, because its own entries are newer than anything in the storage.
 * Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "wire/journal.h"

struct loader;
struct loader_wait;

struct moving_dirs {
	struct map ops; /* by the hash of directory and name */
	/* The storage versions of files that moves have recently copied.  When
	 * the first map is full, it replaces the second. */
	struct map copies[2];
};

void moving_init(struct moving_dirs *m);
void moving_release(struct moving_dirs *m);

/* Starts a lookup of `name`, or a listing if it is empty.  `w->done` is called
 * in a later loop iteration.  Returns false if the storage cannot be queried
 * yet. */
bool moving_request(struct loader *l, uint64_t dir, schema_bytes name,
		    struct loader_wait *w);

/* Remembers the versions of the copies in `r`.  Call just before the record is
 * submitted.  A source file that is loaded after that record then gets the
 * version of its copy, as files that were already loaded do. */
void moving_note_copies(struct loader *l, const struct moved_record *r);

/* Like loader_oldest(), for the requests of this module. */
uint64_t moving_oldest(const struct loader *l);
