/*
 * The namespace's part in spilling, where a worker uploads a file that is too
 * large for its cache while the file is still being written (wire/drafts.h).
 *
 * The namespace does not know about a spill until it is committed.  The commit
 * creates a version whose data the storage already has under a hidden name, and
 * a persist operation that renames it to the file's path.
 */
#pragma once

#include "core/namespace/namespace.h"

#define SPILL_PATH_BYTES 4097 /* with its NUL */

/* Chooses the directory into which a file spills: its nearest ancestor that no
 * pending operation creates, moves or removes.  Returns -ESTALE if the file was
 * removed, and -EROFS if it is not on a writable mount. */
int spill_choose_dir(const struct namespace *ns, const struct inode_view *file,
		     struct inode_view *dir);

/* Writes the path that the object will have after all pending operations.
 * Returns its length, -ENOLINK if its directory was removed, or
 * -ENAMETOOLONG. */
ssize_t spill_path(const struct namespace *ns, const struct spilled *object,
		   char out[SPILL_PATH_BYTES]);

/* Returns true if the move of the object to a file's path is pending. */
bool spill_is_moving(const struct namespace *ns, const struct spilled *object);
/* Returns true if its directory has yet to be moved to the spill_path(). */
bool spill_dir_is_moving(const struct namespace *ns,
			 const struct spilled *object);

/* Used by commit.c for records with a spilled object.  spill_commit() is called
 * once the file has its new id, between sums_subtract() and sums_add(). */
int spill_may_commit(const struct namespace *ns, uint32_t slot,
		     const struct commit_record *r);
void spill_commit(struct namespace *ns, uint32_t slot,
		  const struct spilled *object);
