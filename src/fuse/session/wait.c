#include "fuse/session/wait.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

enum { LOOK_MS = 50, WATCH_MS = 500, UNKNOWN_SIGNAL_MS = 5000 };

#define BIT(sig) (UINT64_C(1) << ((sig)-1))

/* Which people and their tools send to end what hangs, also where the program
 * has a handler: that is to run now. */
#define ENDING (BIT(SIGKILL) | BIT(SIGINT) | BIT(SIGTERM))

/* Which end no program that has no handler for them. */
#define HARMLESS                                                     \
	(BIT(SIGCHLD) | BIT(SIGCONT) | BIT(SIGURG) | BIT(SIGWINCH) | \
	 BIT(SIGSTOP) | BIT(SIGTSTP) | BIT(SIGTTIN) | BIT(SIGTTOU))

static uint64_t mask(const char *line, const char *name)
{
	const size_t len = strlen(name);

	return strncmp(line, name, len) ? 0 : strtoull(line + len, NULL, 16);
}

/* A signal that ends the program is pending as SIGKILL in each thread.  The
 * line of groups may be long: it comes in pieces, which are no names. */
static bool is_ended_by(FILE *status, uint64_t ending)
{
	uint64_t pending = 0, held = 0, handled = 0;
	bool gone = true;
	char line[256];

	while (fgets(line, sizeof(line), status)) {
		gone = false;
		pending |= mask(line, "SigPnd:") | mask(line, "ShdPnd:");
		held |= mask(line, "SigBlk:") | mask(line, "SigIgn:");
		handled |= mask(line, "SigCgt:");
	}
	pending &= ~held;
	return gone || (pending & ending) || (pending & ~HARMLESS & ~handled);
}

bool wait_is_ended_by(FILE *status)
{
	return is_ended_by(status, ENDING);
}

static bool should_end(struct wait *w)
{
	char path[32];
	FILE *status;
	bool ended;

	if (w->binding)
		return false;
	snprintf(path, sizeof(path), "/proc/%d/status", w->pid);
	status = w->pid > 0 ? fopen(path, "re") : NULL;
	if (!status && (errno == EACCES || errno == EPERM))
		w->pid = 0;
	if (!status)
		return w->interrupted && !w->steadfast &&
		       loop_now_ms(w->loop) - w->interrupted_ms >=
			       UNKNOWN_SIGNAL_MS;
	ended = is_ended_by(status, w->steadfast ? 0 : ENDING) &&
		(w->interrupted || !ferror(status));
	fclose(status);
	return ended;
}

/* An unknown signal may be SIGKILL. */
static bool should_hurry(const struct wait *w)
{
	char path[32];
	FILE *status;
	bool ended;

	if (!w->hurry || !w->steadfast || !w->begun)
		return false;
	snprintf(path, sizeof(path), "/proc/%d/status", w->pid);
	status = w->pid > 0 ? fopen(path, "re") : NULL;
	if (!status)
		return true;
	ended = is_ended_by(status, ENDING);
	fclose(status);
	return ended;
}

static FILE *wait_open_proc(const struct wait *w, const char *name)
{
	char path[32];

	snprintf(path, sizeof(path), "/proc/%d/%s", w->pid, name);
	return w->pid > 0 ? fopen(path, "re") : NULL;
}

/* An exiting thread gives up its memory before it closes its files. */
static bool wait_caller_is_exiting(const struct wait *w)
{
	FILE *status = wait_open_proc(w, "status");
	bool has_memory = false, is_complete = false;
	char line[256];

	if (!status)
		return false;
	while (fgets(line, sizeof(line), status)) {
		has_memory |= strncmp(line, "VmSize:", 7) == 0;
		is_complete |= strncmp(line, "Threads:", 8) == 0;
	}
	fclose(status);
	return is_complete && !has_memory;
}

/* Returns the status as for waitpid(2), or 0 if /proc does not show it.  Only
 * for an exiting thread: during execve(2), reading `stat` would block until the
 * FLUSH is answered. */
static int wait_caller_exit_status(const struct wait *w)
{
	enum { NAME_FIELD = 2, EXIT_CODE_FIELD = 52 };
	FILE *stat = wait_open_proc(w, "stat");
	char line[2048];
	const char *at;

	if (!stat)
		return 0;
	line[fread(line, 1, sizeof(line) - 1, stat)] = '\0';
	fclose(stat);
	at = strrchr(line, ')');
	for (int field = NAME_FIELD; at && field < EXIT_CODE_FIELD; field++)
		at = strchr(at + 1, ' ');
	return at ? (int)strtol(at, NULL, 10) : 0;
}

/* By convention, a program that handles a signal exits with 128 plus its
 * number. */
static bool wait_caller_exits_by_signal(const struct wait *w)
{
	const int status =
		wait_caller_is_exiting(w) ? wait_caller_exit_status(w) : 0;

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

static void on_interrupt(fuse_req_t req ATTR_UNUSED, void *owner)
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
