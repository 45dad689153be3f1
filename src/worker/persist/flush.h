/*
 * Delays the shutdown of a worker until the files that exist only on this
 * worker have been persisted to their storage.  The leader schedules that work
 * (master/persist/service/flush.c), and the worker serves as usual meanwhile.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "launch/stop_files.h"
#include "worker/common/env.h"

struct drafts;
struct flush;

struct flush_options {
	uint64_t limit_ms; /* UINT64_MAX: no limit */
	bool all;          /* Persist must_cache files too. */
	/* Unless NULL, these drafts also move to other workers, including those
	 * that are being written. */
	struct drafts *evacuate;
	void *owner;
	/* Called every second, and at the end. */
	void (*status)(void *owner, const struct stop_status *status);
	/* Called once, never before flush_start() returns.  The flush is
	 * already freed. */
	void (*done)(void *owner);
};

/* The flush ends when nothing is left, at the time limit, or without a
 * limit after a long stall.  It logs what remains unpersisted. */
struct flush *flush_start(struct worker_env *env,
			  const struct flush_options *o);
/* Ends the flush within a second. */
void flush_cancel(struct flush *f);
