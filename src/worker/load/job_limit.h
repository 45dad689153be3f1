/*
 * Enforces the bandwidth limit of a load job on this worker.
 *
 * All files of a job share one limiter.  Each charges the bytes that it
 * fetches, and all wait in FIFO order until those bytes are within the rate.
 * The limiter exists while the job has a file here, so the last file waits
 * until no delay is left.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "base/list.h"
#include "base/rate_limiter.h"
#include "runtime/loop/loop.h"

struct job_limit {
	struct job_limit *next;
	struct loop *loop;
	uint64_t job;
	struct rate_limiter limiter; /* in bytes */
	unsigned users;
	struct list waiting;
	struct timer timer;
};

struct job_limit_wait {
	struct list link; /* list_remove() cancels the wait */
	void (*done)(struct job_limit_wait *wait);
};

/* Finds the job's limiter in the list `all`, or creates it.  `bandwidth` is in
 * bytes per second. */
struct job_limit *job_limit_get(struct job_limit **all, struct loop *loop,
				uint64_t job, uint64_t bandwidth);
void job_limit_put(struct job_limit **all, struct job_limit *p);

/* Returns true if the caller may fetch now.  Otherwise `wait` completes when it
 * may. */
bool job_limit_ready(struct job_limit *p, struct job_limit_wait *wait);
void job_limit_charge(struct job_limit *p, uint64_t bytes);
