/*
 * Sends replies to the kernel from other threads while the first loop is busy.
 *
 * A reply wakes a program, which is a third of the first loop's work for a
 * small file.  So the first loop collects replies in batches, and the loops of
 * a pool send them.  The handlers need no lock, and see the requests in the
 * kernel's order.
 *
 * All threads write to the same descriptor.  A clone of /dev/fuse has its own
 * list of unanswered requests, which the kernel fails when the clone is closed.
 * So clones would have to outlive a crash and a handover too.
 *
 * Call all functions on the first loop.  The threads run until the process
 * exits.
 */
#pragma once

#include <stddef.h>

#include "runtime/loop.h"

struct replies;

enum { REPLY_STATE_MAX = 184 }; /* bytes */

/* Runs on any thread, and must not wait for the first loop. */
typedef void (*reply_fn)(void *state);

/* What the threads send. */
enum replies_mode {
	REPLIES_BY_LOAD, /* batches, while one core is not enough */
	REPLIES_BATCHES, /* batches, at any load */
	REPLIES_ALL,     /* for tests: single replies too */
};

struct replies *replies_new(struct loop *first, unsigned threads,
			    enum replies_mode mode);

/* Replies are collected only between these two calls. */
void replies_begin(struct replies *r);
void replies_end(struct replies *r);

/* Queues a call of `send`, which will copy about `bytes`.  Returns the space
 * for its state, or NULL if the caller should reply itself. */
void *replies_add(struct replies *r, reply_fn send, size_t bytes);
/* Returns when all queued calls have run. */
void replies_flush(struct replies *r);
