/* Keeps a stalled disk from stopping the threads that log. */
#pragma once

/*
 * If standard error is a file, a thread writes the lines from now on.  A caller
 * still waits for its line, so that _exit() loses none, but only for a second.
 * After that, callers do not wait until the thread has caught up.  Lines beyond
 * 128 KiB are then counted as lost.  The child of a fork() must not log.
 */
void log_start_writer(void);
/* Gives the thread another second to catch up.  Call it before a role ends. */
void log_drain(void);
