/*
 * Copies of blocks on workers that are not their home.
 *
 * The home plans them (copies.c): it knows how much its blocks are used, here
 * and where copies are, asks the other workers how busy they are, and has those
 * that are least busy make a copy.  It tells readers who has one.  Who gets a
 * copy fetches it and keeps it (copy.c), until it is spare and room is needed.
 *
 * On the worker's loop.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "rpc/server.h"
#include "runtime/timers.h"
#include "worker/fetch/fetcher.h"
#include "worker/load/loads.h"
#include "worker/replicas/broadcast.h"
#include "worker/replicas/heat.h"
#include "worker/replicas/pins.h"

#define COPIES_MAX 64 /* of one block */

struct replicator {
	struct worker_env *env;
	struct loop *loop;
	struct store *store;
	struct cluster *cluster;
	struct fetcher *fetcher;
	struct loads *loads;

	struct heat_table heat;
	/* That are being answered.  Those of workers do not count: copies are
	 * made by them, and would be a reason for more. */
	unsigned reads;

	/* The home's: */
	struct list planned;   /* hot blocks, and those that have copies */
	struct map by_block;   /* the same */
	unsigned told;         /* readers, of copies */
	struct map neighbours; /* the other workers, by id */
	unsigned next_asked;
	struct timer tick;
	bool ticking;
	uint64_t made, made_bytes, cooled; /* copies, since the start */

	/* What is kept for others: by file an enum kept_copy. */
	struct map kept;

	struct pins pins;
	struct passing passing;
};

enum kept_copy { COPY_KEPT = 1, COPY_SPARE };

/* `replicator` must be zeroed. */
void copies_start(struct replicator *replicator, struct worker_env *env,
		  struct fetcher *fetcher, struct loads *loads);
void copies_stop(struct replicator *replicator);
/* All ids mean other files from now on. */
void copies_forget(struct replicator *replicator);
void copies_close(struct replicator *replicator);

/* What readers do. */
void copies_note_open(struct replicator *replicator, uint64_t file);
void copies_note_read(struct replicator *replicator, struct block_id block,
		      const struct rpc_call *call);
/* Ends a read that replicator_note_read() has counted. */
void copies_note_read_end(struct replicator *replicator);
/* Live workers that have copies of a block of ours; how many. */
unsigned copies_list(struct replicator *replicator, struct block_id block,
		     uint32_t out[COPIES_MAX]);

/* Why the first block of a file has its copies, or is one; "" if there is
 * nothing to say. */
enum { COPIES_TEXT = 200 };
void copies_explain(const struct replicator *replicator, uint64_t file,
		    char out[COPIES_TEXT]);
/* The same for the next of all blocks that have copies, from *at on, which is
 * NULL for the first; false: there are no more. */
struct planned;
bool copies_next(const struct replicator *replicator, const struct planned **at,
		 char out[COPIES_TEXT]);

/* A file has another rule than its info said. */
void copies_ruled(struct replicator *replicator, uint64_t file,
		  const struct rules *rules);

/* ---- copy.c ---- */

/* All of the block is in our store. */
bool copy_is_here(const struct replicator *replicator, struct block_id block);
/* Whether any block of the file that is here has its home here. */
bool copies_has_own_block(const struct replicator *replicator, uint64_t file);
/* The file is no more in the store. */
void copies_removed(struct replicator *replicator, uint64_t file);
/* What is ours now is a copy no longer. */
void copies_set_changed(struct replicator *replicator);
void serve_copy(struct replicator *replicator, struct rpc_call *call,
		const struct copy_request *req);
void serve_busy(struct replicator *replicator, struct rpc_call *call,
		const struct busy_request *req);
