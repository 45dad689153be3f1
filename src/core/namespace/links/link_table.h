/*
 * The table of link groups, which records which entries are hard links to the
 * same file (links.h).
 *
 * Only files with several names are in it, and their entries have the flag
 * OWN_LINKED.  A member is identified by its ino, which survives commits and
 * renames.  Private to core/namespace.
 */

#pragma once

#include "core/namespace/persist/written.h"

static inline bool is_linked(const struct namespace *ns, uint32_t slot)
{
	return own_has(ns, slot, OWN_LINKED);
}

/* The primary entry of the group; `slot` itself if the file has one name. */
uint32_t link_primary(const struct namespace *ns, uint32_t slot);
/* The next entry of the group, which starts with the primary; 0 at the end. */
uint32_t link_next(const struct namespace *ns, uint32_t slot);
/* The number of names of the file. */
uint32_t link_count(const struct namespace *ns, uint32_t slot);

/* An upper bound of the bytes that link_table_join() allocates. */
uint64_t link_table_space(const struct namespace *ns);
/* Adds `slot` to the group of `primary`, which is created if necessary.  Both
 * have a struct own. */
void link_table_join(struct namespace *ns, uint32_t primary, uint32_t slot);
/* Removes a secondary entry.  A group with one name left is dissolved. */
void link_table_leave(struct namespace *ns, uint32_t slot);

/* The entry has a new directory.  If it is or contains a linked entry, marks
 * the directories above it with OWN_LINKS_BELOW. */
void link_mark_above(struct namespace *ns, uint32_t slot);

/* The part of namespace_fsck() for this table.  Returns its arena bytes. */
uint64_t link_table_check(const struct namespace *ns,
			  void (*found)(void *owner, const char *what,
					uint64_t id),
			  void *owner);
