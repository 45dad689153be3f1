/*
 * A look at the tree that takes long: in a copy of the process, made by fork(),
 * so that it sees the memory as it is now, the master goes on meanwhile, and a
 * tree that is damaged badly ends only the copy.
 *
 * What the copy writes to descriptor 0 comes back.  There it may neither
 * allocate nor lock.
 */
#pragma once

#include <sys/types.h>

#include "base/err.h"
#include "runtime/workpool.h"

#define FORKED_TASK_TEXT ((size_t)64 << 10) /* that comes back at most */

struct forked_task {
	/* The caller's; its memory until `done`. */
	struct loop *loop;
	struct workpool *pool;              /* one thread waits for the copy */
	void (*run)(struct forked_task *c); /* in the copy */
	void (*done)(struct forked_task *c);

	/* What came out; text is the caller's to free. */
	char *text; /* NUL behind it */
	size_t len;
	int status; /* as of waitpid() */

	/* private */
	int fd;
	pid_t child;
	struct task task;
};

/* On the loop's thread; `done` comes on the loop unless this fails. */
int forked_task_start(struct forked_task *c, struct err *err) MUST_CHECK;
/* `done` comes soon. */
void forked_task_cancel(struct forked_task *c);
