/*
 * Runs a long, read-only computation on the namespace in a forked child.
 *
 * The child sees a snapshot of the master's memory, so the master keeps serving
 * meanwhile, and a badly corrupted namespace crashes only the child.
 *
 * The child returns its result by writing to descriptor 0.  It must not
 * allocate memory or take locks.
 */
#pragma once

#include <sys/types.h>

#include "base/err.h"
#include "runtime/threads/workpool.h"

#define FORKED_TASK_TEXT ((size_t)64 << 10) /* longer output is cut off */

struct forked_task {
	/* Set by the caller, which keeps the struct valid until `done`. */
	struct loop *loop;
	struct workpool *pool;              /* one thread waits for the child */
	void (*run)(struct forked_task *c); /* runs in the child */
	void (*done)(struct forked_task *c);

	/* The result.  The caller frees `text`. */
	char *text; /* NUL-terminated */
	size_t len;
	int status; /* from waitpid() */

	/* private */
	int fd;
	pid_t child;
	struct task task;
};

/* Call on the loop's thread.  Unless this fails, `done` is called on the loop.
 */
int forked_task_start(struct forked_task *c, struct err *err) MUST_CHECK;
/* Kills the child.  `done` is still called. */
void forked_task_cancel(struct forked_task *c);
