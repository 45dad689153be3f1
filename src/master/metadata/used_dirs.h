/*
 * Keeps the listings of those directories fresh that clients use.  In a job's
 * cluster this replaces the periodic rounds of sync.h.
 *
 * A client may serve a directory from its cache for as long as it has a lease
 * on it.  So each leased directory is listed again before its mount's interval
 * has passed.  Its leases are recalled first, and clients return those that
 * they have not used lately.  A directory without a lease is left alone, and
 * is revalidated at its next use (freshness.h).
 *
 * If no client has asked for anything lately, a listing that is due waits for
 * the next request.  It counts as late meanwhile, so clients that have all
 * their names cached also ask.  An idle cluster then sends no requests.
 *
 * Several directories of one tree are refreshed together by a *sweep*, a walk
 * whose recursive listings take fewer requests.  It skips unused directories,
 * except below one that has many children in use, and in a tree that uses of
 * stale directories have paid for (sweep_account.h).  Runs on the master's
 * loop.
 */
#pragma once

#include "master/metadata/loader.h"

struct used_dirs;

struct lease_holders {
	bool (*exist)(void *owner, uint64_t dir);
	void (*recall)(void *owner, uint64_t dir);
	void *owner;
};

struct used_dirs_options {
	struct loader *loader;
	struct lease_holders holders;
	/* Starts a sweep of the tree at `dir`, unless its mount has one.
	 * Returns whether it did. */
	bool (*sweep)(void *owner, const struct inode_view *dir);
	/* Whether `dir` is in the tree of a running sweep. */
	bool (*is_swept)(void *owner, uint64_t dir);
	/* Called after each listing. */
	void (*listed)(void *owner, const struct loader_found *found);
	void *owner;
};

struct used_dirs *used_dirs_new(const struct used_dirs_options *o);
/* Call at the start, after a stop, and whenever the mounts have changed. */
void used_dirs_update(struct used_dirs *u);
/* After this, used_dirs_idle() becomes true when no listing is in flight. */
void used_dirs_stop(struct used_dirs *u);
bool used_dirs_idle(const struct used_dirs *u);
void used_dirs_free(struct used_dirs *u); /* stopped and idle */

/* Call for each lease that is granted or renewed. */
void used_dirs_note_lease(struct used_dirs *u, uint64_t dir);
/* Call if a client waits for a new listing of a stale directory. */
void used_dirs_note_stale(struct used_dirs *u, const struct inode_view *dir);

/* Whether a sweep refreshes the directory. */
bool used_dirs_sweep_enters(const struct used_dirs *u,
			    const struct inode_view *dir);

/* Whether a leased directory is too old, or may be before clients hear again.
 */
bool used_dirs_are_late(const struct used_dirs *u);
