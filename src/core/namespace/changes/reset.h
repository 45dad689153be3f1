/*
 * The `reset` record, which makes the namespace of an earlier `acached run`
 * look like a new one that has listed the same directories.  Files keep their
 * ids, so their cached data stays valid.  No client may be connected.
 *
 * RESET_ENTRIES drops all that only the journal has: policies, ended jobs, hard
 * links, extended attributes, and entries that no storage has.  Owners, modes
 * and times lose their precedence, so the next comparison with the storage
 * corrects them.  It fails with -EINPROGRESS if a change is unpersisted, and
 * with -ENOTEMPTY if the cluster has state that it cannot drop, such as users.
 *
 * RESET_TIMES follows that comparison, whose findings advance no directory's
 * time.  Directories without a time in their storage get the one that their
 * first listing would give them.
 */
#pragma once

#include "core/namespace/namespace.h"

int reset_apply(struct namespace *ns, const struct reset_record *r);
