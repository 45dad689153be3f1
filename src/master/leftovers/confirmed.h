/*
 * Remembers the paths and versions under which a storage has confirmed the
 * files that a job has saved.  Only those may be shared (worker/write/saves.h).
 *
 * The namespace cannot tell.  If a move is refused or misses a file, that entry
 * has the new path and the old version, and another object may have both.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/persist/persist_ops.h"

/* It is empty when zeroed. */
struct confirmed {
	struct map ids; /* by a hash of mount, path and version */
};

/* Call it before each record is applied. */
void confirmed_applying(struct confirmed *c, const struct namespace *ns,
			const struct journal_record *r);
bool confirmed_has(const struct confirmed *c, const struct file_info *f);
