/*
 * The permissions that were set through acached for a file, and their way to
 * the next object of its name.  They apply to that object if the storage has no
 * permissions for it.  All of this needs FORMAT_0_9.
 *
 * Usually the file is still there when the object is found (learn.c).  If its
 * name becomes unknown first, an uncompared entry (tree/uncompared.h) holds the
 * permissions until the object is found, or a listing shows that there is no
 * such object.  Before FORMAT_0_10, another entry of that name ends them too.
 *
 * From FORMAT_0_10 on, the name of such an entry may be a path that leads
 * through unknown directories.  With a final slash, it stands for a directory,
 * and also has a bound for the objects below it (access_bound.h).
 *
 * If several permissions may belong to one object, it gets their *meet*: only
 * the rights that all of them give, and root as its owner if the owners differ.
 */
#pragma once

#include "core/acl.h"
#include "core/namespace/persist/written.h"

struct file_access {
	uint32_t mode, uid, gid;
	size_t acl_len;
	unsigned char acl[ACL_BYTES_MAX];
};

/* The mode of an object that has none, before the mount's umask. */
uint32_t file_access_default_mode(const struct namespace *ns,
				  const struct mount *m);
/* Whether an object without permissions gets these in the mount of `dir`. */
bool file_access_is_default(const struct namespace *ns, uint32_t dir,
			    uint32_t mode, uint32_t uid, uint32_t gid);

/* Whether the entry's owner, group, mode or ACL were set through acached. */
bool file_access_is_set(const struct namespace *ns, uint32_t slot);
/* Returns false if the file has nothing to pass on.  Omits the set-ID bits:
 * other bytes must not run with the rights of its owner or group. */
bool file_access_get(const struct namespace *ns, uint32_t slot,
		     struct file_access *out);
void file_access_set(struct namespace *ns, uint32_t slot,
		     const struct file_access *a);
/* Call this before an entry loses its name to whatever the storage has there.
 * It may move the struct dir of the parent. */
void file_access_leave(struct namespace *ns, uint32_t slot);
/* Prepares the removal of an entry from the cache alone: calls links_split(),
 * and from FORMAT_0_10 on leaves a stored file's permissions.  Returns -ENOSPC
 * before any change. */
int file_access_uncache(struct namespace *ns, uint32_t *slot) MUST_CHECK;
/* Call this before `slot` takes the name of `old`, whose object stays until it
 * is overwritten.  It may move the struct dir of the parent. */
void file_access_displace(struct namespace *ns, uint32_t old, uint32_t slot);
/* Called when a change through acached has given an entry its name. */
void file_access_arrived(struct namespace *ns, uint32_t slot);
/* Gives a new object what was held for it and below it, within the bound of a
 * closed directory.  Without `no_owner` it keeps the storage's permissions. */
void file_access_found(struct namespace *ns, uint32_t slot, bool no_owner);
/* A storage without owners reports the mount's modes, unless it denies a new
 * object to some account, as HDFS can.  Then only the owner keeps access. */
void file_access_keep_private(struct namespace *ns, uint32_t slot,
			      uint32_t mode);

/* The rest is for comeback.c. */

/* Returns the permissions of any entry, whether they were set or not. */
void file_access_read(const struct namespace *ns, uint32_t slot,
		      struct file_access *out);
/* Makes `a` the meet of both, and returns true if that has changed it. */
bool file_access_meet(struct file_access *a, const struct file_access *b);
/* The widest permissions of an unknown object of this type in the mount. */
void file_access_of_bound(const struct namespace *ns, const struct mount *m,
			  uint32_t type, uint32_t bound,
			  struct file_access *out);
/* Returns the closed bound for a directory above an object with these
 * permissions.  `bound` is that of the object, if it is a closed directory. */
uint32_t file_access_bound_above(const struct mount *m,
				 const struct file_access *a, uint32_t bound);
/* Holds permissions for the object at a path below `dir`.  `bound` counts only
 * for a directory.  Where they cannot be held, closes a directory above it. */
void file_access_hold_path(struct namespace *ns, uint32_t dir,
			   schema_bytes path, const struct file_access *access,
			   uint32_t bound);
/* Ends the permissions that are held for a file of this name. */
void file_access_release(struct namespace *ns, uint32_t dir, schema_bytes name);
