/*
 * The limit on the namespace's memory (master.memory-limit): measures the use,
 * and decides whether a listing or a change may add to it.
 *
 * As the use approaches the limit, the leader first forgets entries
 * (master/memory/forgetter.h).  Then listings wait for that, and are refused if
 * nothing is forgotten.  At the limit, lookups of unknown names and changes are
 * refused too.
 *
 * Under `acached run`, forgetting has a lower target
 * (runtime/memory/job_memory.h), at which listings wait too.  Nothing is
 * refused there: if too little can be forgotten, the target rises.
 *
 * Only the leader's limit counts.  No journal record depends on it, so masters
 * with different limits keep the same tree.  Runs on the master's loop.
 */
#pragma once

#include "master/journal/journal.h"

/* Percentages of the target; the last one is of the limit. */
enum memory_mark {
	/* From here on, the pages of mountpoints have `transient_dirs`.  That
	 * costs a lookup for each directory that a program then uses. */
	MEMORY_TRANSIENT_DIRECTORIES = 25,
	MEMORY_ENOUGH_FORGOTTEN = 75,
	MEMORY_FORGET_FILES = 80,
	MEMORY_FORGET_DIRECTORIES = 85,
	MEMORY_NO_LISTINGS = 90,
};

/* How long listings wait while nothing is forgotten. */
#define MEMORY_PATIENCE_MS 30000

struct memory_limit {
	struct loop *loop;
	struct journal *journal;
	uint64_t bytes;  /* the limit */
	uint64_t target; /* of forgetting; at most the limit */
	/* Estimated bytes of the entries that listings have submitted. */
	uint64_t arriving;
	/* Entries are kept because a worker has not reported its files. */
	bool lacks_reports;
	/* Directories are kept because a mountpoint answers no census. */
	bool lacks_census;
	/* Leases were recalled in this period, so entries may go soon. */
	bool has_recalled;

	/* private */
	uint64_t image_allowed;
	uint64_t first_target, last_target;
	/* Forgetting is judged in periods.  `end_ms` is 0 outside of them. */
	struct {
		uint64_t end_ms, freed;
	} period;
	uint64_t last_used;
	/* When the use was last below MEMORY_NO_LISTINGS, or has last fallen
	 * because entries were forgotten. */
	uint64_t relieved_ms;
	uint64_t forgetting_until_ms;
	bool was_high;
};

/*
 * With `bytes` of 0, only the size of the arena limits the namespace.
 *
 * A cluster that an earlier release created may have more than `bytes` that
 * cannot be forgotten.  If `ceiling` is higher, it is the limit of such a
 * cluster, and `bytes` is only the target of forgetting.  A higher `ceiling`
 * also shows that the limit is automatic, so that a job's budget applies.
 */
void memory_limit_init(struct memory_limit *m, struct loop *loop,
		       struct journal *journal, uint64_t bytes,
		       uint64_t ceiling);

/* The bytes that count against the limit. */
uint64_t memory_limit_used(const struct memory_limit *m);
bool memory_limit_reached(const struct memory_limit *m, enum memory_mark mark);

/* Call after each applied record.  `forgotten`: it has removed entries to save
 * memory. */
void memory_limit_update(struct memory_limit *m, bool forgotten);
/* Call regularly while forgetting, and when it ends.  May raise the target. */
void memory_limit_review_target(struct memory_limit *m);

/* Whether names that are listed ahead would only make others be forgotten. */
bool memory_limit_is_forgetting(const struct memory_limit *m);
/* Whether listings are being refused. */
bool memory_limit_is_exhausted(const struct memory_limit *m);

/* Whether a listing may journal more entries: 0, -EAGAIN if it should ask again
 * shortly, or -ENOSPC with a message for the user. */
int memory_limit_admit_listing(const struct memory_limit *m,
			       struct err *err) MUST_CHECK;
/* Likewise for one name or one change: 0 or -ENOSPC. */
int memory_limit_admit_change(const struct memory_limit *m,
			      struct err *err) MUST_CHECK;
