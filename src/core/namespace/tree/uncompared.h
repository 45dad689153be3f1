/*
 * Entries that may be outdated, and have not been compared with their storage.
 *
 * They lie in a second index of their directory, where no lookup or listing
 * finds them.  So their names count as unknown, and are loaded like any other.
 * Their ids stay valid for reading, so workers keep their cached data.  When
 * the storage reports such a name, its inode is used again.  The end of a
 * listing frees the rest.
 *
 * The children of an uncompared directory are marked only when it is used
 * again.  A name can be in both indexes.  All of this needs FORMAT_0_6.
 *
 * A file has a struct own here only to hold permissions (file_access.h).
 */
#pragma once

#include "core/namespace/tree/tree.h"

/* The second index, or NULL.  Only `index` and `n_children` are used. */
static inline struct dir *uncompared_of(struct dir *d)
{
	return d->has_uncompared ? d + 1 : NULL;
}

uint32_t uncompared_count(const struct namespace *ns, uint32_t dir);
/* Returns 0 if there is none. */
uint32_t uncompared_child(const struct namespace *ns, uint32_t dir,
			  schema_bytes name);
/* Whether the entry or one of its ancestors is uncompared. */
bool uncompared_covers(const struct namespace *ns, uint32_t slot);

/* These two make the directory incomplete, and may move its struct dir. */

/* Marks all children that lead to no mount.  No client may know their ids. */
void uncompared_mark_all(struct namespace *ns, uint32_t dir);
/* Marks the child, unless it is a directory or has unpersisted changes. */
void uncompared_mark(struct namespace *ns, uint32_t dir, schema_bytes name);

/* Adds an inode from inode_new().  The caller must make its directory
 * incomplete.  This may move the struct dir too. */
void uncompared_add_new(struct namespace *ns, uint32_t slot);

/* Puts an entry back under its name, which must be free.  A directory is like
 * a new one with `c`; the caller compares a file.  Returns 0 if no uncompared
 * entry has that name and type. */
uint32_t uncompared_take(struct namespace *ns, uint32_t dir, schema_bytes name,
			 const struct content *c);
/* Frees the entry and returns true if it is in the second index. */
bool uncompared_drop(struct namespace *ns, uint32_t slot);
/* For the end of a listing.  If that may have passed over a name whose
 * permissions are here, frees only other permissions, and none before
 * FORMAT_0_10. */
void uncompared_drop_all(struct namespace *ns, uint32_t dir);
void uncompared_disown_all(struct namespace *ns, uint32_t dir);
