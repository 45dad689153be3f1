/*
 * One `load_files`, `preload_files`, `load` or `copy` call on this worker.
 * load_order.c receives and answers it, and load.c fetches each of its files.
 */
#pragma once

#include "store/verify/removals.h"
#include "worker/load/loads.h"

enum load_kind {
	LOAD_BATCH, /* `load_files` */
	LOAD_LIST,  /* `preload_files` */
	LOAD_FILE,  /* `load` */
	LOAD_BLOCK, /* `copy`: one hot block, wherever its home is */
};

struct load_order {
	struct loads *loads;
	enum load_kind kind;
	uint64_t job, bandwidth; /* as in LOAD_REQUEST */
	unsigned requests_per_file;
	schema_u64_array preload; /* as in LOAD_FILES_REQUEST */
	struct list files; /* struct file_load, while they are being fetched */

	/* private to load_order.c */
	struct rpc_call *call;
	uint64_t epoch;
	schema_load_item_array items; /* valid until the call is answered */
	struct load_item only;        /* the item, unless LOAD_BATCH */
	uint32_t block, from;         /* as in COPY_REQUEST */
	struct load_result *results;
	uint64_t *fetched; /* by item */
	uint64_t length;   /* of `only` */
	size_t unfinished;
	size_t begun;            /* items */
	unsigned lanes;          /* the most files in flight */
	uint64_t begin_until_ms; /* No item begins from then on. */
	bool is_beginning;
	schema_u32_array ids;            /* of the workers that take part, */
	struct placement_worker *chosen; /* and those of them that are live */
	unsigned n_chosen;
	uint64_t rule_changes; /* as counted when the call arrived */
	struct peer_set_wait set;
	struct store_confirm confirm; /* `files` is set while it runs. */
	bool is_cancelled;            /* during that */
	struct timer timer;           /* begins items, or polls the index */
};

/* What became of one file. */
struct file_loaded {
	int code;
	const struct err *err; /* why it failed or is incomplete, or NULL */
	bool complete, full;
	uint64_t length, fetched;
};

/* load_order.c */

/* Whether this worker should have the block.  If so, *first is the other worker
 * to ask first, or 0. */
bool load_order_wants(const struct load_order *o, struct block_id block,
		      unsigned copies, uint32_t *first);
/* The first byte from `at` on that this worker should have and lacks, or
 * `length` if there is none before that. */
uint64_t load_order_next_missing(const struct load_order *o,
				 const struct load_item *item, uint64_t length,
				 uint64_t at);
/* The bytes of the file's blocks that this worker should have. */
uint64_t load_order_share(const struct load_order *o,
			  const struct load_item *item, uint64_t length);
/* Records the result of an item.  The last one answers the call and frees `o`.
 */
void load_order_finish(struct load_order *o, const struct load_item *item,
		       const struct file_loaded *loaded);

/* refusal.c */

/* Gives the cause and a remedy if the range at `at` was fetched, but not
 * cached.  `share` is from load_order_share(). */
void load_explain_refusal(const struct loads *loads, const struct file *f,
			  uint64_t share, uint64_t at, struct err *why);

/* load.c */

/* Fetches the item's file from the offset `from`, and takes over the reference
 * to it.  Calls load_order_finish(), perhaps before it returns. */
void file_load_start(struct load_order *o, const struct load_item *item,
		     struct file *file, uint64_t from);
/* Fails the first of o->files with -ECANCELED. */
void file_load_cancel_first(struct load_order *o);
