/* Converts descriptions of masters, workers and mounts to JSON, so that the
 * command line and the web UI use the same format.  Each json_t returned is a
 * new reference. */

#pragma once

#include "show/json.h"

/* Returns the object that `admin report --json` prints. */
json_t *report_json(const struct report_reply *r);
/* Adds a worker's own report to that worker's object from report_json(). */
void worker_json_add(json_t *worker, const struct worker_report_reply *r);

/* Returns a worker's description of replicas in words for people.  The caller
 * frees it.  JSON has the worker's own words, which scripts match. */
char *replicas_text(schema_str copies);

/* Returns an array with one object per master, as in `admin quorum info`. */
json_t *masters_json(const struct quorum_reply *q);

/* Returns the option named `key`, or NULL. */
const struct mount_option *mount_options_find(schema_mount_option_array options,
					      const char *key);
bool mount_options_writable(schema_mount_option_array options);
/* The values of secret options are replaced by asterisks. */
json_t *mount_json(const struct mount_info *m);
