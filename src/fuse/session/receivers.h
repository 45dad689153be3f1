/*
 * Threads that serve the kernel's requests while one core is not enough.
 * The first loop does not read /dev/fuse during that time.
 *
 * A *receiver* reads a batch of requests, enters the first loop
 * (loop_uv_enter()), and runs the usual handlers.  So those need no locks of
 * their own.  System calls and copies, which are most of the work, are deferred
 * until the receiver has left the loop.
 *
 * Receivers lose the kernel's order.  A request that depends on it is set aside
 * until all earlier ones have been handled.  Only later requests of that kind
 * wait for it.
 *
 * All threads use one descriptor.  A clone of /dev/fuse has its own list of
 * unanswered requests, which the kernel fails when the clone is closed, and
 * which only that clone can answer.  Release 0.3.0 could not take those over.
 *
 * Call the functions on or inside the first loop, unless stated otherwise.  The
 * threads run until the process exits.
 */
#pragma once

#include <stddef.h>

#include "runtime/loop/loop.h"

struct fuse_in_header;
struct receivers;

enum { RECEIVERS_MAX = 8 };        /* More would only wait for each other. */
enum { RECEIVER_STATE_MAX = 184 }; /* bytes */

enum receivers_mode {
	RECEIVERS_BY_LOAD,
	RECEIVERS_ALWAYS,
};

/* The owner's callbacks. */
struct receivers_ops {
	/* On receiver `index`, outside the loop.  Returns a request that is
	 * valid until its next call, or NULL and sets errno. */
	struct fuse_in_header *(*read)(void *owner, unsigned index);
	bool (*needs_order)(void *owner, const struct fuse_in_header *request);
	/* `in_order` is true at least if the request needs order. */
	void (*handle)(void *owner, struct fuse_in_header *request,
		       bool in_order);
	void (*recalled)(void *owner); /* The first loop must read again. */
};

/* `first` must be run by loop_uv_serve(). */
struct receivers *receivers_new(struct loop *first, unsigned threads,
				enum receivers_mode mode);
void receivers_attach(struct receivers *all, int device,
		      const struct receivers_ops *ops, void *owner);

/* Call after the first loop has read requests.  Returns true if the receivers
 * take over. */
bool receivers_try_start(struct receivers *all) MUST_CHECK;
/* Whether they may have requests that no handler has seen yet. */
bool receivers_are_active(const struct receivers *all);
/* Returns a value for `since` below. */
uint64_t receivers_position(const struct receivers *all);
/* For timeouts that must exclude a stall: whether they have handled all that
 * they had read at that time, and have gone on reading.  True if they are not
 * active. */
bool receivers_keep_up(const struct receivers *all, uint64_t since);
/* Makes the first loop receive alone for a while, from its next turn on. */
void receivers_recall(struct receivers *all);
/* Completes a recall before it returns.  Not for handlers. */
void receivers_stop(struct receivers *all);

/* Any thread. */
bool receiver_is_this_thread(void);
/* In a handler: has `run` called outside the loop, for which it must not wait.
 * Returns the space for its state, or NULL if the caller has to do the work. */
void *receiver_defer(void (*run)(void *state));
/* The same for a task.  Returns false instead of NULL. */
bool receiver_defer_task(struct task *t, task_fn run) MUST_CHECK;
/* Returns when all deferred calls have run. */
void receivers_flush(struct receivers *all);
/* Outside the first loop: as loop_post() to it, but a receiver saves the
 * wake-up. */
void receivers_post(struct receivers *all, struct task *t, task_fn run);
