/*
 * Resolves the path in a namespace command, and checks that the entry may be
 * changed.  Private to core/namespace.
 */

#pragma once

#include "core/namespace/persist/written.h"

struct target {
	uint32_t dir;      /* the last existing directory on the path */
	uint32_t slot;     /* the entry with `name` in it, or 0 */
	schema_bytes name; /* the first missing component, else the last */
	size_t end;        /* offset of the end of `name` in the path */
	bool more;         /* more components follow a missing one */
};

static inline bool is_read_only(const struct namespace *ns, uint32_t slot)
{
	const struct mount *m = mount_of(ns, slot);

	return m && !m->writable;
}

static inline bool refuses_names(const struct namespace *ns, uint32_t dir)
{
	return is_read_only(ns, dir) && !dir_has_scratch(ns, dir);
}

/* Resolves the path up to its first missing component.  Returns -EROFS if it
 * ends inside a mount that takes no new names. */
int target_follow(const struct namespace *ns, const struct path_at *at,
		  struct target *t) MUST_CHECK;
/* The same, but the entry must exist and be writable. */
int target_find(const struct namespace *ns, const struct path_at *at,
		struct target *t) MUST_CHECK;

bool is_in_subtree(const struct namespace *ns, uint32_t slot, uint32_t top);
/* Returns the length of the entry's absolute path, or 0 for the root. */
size_t path_length(const struct namespace *ns, uint32_t slot);

/* Returns -EBUSY if the entry is the root, a mount point or an ancestor of
 * one. */
int may_leave(const struct namespace *ns, uint32_t slot);
/* Returns -ENOTEMPTY if a directory has entries, or -EAGAIN if that is
 * unknown. */
int check_dir_empty(const struct namespace *ns, uint32_t slot);
/* Checks that a persist operation can be created for the entry.  Returns
 * -ENAMETOOLONG or -ENOSPC. */
int may_change(const struct namespace *ns, uint32_t slot);
/* Returns -EDQUOT if `bytes` more unpersisted bytes at `slot` would exceed a
 * quota.  `from` is the entry that they are moved from, or 0 if they are
 * new. */
int check_quota(const struct namespace *ns, uint32_t slot, uint32_t from,
		uint64_t bytes);

/* Called after a name has left the directory.  In an object store a directory
 * vanishes with its last key, so an emptied directory is queued for a put. */
void dir_left(struct namespace *ns, uint32_t dir);

/* rename.c: creates the persist operations for an entry that was stored at
 * `was`, and has taken the place of another entry. */
void rename_in_storage(struct namespace *ns, uint32_t slot,
		       const struct storage_path *was);

/* entries.c: sets the owner, mode and time from `c`.  `flags` has OWN_OWNER and
 * OWN_TIME for those that the caller gave explicitly. */
void entry_set_attrs(struct namespace *ns, uint32_t slot,
		     const struct content *c, uint32_t flags);
