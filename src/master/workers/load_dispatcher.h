/*
 * Has workers cache files, for load jobs, the preloader and the replicator.
 *
 * A user opens a stream and submits files to it.  The dispatcher finds the
 * workers that should have each file's blocks, queues the file for each of
 * them, and sends the queues in batches (`load_files`).  Its limits are:
 *
 * - Each worker has LOAD_WINDOW requests in flight, divided equally among the
 *   streams that use it.  A slow worker delays only its own queue.
 * - A storage with the option acached.background-requests has that many in
 *   flight in the whole cluster, divided equally among the queues that need it.
 *
 * A file counts as one request for each LOAD_REQUEST_BYTES, and as at most
 * LOAD_REQUESTS_PER_FILE.  The dispatcher follows changes of the worker set,
 * but repeats nothing that has failed.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "master/workers/duplicates.h"
#include "master/workers/workers.h"

#define LOAD_WINDOW       1024
#define LOAD_BATCH        32 /* files per call */
#define LOAD_REPLICAS_MAX 16 /* the limit of placement_order() */

struct load_dispatcher {
	uint64_t submitted; /* files, since the term began */

	/* private */
	struct workers *workers;
	struct duplicates *duplicates;
	unsigned (*storage_limit)(void *owner, uint32_t mount);
	void *owner;
	struct map by_worker; /* struct load_worker */
	struct map by_mount;  /* struct load_storage */
	struct list ready;    /* queues that should be sent */
	struct list filling;  /* queues that wait for a full batch */
	struct list answered; /* calls whose results are not handled yet */
	struct list streams;  /* those that have files */
	unsigned n_streams;
	bool expects_files; /* some came or were announced since the last turn
			     */
	bool stopped, turn_posted;
	struct task turn;
	struct load_scratch *scratch;
};

enum load_action {
	LOAD_FETCH,  /* cache the blocks that are missing */
	LOAD_CHECK,  /* only tell whether they are cached */
	LOAD_VERIFY, /* the same, after verifying their checksums */
	/* Cache LOAD_REQUEST_BYTES from `offset`, in free or idle space. */
	LOAD_PRELOAD,
};

/* One file.  The user's memory, and the dispatcher's until done(). */
struct file_load {
	uint64_t id, length; /* of the version */
	uint64_t offset;     /* 0 except for LOAD_PRELOAD */
	uint32_t mount;
	uint8_t copies; /* replicas per block, 1 to LOAD_REPLICAS_MAX */
	uint8_t action; /* enum load_action */

	/* private */
	bool complete, full;
	bool is_outdated; /* the set has changed since it was placed */
	uint32_t n_parts, unanswered, fetched;
	struct load_part *parts;
	struct err *err; /* as in struct load_outcome, or NULL */
};

struct load_outcome {
	/* The first failure.  ERR_NO_WORKER: the set is empty.  -ESTALE: the
	 * version no longer exists.  -ECANCELED: the stream was cancelled, or a
	 * worker was lost. */
	int code;
	/* Without a failure: why a worker has refused the file, or "". */
	const char *message;
	bool complete;    /* every worker has all its blocks */
	bool full;        /* a worker has no space for them */
	uint32_t fetched; /* bytes; only for LOAD_PRELOAD */
};

struct load_stream {
	/* Comes once for each file, never inside a function of this header.  It
	 * may free or resubmit the file, but must not close the stream. */
	void (*done)(struct load_stream *s, struct file_load *file,
		     const struct load_outcome *outcome);
	/* May be NULL.  `worker` has all its blocks of the file.  `blocks` is
	 * the number of whole blocks that it has, or 0 if that is unknown. */
	void (*cached)(struct load_stream *s, const struct file_load *file,
		       uint32_t worker, uint32_t blocks);
	/* May be NULL.  A queue has been sent, so load_stream_has_room() may
	 * have become true.  It must not call a function of this header. */
	void (*hungry)(struct load_stream *s);
	/* May be NULL, for all live workers.  Returns the workers that take
	 * part now, and in *ids their ids unless they are all. */
	const struct worker_set *(*targets)(struct load_stream *s,
					    schema_u32_array *ids);
	uint64_t job, bandwidth; /* as in LOAD_REQUEST; may be 0 */

	size_t n_files; /* submitted and not done */

	/* private */
	struct load_dispatcher *dispatcher;
	struct list link;
	struct map queues; /* struct load_queue, by mount and worker */
	unsigned n_long;   /* queues that need no more files for now */
	bool draining, cancelled;
};

/* The number of bytes that the action covers. */
uint64_t load_bytes(const struct file_load *file);

/* `storage_limit` returns a mount's acached.background-requests, or 0. */
void load_dispatcher_init(struct load_dispatcher *d, struct workers *workers,
			  struct duplicates *duplicates,
			  unsigned (*storage_limit)(void *owner,
						    uint32_t mount),
			  void *owner);
/* Cancels all streams, and sends nothing more. */
void load_dispatcher_stop(struct load_dispatcher *d);
bool load_dispatcher_idle(const struct load_dispatcher *d);
/* It must be idle. */
void load_dispatcher_close(struct load_dispatcher *d);

/* The public members are set, and the others are zero. */
void load_stream_open(struct load_stream *s, struct load_dispatcher *d);
/* `n_files` must be 0. */
void load_stream_close(struct load_stream *s);

/* Whether more files should be submitted: some worker's queue is short, and the
 * stream is within its share of the leader's memory.  If not, ask again after a
 * done() or hungry().  This is advice; submitting always succeeds. */
bool load_stream_has_room(struct load_stream *s);
void load_stream_submit(struct load_stream *s, struct file_load *file);
/* Says that the user is still looking for files in this loop iteration, so that
 * short batches wait for them. */
void load_stream_expect_files(struct load_stream *s);
/* Ends all files soon, including those that are submitted later. */
void load_stream_cancel(struct load_stream *s);
