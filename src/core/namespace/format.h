/*
 * The format of the tree, and when it changes.
 *
 * A tree keeps the format of release 0.2.0, so that a cluster can be rolled
 * back, until it applies a record that this release does not know: `upgrade`,
 * or any other for which journal_record_needs() is at least JOURNAL_upgrade.
 * Until then, older records must give the same bytes as they did in 0.2.0.
 */

#pragma once

#include "core/namespace/namespace.h"

/* Whether the tree has the newest format, which release 0.2.0 cannot read. */
bool namespace_is_upgraded(const struct namespace *ns);

/* Whether the record makes the only writable mount of a cluster that has never
 * written to a storage.  Writing is then a new feature of this cluster, and
 * begins in the newest format. */
bool namespace_would_begin_writes(const struct namespace *ns,
				  const struct journal_record *r);
