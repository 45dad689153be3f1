/*
 * Keeps those directories fresh that clients use.
 *
 * A *check* lists a complete directory again, or looks up the known names of
 * any other.  Clients use a directory under a lease, unseen by the leader.  So
 * before a check they are asked to return the lease, which they do unless they
 * have just used it.  The next use then reaches the leader, and waits if the
 * directory is overdue.  An idle mount thus sends no requests.
 *
 * Two kinds of mounts are served.  With acached.sync.interval=auto, checks come
 * once a minute as far as a budget allows (used_polls.c), and to all other
 * modules the mount has no interval.  With a duration in a job's cluster, each
 * directory has a deadline (used_deadlines.c), and freshness.h makes uses wait.
 *
 * Runs on the master's loop.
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

struct used_dirs {
	/* Set by the caller, who zeroes the rest: */
	struct loader *loader;
	struct lease_holders holders;
	bool is_job;
	/* For mounts with deadlines, whose trees the owner may sweep (sync.h).
	 * `due` comes before a check is queued. */
	void (*due)(void *owner, const struct inode_view *dir, bool is_new);
	void (*stale)(void *owner, const struct inode_view *dir);
	bool (*is_swept)(void *owner, uint64_t dir);
	void (*checked)(void *owner, const struct loader_found *found);
	void *owner;

	struct map mounts, dirs; /* by id */
	struct map children;     /* the number of those in use, by parent */
	struct list ended;       /* mounts that may still have directories */
	int64_t leased_ms;       /* when the last lease was granted */
	size_t checks, parked;
	size_t late; /* directories that may miss their deadline unnoticed */
	int64_t parked_ms; /* the recall of the first that is parked */
};

void used_dirs_init(struct used_dirs *s);
/* Call at the start, after a stop, and whenever the mounts have changed. */
void used_dirs_update(struct used_dirs *s);
/* After this, `checks` falls to 0. */
void used_dirs_stop(struct used_dirs *s);
void used_dirs_close(struct used_dirs *s); /* stopped, and without checks */

/* A client has the lease.  Without `is_use`, it has only reported an old one.
 */
void used_dirs_note_lease(struct used_dirs *s, uint64_t dir, bool is_use);
/* A client has offered the lease back, but keeps it if `is_open`. */
void used_dirs_note_offer(struct used_dirs *s, uint64_t dir, bool is_open);
/* Whether a client may hold a parked directory.  Its last offer with `is_open`
 * was at `kept_ms`, or that is 0. */
bool used_dirs_has_parked(const struct used_dirs *s, uint64_t kept_ms);
/* Such a client has asked for something. */
void used_dirs_wake(struct used_dirs *s);

/* A program uses the directory's entries.  Returns true if it should wait for a
 * running check, with used_dirs_await(). */
bool used_dirs_use(struct used_dirs *s, uint64_t dir);
void used_dirs_await(struct used_dirs *s, uint64_t dir, struct revalidation *w,
		     void (*done)(struct revalidation *w));

size_t used_dirs_children(const struct used_dirs *s, uint64_t parent);
/* Whether the mount's last check has failed. */
bool used_dirs_are_failing(const struct used_dirs *s, uint32_t mount);

/* How long the most delayed check has been overdue, and in which mount. */
uint64_t used_dirs_late_ms(const struct used_dirs *s, uint32_t *mount);
