/*
 * The hooks through which namespace commands handle hard-linked files
 * (links.h).
 *
 * Each function does nothing for a file with one name.  Private to
 * core/namespace.
 */

#pragma once

#include "core/namespace/links/link_table.h"

/* link.c */

int link_apply(struct namespace *ns, const struct link_record *r,
	       struct namespace_result *res);
/* Called before the primary gets the content `c`; gives it to the
 * secondaries. */
void links_commit(struct namespace *ns, uint32_t primary,
		  const struct content *c, const struct commit_record *r);
/* If `slot` is a primary, its secondaries get the attributes of `c`. */
void links_set_attrs(struct namespace *ns, uint32_t slot,
		     const struct content *c, uint32_t flags);
/* Returns true if a pending move leads to the entry's path. */
bool link_awaits_move(const struct namespace *ns, uint32_t slot);
/* Called before the entry is claimed.  If it will be copied from a primary that
 * is not persisted yet, claims the primary first.  If the primary has pending
 * operations, `out` is set to its path, which orders the copy after them.
 * Otherwise `out` is empty. */
void links_claim_source(struct namespace *ns, uint32_t slot,
			struct storage_path *out);

/*
 * unlink.c
 *
 * A name must leave its link group before it is removed or gets different
 * content.  Afterwards a different slot may hold the name, and these functions
 * return that slot.  For a directory, all names below it leave their groups.
 */

/* For a name that acached does not delete in the storage. */
uint32_t links_split(struct namespace *ns, uint32_t slot) MUST_CHECK;
/* For a name that acached deletes or replaces in the storage.  If its object is
 * the only stored copy of the file, it is first moved to another name. */
uint32_t links_unlink(struct namespace *ns, uint32_t slot) MUST_CHECK;
/* Checks that links_unlink() is possible: returns -ENOSPC, -ENAMETOOLONG, or
 * -EAGAIN if too many moves are pending.  With `cache_only`, checks that
 * links_split() would leave every file readable: returns -EAGAIN until other
 * names are persisted. */
int links_may_unlink(const struct namespace *ns, uint32_t slot,
		     bool cache_only);
