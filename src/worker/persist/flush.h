/*
 * Before a worker stops, it waits until the storages have the files that no
 * other worker has.  The leader does the work (master/persist/flush.c), and the
 * worker serves as usual meanwhile.
 *
 * On the worker's loop.
 */
#pragma once

#include "launch/stop_files.h"
#include "worker/common/env.h"

struct flush;

struct flush_options {
	uint64_t limit_ms; /* UINT64_MAX: none */
	bool all;          /* must_cache files too */
	void *owner;
	/* Every second, and at the end. */
	void (*status)(void *owner, const struct stop_status *status);
	/* Once, never before flush_start() returns.  The flush is freed. */
	void (*done)(void *owner);
};

/* Ends when nothing is left, at the limit, or earlier if nothing can make
 * progress.  It logs what is left. */
struct flush *flush_start(struct worker_env *env,
			  const struct flush_options *o);
/* Ends it within a second. */
void flush_cancel(struct flush *f);
