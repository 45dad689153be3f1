/*
 * Hard links: several names of one file, within one mount.
 *
 * A storage has one object for each name, so each name is an entry of its own,
 * with its own stored version, dirty state and steps.  A side table joins the
 * entries into a link group.  Files with one name are not in it.
 *
 * One entry of a group is the primary.  Clients know the file by the id and ino
 * of the primary under every name (inode_view.file_id), and only the primary
 * has a draft and extended attributes.  The ids of the other entries, the
 * secondaries, stay inside the master and serve as listing cursors.
 *
 * The primary outlives its name: when that name goes, the primary takes the
 * place of a secondary.  So descriptors, locks and cached blocks stay valid for
 * as long as the file has any name.
 */

#pragma once

#include "core/namespace/persist_ops.h"

/* The entry that follows `id` in its group, starting from the primary;
 * -ENOENT at the end. */
int namespace_next_link(const struct namespace *ns, uint64_t id,
			struct inode_view *out) MUST_CHECK;

/* Whether the step puts a file whose bytes are in no draft of its own. */
bool persist_op_needs_source(const struct persist_op_view *step);

/* Where the bytes for such a step are.  `path` is empty unless the storage has
 * them there.  -ESTALE: that version of the file has ended. */
int persist_op_source(const struct namespace *ns,
		      const struct persist_op_view *step, struct file_info *out,
		      struct file_strings *strings) MUST_CHECK;
