/*
 * The leader's knowledge of which entries must not be forgotten, beyond what
 * the namespace knows itself (core/namespace/changes/forget_ids.h).
 *
 * A forgotten entry gets a new id when it is listed again.  So an entry is
 * needed as long as something may depend on its id:
 *
 * - a file that is cached, open or locked;
 * - all entries from earlier terms, while the files of an absent worker are
 *   unknown (reports_lack());
 * - all entries of a directory that was used in the last seconds, or that is
 *   being listed;
 * - all entries below the paths of a running job, or below the root of a
 *   mountpoint with -o dataset;
 * - a visited directory, if a census cannot show that nobody holds it.
 *
 * Leases are not considered here, because they can be recalled.  Runs on the
 * master's loop.
 */
#pragma once

#include "master/leases/locks.h"
#include "master/metadata/loader.h"
#include "master/workers/workers.h"

/* A directory that has been unused for this long is idle.  By then, a client
 * that has opened one of its files has reported it (wire/memory.h). */
#define NEEDED_IDLE_MS 5000
/* After an election, clients have this long to report what they use. */
#define NEEDED_WARM_UP_MS 10000
/* How long the report of an open file or a data set counts. */
#define NEEDED_REPORT_MS 600000

struct needed {
	struct loader *loader;
	struct workers *workers;
	const struct lock_keeper *locks;

	/* private */
	uint64_t began_ms;
	struct map datasets; /* the time of the last report, by root */
	struct map job_roots;
};

/* The public fields are set. */
void needed_init(struct needed *n);
void needed_close(struct needed *n);

/* Handles the call `keep_entries`. */
void needed_keep(struct needed *n, const struct keep_entries_request *req);

/* Call in each loop iteration before the functions below.  Returns false if
 * nothing may be forgotten now, because the leader does not know enough. */
bool needed_refresh(struct needed *n) MUST_CHECK;

/* Whether the directory was used lately, or is being listed. */
bool needed_is_busy(const struct needed *n, uint64_t dir);
/* Whether a client may have got the directory's id: by a lookup, from a page
 * without `transient_dirs`, or from an earlier leader. */
bool needed_was_visited(const struct needed *n, const struct inode_view *dir);
/* Whether all entries of the directory are needed. */
bool needed_directory(const struct needed *n, const struct inode_view *dir);
/* Whether this entry of a directory that is not needed is needed itself. */
bool needed_entry(const struct needed *n, const struct inode_view *v);
