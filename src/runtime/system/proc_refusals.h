/*
 * Remembers which files of other processes in /proc the kernel has refused.
 * Security modules log each attempt, so callers do not repeat it.
 *
 * A refusal may be forgotten, which costs one more attempt.  Thread-safe.
 */
#pragma once

enum refusal_scope {
	/* This file, until its process ends or gets another owner. */
	REFUSAL_OF_FILE,
	/* All files that need the right to trace a process of this owner and
	 * group. */
	REFUSAL_OF_TRACING,
};

/* Call with the errno of a failed access.  Ignores errors of other kinds. */
void proc_refusal_note(const char *path, enum refusal_scope scope, int error);
bool proc_is_refused(const char *path, enum refusal_scope scope);

/* Whether a thread is known to be in our namespace of a kind such as "pid". */
bool proc_shares_namespace(int thread, const char *kind);
