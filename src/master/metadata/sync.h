/*
 * Background sync: compares the directories in use with their storages.
 *
 * Clients use a directory under a lease, unseen by the leader.  So before a
 * directory is due, they are asked to return the lease, which they do unless
 * they have just used it.  The next use then reaches the leader, and waits if
 * the directory is overdue.  An idle mount thus sends no requests.
 *
 * The option acached.sync.interval decides when a directory is refreshed:
 *
 * - `auto`: once a minute, as far as the mount's budget allows (sync_polls.c).
 *   To all other modules, such a mount has no interval.
 * - A duration: before that deadline, at any cost (sync_deadlines.c).  A
 *   standing cluster counts every listed directory as used.
 *
 * A *check* refreshes one directory (sync_checks.c), and a *sweep* a tree
 * (sync_sweeps.c).  The differences are journalled, so new names appear and the
 * blocks of changed or deleted files are dropped.  Programs wait through
 * freshness.h.  Runs on the master's loop.
 */
#pragma once

#include "master/metadata/loader.h"

struct lease_holders {
	bool (*exist)(void *owner, uint64_t dir);
	/* Asks them to return the lease.  Returns how many were asked. */
	unsigned (*recall)(void *owner, uint64_t dir);
	/* Whether workers serve the directory, and how to end that. */
	bool (*is_shared)(void *owner, uint64_t dir);
	void (*unshare)(void *owner, uint64_t dir);
	void *owner;
};

struct sync_numbers {
	uint64_t mounts; /* with background sync */
	uint64_t rounds; /* sweeps without failures */
	struct loader_found found;
	/* A mount whose last sweep took longer than its interval, or 0. */
	uint32_t slow_mount;
	/* Of the mount with a budget that is furthest behind. */
	uint32_t late_mount;
	uint64_t late_ms;
};

/* Mounts are grouped by their ID modulo this, to bound struct sync_kept. */
enum { SYNC_GROUPS = 64 };

/* When a client last kept a lease for an open file in each group, or 0. */
struct sync_kept {
	uint64_t ms[SYNC_GROUPS];
};

struct sync_parked {
	size_t dirs;
	int64_t since_ms; /* the recall of the first one */
};

struct syncer {
	struct loader *loader;
	struct lease_holders holders;
	bool is_job, has_started;
	struct sync_numbers numbers;

	struct map mounts, dirs; /* by id */
	struct map children;     /* the number of those in use, by parent */
	int64_t leased_ms;       /* when the last lease was granted */
	size_t running;          /* checks and sweeps */
	size_t late; /* directories that may miss their deadline unnoticed */
	size_t parked;
	struct sync_parked parked_in[SYNC_GROUPS];
};

void syncer_init(struct syncer *s, struct loader *loader,
		 const struct lease_holders *holders, bool is_job);
/* Starts and stops syncing to match the mounts.  Call at the start, after a
 * stop, and whenever the mounts have changed. */
void syncer_update(struct syncer *s);
/* After this, syncer_idle() becomes true when no request is in flight. */
void syncer_stop(struct syncer *s);
bool syncer_idle(const struct syncer *s);
void syncer_close(struct syncer *s); /* stopped and idle */

/* ---- leases ---- */

/* A client has the lease.  Without `is_use`, it has only reported an old one.
 */
void syncer_note_lease(struct syncer *s, uint64_t dir, bool is_use);
/* A client has offered the lease back.  If it keeps it for an open file, `kept`
 * is the client's record, and otherwise NULL. */
void syncer_note_offer(struct syncer *s, uint64_t dir, struct sync_kept *kept);
/* Whether a client may hold a parked directory (sync_polls.c). */
bool syncer_has_parked(const struct syncer *s, const struct sync_kept *kept);
/* A client has asked for something.  This checks its parked directories. */
void syncer_wake(struct syncer *s, const struct sync_kept *kept);

/* ---- uses ---- */

/* A program uses `entry`, or with NULL all known entries of `dir`.  Returns
 * true if that is overdue, and the mount's budget has paid for revalidating it.
 */
bool syncer_use(struct syncer *s, uint64_t dir, const struct inode_view *entry);
/* Like freshness_revalidate(), but it may join the check of the directory. */
void syncer_revalidate(struct syncer *s, const struct inode_view *entry,
		       struct revalidation *w,
		       void (*done)(struct revalidation *w));
/* Call if a client waits for a new listing of a stale directory. */
void syncer_note_stale(struct syncer *s, const struct inode_view *dir);

/* Whether some cached metadata may be older than its mount's deadline. */
bool syncer_is_late(const struct syncer *s);

struct sync_numbers syncer_numbers(const struct syncer *s);
