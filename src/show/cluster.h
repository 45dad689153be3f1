/* Masters, workers and mounts as JSON, the same for commands and for the web.
 */

#pragma once

#include "show/json.h"

json_t *report_json(const struct report_reply *r);
/* Adds what a worker says of itself to its object in a report. */
void worker_json_add(json_t *worker, const struct worker_report_reply *r);

/* An array with each master, as `admin quorum info` has it. */
json_t *masters_json(const struct quorum_reply *q);

/* NULL: it is not among them. */
const struct mount_option *mount_options_find(schema_mount_option_array options,
					      const char *key);
bool mount_options_writable(schema_mount_option_array options);
/* Secrets are stars. */
json_t *mount_json(const struct mount_info *m);
