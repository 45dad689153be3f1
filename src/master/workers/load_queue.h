/*
 * The state that the two halves of the load dispatcher share:
 * load_dispatcher.c decides what is sent when, and load_calls.c makes the
 * calls.
 */
#pragma once

#include "master/workers/load_dispatcher.h"

/* What one worker does for a file. */
struct load_part {
	struct list link; /* in its queue, or in its call */
	struct file_load *file;
	uint64_t epoch; /* in which the worker was chosen */
	uint32_t worker;
};

struct load_worker {
	unsigned n_queues;
	uint64_t mark; /* see struct load_scratch */
};

struct load_storage {
	unsigned n_queues;
	unsigned requests;   /* in flight */
	struct list waiting; /* queues that its limit holds back */
};

/* The parts of one stream, for one worker and one mount.  It exists while it
 * has parts or calls. */
struct load_queue {
	/* In the dispatcher's `ready` or `filling`, in the storage's `waiting`,
	 * or in no list if only a reply can let it go on. */
	struct list link;
	enum { QUEUE_IDLE, QUEUE_FILLING, QUEUE_READY, QUEUE_WAITING } state;
	uint64_t flush_ms; /* when it leaves `filling` at the latest */
	struct load_stream *stream;
	uint32_t worker_id, mount;
	struct load_worker *worker;
	struct load_storage *storage;
	struct list parts;
	size_t n_parts;
	struct list calls;
	unsigned requests, storage_requests; /* of the calls */
	bool calls_cancelled;
};

/* One worker's result for one file. */
struct part_result {
	int code;
	schema_str message;
	bool complete, full;
	uint32_t blocks, fetched;
};

/* One call to a worker. */
struct load_call {
	struct list link; /* in its queue */
	struct load_queue *queue;
	struct list parts;
	unsigned n_parts;
	unsigned requests, storage_requests;
	unsigned requests_per_file;
	uint64_t epoch;
	struct rpc_pending pending;

	/* Once it is answered: */
	struct list answered_link; /* in the dispatcher's `answered` */
	struct part_result
		*results; /* with their messages, in one allocation */
};

/* Buffers for one placement and for one request. */
struct load_scratch {
	uint32_t *homes;
	size_t homes_capacity;
	uint64_t mark; /* a worker with this mark is among `homes` */
	struct load_item items[LOAD_BATCH];
	uint64_t offsets[LOAD_BATCH];
	struct file_strings strings[LOAD_BATCH];
	uint32_t holders[LOAD_BATCH][LOAD_HOLDERS];
	struct duplicate duplicates[LOAD_BATCH][FILE_DUPLICATES];
};

/* load_dispatcher.c */

bool load_fetches(const struct file_load *file);
struct namespace *load_tree(const struct load_dispatcher *d);
uint64_t load_block_size(const struct load_dispatcher *d);
/* `ids` is as in load_stream.targets, and may be NULL. */
struct worker_set load_stream_targets(struct load_stream *s,
				      schema_u32_array *ids);
/* Takes over an answered call, and a copy of `results`, which has one element
 * for each of its parts. */
void load_call_finish(struct load_call *call,
		      const struct part_result *results);

/* load_calls.c */

/* Describes the file in the scratch item `index`.  Sets *needs_storage unless
 * the worker will get all of it from a cache. */
int load_describe(struct load_dispatcher *d, const struct file_load *file,
		  unsigned index, bool *needs_storage) MUST_CHECK;
/* Sends the call, whose parts are described in the scratch items. */
void load_call_send(struct load_call *call);
