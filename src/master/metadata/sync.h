/*
 * Background sync: periodically compares each mount that has the option
 * acached.sync.interval with its storage.
 *
 * A *round* lists all completely listed directories of the mount again, at a
 * rate that rises if the round takes long.  The differences are journalled,
 * so new names appear and the blocks of changed or deleted files are dropped.
 * A round starts when nine tenths of the interval have passed since the
 * previous one began, or earlier if that one took long.  Clients therefore
 * usually find the metadata fresh and need not wait (freshness.h).
 *
 * With `auto`, and in a job's cluster, only the directories in use are kept
 * fresh (used_dirs.h).  A job has no periodic rounds, but *sweeps*: rounds over
 * one subtree, whose recursive listings take fewer requests than single checks.
 * A sweep skips unused directories, except below one that has many children in
 * use, and in a tree that uses of stale directories have paid for
 * (sweep_account.h).
 *
 * A round is aborted after repeated storage failures, and retried with
 * exponential backoff.  A new leader starts with a round.  Mounts with no
 * interval, or an interval of 0, cost nothing.  Runs on the master's loop.
 */
#pragma once

#include "base/list.h"
#include "master/metadata/used_dirs.h"

struct sync_numbers {
	uint64_t mounts; /* with background sync */
	uint64_t rounds; /* completed without failures */
	struct loader_found found;
	/* A mount whose last round took longer than its interval, or 0. */
	uint32_t slow_mount;
	/* Of the mount with `auto` that is furthest behind. */
	uint32_t late_mount;
	uint64_t late_ms;
};

struct syncer {
	struct loader *loader;
	struct list mounts; /* struct mount_sync */
	struct sync_numbers numbers;
	struct used_dirs used;
};

void syncer_init(struct syncer *s, struct loader *loader,
		 const struct lease_holders *holders, bool is_job);
/* Starts and stops syncing to match the mounts.  Call at the start, and
 * whenever the mounts have changed. */
void syncer_update(struct syncer *s);
/* Call if a client waits for a new listing of a stale directory. */
void syncer_note_stale(struct syncer *s, const struct inode_view *dir);
/* Aborts all rounds. syncer_idle() becomes true when no listing is in flight.
 */
void syncer_stop(struct syncer *s);
bool syncer_idle(const struct syncer *s);
void syncer_close(struct syncer *s); /* stopped and idle */

/* Whether some cached metadata may be older than its mount's interval, because
 * a round is late or none has completed yet. */
bool syncer_is_late(const struct syncer *s);

struct sync_numbers syncer_numbers(const struct syncer *s);
