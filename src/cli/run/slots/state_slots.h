/*
 * Chooses, awaits and removes the slots (slot.h) of `acached run` on one node.
 *
 * A node offers one slot of each cluster, since it starts one worker.  Several
 * nodes of a job may be containers that share a disk, and their names may
 * change from run to run.  So each node *claims* the slots with its name until
 * it has chosen, and may choose any slot that no other node claims.
 *
 * All calls block.
 */
#pragma once

#include "cli/run/slots/settled.h"
#include "cli/run/slots/slot.h"
#include "launch/local_disk.h"

#define SLOTS_OFFERED_MAX 80 /* as many as fit into LINK_TEXT_MAX */

struct slots {
	const struct meeting_options *o;
	char *root;
	enum disk_kind kind;
	uint64_t host;
	int claim_fd; /* holds the claim; -1 at other times */
	struct slot offered[SLOTS_OFFERED_MAX]; /* one for each cluster */
	unsigned n_offered;
	struct slot own;
	struct settled settled; /* as far as any slot knows */
	uint64_t history[4096]; /* the latest run first */
};

/* Chooses the disk.  Call slots_unlock() even after an error. */
int slots_open(struct slots *s, const struct meeting_options *o,
	       struct err *err) MUST_CHECK;
/* Waits for the runs that are persisting the writes of an ended job to a
 * storage of this one.  Then reads `settled`, and claims the node's slots.  A
 * barrier must come before slots_offer_all(). */
int slots_await(struct slots *s, struct err *err) MUST_CHECK;
/* Frees the replicas of settled runs.  Locks the idle slots that have the job's
 * key, or leftovers for one of its writable storages, and ends the claim.
 * Returns false, and locks none, if another job has meanwhile taken a slot that
 * must be awaited. */
bool slots_offer_all(struct slots *s);
/* Unlocks the offered slots. */
void slots_withdraw(struct slots *s);
/* Makes the cluster's slot `own`, or a new one, and unlocks the others. */
int slots_acquire(struct slots *s, uint64_t cluster,
		  struct err *err) MUST_CHECK;
/* Removes `own`, except for any unpersisted writes. */
void slots_discard(struct slots *s);
/* Adds a run to the history of the journal in `own`, which it loads. */
int slots_add_run(struct slots *s, uint64_t run, struct err *err) MUST_CHECK;
/* Whether that history has the run.  Only then do its caches fit the journal.
 */
bool slots_knows_run(const struct slots *s, uint64_t run);
/* Makes the fields of `own` durable. */
int slots_save(struct slots *s, struct err *err) MUST_CHECK;
/* Sets kept_writes.needs of `own`. */
void slots_note_needs(const struct slots *s, const char *text);
/* Call it after the worker has stopped. */
void slots_free_replicas(const struct slots *s);
/* Notes that this run of the cluster in `own` is settled. */
void slots_settle(struct slots *s, uint64_t run);
/* Gives a warning if the default has passed over a far larger disk, or "". */
void slots_report_larger_disk(const struct slots *s,
			      char report[LINK_TEXT_MAX]);
/* If the job was given a directory, reports its storages' leftovers in the
 * default one.  Changes nothing there. */
void slots_report_default(const struct slots *s, char report[LINK_TEXT_MAX]);
/* Removes idle slots that are old, damaged or too many, and reports those that
 * have unpersisted writes. */
void slots_clean(const struct slots *s, char report[LINK_TEXT_MAX]);
/* Saves `own`.  `worked`: the roles have started with it. */
void slots_unlock(struct slots *s, bool worked);

/* Serves --discard-writes.  Returns the number of removed slots, or an error.
 * If it returns 0, `err` says where it has looked. */
int slots_discard_runs(const char *cache_dir, const char *ids,
		       struct err *err) MUST_CHECK;
