/*
 * Finds out from /proc whether the system call behind a GETATTR reads times.
 *
 * It reads the caller's memory, and so may wait for a lock whose holder waits
 * for this mountpoint.  Never call it on the event loop's thread.
 */
#pragma once

#include <limits.h>
#include <sys/types.h>

enum stat_call {
	/* Also if /proc does not show the call (coherence/intent.h). */
	STAT_CALL_OTHER,
	STAT_CALL_NO_TIMES,
	/* An fstat of a descriptor as opendir(3) leaves it. */
	STAT_CALL_OPENDIR,
	/* A stat of `path`, which is absolute in the caller's view. */
	STAT_CALL_PATH,
};

enum stat_call stat_call_of(pid_t thread, char path[PATH_MAX]);
