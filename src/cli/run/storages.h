/* Checks and completes the storages that a command line names. */
#pragma once

#include "cli/run/options.h"

/* Makes each storage's URI and mountpoint canonical, and sets its other fields.
 * The result may depend on the node. */
int storages_resolve(struct run_options *o, struct err *err) MUST_CHECK;

/* Whether `path`, which need not exist, may be at or below a mountpoint. */
bool storages_may_cover(const struct run_options *o, const char *path);
/* Fails if `uri` is a local directory that overlaps with a mountpoint. */
int storages_check_apart(const struct run_options *o, const char *uri,
			 struct err *err) MUST_CHECK;
/* Returns a copy of `uri` without what may be a credential. */
char *storage_shown_uri(const char *uri);
