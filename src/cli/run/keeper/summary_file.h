/* The file of --summary-json.  acached-json(7) describes its fields. */
#pragma once

#include "cli/run/keeper/summary.h"
#include "cli/run/options.h"

/* Removes an earlier run's summary, and no other file.  `path` may be NULL. */
void summary_file_remove(const char *path);
/* The same, for the file in a command line that cannot be parsed. */
void summary_file_remove_named(int argc, char **argv);

/* Makes o->summary_file absolute, and refuses one that could not be written at
 * the end.  The mountpoints must be resolved. */
int summary_file_resolve(struct run_options *o, struct err *err) MUST_CHECK;

/* Creates missing directories.  The numbers are as for summary_text().
 * `failure` is this node's, or has the code 0. */
int summary_file_write(const struct run_options *o, const struct summary *s,
		       const struct err *failure, unsigned nodes,
		       uint64_t start_ms, uint64_t end_ms,
		       struct err *err) MUST_CHECK;
