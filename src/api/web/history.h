/*
 * Keeps the cluster's activity of the last hour, for the graphs of the web UI.
 *
 * The leader builds it from heartbeats (wire/statistics.h), and this module
 * copies the new points every 10 s.  So the history survives either a change of
 * the leader or a restart of this process.
 */
#pragma once

#include "api/web/request.h"

struct web_history *web_history_new(struct api *api);

/* Builds the "history" of the cluster document in acached-json(7). */
json_t *web_history_json(const struct web_history *h);
