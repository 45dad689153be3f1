/*
 * Reads the paths of a job in order: its `path`, the `paths` of its record, or
 * its long list.
 *
 * A job starts before its long list has arrived.  If the client stops sending
 * the list, the job cancels itself after JOB_PATHS_WAIT_MS.
 */
#pragma once

#include "master/jobs/kind.h"

#define JOB_PATHS_WAIT_MS 120000

struct job_paths {
	uint32_t n; /* at least 1 */

	/* private */
	struct running_job *job;
	enum { PATHS_ONE, PATHS_OF_RECORD, PATHS_LIST } source;
	schema_bytes bytes; /* owned: the one path, or a copy of the part */
	uint32_t place;     /* in the namespace */
	struct path_list_cursor *cursor;
	struct timer silence;
};

/* `only_path`: ignore all but the job's `path`. */
void job_paths_open(struct job_paths *p, struct running_job *job,
		    const struct job_info *info, bool only_path);
/* Gets the next of the `n` paths, which is valid until the next call.  Returns
 * false if it has not arrived; job_schedule() is called when it has. */
bool job_paths_next(struct job_paths *p, schema_bytes *out) MUST_CHECK;
/* Goes back to the first path. */
void job_paths_rewind(struct job_paths *p);
void job_paths_close(struct job_paths *p);
