/* The storages of a job, as its slots record them.  No I/O. */
#pragma once

#include "cli/run/options.h"

/* The numbers are hashes. */
struct slot_use {
	uint64_t key;         /* equal for jobs that may share a cache */
	uint64_t environment; /* the servers that it gives to further mounts */
	unsigned n;
	struct slot_storage {
		uint64_t identity, uri, path; /* see settings.h */
		bool writable; /* cleared once its leftovers are persisted */
		/* Not recorded: the key that release 0.4.0 gives the storage,
		 * and whether writes under that key were for this server. */
		uint64_t old_key;
		bool owns_old_key;
	} storages[RUN_STORAGES_MAX];
};

/* Whether the job names the storage with this identity as writable. */
bool slot_use_writes_to(const struct slot_use *job, uint64_t identity);
/* Whether the earlier job could write to a storage of this one.  With
 * `any_server`, one with the same URI counts too. */
bool slot_use_wrote_to(const struct slot_use *earlier,
		       const struct slot_use *job, bool any_server);

/* How many of an earlier job's writable storages a job names as writable.  If
 * there were none, that counts as all. */
enum slot_overlap { OVERLAP_NONE, OVERLAP_SOME, OVERLAP_ALL };

enum slot_overlap slot_use_overlap(const struct slot_use *earlier,
				   const struct slot_use *job);
/* Notes that the job has persisted the leftovers for those storages. */
void slot_use_subtract(struct slot_use *earlier, const struct slot_use *job);
