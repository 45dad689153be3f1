/*
 * Hard links: several names for one file, within one mount.
 *
 * A storage has one object per name, so each name is a separate entry with its
 * own stored version, dirty state and persist operations.  A side table joins
 * these entries into a *link group*. Files with one name are not in it.
 *
 * One entry of a group is the *primary*. Clients see the primary's id and ino
 * under every name (inode_view.file_id), and only the primary has a draft and
 * extended attributes.  The other entries are *secondaries*. Their ids stay
 * inside the master, except as listing cursors.
 *
 * When the primary's name is removed, the primary takes over the name of a
 * secondary.  Descriptors, locks and cached blocks therefore stay valid for as
 * long as the file has any name.
 */

#pragma once

#include "core/namespace/persist/persist_ops.h"

/* The entry that follows `id` in its group, starting from the primary;
 * -ENOENT at the end. */
int namespace_next_link(const struct namespace *ns, uint64_t id,
			struct inode_view *out) MUST_CHECK;

/* Returns true if the operation is a put of a non-empty file without a
 * draft. */
bool persist_op_needs_source(const struct persist_op_view *op);

/* Locates the data for such an operation.  `path` is empty unless the storage
 * has the data there.  Returns -ESTALE if that file version is obsolete. */
int persist_op_source(const struct namespace *ns,
		      const struct persist_op_view *op, struct file_info *out,
		      struct file_strings *strings) MUST_CHECK;
