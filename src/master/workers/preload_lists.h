/*
 * Hands out the small files of one preload to the workers.
 *
 * The leader only appends each file's id to the list of its home.  One call
 * (`preload_files`) carries hundreds of them, and returns only totals.  The
 * worker looks up the files by ranges of ids (worker/fetch/info_cache.h), and
 * keeps a few in flight.
 *
 * No call is repeated, and a file whose home moves to a new worker is left out.
 * Runs on the master's loop.
 */
#pragma once

#include "master/workers/workers.h"

/* The most that one worker fetches at a time. */
#define PRELOAD_WORKER_REQUESTS 256
#define PRELOAD_WORKER_BYTES    (UINT64_C(128) << 20)
/* This many files fill the calls to one worker. */
#define PRELOAD_WORKER_FILES (4 * PRELOAD_FILES_MAX)

/* What became of some files. */
struct preload_outcome {
	uint64_t files, bytes; /* as they were added */
	/* Of the whole call.  -ECANCELED: preload_lists_cancel() was called, or
	 * the worker was lost. */
	int code;
	bool may_have_fetched;             /* although there is an error */
	struct preload_files_reply counts; /* zeros after an error */
};

struct preload_lists {
	/* Never comes inside preload_lists_add().  It must not call a function
	 * of this header. */
	void (*done)(struct preload_lists *s, const struct preload_outcome *o);
	uint64_t n_files; /* added and not done */
	unsigned n_calls; /* in flight */

	/* private */
	struct workers *workers;
	struct map by_worker; /* struct preload_list */
	struct list ready;    /* lists that have files and room for a call */
	struct list calls;
};

/* `done` is set, and the other members are zero. */
void preload_lists_open(struct preload_lists *s, struct workers *workers);
/* `n_files` must be 0. */
void preload_lists_close(struct preload_lists *s);

/* The file fits into one block and one request. */
void preload_lists_add(struct preload_lists *s, uint64_t id, uint32_t length);
/* Sends one call, and returns false if there is none to send.  The worker
 * begins no file after `begin_ms`.  Files that it has not begun return to its
 * list. */
bool preload_lists_send(struct preload_lists *s, uint32_t begin_ms);
/* Ends the files in the lists at once, and those of the calls soon. */
void preload_lists_cancel(struct preload_lists *s);
