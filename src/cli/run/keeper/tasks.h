/*
 * The connections between a keeper and the tasks of its node.
 *
 * They meet at an abstract Unix socket, which only one process can bind and
 * which leaves nothing behind.  Both sides check the other's uid.  A task sends
 * one greeting.  It shuts its side down when its command has ended, which to
 * the keeper is the same as its death, unless it reports first: one byte for a
 * success, or two bytes with the exit status of a failure.
 */
#pragma once

#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <sys/types.h>

#include "cli/run/keeper/summary.h"
#include "cli/run/options.h"

#define TASKS_CONTAINER_ADVICE                                                 \
	"The tasks of a node share one acached, so they cannot be in "         \
	"separate containers. Start acached outside, as in `acached run ... "  \
	"-- apptainer exec --bind MOUNTPOINT IMAGE COMMAND`, or run a node's " \
	"tasks in one container"

/* From the keeper. */
struct task_message {
	enum {
		TASK_TEXT,      /* for standard error */
		TASK_READY,     /* start the command */
		TASK_KILL,      /* a mountpoint has died: kill the job */
		TASK_ENDING,    /* the commands of all nodes have ended */
		TASK_RESULT,    /* the keeper is about to exit */
		TASK_UPLOADING, /* A terminated mount needs more time. */
	} type;
	int status;              /* of TASK_RESULT */
	pid_t fuse_command;      /* the last one, which sees all mountpoints */
	uint64_t pid_space;      /* of fuse_command */
	unsigned s3_port;        /* of the gateway of --s3 */
	int hub_cache;           /* as in struct run_settings */
	uint64_t s3_environment; /* see run_s3_environment() */
	/* For TASK_READY, the state directory.  For TASK_RESULT, the failure.
	 */
	char text[4096];
	char master[4096], host_name[256];
};

/* Returns a task's connection, or an error.  If the node has no keeper yet,
 * *listener is the socket for one; otherwise it is -1.  The keeper gets this
 * process's CPUs, and o->launcher.failure. */
int tasks_connect(const struct launcher *l, const struct run_options *o,
		  int *listener, struct err *err) MUST_CHECK;
void tasks_report_end(int fd, int status);
/* For a task that has unmounted the mountpoint itself (mount/holder.h). */
void tasks_send_counters(int fd, const struct summary *counters);

/* Like tasks_connect(), for any abstract name and without a greeting. */
int tasks_connect_to(const char *name, int *listener,
		     struct err *err) MUST_CHECK;
/* Returns the next connection of this user, or -1. */
int tasks_accept_user(int listener);

/* ---- the keeper's side ---- */

struct tasks {
	int listener; /* -1 once all have arrived */
	unsigned expected, arrived, ended, succeeded;
	int status;     /* the highest of those that have ended */
	cpu_set_t cpus; /* of all tasks; the keeper and its roles use them */
	struct err failure;      /* of the first task that cannot start */
	struct summary counters; /* from tasks_send_counters() */
	int *fds;
	struct pollfd *running;   /* the listener, another descriptor, tasks */
	struct task_message last; /* repeated for late tasks */
	/* Goes to one task, so the keeper holds none of the job's pipes. */
	FILE *errors;
};

void tasks_init(struct tasks *t, int listener, unsigned expected);
/* Notes arrivals and ends for up to `ms`.  Returns whether `fd`, which may be
 * -1, is readable. */
bool tasks_poll(struct tasks *t, int fd, int ms);
/* Whether any task that has arrived still needs the cluster. */
bool tasks_remain(struct tasks *t);
/* The process of a task that has arrived, or 0 if it is hidden. */
pid_t tasks_pid(const struct tasks *t, unsigned task);
/* Sends a message that may be lost to one task. */
void tasks_tell(const struct tasks *t, const struct task_message *m);
void tasks_announce(struct tasks *t, const struct task_message *m);
void tasks_stop_listening(struct tasks *t);
