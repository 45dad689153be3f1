/*
 * An event loop: tasks, timers, the time, and the transport of rpc/.
 *
 * A mutable object belongs to one loop and is touched only on its thread; other
 * threads reach it by posting a task.  What is shared between loops instead
 * (store/, metrics) says so in its header and locks inside.
 *
 * Above runtime/ and rpc/ nobody sees what is below a loop: libuv in a process,
 * or the simulated loop of tests/lib/sim.h, whose clock jumps from timer to
 * timer.  On that one, masters, workers and clients run as one cluster in one
 * thread, the same way for the same seed, with no socket and no sleep.
 */

#pragma once

#include <stdint.h>

#include "runtime/loop/task.h"
#include "runtime/loop/timers.h"
#include "runtime/threads/lock.h"

struct transport; /* rpc/transport.h */

typedef void (*timer_fn)(struct timer *t);

/* Any thread.  Tasks of one thread run in the order they were posted, never
 * before loop_post() returns. */
void loop_post(struct loop *l, struct task *t, task_fn run);

/* Any thread.  Returns false if another thread is running the loop.  A loop
 * that nobody runs belongs to the thread that sets it up or takes it down. */
bool loop_is_owned(const struct loop *l);

/* The rest on the loop's thread, which they assert.  A timer fires once, after
 * at least `delay_ms`; timers of one moment fire in the order they were
 * started.  One that runs may not be started; one that has fired may be
 * stopped. */
void loop_timer_start(struct loop *l, struct timer *t, uint64_t delay_ms,
		      timer_fn fire);
void loop_timer_stop(struct timer *t);

/* Monotonic; stands still while a task runs. */
uint64_t loop_now_ms(const struct loop *l);
/* The same clock as it is now, also after the process stood still. */
uint64_t loop_clock_us(const struct loop *l);

/* From here on: for the two kinds of loop. */

struct loop_ops {
	uint64_t (*now_ms)(const struct loop *l);
	uint64_t (*clock_us)(const struct loop *l);
	void (*wake)(struct loop *l); /* any thread: a turn is wanted soon */
	void (*wake_at)(struct loop *l, uint64_t at_ms);
};

struct loop {
	const struct loop_ops *ops;
	struct transport *transport;
	struct timers timers;
	uint64_t wake_ms; /* wake_at() was called for; UINT64_MAX: not */
	const void *_Atomic owner; /* loop_this_thread(); NULL: not running */

	struct mutex mutex;
	struct list posted; /* protected by mutex */
};

void loop_init(struct loop *l, const struct loop_ops *ops);
void loop_close(struct loop *l); /* nothing may be posted or started any more */

/* Identifies the calling thread.  A forked child keeps its parent's value. */
const void *loop_this_thread(void);

/* Runs what was posted before and is due; whether there was any. */
bool loop_turn(struct loop *l);
bool loop_has_posted(struct loop *l); /* tasks that did not run yet */
