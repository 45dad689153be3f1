/*
 * Remembers recently renamed and removed entries, for requests that were in
 * progress at the time.
 *
 * For a renamed entry it keeps the old name, so that a listing can resume after
 * it.  For a removed entry it keeps the access ACL.  The records are in a ring
 * buffer outside the checkpointed image, so no journal command may depend on
 * them.
 */
#pragma once

#include "core/namespace/tree/tree.h"

/* A key.  Keys are stored apart from values, so a search touches less
 * memory. */
struct departure {
	uint64_t id;
	uint64_t dir; /* the value is the name in `dir`; 0: it is the ACL */
};

struct departure_value {
	uint16_t len;
	char bytes[262]; /* a name, or an ACL of 32 entries */
};

#define DEPARTURE_SIZE \
	(sizeof(struct departure) + sizeof(struct departure_value))

/* Returns the number of records for an arena of this size. */
size_t departed_capacity(size_t arena_size);

/* Called before the entry moves to another directory. */
void departed_note_move(struct namespace *ns, uint32_t slot);
/* Called before the inode is freed. */
void departed_note_removal(struct namespace *ns, uint32_t slot);

/* Returns the name that the entry `id` had in `dir`; empty if unknown. */
schema_bytes departed_name(const struct namespace *ns, uint64_t dir,
			   uint64_t id);
