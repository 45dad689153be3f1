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
#include "worker/replicas/heat.h"

#define COPIES_MAX 64 /* of one block */

struct worker;

struct copies {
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
};

enum kept_copy { COPY_KEPT = 1, COPY_SPARE };

void copies_start(struct worker *w);
void copies_stop(struct worker *w);
/* All ids mean other files from now on. */
void copies_forget(struct worker *w);
void copies_close(struct worker *w);

/* What readers do. */
void copies_note_open(struct worker *w, uint64_t file);
void copies_note_read(struct worker *w, struct block_id block,
		      const struct rpc_call *call);
/* Live workers that have copies of a block of ours; how many. */
unsigned copies_list(struct worker *w, struct block_id block,
		     uint32_t out[COPIES_MAX]);

/* Why the first block of a file has its copies, or is one; "" if there is
 * nothing to say. */
enum { COPIES_TEXT = 200 };
void copies_explain(const struct worker *w, uint64_t file,
		    char out[COPIES_TEXT]);
/* The same for the next of all blocks that have copies, from *at on, which is
 * NULL for the first; false: there are no more. */
struct planned;
bool copies_next(const struct worker *w, const struct planned **at,
		 char out[COPIES_TEXT]);

/* A file has another rule than its info said. */
void copies_ruled(struct worker *w, uint64_t file, const struct rules *rules);

/* ---- copy.c ---- */

/* All of the block is in our store. */
bool copy_is_here(const struct worker *w, struct block_id block);
/* Whether any block of the file that is here has its home here. */
bool copies_has_own_block(const struct worker *w, uint64_t file);
/* The file is no more in the store. */
void copies_removed(struct worker *w, uint64_t file);
/* What is ours now is a copy no longer. */
void copies_set_changed(struct worker *w);
void serve_copy(void *role, struct rpc_call *call, const void *request);
void serve_busy(void *role, struct rpc_call *call, const void *request);
