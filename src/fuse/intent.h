/*
 * Why a program looks a name up.
 *
 * The kernel sends the same LOOKUP before an open for reading and before a
 * create.  While the storage is down, a create needs ENOENT for a name that
 * cannot be checked, and a reader must not be told that.
 */
#pragma once

#include <sys/types.h>

enum intent {
	/* Also if /proc does not show the call: the thread is in another PID
	 * namespace, this process may not trace it, or Linux is before 5.7. */
	INTENT_OTHER,
	/* It is blocked in an execve, or in an open for reading only. */
	INTENT_READING,
	/* It has not gone to sleep in its call yet, so ask again. */
	INTENT_RUNNING,
};

enum intent intent_of(pid_t thread);
