/*
 * Adds the statistics of mounts to heartbeats.
 *
 * The store does not know the mount of every file, for example if release 0.3.0
 * has cached it.  After each registration, heartbeats ask the leader for these
 * mounts, a batch at a time.  Runs on the worker's loop.
 */
#pragma once

#include "worker/common/env.h"

/* All zeros is empty. */
struct mount_report {
	uint64_t *files; /* whose mount may be unknown */
	size_t n_files, capacity;
	size_t n_asked; /* The heartbeat in flight has so many of the last. */
	struct mount_samples samples;
};

void mount_report_registered(struct mount_report *r, struct worker_env *env);
/* `req` then points into `r`. */
void mount_report_build(struct mount_report *r, struct worker_env *env,
			struct heartbeat_request *req);
/* `reply` is NULL if the heartbeat has failed. */
void mount_report_answered(struct mount_report *r, struct worker_env *env,
			   const struct heartbeat_reply *reply);
void mount_report_close(struct mount_report *r);
