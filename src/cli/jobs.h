/* Submits a job to the leader, and watches it for a command. */

#pragma once

#include "cli/cli.h"

/* The state of a job, as last seen. */
struct jobs_seen {
	uint64_t id;

	bool running, cancelled, unfinished;
	uint64_t files_done, files, bytes_done, bytes, failed;
	uint64_t started_ms, ended_ms;
	bool verify, verifying;
	bool persisting;    /* all is copied, and the storage is waited for */
	uint64_t bandwidth; /* a worker; 0: no limit */
	/* What its files take, and what there is room for; 0 if they fit. */
	uint64_t takes, room;
	uint64_t unmoved; /* see JOB_INFO */
	char error[508];  /* the first; as long as one is (base/err.h) */
};

/* "running", "done", "failed" or "cancelled". */
const char *jobs_state(const struct jobs_seen *seen);

/* Updates `seen`.  Fails with -ENOENT if the leader does not know the job. */
int jobs_look(struct cli *cli, struct jobs_seen *seen);
/* Shows the progress until the job ends. */
int jobs_watch(struct cli *cli, struct jobs_seen *seen);

json_t *jobs_json(const struct jobs_seen *seen);

/* Runs an operation that begins a job; *id is the job's. */
int jobs_submit(struct cli *cli, struct client_operation operation,
		uint64_t *id);

/* Prints the result, and returns the command's status. */
int jobs_finish(struct cli *cli, const char *path,
		const struct jobs_seen *seen);
