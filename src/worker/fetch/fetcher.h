/*
 * The fetch module brings byte ranges of files into this worker's cache, from
 * other workers or from the storage.  Read-ahead is a module above it.
 *
 * Each group of files calls only the groups below it.  Fetches and sources
 * report upwards through struct fetch_hooks and struct source_reports.
 *
 *	fetches.h          the state machine of a fetch; start reading here
 *
 *	quota_throttle.h   rate limit for data sets over their quota
 *	memory.h           admission against the memory budget
 *	sources.h          the ordered table of sources
 *	relocate.h         bytes that are not where the master said
 *	caching.h          whether a range is written to the store
 *	accounting.h       hits, misses and fetches of each mount
 *
 *	sources/           peers, drafts, duplicates, pools and the storage
 *
 *	fetch.h            a range in flight, shared by all its readers
 *	draft_reader.h     reading bytes that are not persisted yet
 *	in_use.h           old versions that clients still have open
 *	history.h          why opens were hits or misses
 *	files.h            metadata of the files being fetched
 *	info_cache.h       the same, prefetched for many files at once
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/wait_clock.h"
#include "core/policy/refetches.h"
#include "worker/common/budget.h"
#include "worker/common/env.h"
#include "worker/common/mounts.h"
#include "worker/fetch/accounting.h"
#include "worker/fetch/fetches.h"
#include "worker/fetch/files.h"
#include "worker/fetch/history.h"
#include "worker/fetch/in_use.h"
#include "worker/fetch/info_cache.h"
#include "worker/fetch/memory.h"
#include "worker/fetch/quota_throttle.h"
#include "worker/fetch/sources/pool.h"

struct fetcher_options {
	struct budget *budget;
	struct open_mounts *mounts;
	struct pools *pools;
	const struct fetch_hooks *hooks;
	uint64_t scan_rate;  /* bytes per second, see quota_throttle.h; 0: no
				limit */
	uint64_t restart_ms; /* how long an unreachable home is expected back */
	struct region_options info_space; /* see info_cache.h */

	void *owner;
	/* All bytes of a fetch have arrived. */
	void (*arrived)(void *owner, struct fetch *fetch);
	/* A range has been written to the store. */
	void (*cached)(void *owner, struct block_id block,
		       bool is_stand_in_copy);
	/* A read has found a local draft damaged. */
	void (*draft_damaged)(void *owner, uint64_t draft);
	/* Gets the loop time at which a local draft last changed.  Returns
	 * false if the draft is not here. */
	bool (*draft_touched)(void *owner, uint64_t draft, uint64_t *ms);
};

struct fetcher {
	struct worker_env *env;
	struct loop *loop;
	struct store *store;
	struct cluster *cluster;
	struct budget *budget;
	struct open_mounts *mounts;
	struct fetcher_options o;

	struct file_table files;
	struct info_cache infos;
	struct fetches fetches;
	struct pool_sources pool;
	struct scans scans;
	struct in_use in_use;
	struct history history;
	struct refetches refetches;
	struct wait_clock storage_waits, unforeseen_waits, transfer_waits;
	struct busy_clock fetching;
	uint64_t fetching_bytes; /* of the fetches that this clock times */

	/* Only readahead/ follows this pointer, and sets `ahead`. */
	struct readahead *readahead;
	struct {
		uint64_t held_bytes;     /* in ranges that streams hold */
		uint64_t prefetch_bytes; /* requested by started prefetch calls
					  */
		uint64_t prefetch_max; /* the limit on that; further calls wait
					*/
		bool refusing;         /* The latest fetch was not cached. */
	} ahead;
};

/* `fetcher` must be zeroed.  The options are copied. */
void fetcher_init(struct fetcher *fetcher, struct worker_env *env,
		  const struct fetcher_options *o);
/* The worker has joined another cluster, in which file ids mean other files. */
void fetcher_forget_files(struct fetcher *fetcher);
void fetcher_close(struct fetcher *fetcher);
