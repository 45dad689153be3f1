/*
 * Tracks which system calls the kernel is retrying after an ESTALE reply, so
 * that ESTALE does not reach the program.
 *
 * A system call that takes a path gets to its node by a cached name or by a
 * LOOKUP, and another host may replace that node before the next request.  If
 * we answer ESTALE, the kernel looks the whole path up again, but only once: a
 * second ESTALE reaches the program.  So a handler asks here before it answers
 * ESTALE.  On the last attempt it must do what a local disk does with an inode
 * that lost its name after the lookup (stale_node.h).
 *
 * FUSE does not mark a request as a retry.  A request counts as one if its
 * thread was *refused* (got ESTALE from us) a short time ago, and has looked
 * the node up since.  Threads of another PID namespace all have the number 0,
 * and count as one thread.
 *
 * A wrong guess would send a write to a file that lost its name long ago.  So
 * when a recently refused thread looks up a writable file, the reply has an
 * entry timeout of 0.  The kernel does not cache the name, and the thread's
 * next call then begins with a lookup of its own.
 *
 * Use it from one event loop only.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/list.h"
#include "base/map.h"
#include "runtime/loop/loop.h"
#include "wire/messages.h"

/* A retry is expected for this long after a refusal. */
enum { RETRY_WINDOW_MS = 5000 };

struct retries {
	struct loop *loop;
	struct map by_thread;
	struct list all; /* the first one expires first */
	/* The nodes that thread 0 has found or was refused for. */
	struct map by_node;
	struct list nodes; /* in the same order */
};

void retries_init(struct retries *t, struct loop *loop);

/* Returns true if the thread's request for `node` may be answered with ESTALE,
 * and records that it is.  False: this is its last attempt. */
bool retry_refuse(struct retries *t, pid_t thread, uint64_t node);
/* The same for a LOOKUP that could succeed.  Returns false if the thread may be
 * in any retry, as thread 0 always may. */
bool retry_refuse_lookup(struct retries *t, pid_t thread);
/* Whether the thread was refused, and its call may not have ended yet. */
bool retry_is_running(struct retries *t, pid_t thread);
/* The thread has looked up a name in `dir`.  `node` is 0 if it is missing, and
 * `target` is that of a symbolic link. */
void retry_note_lookup(struct retries *t, pid_t thread, uint64_t dir,
		       uint64_t node, schema_bytes target);
/* The target that the retry has found for the link `node`, or NULL.  Valid
 * until the next call. */
const char *retry_link_target(struct retries *t, pid_t thread, uint64_t node);
/* Whether the last attempt of any thread may be about to use the node. */
bool retry_has_found(struct retries *t, uint64_t node);
/* The thread's call has succeeded. */
void retry_end(struct retries *t, pid_t thread);
/* Call for each lookup, before retry_end_if_missed(). */
void retry_note_name(struct retries *t, pid_t thread, const char *name,
		     bool exists);
/* For a thread that opens an existing file.  If it has missed another name
 * since its refusal, the refused call has ended with ENOENT, and this one may
 * be refused again.  Returns whether that is so.  The same name proves nothing:
 * if a cached name is gone, the kernel looks it up again in the same call. */
bool retry_end_if_missed(struct retries *t, pid_t thread);

/* Records that the refused thread will retry to open the file `ino` for
 * writing. Until then the file must keep its node, as if it were
 * already open. */
void retry_expect_writer(struct retries *t, pid_t thread, uint64_t ino);
bool retry_expects_writer(struct retries *t, uint64_t ino);
/* The same, but ignores thread 0, whose retry cannot be recognized. */
bool retry_awaits_writer(struct retries *t, uint64_t ino);
