/*
 * Versions that were overwritten, renamed over or removed through acached, for
 * who still has them open.
 *
 * Each is remembered until no worker knows of a reader, and for REPLACED_MS at
 * least, since clients name what they have open only every few seconds.  So
 * long workers learn where its bytes are, and its draft stays.  One that is
 * open is loaded into the cache, where it outlasts this master
 * (worker/in_use.h); until then steps wait that would destroy it in its
 * storage.  Master's loop.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/persist_ops.h"
#include "master/retention/ended_log.h"
#include "master/retention/reclaimable.h"

/* How far the mountpoints have heard of changes, by the positions of leases. */
struct audience {
	uint64_t (*position)(void *owner); /* of the last change */
	bool (*has_heard)(void *owner, uint64_t position);
	void *owner;
};

#define REPLACED_MS 4000
/* Steps wait so long at most, if somebody waits for them and if nobody does. */
#define REPLACED_HURRIED_MS 2000
#define REPLACED_PATIENT_MS 300000

#define REPLACED_TREE_MAX 10000 /* entries that are looked at, in 10 ms */

enum replaced_hold { HOLD_HURRIED, HOLD_PATIENT, HOLDS };

/* Versions wait in these for the next question, each in the order of time. */
enum replaced_queue {
	QUEUE_NEW,    /* A step may wait for the answer. */
	QUEUE_UNREAD, /* No reader is known, but one may yet be named. */
	QUEUE_READ,
	QUEUES
};

struct replaced {
	struct workers *workers;
	struct reclaimable *spare;
	struct audience audience;
	struct map by_id;
	/* How many versions lie in a draft, and at or below a path. */
	struct map drafts, paths[HOLDS];

	struct list queues[QUEUES];
	struct list asked; /* of the round that is under way */
	unsigned unanswered;
	bool round_failed; /* a worker has not answered */
	struct timer round;
	unsigned loads; /* calls under way */
	uint64_t crowded_until_ms;
	bool stopped;
};

void replaced_init(struct replaced *r, struct workers *workers,
		   struct reclaimable *spare, struct audience audience);
void replaced_stop(struct replaced *r);
bool replaced_idle(const struct replaced *r);
void replaced_close(struct replaced *r);

/* This version has just ended. */
void replaced_add(struct replaced *r, const struct file_info *ended);
/* These have ended before this master began to lead. */
void replaced_resume(struct replaced *r, const struct ended_log *log);
/* A tree is about to be removed, by a record that names none of its files. */
void replaced_add_tree(struct replaced *r, uint64_t root);
/* Writers are short of room: no step waits for what could not be loaded. */
void replaced_crowded(struct replaced *r);
/* Where its bytes are, valid during the turn; NULL: it is not remembered. */
const struct file_info *replaced_get(const struct replaced *r, uint64_t id);
/* Whether one of them is staged in this draft. */
bool replaced_is_in(const struct replaced *r, uint64_t draft);
/* Whether a step should not begin yet.  `hurried`: somebody waits for it. */
bool replaced_holds(const struct replaced *r,
		    const struct persist_op_view *step, bool hurried);
