/*
 * The namespace's part in spilling a draft to its storage (wire/drafts.h).
 *
 * The namespace knows nothing of a spill before its commit.  The commit makes a
 * version whose bytes the storage already has under a hidden name, and a step
 * that moves them to the path of the file.
 */
#pragma once

#include "core/namespace/namespace.h"

#define SPILL_PATH_BYTES 4097 /* with its NUL */

/*
 * Chooses the directory in which the spill of a file is uploaded: the nearest
 * one above the file that no step creates, moves or removes.  -ESTALE: the file
 * was removed.  -EROFS: no storage takes it.
 */
int spill_choose_dir(const struct namespace *ns, const struct inode_view *file,
		     struct inode_view *dir);

/* The path that the object has after all steps; its length, or -ENOLINK if its
 * directory was removed, or -ENAMETOOLONG. */
ssize_t spill_path(const struct namespace *ns, const struct spilled *object,
		   char out[SPILL_PATH_BYTES]);

/* Whether a step has yet to move the object to the path of a file. */
bool spill_is_moving(const struct namespace *ns, const struct spilled *object);
/* Whether a step has yet to bring its directory to where spill_path() says. */
bool spill_dir_is_moving(const struct namespace *ns,
			 const struct spilled *object);

/* For commit.c, if the record names such an object.  spill_commit() comes when
 * the file has its new id, while it is left out of the sums. */
int spill_may_commit(const struct namespace *ns, uint32_t slot,
		     const struct commit_record *r);
void spill_commit(struct namespace *ns, uint32_t slot,
		  const struct spilled *object);
