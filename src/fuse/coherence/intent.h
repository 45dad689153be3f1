/*
 * Which system call has caused a request.
 *
 * The kernel sends the same LOOKUP before an open for reading and before a
 * create.  While the storage is down, a create needs ENOENT for a name that
 * cannot be checked, and a reader must not be told that.  It also sends the
 * same GETATTR for stat, which it retries after ESTALE, and for fstat.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

/* After so many answers INTENT_RUNNING, a handler stops asking. */
enum { INTENT_LOOKS = 1000 };

enum intent {
	/* Also if /proc does not show the call: the thread is in another PID
	 * namespace, this process may not trace it, or Linux is before 5.7. */
	INTENT_OTHER,
	/* It is blocked in an execve, or in an open for reading only. */
	INTENT_READING,
	/* It has not gone to sleep in its call yet, so ask again. */
	INTENT_RUNNING,
	/* It is blocked in an open for writing, or in a truncate. */
	INTENT_WRITING,
	/* Only from intent_of_getattr(): it examines a descriptor of the file.
	 */
	INTENT_FSTAT,
};

enum intent intent_of(pid_t thread);
enum intent intent_of_getattr(pid_t thread, uint64_t ino);
