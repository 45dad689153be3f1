/*
 * What the commands do for files with several names (links.h).  Each function
 * does nothing for other files.  For the namespace's own files only.
 */

#pragma once

#include "core/namespace/link_table.h"

/* link.c */

int link_apply(struct namespace *ns, const struct link_record *r,
	       struct namespace_result *res);
/* The primary is about to get the content `c`; the secondaries get it too. */
void links_commit(struct namespace *ns, uint32_t primary,
		  const struct content *c, const struct commit_record *r);
/* If `slot` is a primary, its secondaries get the attributes of `c`. */
void links_set_attrs(struct namespace *ns, uint32_t slot,
		     const struct content *c, uint32_t flags);
/* Whether a move that has not ended leads to the path of the entry. */
bool link_awaits_move(const struct namespace *ns, uint32_t slot);
/* The entry is about to be claimed.  If it is to be copied from a primary that
 * is not stored yet, claims that first.  If the primary has steps, `out` is its
 * path, which orders the copy behind them; otherwise `out` is empty. */
void links_claim_source(struct namespace *ns, uint32_t slot,
			struct storage_path *out);

/*
 * unlink.c
 *
 * Before a name is removed or gets other content, it leaves its group.  Another
 * slot may have the name afterwards; that slot is returned.  For a directory,
 * all names below it leave their groups.
 */

/* For a name that acached does not delete in the storage. */
uint32_t links_split(struct namespace *ns, uint32_t slot) MUST_CHECK;
/* For a name that it does delete or replace there.  If the object is the only
 * stored copy of the file, a step first moves it to another name. */
uint32_t links_unlink(struct namespace *ns, uint32_t slot) MUST_CHECK;
/* Whether links_unlink() is possible; -ENOSPC, or -EAGAIN if too many moves
 * wait.  With `cache_only`, whether links_split() would keep every file
 * readable; -EAGAIN until other names are persisted. */
int links_may_unlink(const struct namespace *ns, uint32_t slot,
		     bool cache_only);
