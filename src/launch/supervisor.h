/*
 * The supervisor: one child a role of the same binary, started again when it
 * dies, ended in order.  It knows no role, no libuv, no raft and no libfuse.
 *
 * A child has a socket to us as descriptor 3 (SUPERVISOR_CTL_FD): it sends the
 * packet "R" with its addresses once it serves, "W" with a sentence that the
 * user shall see before that, and "E" with one for each error that it logs
 * (log_copy_errors()).  What else it inherits follows as 4, 5, ...  When
 * SIGTERM comes it drains and ends with 0; each packet "D" gives it its time
 * for that anew.
 *
 * A child that dies is started again at once if it had served for a while, else
 * after a pause that doubles up to 0.8 s.  We give up when it fails to become
 * ready several times in a row, when it dies too often, or when its first start
 * ends with a status: that will not get better.  That ends all children, unless
 * the command has been ready and the child can_be_over.
 *
 * For a handover (handover/handover.h), the owner can suspend a child, try
 * another binary in its place, and adopt children from before an execve(2).
 */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "launch/spawn.h"

#define SUPERVISOR_CTL_FD   SPAWN_FIRST_FD
#define SUPERVISOR_CHILDREN 5

struct supervisor;

enum child_state {
	CHILD_WAITING, /* to be started */
	CHILD_STARTING,
	CHILD_READY,
	CHILD_SUSPENDED, /* not started again until the owner says so */
	CHILD_OVER,      /* not wanted any more */
};

/* The owner may change `program`, `argv` and `fds` for the next start. */
struct supervised {
	const char *name;
	const char *program; /* NULL: that of the options */
	char *const *argv;   /* --starts=N is added to it */
	int fds[SPAWN_MAX_FDS - 1];
	unsigned n_fds;
	unsigned ready_ms; /* it must be ready after so long; 0: one minute */
	unsigned drain_ms; /* and gone so long after SIGTERM, else SIGKILL */
	unsigned over_ms;  /* the same after the end of its mountpoint */

	/* Its first start waits until this one is ready, or has ended if it is
	 * a command; NULL: for nobody. */
	const char *after;
	/* Not a role but a command: it must end with 0, once, and what it
	 * writes last to its standard error says why if not.  What follows
	 * "warning: " in a line is a warning. */
	bool command;

	/* How many did its work before this supervisor was there: --starts=N
	 * counts from here. */
	unsigned starts;

	/* What it is for can end from outside: then o->is_over() says so, and
	 * this child is not started again, and everything ends if it was the
	 * only one. */
	bool can_be_over;

	/* For handovers. */
	enum child_state initial; /* CHILD_READY: adopt `pid` and `ctl` */
	pid_t pid;
	int ctl;
	int restart_signal;  /* makes it exit for a successor */
	unsigned restart_ms; /* from that signal to SIGKILL */
	unsigned trial_ms;   /* replaces ready_ms in a trial */
	unsigned stall_ms;   /* for which it may be idle before it is ready */
};

struct supervisor_options {
	const char *program;               /* /proc/self/exe but in tests */
	const struct supervised *children; /* the last is ended first */
	unsigned n;
	unsigned slow_ms; /* of a start that is told of; 0: 20 s */
	void *owner;
	/* All are ready; `addresses` of all of them. */
	void (*ready)(void *owner, const char *addresses);
	/* Something that the user should know, before that. */
	void (*warn)(void *owner, const char *what);
	/* For children that can_be_over; asked when one ends, and when the
	 * mounts of this machine change. */
	bool (*is_over)(void *owner);
	/* Before such a child is ended, or because it is over. */
	void (*ending)(void *owner);
	/* Before `ending`, if we give up on such a child and the others go on.
	 * If it is NULL, they end too. */
	void (*abandon)(void *owner);
	bool abandons_last; /* Call it also if no other child goes on. */
	/* Optional.  Before a stop that the death of our parent has caused. */
	void (*orphaned)(void *owner);

	bool announced; /* `ready` was reported before an execve(2). */
	/* Optional.  `begin` is called first, and `request` whenever
	 * *request_fd is readable.  A signal to stop waits until they return.
	 * They may use the functions at the end of this file. */
	void (*begin)(void *owner, struct supervisor *s);
	void (*request)(void *owner, struct supervisor *s);
	const int *request_fd;
};

/*
 * Runs until a signal stops it (signals.h), or nothing is left to do: 0.  A
 * negative code and the reason if it gave up.  Then no child is left.  The
 * process has one thread, and its signals are ours meanwhile.
 */
int supervisor_run(const struct supervisor_options *o,
		   struct err *err) MUST_CHECK;

/* ---- for `begin` and `request`; `i` is an index of o->children ---- */

struct child_status {
	enum child_state state;
	pid_t pid;
	int ctl;
	bool on_trial;
	const char *failure; /* how its trial ended, or "" */
};

struct child_status supervisor_child(const struct supervisor *s, unsigned i);
/* False once it has begun to end its children. */
bool supervisor_is_running(const struct supervisor *s);
/* True from `ready` until it is asked to stop. */
bool supervisor_is_serving(const struct supervisor *s);

/* Supervises until the next event, for at most `ms`.  Returns whether `fd`,
 * which may be -1, is readable. */
bool supervisor_turn(struct supervisor *s, int fd, unsigned ms);
/* Ends the child with its restart signal, and returns when it has exited. */
void supervisor_suspend(struct supervisor *s, unsigned i);
/* Starts a suspended child on trial: if it exits, it is suspended again. */
void supervisor_try(struct supervisor *s, unsigned i);
/* Ends the trial or suspension, so that the child is restarted as usual. */
void supervisor_resume(struct supervisor *s, unsigned i);
/* Gives up a suspended child without an error. */
void supervisor_retire(struct supervisor *s, unsigned i);
/* Returns when no child is waiting or starting. */
void supervisor_await_starts(struct supervisor *s);
/* Makes supervisor_run() return `err`, or 0 if it is NULL, without calling
 * o->ending().  No child may be running. */
void supervisor_leave(struct supervisor *s, const struct err *err);
