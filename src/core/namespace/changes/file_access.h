/*
 * The permissions that were set through acached for a file, and their way to
 * the next object of its name.  They apply to that object if the storage has no
 * permissions for it.  All of this needs FORMAT_0_9.
 *
 * Usually the file is still there when the object is found (learn.c).  If its
 * name becomes unknown first, an uncompared entry (tree/uncompared.h) holds the
 * permissions until the object is found, another entry takes the name, or a
 * listing shows that there is no such object.
 *
 * From FORMAT_0_10 on, the name of such an entry may be a path that leads
 * through unknown directories.  With a final slash, it stands for a directory.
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
/* The operation `s` has not taken its entry from its path.  Leaves the
 * permissions that the entry had, with the limits of its ACL in place of that.
 */
void file_access_restore(struct namespace *ns, const struct persist_op *s);
/* The same if `s` has removed a directory in which something may have stayed.
 */
void file_access_dir_left(struct namespace *ns, const struct persist_op *s);
/* Gives a directory that was just found what was left for it and below it. */
void file_access_dir_found(struct namespace *ns, uint32_t dir, bool no_owner);
