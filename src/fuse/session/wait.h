/*
 * A request of the kernel that waits for others, and may be interrupted.
 *
 * The kernel says INTERRUPT for any signal, once a request, and for a debugger.
 * What kills the program is answered with EINTR at once, and so are SIGINT and
 * SIGTERM, which it may have asked for to end the wait.  All others wait until
 * the bytes have come, as for a file on a disk: those that the program handles
 * (timers, profilers, Go's runtime), Ctrl-Z, SIGCONT.  Then the program is
 * looked at now and then, since the kernel will not tell of the next signal.
 *
 * If /proc does not show the program, the signal is unknown.  The request then
 * gets a few seconds to finish, since even SIGKILL waits for the answer.
 *
 * A request that such a signal may not interrupt is hurried instead, so that it
 * does not wait long for a leader.
 */
#pragma once

#include "fuse/session/session.h"

/* Embed it in the request. */
struct wait {
	_Atomic fuse_req_t req; /* to be answered; NULL: it was */
	/* Set before wait_init(): only the end of the program ends the wait. */
	bool steadfast;
	bool binding; /* While this is set, not even that does. */
	/* Set before wait_init(), or NULL.  Called repeatedly while `steadfast`
	 * or `binding` keeps a signal from ending the wait. */
	void (*hurry)(struct wait *w);
	/* Set before wait_init(), for a FLUSH.  An exiting program gets no
	 * interrupts, so `hurry` is also called if a signal made it exit. */
	bool watches_exit;

	/* private */
	struct loop *loop;
	void (*cancel)(struct wait *w);
	struct timer timer;
	int pid; /* 0: /proc does not show it */
	uint64_t interrupted_ms;
	bool starting, begun, interrupted;
};

/*
 * `cancel` is called after EINTR was answered, if wait_begun() had been called;
 * what was begun then still ends as usual.  False: interrupted already.
 */
bool wait_init(struct wait *w, struct loop *loop, fuse_req_t req,
	       void (*cancel)(struct wait *w)) MUST_CHECK;
/* Something was begun that `cancel` can end. */
void wait_begun(struct wait *w);
/* The same for a READ of a file with these `flags` of open(2).  With O_DIRECT
 * the kernel sends many at once, interrupts none, and lets no signal end the
 * program before all are answered.  So it is looked at unasked. */
void wait_read_begun(struct wait *w, int flags);
/* It has ended, before w->req is answered. */
void wait_over(struct wait *w);
/* On any thread: the request is the caller's to answer, unless it is NULL. */
fuse_req_t wait_take(struct wait *w);

struct proc_status;
/* Whether the signals that are pending for a thread should end its wait. */
bool wait_is_ended_by(const struct proc_status *status);
