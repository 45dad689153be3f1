/*
 * The keeper: how long workers keep what was written (wire/retention.h).
 *
 * A draft is needed while the present version of its file is staged in it,
 * while a step that has not ended is, and while somebody may read a replaced
 * version from it (replaced.h).  Until then it has its copies (durable.h).
 *
 * Soft: the next master that leads finds all in the tree, and what was replaced
 * lately in ended_log.h.  Master's loop.
 */
#pragma once

#include "core/namespace/persist_ops.h"
#include "master/retention/durable.h"
#include "master/retention/reclaimable.h"
#include "master/retention/replaced.h"

struct retention {
	struct durable durable;
	struct replaced replaced;

	/* private */
	struct journal *journal;
	struct workers *workers;
	struct reclaimable spare;
	struct map steps;               /* that name a draft, by number */
	struct persist_ops_totals seen; /* as of the last record */
	struct map drafts;              /* that these name, or have named */
	struct list persisted; /* The latter; the oldest is the first. */
};

/* When the term begins, before any further record is applied.  `durable`: so
 * many workers are to have what is staged. */
void retention_init(struct retention *k, struct journal *journal,
		    struct workers *workers, struct audience audience,
		    unsigned durable);
/* Begins nothing more; what is under way ends when the workers are stopped. */
void retention_stop(struct retention *k);
bool retention_idle(const struct retention *k);
void retention_close(struct retention *k);

/* For each record that has changed the tree. */
void retention_applied(struct retention *k, const struct journal_record *record,
		       const struct namespace_result *res);

/* Whether a worker may drop this draft, which is right only while no other
 * master can lead.  If so `d->id` and `d->mark` say as which version it stays
 * cached, and `as` what that is; or `d->id` is 0. */
bool retention_lets_go(struct retention *k, uint32_t worker,
		       struct draft_info *d, struct file_info *as);
