/*
 * Collects the facts for the verdict on the cluster's health (core/health.h),
 * and keeps the health metrics of a master up to date.
 *
 * It reads only what the master already knows, and sends requests only to a
 * storage that has failed.  Runs on the master's loop.
 */
#pragma once

#include "core/health.h"
#include "master/health/credentials.h"
#include "master/state/state.h"

struct health_monitor *health_monitor_new(struct master *m);
void health_monitor_free(struct health_monitor *h);

/* The functions below are for the leader. */

/* Whether the leader is new and still waits for workers to register
 * (worker_wait.h).  Until then it cannot tell which workers are lost, so there
 * is no verdict. */
bool health_monitor_is_waiting(const struct health_monitor *h);

const struct due_credentials *health_monitor_credentials(
	const struct health_monitor *h);

/* Assesses the cluster now, and updates the metrics. */
void health_monitor_assess(struct health_monitor *h, struct health_result *out);

/* Returns all workers that have ever registered, with worker N at index N - 1.
 * The caller frees the array. */
struct health_worker *health_monitor_workers(const struct health_monitor *h,
					     size_t *n);
