/*
 * Limits the permissions of objects that come back after acached has dropped a
 * whole tree from the cache.  All of this needs FORMAT_0_10.
 *
 * A modified directory has a *bound*: the rights that every entry has given
 * that was ever below it.  A bound only narrows, so it also covers entries that
 * are gone, and it takes no walk to find.
 *
 * A directory is *closed* while the storage may have objects below it whose
 * permissions acached has lost.  An object that is found there without
 * permissions gets no more than the bound.  A complete listing opens the
 * directory, and closes its subdirectories.
 */
#pragma once

#include "core/namespace/persist/written.h"

#define MODE_STICKY  01000U
#define MODE_SET_IDS 06000U

/* A cleared bit denies.  So the directories and operations of older formats,
 * whose entries were not recorded, have the narrowest bound. */
enum {
	/* The rights of the mount's group and of others, as in a mode. */
	BOUND_FILES = 077,
	BOUND_DIRS = 07700,
	BOUND_OWNER = 010000, /* The mount's owner has owned all entries. */
	BOUND_ALL = BOUND_FILES | BOUND_DIRS | BOUND_OWNER,
	BOUND_CLOSED = 020000,
	BOUND_SHIFT = 18, /* in own.flags */
};

/* The narrower of both, which is closed if either is. */
static inline uint32_t bound_meet(uint32_t a, uint32_t b)
{
	return (a & b) | ((a | b) & BOUND_CLOSED);
}

/* The rights that a mode gives to both its group and others, for each of them.
 */
static inline uint32_t mode_common_rights(uint32_t mode)
{
	return (mode >> 3 & mode & 7) * 011;
}

/* The bound of one entry.  `mode` may have the limits of an ACL. */
uint32_t bound_of_access(const struct mount *m, uint32_t mode, uint32_t uid,
			 uint32_t gid);
/* The bound of a directory, or of an entry that holds a directory's
 * permissions (file_access.h). */
uint32_t bound_get(const struct namespace *ns, uint32_t slot);
void bound_set(struct namespace *ns, uint32_t slot, uint32_t bound);
/* The meet of the closed directories from `dir` up, or BOUND_ALL if none is. */
uint32_t bound_in_force(const struct namespace *ns, uint32_t dir);

/* Called when an entry has got new permissions, or a new directory. */
void bound_note(struct namespace *ns, uint32_t slot);
/* Narrows the bounds of the directory and its ancestors.  With BOUND_CLOSED it
 * closes the directory, or its nearest modified ancestor.  It needs no space.
 */
void bound_narrow(struct namespace *ns, uint32_t dir, uint32_t bound);
/* Closes a directory if `bound` is closed. */
void bound_close(struct namespace *ns, uint32_t dir, uint32_t bound);
/* Called at the end of a complete listing. */
void bound_dir_listed(struct namespace *ns, uint32_t dir);
