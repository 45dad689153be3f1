/*
 * One file of a job, for kinds that have workers do something with it.
 *
 * Each try looks for the file by its name, since it may have a new version, and
 * calls the kind's try(), which asks the workers.  When they have answered, the
 * kind calls job_file_end(), job_file_try_later() or job_file_try(), once.  A
 * file that is no more has ended.
 */
#pragma once

#include "master/jobs/kind.h"

struct job_file {
	struct job *job;
	struct list link;    /* in job->at_work */
	uint64_t id, length; /* of the version that this try is about */
	uint64_t entry;      /* the id of its name; hard links share `id` */

	/* private */
	void (*try)(struct job_file *f);
	struct timer next_try;
	unsigned tries; /* that have failed */
	uint64_t parent;
	const char *name;
	size_t name_len;
};

/* Begins a piece of work.  `size` is that of the kind's own struct for a file,
 * which begins with a struct job_file; the rest of it is zeroed. */
void job_file_start(struct job *job, const struct inode_view *v, size_t size,
		    void (*try)(struct job_file *f));
/* Tries again at once. */
void job_file_try(struct job_file *f);
/* Tries again in a second, longer if a worker is away, or gives it up: then
 * `code` and `text` are its failure. */
void job_file_try_later(struct job_file *f, int code, const char *text);
/* Ends the piece of work and frees the struct.  With a `code` the file has
 * failed; else the kind has counted what was done. */
void job_file_end(struct job_file *f, int code, const char *text);
