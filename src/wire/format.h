/*
 * The formats of a cluster's persistent state, and the steps between them.
 *
 * A cluster keeps its format when its binaries are replaced, so that it can be
 * rolled back.  Masters and workers write only what the release of that format
 * reads, and records must give the same namespace bytes as in that release.
 * Finalizing an upgrade raises the format for good.  A new cluster has nothing
 * to roll back to, so it starts with the newest format.  Formats before the
 * last release's newest are only replayed, and then migrated
 * (master/state/migration.h).
 */

#pragma once

#include "wire/journal.h"

/* Each is named after the release that introduced it. */
enum {
	FORMAT_0_3 = 6,
	FORMAT_0_4 = 7,
	FORMAT_0_5 = 8,
	FORMAT_0_6 = 9,
	FORMAT_0_7 = 10,
	FORMAT_0_9 = 11,
	FORMAT_0_10 = 12,

	/* The oldest in which a leader serves.  Every master that can connect
	 * reads it (wire/version.h). */
	FORMAT_SERVED = FORMAT_0_10,
	FORMAT_NEWEST = FORMAT_0_10,
};

struct format_step {
	uint32_t format;
	/* The record that takes this step.  Older masters stop at it.  All
	 * later types of record need the format too.  A record that needs it is
	 * refused until the step is taken. */
	enum journal_type record;
	const char *old_release; /* the last one that cannot read the format */
	/* The features that wait for an administrator, ending with NULL.  Only
	 * a step above FORMAT_SERVED has this list. */
	const char *const *features;
};

/* The last step that a cluster of this format has taken, or NULL. */
const struct format_step *format_last_step(uint32_t format);

/* The first step that a cluster of this format has not taken, or NULL. */
const struct format_step *format_next_step(uint32_t format);

/* The step that a cluster of this format must reach for a record that `needs`
 * that type (journal_record_needs()), or NULL if the format suffices. */
const struct format_step *format_missing_step(uint32_t format,
					      enum journal_type needs);

/* The record that takes the step.  It refers to `reason`. */
struct journal_record format_step_record(const struct format_step *step,
					 schema_str reason);

/* Explains why a record raises the format.  Valid as long as the record. */
schema_str format_reason(const struct journal_record *r);
