/*
 * Decides when the namespace switches to the newest checkpoint format.
 *
 * The namespace keeps the format of release 0.2.0, so that a cluster can be
 * rolled back, until it applies a record that 0.2.0 does not know.  That is
 * `upgrade`, or any record for which journal_record_needs() is at least
 * JOURNAL_upgrade.  Until then, older records must produce the same bytes as
 * they did in 0.2.0.  A new cluster has nothing to roll back to, so its first
 * record is `upgrade`.
 */

#pragma once

#include "core/namespace/namespace.h"

/* Returns true if the namespace has the newest format, which 0.2.0 cannot
 * read. */
bool namespace_is_upgraded(const struct namespace *ns);

/* Returns true if the namespace has had the newest format since it was empty.
 */
bool namespace_began_upgraded(const struct namespace *ns);

/* Returns true if the record adds the first writable mount to a cluster that
 * has never written to a storage.  Such a cluster starts writing in the newest
 * format. */
bool namespace_would_begin_writes(const struct namespace *ns,
				  const struct journal_record *r);
