/*
 * The loop of a process, on libuv.
 *
 * The main function of a process makes its loops; all others just take a
 * `struct loop`.
 */

#pragma once

#include "runtime/loop/loop.h"

struct uv_loop_s;

/* Exits on out of memory or descriptors: a process starts with its loops. */
struct loop *loop_uv_new(void);
/* The same, but NULL and errno for want of descriptors. */
struct loop *loop_uv_try_new(void);
void loop_uv_free(struct loop *l);

/* On the calling thread, until something on the loop calls loop_uv_stop(); what
 * was posted by then has run. */
void loop_uv_run(struct loop *l);
void loop_uv_stop(struct loop *l);
/* One turn, which waits for something to do. */
void loop_uv_run_once(struct loop *l);

/*
 * Runs the loop until the process exits.  While the loop is *shared*, another
 * thread may enter it between two turns, and act as its thread until it leaves.
 * One thread is inside at a time.  Sharing costs a system call per turn.
 */
[[noreturn]] void loop_uv_serve(struct loop *l);
void loop_uv_share(struct loop *l, bool shared); /* on the loop's own thread */
void loop_uv_enter(struct loop *l); /* may wait until the loop is shared */
void loop_uv_leave(struct loop *l);
/* Call after leaving work for the end of a turn, since a thread that has
 * entered is in none.  Timers and watches do so themselves. */
void loop_uv_need_turn(struct loop *l);

/* The loop's clock stands still while the loop does not run.  Call this after
 * slow work at the start of a process, so that timers do not expire early. */
void loop_uv_update_clock(struct loop *l);

/* In a child that was forked while the loop ran: closes its descriptor, and no
 * more; the loop is not to be used again. */
void loop_uv_abandon(struct loop *l);

/*
 * Tells what a turn took, from the end of its wait to the next wait: all that
 * runs on the loop, libuv's and libraft's own work too.  Turns of less than
 * half a millisecond are not told, but added up; what they used may be in the
 * next one's `cpu_us`, so that this is too high by at most as much.  What is
 * done before the loop runs is no turn.  To be called before that, by its
 * thread.
 */
typedef void (*loop_turn_fn)(void *owner, uint64_t wall_us, uint64_t cpu_us);
void loop_uv_measure(struct loop *l, loop_turn_fn turn, void *owner);

/* For the sockets of rpc/, the watched descriptors of runtime/ and raft_uv in
 * master/ alone. */
struct uv_loop_s *loop_uv(struct loop *l);
