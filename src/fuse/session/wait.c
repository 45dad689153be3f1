#include "fuse/session/wait.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "runtime/system/proc.h"

enum { LOOK_MS = 50, WATCH_MS = 500, UNKNOWN_SIGNAL_MS = 5000 };

#define BIT(sig) (UINT64_C(1) << ((sig) - 1))

/* Which people and their tools send to end what hangs, also where the program
 * has a handler: that is to run now. */
#define ENDING (BIT(SIGKILL) | BIT(SIGINT) | BIT(SIGTERM))

/* Which end no program that has no handler for them. */
#define HARMLESS                                                     \
	(BIT(SIGCHLD) | BIT(SIGCONT) | BIT(SIGURG) | BIT(SIGWINCH) | \
	 BIT(SIGSTOP) | BIT(SIGTSTP) | BIT(SIGTTIN) | BIT(SIGTTOU))

/* A signal that ends the program is pending as SIGKILL in each thread. */
static bool is_ended_by(const struct proc_status *s, uint64_t ending)
{
	const uint64_t pending = (s->thread_pending | s->process_pending) &
				 ~(s->blocked | s->ignored);

	return (pending & ending) || (pending & ~HARMLESS & ~s->handled);
}

bool wait_is_ended_by(const struct proc_status *status)
{
	return is_ended_by(status, ENDING);
}

static bool should_end(struct wait *w)
{
	struct proc_status status;
	int rv;

	if (w->binding)
		return false;
	rv = proc_status(w->pid, &status);
	if (rv == -EACCES || rv == -EPERM)
		w->pid = 0;
	if (rv == -ESRCH)
		return w->interrupted;
	if (rv)
		return w->interrupted && !w->steadfast &&
		       loop_now_ms(w->loop) - w->interrupted_ms >=
			       UNKNOWN_SIGNAL_MS;
	return is_ended_by(&status, w->steadfast ? 0 : ENDING);
}

/* An unknown signal may be SIGKILL. */
static bool should_hurry(const struct wait *w)
{
	struct proc_status status;

	return w->hurry && w->steadfast && w->begun &&
	       (proc_status(w->pid, &status) || wait_is_ended_by(&status));
}

/* Returns the status as for waitpid(2), or 0 if the caller is not known to be
 * exiting.  An exiting thread gives up its memory before it closes its files.
 * That is checked first: during execve(2), proc_stat() would block until the
 * FLUSH is answered. */
static int wait_caller_exit_status(const struct wait *w)
{
	struct proc_status status;
	struct proc_stat stat;

	if (proc_status(w->pid, &status) || status.has_memory ||
	    proc_stat(w->pid, &stat))
		return 0;
	return stat.exit_status;
}

/* By convention, a program that handles a signal exits with 128 plus its
 * number. */
static bool wait_caller_exits_by_signal(const struct wait *w)
{
	const int status = wait_caller_exit_status(w);

	return WIFSIGNALED(status) || WEXITSTATUS(status) == 128 + SIGINT ||
	       WEXITSTATUS(status) == 128 + SIGTERM;
}

fuse_req_t wait_take(struct wait *w)
{
	return atomic_exchange(&w->req, NULL);
}

static void look(struct timer *t)
{
	struct wait *w = container_of(t, struct wait, timer);
	fuse_req_t req;

	if (w->watches_exit && w->begun && wait_caller_exits_by_signal(w))
		w->hurry(w);
	if ((w->watches_exit && !w->interrupted) || !should_end(w)) {
		if (w->interrupted && should_hurry(w))
			w->hurry(w);
		loop_timer_start(w->loop, t,
				 w->interrupted ? LOOK_MS : WATCH_MS, look);
		return;
	}
	/* The answer is due at once, however long the cancelling takes. */
	req = wait_take(w);
	if (!req)
		return;
	fuse_reply_err(req, EINTR);
	if (w->begun)
		w->cancel(w);
}

static void on_interrupt(fuse_req_t, void *owner)
{
	struct wait *w = owner;

	w->interrupted = true;
	w->interrupted_ms = loop_now_ms(w->loop);
	loop_timer_stop(&w->timer);
	if (!w->starting)
		look(&w->timer);
}

bool wait_init(struct wait *w, struct loop *loop, fuse_req_t req,
	       void (*cancel)(struct wait *w))
{
	w->req = req;
	w->loop = loop;
	w->cancel = cancel;
	w->pid = fuse_req_ctx(req)->pid;
	w->begun = w->interrupted = false;
	list_init(&w->timer.link);
	/* Who answers within it frees what libfuse goes on to use. */
	w->starting = true;
	fuse_req_interrupt_func(req, on_interrupt, w);
	w->starting = false;
	if (w->interrupted)
		look(&w->timer);
	return w->req != NULL;
}

void wait_begun(struct wait *w)
{
	w->begun = true;
	if (w->interrupted && list_empty(&w->timer.link))
		loop_timer_start(w->loop, &w->timer, LOOK_MS, look);
	else if (w->watches_exit && list_empty(&w->timer.link))
		loop_timer_start(w->loop, &w->timer, WATCH_MS, look);
}

void wait_read_begun(struct wait *w, int flags)
{
	wait_begun(w);
	if ((flags & O_DIRECT) && list_empty(&w->timer.link))
		loop_timer_start(w->loop, &w->timer, WATCH_MS, look);
}

void wait_over(struct wait *w)
{
	loop_timer_stop(&w->timer);
	w->begun = false;
}
