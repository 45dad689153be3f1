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

struct survey *survey_new(struct api *api);

/*
 * `result` is the "cluster" document of doc/web-ui.md, without jobs and not yet
 * redacted.  It is shared, so no part of it may be modified.  It is NULL if no
 * master responds; r->base.err then holds the message.  `done` may run before
 * survey_get() returns.
 */
typedef void (*survey_fn)(struct web_request *r, json_t *result);
void survey_get(struct web_request *r, survey_fn done);
