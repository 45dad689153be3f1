/*
 * What `acached run` tells its master and worker about the job, through a file
 * in the state directory `dir`.  Without that file all fields are 0.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/defs.h"

struct run_hints {
	/* No more workers than this will register. */
	unsigned workers;
	/* The unpersisted changes are those of a run that ended at this time
	 * since 1970. */
	uint64_t interrupted_ms;
	/* The worker may link its cached files to those of other jobs. */
	bool shares_files;
};

/* Returns 0 or -errno. */
int run_hints_write(const char *dir, const struct run_hints *hints) MUST_CHECK;
/* Leaves *hints as it is if the file cannot be read. */
void run_hints_read(const char *dir, struct run_hints *hints);

/* A worker that takes part in persisting the changes of such a run. */
struct run_worker {
	uint8_t uuid[16];
};

/* Also sets run_hints.workers.  Returns 0 or -errno. */
int run_workers_write(const char *dir, const struct run_worker *workers,
		      unsigned n) MUST_CHECK;
/* Returns an array to free. */
struct run_worker *run_workers_read(const char *dir, size_t *n);

/* The IDs of the mounts whose leftovers may be applied.  Returns 0 or -errno.
 */
int run_mounts_write(const char *dir, const uint32_t *ids, size_t n) MUST_CHECK;
/* Returns an array to free, which ends with 0. */
uint32_t *run_mounts_read(const char *dir);

/* The master's answer if it has set leftovers aside: the URIs of directories
 * that may stay partial.  Each ends with a NUL.  Returns 0 or -errno. */
int run_partial_dirs_write(const char *dir, const char *uris,
			   size_t len) MUST_CHECK;
void run_partial_dirs_each(const char *dir,
			   void (*fn)(void *arg, const char *uri), void *arg);

/* A task holds this shared lock as long as processes of its job may run.
 * Returns a descriptor to close, or -1. */
int run_job_lock(const char *dir);
/* Blocks until no task holds that lock. */
void run_job_await_end(const char *dir);

/* A task takes these other locks when its command starts, and keeps the
 * descriptor, which may be -1, until it exits.  No child inherits them. */
int run_task_lock(const char *dir);
/* Call it when the job is known to be ending. */
void run_task_note_ending(int fd);
/* Whether such a task is alive, and whether one has not noted the ending. */
bool run_has_task(const char *dir);
bool run_job_goes_on(const char *dir);

/* Call it when the task has got SIGTERM. */
void run_task_note_terminated(int fd);
/* Returns a descriptor for the next function, or -1. */
int run_tasks_open(const char *dir);
/* Whether a live task has noted SIGTERM. */
bool run_is_terminated(int fd);
