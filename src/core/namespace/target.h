/* Where the path of a command leads, and whether that may be changed. */

#pragma once

#include "core/namespace/written.h"

struct target {
	uint32_t dir;      /* the last directory on the way */
	uint32_t slot;     /* what has the name in it; 0: nothing */
	schema_bytes name; /* the first one that is missing, if any is */
	size_t end;        /* of the name in the path */
	bool more;         /* names follow behind one that is missing */
};

static inline bool is_read_only(const struct namespace *ns, uint32_t slot)
{
	const struct mount *m = mount_of(ns, slot);

	return m && !m->writable;
}

/* Follows the path until a name is missing.  -EROFS: it ends inside a mount
 * that takes no writes. */
int target_follow(const struct namespace *ns, const struct path_at *at,
		  struct target *t) MUST_CHECK;
/* The same to something that is there, and lies in no such mount. */
int target_find(const struct namespace *ns, const struct path_at *at,
		struct target *t) MUST_CHECK;

bool lies_below(const struct namespace *ns, uint32_t slot, uint32_t top);
/* The length of its absolute path; 0 for the root. */
size_t path_length(const struct namespace *ns, uint32_t slot);

/* Whether it may leave its directory; -EBUSY. */
int may_leave(const struct namespace *ns, uint32_t slot);
/* Whether a directory is empty; -ENOTEMPTY, or -EAGAIN if that is not known. */
int may_go_empty(const struct namespace *ns, uint32_t slot);
/* Whether a step can be made of it; -ENAMETOOLONG, -ENOSPC. */
int may_change(const struct namespace *ns, uint32_t slot);
/* Whether so many staged bytes may come to `slot`, from the entry `from` or, if
 * that is 0, anew; -EDQUOT. */
int may_stage(const struct namespace *ns, uint32_t slot, uint32_t from,
	      uint64_t bytes);

/* A name has left the directory.  Where there are only keys, a directory goes
 * with the last of them, unless it is put. */
void dir_left(struct namespace *ns, uint32_t dir);

/* rename.c: the storage follows an entry that it had at `was`, and that has
 * taken the place of another. */
void rename_in_storage(struct namespace *ns, uint32_t slot,
		       const struct storage_path *was);

/* entries.c: somebody gives it the owner, mode and time of `c`; `flags` say
 * which of them were given, as OWN_OWNER and OWN_TIME. */
void entry_set_attrs(struct namespace *ns, uint32_t slot,
		     const struct content *c, uint32_t flags);
