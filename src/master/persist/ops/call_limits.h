/* Limits the calls that each storage has in flight. */
#pragma once

#include "base/limit.h"
#include "master/persist/ops/context.h"

struct scheduled_op;

/* The calls that a storage has in flight. */
struct persist_slots {
	unsigned calls;
	unsigned long_calls; /* those that are not EXTENT_SMALL */
	unsigned requests;   /* that the calls may have in flight */
	unsigned configured; /* the mount's limit on those, or 0 */
	struct limit window; /* for `calls`, if there are few workers */
	bool is_held;     /* Operations wait because `calls` is at its limit. */
	struct map lanes; /* struct persist_lane, by worker */
	struct list open_lanes;
};

void slots_init(struct persist_slots *s);
/* Reads the mount's limit.  Call whenever its options have changed. */
void slots_configure(struct persist_slots *s, const struct namespace *ns,
		     uint32_t mount);
void slots_close(struct persist_slots *s);
/* Returns how many calls may be in flight, not counting urgent ones. */
unsigned slots_limit(const struct persist_slots *s, unsigned live_workers);
/* Whether there is a slot for the operation now. */
bool slots_admit(struct persist_slots *s, const struct scheduled_op *op,
		 unsigned live_workers);

/* The slot of one call. */
struct persist_slot {
	uint32_t worker;
	unsigned requests;
	bool is_long;
};

/* Bracket a call to the worker. */
struct persist_slot slots_take(struct persist_slots *s,
			       const struct scheduled_op *op, uint32_t worker);
void slots_release(struct persist_slots *s, const struct persist_slot *slot);
/* Call when a worker has changed a small file, or has failed to. */
void slots_adapt(struct persist_slots *s, uint64_t sent_ms, uint64_t now_ms,
		 bool failed);
/* Parks the operation and returns true if the worker has no free slot. */
bool slots_park(struct persist_slots *s, uint32_t worker,
		struct scheduled_op *op);
/* Returns a parked operation whose worker has a free slot now, or NULL.  It
 * stays in its list. */
struct scheduled_op *slots_next_parked(struct persist_slots *s);
