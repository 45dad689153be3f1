/*
 * Runs a function on several CPUs at once and blocks until it is done.
 *
 * Meant for start-up work that must finish before a process can serve requests.
 * Work that can run in the background belongs in a workpool.
 */

#pragma once

/* Calls work(arg) once on each of several threads, including the caller's, and
 * returns when all calls have returned.  The calls must divide the work among
 * themselves.  If no thread can be created, only the caller's call runs. */
void parallel_run(void (*work)(void *arg), void *arg);
