/*
 * Why a program looks a name up.
 *
 * The kernel sends the same LOOKUP before an open for reading and before a
 * create.  While the storage is down, a create needs ENOENT for a name that
 * cannot be checked, and a reader must not be told that.
 */
#pragma once

#include <stdbool.h>
#include <sys/types.h>

/* Whether the thread is blocked in an execve, or in an open of a file for
 * reading only.  False if /proc does not show that: the thread is in another
 * PID namespace, or this process may not trace it. */
bool intent_is_reading(pid_t thread);
