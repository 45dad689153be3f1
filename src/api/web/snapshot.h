/*
 * Collects a snapshot of the status of all masters and workers, which all
 * requests to the web UI share.
 *
 * Only one collection runs at a time.  Its result is cached for 2 s plus 3 ms
 * per worker, so the load on the workers does not grow with the number of
 * viewers.
 */
#pragma once

#include "api/web/request.h"

struct cluster_snapshot *web_snapshot_new(struct api *api);

/*
 * `result` is the "cluster" document of acached-json(7), without jobs
 * and not yet redacted.  It is shared, so no part of it may be modified.  It is
 * NULL if no master responds; r->base.err then holds the message.  `done` may
 * run before web_snapshot_get() returns.
 */
typedef void (*web_snapshot_fn)(struct web_request *r, json_t *result);
void web_snapshot_get(struct web_request *r, web_snapshot_fn done);

/* Returns the verdict on the cluster's health (show/health.h), even if `result`
 * is NULL.  Call it from `done`. */
json_t *web_snapshot_health(const struct cluster_snapshot *s);
