/*
 * Decides how long workers keep drafts, the bytes of written files that they
 * store until these are persisted (wire/retention.h).
 *
 * A draft is needed while it contains the current version of its file, while an
 * unfinished persist operation refers to it, and while a client may read a
 * replaced version from it (replaced.h).  Until it is persisted, its replicas
 * are maintained (durable.h).
 *
 * This state is not journalled.  A new leader rebuilds it from the namespace
 * and from ended_log.h.  Runs on the master's loop.
 */
#pragma once

#include "core/namespace/persist/persist_ops.h"
#include "master/retention/durable.h"
#include "master/retention/reclaimable.h"
#include "master/retention/replaced.h"

struct retention {
	struct durable durable;
	struct replaced replaced;

	/* private */
	struct journal *journal;
	struct workers *workers;
	struct reclaimable reclaimable;
	struct map
		ops; /* persist operations that refer to a draft, by number */
	struct persist_ops_totals seen; /* as of the last record */
	uint64_t drafted;      /* likewise: files whose data is in a draft */
	struct map drafts;     /* that they refer to, or used to */
	struct list persisted; /* drafts with no operation left, oldest first */
};

/* Call when the term begins, before any further record is applied.  `durable`
 * is the required number of replicas of unpersisted data. */
void retention_init(struct retention *k, struct journal *journal,
		    struct workers *workers,
		    struct invalidation_progress invalidations,
		    unsigned durable);
/* Starts no more calls.  Those in flight end with workers_stop(). */
void retention_stop(struct retention *k);
bool retention_idle(const struct retention *k);
void retention_close(struct retention *k);

/* Call for each record that has changed the namespace. */
void retention_applied(struct retention *k, const struct journal_record *record,
		       const struct namespace_result *res);

/* Whether workers keep any committed draft. */
bool retention_has_drafts(const struct retention *k);

/* Whether a worker may release this draft.  The answer is valid only under the
 * leader lease.  If true, `d->id` and `d->mark` give the version as which the
 * data stays cached, and `as` describes that version; `d->id` is 0 if it is
 * deleted. */
bool retention_may_release(struct retention *k, uint32_t worker,
			   struct draft_info *d, struct file_info *as);
