/*
 * Checks in the background which version an overwrite is about to replace.
 *
 * Write-back replaces only the version that acached has seen
 * (core/namespace/conditions/seen.h).  If that knowledge is old, another
 * program may have changed the object long before our overwrite, which is no
 * conflict.  So the storage is asked when the file is closed or renamed, and
 * its answer becomes the expected version.  A late answer is ignored, because
 * it could describe an object that was written after the call.
 *
 * Only the file's upload or move waits for the answer, and a pending move of
 * its directory.  Without one, as after a failover, the old version is
 * expected, which can only cause a conflict.
 */
#pragma once

#include "master/persist/ops/op.h"

void rechecks_init(struct persister *p);
void rechecks_stop(struct persister *p);
bool rechecks_idle(const struct persister *p);
void rechecks_close(struct persister *p);

/* Call when a client has committed or renamed the entry.  `was_dirty` means
 * that its name already had an unpersisted file. */
void recheck_entry(struct persister *p, const struct inode_view *v,
		   bool was_dirty);
/* Whether the operation must wait for a check. */
bool recheck_is_pending(const struct scheduled_op *s,
			const struct persist_op_view *v);
/* Call when a part of a listing was applied, and when an operation has
 * succeeded.  Both confirm versions. */
void recheck_note_listed(struct persister *p, const struct learn_record *r);
void recheck_note_stored(const struct scheduled_op *s);
/* Call when another writer is known to have replaced what the operation stores.
 * The next overwrite is then checked, however young the version is. */
void recheck_note_replaced(const struct scheduled_op *s);
