/*
 * The format in which an interrupted job ran, if its state has been migrated
 * since (master/state/migration.h).  It tells what that job has logged.
 *
 * It is in a file beside the version log.  The file names the job by the time
 * of its interruption, so it does not apply to any later job.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"

/* The file is durable when this returns 0.  Blocks. */
int old_format_save(const char *state_dir, uint64_t interrupted_ms,
		    uint32_t format, struct err *err) MUST_CHECK;
/* Returns FORMAT_NEWEST if none was saved for that job.  The comparison is
 * strictest then. */
uint32_t old_format_load(const char *state_dir, uint64_t interrupted_ms);
