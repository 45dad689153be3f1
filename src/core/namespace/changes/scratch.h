/*
 * Scratch entries: those that a job creates on a read-only mount that has
 * SCRATCH_OPTION.  Needs FORMAT_0_9.
 *
 * A scratch entry lies in a directory of the mount, but belongs to no mount
 * itself.  So write-back can no more store it than any other entry outside all
 * mounts, and nothing below it is looked up in a storage.  It counts as `kept`
 * (written.h): no listing removes it, and it hides an object that the storage
 * gains under its name.  The mount's own entries stay read-only.
 *
 * RESET_SCRATCH removes all scratch entries (reset.h).
 */
#pragma once

#include "core/namespace/persist/persist_ops.h"

/* Whether any mount has SCRATCH_OPTION. */
bool scratch_is_enabled(const struct namespace *ns);

/* Like backlog_below(), for reports: no scratch entry awaits write-back. */
struct backlog_totals backlog_without_scratch(const struct namespace *ns,
					      uint64_t ino);

struct scratch_totals {
	uint64_t files; /* names of all but directories */
	uint64_t bytes;
};

/* Walks all directories that have scratch entries. */
struct scratch_totals scratch_count(const struct namespace *ns);
