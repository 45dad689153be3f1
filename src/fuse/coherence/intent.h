/*
 * Finds out from /proc which system call caused a FUSE request.
 *
 * The kernel sends the same LOOKUP before an open for reading and before a
 * create.  While the storage is down, a create needs ENOENT for a name that
 * cannot be checked, but a reader must not get ENOENT.  The kernel also sends
 * the same GETATTR for stat, which it retries after ESTALE, and for fstat,
 * which it does not retry.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

/* A handler gives up after this many INTENT_RUNNING results. */
enum { INTENT_MAX_TRIES = 1000 };

enum intent {
	/* Also if /proc does not show the call: the thread is in another PID
	 * namespace, this process may not trace it, or Linux is before 5.7. */
	INTENT_OTHER,
	/* The thread is blocked in execve, or in a read-only open. */
	INTENT_READING,
	/* The thread is not blocked in its call yet, so ask again. */
	INTENT_RUNNING,
	/* The thread is blocked in an open for writing, or in truncate. */
	INTENT_WRITING,
	/* Only from intent_of_getattr(): fstat on a descriptor of the file. */
	INTENT_FSTAT,
	/* Only from intent_of_getattr(): stat or lstat of a path. */
	INTENT_STAT,
};

enum intent intent_of(pid_t thread);
enum intent intent_of_getattr(pid_t thread, uint64_t ino);
