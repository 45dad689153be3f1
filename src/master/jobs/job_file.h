/*
 * Runs a job's operation on one file, with retries.
 *
 * Each attempt looks the file up again, since it may have a new version or a
 * new name.  If it has been replaced, the file that has its name is used.  It
 * then calls the try() callback of the job's kind (such as load or copy), which
 * sends requests to workers.  When they have replied, that kind's code calls
 * exactly one of job_file_end(), job_file_try_later() and job_file_try().  If
 * the file no longer exists, the work ends without an error.
 */
#pragma once

#include "master/jobs/kind.h"

struct job_file {
	struct running_job *job;
	struct list link;    /* in job->at_work */
	uint64_t id, length; /* of the version in this attempt */
	uint32_t mount;
	uint64_t entry; /* the id of its name; hard links share `id` */

	/* private */
	void (*try)(struct job_file *f);
	struct job_batch *batch;
	struct timer next_try;
	struct list retry_link; /* in job->retries */
	unsigned tries;         /* failed attempts */
	uint64_t ino;
	uint64_t parent; /* with `name`, where the walk has met it */
	const char *name;
	size_t name_len;
};

/* Starts a piece of work.  `size` is that of the kind's per-file struct, which
 * begins with a struct job_file; the rest of it is zeroed. */
void job_file_start(struct running_job *job, const struct inode_view *v,
		    size_t size, void (*try)(struct job_file *f));
/* Starts another attempt immediately. */
void job_file_try(struct job_file *f);
/* Retries after one second, or fails the file with `code` and `text` after too
 * many attempts.  More attempts are allowed while a worker is unreachable. */
void job_file_try_later(struct job_file *f, int code, const char *text);
/* For jobs.c: starts up to `most` of the retries that are due. */
void job_file_retry_due(struct running_job *job, unsigned most);
/* Counts the file and its length as done. */
void job_file_count_done(struct job_file *f);
/* Ends the piece of work and frees `f`.  A nonzero `code` counts the file as
 * failed. */
void job_file_end(struct job_file *f, int code, const char *text);
