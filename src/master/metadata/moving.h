/*
 * Looks names up in, and lists, a directory that the storage is still moving.
 *
 * The source of the move is read first, then its target
 * (core/namespace/route.h).  Only names that the tree lacks are journalled:
 * what it already has is newer than anything that the storage can say. Master's
 * loop.
 */
#pragma once

#include "base/map.h"
#include "wire/journal.h"

struct loader;
struct loader_wait;

struct moving_dirs {
	struct map ops; /* by the hash of directory and name */
	/* The versions of recent copies.  A full map replaces the older one. */
	struct map copies[2];
};

void moving_init(struct moving_dirs *m);
void moving_release(struct moving_dirs *m);

/* Takes the question for a name, or for a listing if `name` is empty, and
 * answers it in a later turn by `w->done`.  False: the storage cannot be asked
 * yet. */
bool moving_ask(struct loader *l, uint64_t dir, schema_bytes name,
		struct loader_wait *w);

/* Call just before the record is submitted.  An original that is learned after
 * that record gets the version of its copy, as known files do. */
void moving_note_copies(struct loader *l, const struct moved_record *r);

/* As loader_oldest(). */
uint64_t moving_oldest(const struct loader *l);
