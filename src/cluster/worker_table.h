/*
 * A copy of the worker set from which other processes are updated.  The leader
 * and each worker have one.
 *
 * Each entry has the epoch of its last change, so the delta for a caller is the
 * entries that are newer than the caller's epoch.  A worker that has left keeps
 * its entry.  The *digest* of a set is the sum of the hashes of its entries.
 * The caller applies a delta only if that leads to the sender's digest, so a
 * delta may come from any process and any term.
 */
#pragma once

#include "base/map.h"
#include "wire/messages.h"

struct worker_entry {
	struct worker_info info; /* without statistics; owns its strings */
	uint64_t hash;
	/* For the leader: see workers/epochs.c. */
	uint64_t changed_ms;     /* loop time */
	uint64_t restart_end_ms; /* by workers_options.clock */
	bool stopped; /* likewise: the worker has announced its stop */
};

struct worker_table {
	uint64_t epoch, digest;
	uint32_t last_id; /* see WORKERS_REPLY */
	struct worker_entry **at;
	size_t n;
	struct map by_id;
};

/* Converts between workers_reply and known_set_reply, which have the same
 * fields. */
#define KNOWN_SET_AS(type, r)                                                  \
	((struct type){ (r)->epoch, (r)->workers, (r)->block_size, (r)->delta, \
			(r)->digest, (r)->last_id })

void worker_table_init(struct worker_table *t);
void worker_table_close(struct worker_table *t);

/* The worker's term in the digest.  0 if it is neither live nor restarting. */
uint64_t worker_entry_hash(const struct worker_info *info);

/* Returns NULL if there is no such entry. */
struct worker_entry *worker_table_get(const struct worker_table *t,
				      uint32_t id);
/* Adds or replaces an entry.  `info` is copied, and may point into it. */
struct worker_entry *worker_table_put(struct worker_table *t,
				      const struct worker_info *info);
/* Applies a whole set, or a delta that has been verified. */
void worker_table_learn(struct worker_table *t,
			const struct workers_reply *reply);

/* Fills in the reply to `req`, except for the block size.  Returns the array of
 * its entries, which the caller frees.  Their strings stay the table's. */
struct worker_info *worker_table_answer(const struct worker_table *t,
					const struct workers_request *req,
					struct workers_reply *reply);
