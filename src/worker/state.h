/*
 * The state of a worker: that of each part, as the header of its name has it.
 * Only the files of this folder include it.
 *
 *	open.c read.c load.c serve.c   the calls that it serves: serve.h
 *	files.h    what must be known of a file to fetch it
 *	ahead.h    how much to fetch for a read
 *	streams.h  what is fetched and held ahead of who reads in order
 *	weights.h  files that are read whole, in any order
 *	fetches.h  ranges on their way here: one fetch each
 *	sources.h  where their bytes come from
 *	shares.h   whose turn it is to be fetched
 *	budget.h   who may have how much memory
 *	drafting.h  what is written, until it is persisted
 *	mounts.h   under-storages, by mount
 *	prefetch.h  what will be read soon
 *	control.h  registration and reports, and the set of workers
 *	listeners.h  the other masters, which hear the reports too
 *	news.h     what a master has not heard yet
 *	history.h  why opens were hits or misses
 *	grants.h   who holds which descriptor
 *	in_use.h   versions that somebody has open
 *	keeping.h  which drafts are needed no more
 *	busiest.h  what is opened most
 *	heat.h     how much each block is used
 *	pace.h     how fast a load may fetch
 *	throttle.h  how loads yield to readers
 *	scans.h    how a data set over its quota yields to its neighbours
 *	copies.h   copies of blocks on workers that are not their home
 *	passing.h  long files that several hosts read at the same time
 *	yield.h    readers pause for a copy when the link is full
 *	persist.h  what is brought to under-storage
 *	tiers.h    what the tiers hold and move
 */
#pragma once

#include "worker/common/budget.h"
#include "worker/common/mounts.h"
#include "worker/common/shares.h"
#include "worker/fetch/fetches.h"
#include "worker/fetch/files.h"
#include "worker/fetch/history.h"
#include "worker/fetch/in_use.h"
#include "worker/fetch/prefetch.h"
#include "worker/fetch/readahead.h"
#include "worker/fetch/scans.h"
#include "worker/fetch/streams.h"
#include "worker/heartbeat/heartbeat.h"
#include "worker/heartbeat/tiers.h"
#include "worker/load/job_limit.h"
#include "worker/load/throttle.h"
#include "worker/persist/executor.h"
#include "worker/read/busiest.h"
#include "worker/read/grants.h"
#include "worker/read/yield.h"
#include "worker/replicas/broadcast.h"
#include "worker/replicas/pins.h"
#include "worker/replicas/replicator.h"
#include "worker/serve.h"
#include "worker/worker.h"
#include "worker/write/draft.h"
#include "worker/write/retention.h"

struct worker {
	struct worker_options o;
	struct loop *loop;
	struct store *store;
	struct rpc_identity identity;
	struct rpc_server *server;
	char **addresses; /* bound, NULL-terminated */

	struct cluster cluster;
	struct control control;
	struct mounts mounts;
	struct budget budget;
	struct files files;
	struct fetches fetches;
	struct drafting drafting;
	struct read_end read_ends[READ_ENDS]; /* by file and offset */
	struct streams streams;
	struct history history;
	struct grants grants;
	struct in_use in_use;
	struct keeping keeping;
	struct pins pins;
	struct store_tier counted[N_TIERS]; /* by tiers_count() */

	struct {
		uint64_t bytes;      /* that calls of read may need at once */
		struct list waiting; /* calls beyond that */
		bool starting;
	} reads;
	struct {
		uint64_t number; /* of the last one */
		unsigned calls;  /* of it under way */
		uint64_t ended_ms;
		struct pace *paces;
	} load;
	struct throttle throttle;
	struct scans scans;

	struct prefetch prefetch;
	struct verifies verifies;
	struct worker_fsck *fsck; /* the last one's; NULL: none */
	struct busiest busiest;
	struct copies copies;
	struct passing passing;
	struct persisting persisting;
	struct yield yield;

	/* Posted or in flight, with a callback to come. */
	unsigned busy;
	bool stopping, served, given_up;
	struct timer patience;
	struct task stop_task;
	void (*stopped)(void *owner, bool all);
	void *stopped_owner;
};

uint64_t worker_wall_ms(const struct worker *w);
/* The worker does not stop until worker_end(). */
void worker_begin(struct worker *w);
void worker_end(struct worker *w);
