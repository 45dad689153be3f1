/* Jobs of the master, watched by a command: one, or several as one. */

#pragma once

#include "cli/cli.h"

/* What became of them, as last seen. */
struct jobs_seen {
	const uint64_t *ids;
	size_t n;
	/* NULL, or the totals of jobs that have ended before these.  They are
	 * included in the members below. */
	const struct jobs_seen *earlier;

	size_t found, running, cancelled, unfinished;
	uint64_t files_done, files, bytes_done, bytes, failed;
	uint64_t started_ms, ended_ms; /* the first, the last */
	bool verify, verifying;
	bool persisting;    /* all is copied, and the storage is waited for */
	uint64_t bandwidth; /* a worker; 0: no limit */
	/* Of the first one that is larger than the cache: what its files take,
	 * and what there is room for; 0: none is. */
	uint64_t takes, room;
	uint64_t unmoved; /* see JOB_INFO */
	char error[508];  /* the first; as long as one is (base/err.h) */
};

/* "running", "done", "failed" or "cancelled". */
const char *jobs_state(const struct jobs_seen *seen);

/* Looks at them now; -ENOENT: one is not known. */
int jobs_look(struct cli *cli, struct jobs_seen *seen);
/* Shows how far they are until they end. */
int jobs_watch(struct cli *cli, struct jobs_seen *seen);

json_t *jobs_json(const struct jobs_seen *seen);

/* Runs an operation that begins a job; *id is the job's. */
int jobs_submit(struct cli *cli, struct client_operation operation,
		uint64_t *id);

/* Says what came of them: the command's status. */
int jobs_finish(struct cli *cli, const char *path,
		const struct jobs_seen *seen);
