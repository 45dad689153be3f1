/*
 * Remembers a little of the entries that have lately left their directory, for
 * calls that were under way: the name of one that was moved, after which a
 * listing resumes, and the access ACL of one that was removed.
 *
 * The records form a ring outside the image.  They are not in checkpoints, so
 * no command may depend on them.
 */
#pragma once

#include "core/namespace/tree.h"

/* The values follow all the keys, so that a search reads little memory. */
struct departure {
	uint64_t id;
	uint64_t dir; /* the value is its name there; 0: the value is its ACL */
};

struct departure_value {
	uint16_t len;
	char bytes[262]; /* a name, or an ACL of 32 entries */
};

#define DEPARTURE_SIZE \
	(sizeof(struct departure) + sizeof(struct departure_value))

/* How many records a namespace in an arena of that size has. */
size_t departed_capacity(size_t arena_size);

/* Before the entry moves to another directory. */
void departed_note_move(struct namespace *ns, uint32_t slot);
/* Before the inode is freed. */
void departed_note_removal(struct namespace *ns, uint32_t slot);

/* The name that the entry `id` had in `dir`; empty if that is not known. */
schema_bytes departed_name(const struct namespace *ns, uint64_t dir,
			   uint64_t id);
