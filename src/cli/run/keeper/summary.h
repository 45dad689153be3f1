/*
 * The closing lines of `acached run`.
 *
 * The roles start with the job, so their counters cover this run only.  Each
 * node asks its own processes, and the master's node adds up the results.
 */
#pragma once

#include <stdint.h>

#include "base/billing.h"
#include "codec/text.h"
#include "launch/job_s3.h"

/* The nodes that have waited mostly for their cache disks (disk_watch.h). */
struct slow_disk {
	unsigned nodes;
	uint64_t wait_ms; /* the longest, which `text` describes */
	char text[1024];
};

/* The scratch files that the end of the job has discarded. */
struct scratch_summary {
	bool is_known;
	uint64_t files, bytes;
};

/* The sums that nodes of release 0.9.0 do not send.  Add only at the end. */
enum summary_count {
	SUMMARY_NODES, /* that have sent these */
	SUMMARY_DELETED,
	SUMMARY_REPLACED,
	/* These seven are for wait_cause.h. */
	SUMMARY_STORAGE_MS,
	SUMMARY_UNFORESEEN_MS,
	SUMMARY_UNFORESEEN_READS,
	SUMMARY_MISSING_MS,
	SUMMARY_MISSING_NAMES,
	SUMMARY_REFETCHED_BYTES,
	SUMMARY_OVERFLOW_BYTES,
	SUMMARY_FAILED_NODES,  /* on which acached itself has failed */
	SUMMARY_STATUS,        /* of the commands: the highest, not the sum */
	SUMMARY_FOR_LEFTOVERS, /* of the deleted and replaced objects */
	SUMMARY_REQUESTS,      /* and the following, by enum billed_kind */
	/* Nodes of release 0.10.0 do not send the rest. */
	SUMMARY_AHEAD_BYTES = SUMMARY_REQUESTS + BILLED_KINDS,
	SUMMARY_WRITTEN_BYTES,
	SUMMARY_DURATION_MS, /* of the commands: the longest */
	/* The rest is for wait_cause.h.  Outages are the longest of a node. */
	SUMMARY_READ_OUTAGE_MS,
	SUMMARY_LOOKUP_OUTAGE_MS,
	SUMMARY_UPLOAD_OUTAGE_MS,
	SUMMARY_TRANSFER_MS,
	SUMMARY_READS_MS,
	SUMMARY_FETCHING_MS,
	SUMMARY_LATENCY_US,
	SUMMARY_CHANGES_MS,
	SUMMARY_CHANGES,
	SUMMARY_CHANGED_BYTES,
	SUMMARY_WRITE_THROUGH_MS,
	SUMMARY_SPACE_MS,
	SUMMARY_COUNTS
};

/* Initialize to zero. */
struct summary {
	uint64_t read_bytes, fetched_bytes;
	uint64_t shared_bytes; /* taken from the caches of other jobs */
	uint64_t wait_ms;      /* summed over the mountpoints */
	uint64_t mountpoints, workers, masters; /* that have answered */
	uint64_t s3[JOB_S3_COUNTERS], counts[SUMMARY_COUNTS];
	uint64_t throttled_ms; /* the longest of any process */
	/* Only of this node: files that clients have opened to read directly.
	 */
	uint64_t granted_bytes;
	uint64_t open_requests; /* that its mountpoints have not answered */
	struct slow_disk slow_disk;
	struct scratch_summary scratch; /* Only the master's node has it. */
	uint64_t job_ms;      /* The same.  Waits are compared with it. */
	bool has_async_close; /* on all writable mountpoints */
	bool has_no_mountpoint;
	bool has_gateway;  /* It reports before this node's worker. */
	bool has_old_node; /* Its line lacks SUMMARY_WRITTEN_BYTES. */
};

/* Adds the counters of `role` ("fuse", "api", "worker" or "master") if it runs
 * in `state_dir` and answers within 3 s.  Call it once, just before the role
 * stops: a worker fetches for other nodes until all of them are done. */
void summary_collect(struct summary *s, const char *state_dir,
		     const char *role);

/* Adds what persisting an earlier run's writes has done to the storage. */
void summary_add_leftovers(struct summary *s, const struct summary *leftovers);
/* Adds the line on deleted and replaced objects, if there are any. */
void summary_say_destroyed(struct text *t, const struct summary *s);

/* Whether a mountpoint is known to have an unanswered request just now. */
bool summary_has_open_request(const char *state_dir);

/* Returns one line without a newline, which the caller frees. */
char *summary_encode(const struct summary *s);
/* Adds another node's line.  Ignores a malformed one. */
void summary_merge(struct summary *s, const char *line);

/* Whether all processes of the job's `nodes` have reported. */
bool summary_is_complete(const struct summary *s, unsigned nodes);
/* The wait for files of an average node. */
uint64_t summary_wait_ms(const struct summary *s, unsigned nodes);

/* Returns the JSON name of the main cause of a long wait, or NULL.  `advice`
 * gets the sentence on it, without a newline.  `end_ms` is as below. */
const char *summary_explain(const struct summary *s, unsigned nodes,
			    uint64_t end_ms, struct text *advice);

/* Returns the lines for standard error, which the caller frees.  `start_ms` is
 * the time before the command began, and `end_ms` the time since it ended. */
char *summary_text(const struct summary *s, unsigned nodes, uint64_t start_ms,
		   uint64_t end_ms);
