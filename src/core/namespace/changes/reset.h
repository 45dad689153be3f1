/*
 * The `reset` record, which makes the namespace of an earlier `acached run`
 * look like a new one.  Files keep their ids, so their cached data stays valid.
 * No client may be connected.
 *
 * RESET_ENTRIES drops all that only the journal has: policies, ended jobs, hard
 * links, extended attributes, and entries that no storage has.  All other
 * entries become uncompared (tree/uncompared.h).  It fails with -EINPROGRESS if
 * a change is unpersisted, and with -ENOTEMPTY if the cluster has state that it
 * cannot drop, such as users.
 *
 * RESET_SCRATCH removes the scratch entries (scratch.h), which RESET_ENTRIES
 * would take for unpersisted changes.
 *
 * Before FORMAT_0_6 the entries stay, and a job compares them.  RESET_TIMES
 * follows that job, and gives directories without a time in their storage the
 * one that their first listing would give them.
 */
#pragma once

#include "core/namespace/namespace.h"

int reset_apply(struct namespace *ns, const struct reset_record *r);
