/*
 * Keeps a file version readable for clients that still have it open after it
 * was overwritten, renamed over or removed through acached.
 *
 * A replaced version is remembered until no worker knows of a reader, and for
 * at least REPLACED_MS, because clients report their open files only every few
 * seconds.  During that time workers can look up its location, and its draft is
 * retained.  An open version is loaded into the cache, where it survives a
 * change of leader (worker/fetch/in_use.h).  Persist operations that would
 * destroy it in the storage are delayed until it is cached or has no reader, or
 * until writers need the space.  Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/persist/persist_ops.h"
#include "master/retention/ended_log.h"
#include "master/retention/readers.h"
#include "master/retention/reclaimable.h"

/* Reports whether the mountpoints have received the invalidations up to a
 * position in the change log (leases/sessions.h). */
struct invalidation_progress {
	uint64_t (*position)(void *owner); /* of the last change */
	bool (*has_received)(void *owner, uint64_t position);
	void *owner;
};

#define REPLACED_MS 4000
/* The longest hold for a version that could not be loaded. */
#define REPLACED_PATIENT_MS 300000

/* The persist operations that a version holds: those that a client waits for,
 * and the others, which also wait for late reports of readers.  HOLD_LOADING
 * marks the operations whose wait counts as progress. */
enum replaced_hold { HOLD_AWAITED, HOLD_PATIENT, HOLD_LOADING, HOLDS };

/* Where versions wait for the next poll of the workers.  Each is ordered by
 * time. */
enum replaced_queue {
	QUEUE_NEW,    /* a persist operation may be waiting for the result */
	QUEUE_UNREAD, /* no reader is known, but one may still be reported */
	QUEUE_READ,   /* polled every second */
	QUEUES
};

struct replaced {
	struct workers *workers;
	struct reclaimable *reclaimable;
	struct invalidation_progress invalidations;
	const struct ended_log *log;
	struct map by_id;
	struct map moving; /* versions with a pending move, by their path */
	/* The number of versions per draft, and at or below each path. */
	struct map drafts, paths[HOLDS];
	uint64_t draft_bytes; /* the lengths of the versions in `drafts` */

	struct list queues[QUEUES];
	struct list asked; /* the versions whose polls are in progress */
	struct readers readers;
	struct timer timer; /* for the next polls */
	unsigned loads;     /* calls in flight */
	uint64_t crowded_until_ms;
	uint64_t keep_until_ms; /* No version is forgotten before then. */
	bool releases_drafts;
	bool stopped;
};

void replaced_init(struct replaced *r, struct workers *workers,
		   struct reclaimable *reclaimable,
		   struct invalidation_progress invalidations);
void replaced_stop(struct replaced *r);
bool replaced_idle(const struct replaced *r);
void replaced_close(struct replaced *r);

/* Call when a version has just been replaced. */
void replaced_add(struct replaced *r, const struct file_info *ended,
		  const struct former_entry *entry);
/* Adds the versions that were replaced before this master became leader.  `log`
 * must stay valid. */
void replaced_resume(struct replaced *r, const struct ended_log *log);
/* Adds the versions in that log from this link on. */
void replaced_add_notes(struct replaced *r, const struct list *from);
/* Call before a record is applied. */
void replaced_applying(struct replaced *r, const struct journal_record *record);
/* Call when a worker has registered or left.  Clients need time to report their
 * open files to the worker that now serves them. */
void replaced_workers_changed(struct replaced *r);
/* Writers are short of cache space: ends the holds of versions that could not
 * be loaded, and all that have lasted REPLACED_PATIENT_MS. */
void replaced_crowded(struct replaced *r);
/* Returns the version's location, valid for this loop iteration; NULL if it is
 * not remembered. */
const struct file_info *replaced_get(const struct replaced *r, uint64_t id);
/* No reader is left, so replaced versions no longer retain their drafts. */
void replaced_release_drafts(struct replaced *r);
/* Likewise for the entry that it belonged to.  That is known for at least
 * ENDED_RECENT_MS: a snapshot learns only later that it needs a ticket. */
const struct former_entry *replaced_entry(const struct replaced *r,
					  uint64_t id);
/* Whether this draft holds a remembered version. */
bool replaced_is_in(const struct replaced *r, uint64_t draft);
/* Whether a version has this hold on the persist operation. */
bool replaced_holds(const struct replaced *r, const struct persist_op_view *op,
		    enum replaced_hold hold);
