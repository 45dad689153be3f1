/*
 * Converts the verdict on a cluster's health (core/health.h) to the JSON object
 * that commands and the web UI show:
 *
 *     {"verdict": "degraded", "reasons": [{"fault": , "text": , "fix": }]}
 *
 * Each json_t returned is a new reference.
 */
#pragma once

#include "show/json.h"

/* Returns the leader's verdict. */
json_t *health_json(const struct report_reply *r);

/* Assesses a cluster whose leader did not answer because of `error`.  `q` is
 * the view of any master, or NULL if none answered. */
json_t *health_json_without_leader(const struct quorum_reply *q,
				   const char *error);

/* Returns a copy whose reasons name no path of the namespace. */
json_t *health_json_without_paths(const json_t *health);
