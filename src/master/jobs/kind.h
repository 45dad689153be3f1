/*
 * What a kind of job is made of.
 *
 * A job goes through phases.  In each of them jobs.c calls next() as long as
 * there is room, and that begins one piece of work after the other, mostly a
 * file; when all that was begun has ended, next_phase() begins another phase or
 * says that there is none.  Then the end is written into the journal.
 *
 * A job that ran when the master stopped begins again with its first phase:
 * what was done by then has to be passed quickly.
 *
 * Where work comes from is the kind's own matter: job_walk.h walks over the
 * paths that a job names, and job_file.h has workers do something with a file.
 */
#pragma once

#include "master/jobs/jobs.h"

struct job;

struct job_kind {
	const char *name; /* in calls and in the journal: stays as it is */
	size_t size; /* of its own struct, which begins with a struct job */

	/* As jobs_check(); NULL: there is nothing that could be wrong. */
	int (*check)(const struct jobs *jobs,
		     const struct submit_job_request *req, struct err *err);

	/* Sets up the first phase.  `info` is what was submitted, and is valid
	 * during the call. */
	void (*begin)(struct job *job, const struct job_info *info);

	/* Does the next piece of work of this phase, or begins it between
	 * job_work_begin() and job_work_end().  1: there may be more; 0: that
	 * was all; -EAGAIN: job_go_on() comes when there is more. */
	int (*next)(struct job *job);

	/* All of a phase has ended.  False: it was the last one.  NULL: there
	 * is only one. */
	bool (*next_phase)(struct job *job);

	/* The job was cancelled: what is under way ends soon.  NULL: it is
	 * waited for. */
	void (*cancel)(struct job *job);

	/* Frees what the struct holds; the job has ended, or was cancelled in
	 * the middle of a phase, with no work under way.  False: next() waits
	 * for an answer yet, and job_go_on() comes with it. */
	bool (*close)(struct job *job);
};

/* Each is in the file of its name, and has a row in jobs.c. */
extern const struct job_kind job_copy, job_move; /* both in copy.c */
extern const struct job_kind job_load;
extern const struct job_kind job_load_metadata;

struct job {
	struct jobs *jobs;
	const struct job_kind *kind;
	uint64_t id;
	bool resumed; /* it was begun in an earlier term */

	/* Progress, which the kind counts: who asks for the job is told of it,
	 * and the journal in the end.  One that has failed or left out anything
	 * ends as "failed". */
	uint64_t files, bytes; /* in all */
	uint64_t files_done, bytes_done;
	uint64_t files_failed;
	uint64_t left_out; /* paths and directories that could not be read */
	bool verifying;    /* what was done is being checked */
	uint64_t room;     /* as in JOB_INFO */
	struct err err;    /* the first failure */

	struct list at_work; /* job_file.h's: files under way */

	/* private to jobs.c */
	struct list link;
	unsigned under_way; /* pieces of work */
	bool all_begun;     /* of this phase */
	bool cancelled;
	bool ended; /* its end is on its way into the journal, */
	bool over;  /* and is there, or never will be */
	struct task turn;
	bool turn_posted;
	struct journal_req end;
};

/* next() or close() is called again, on a later turn. */
void job_go_on(struct job *job);

/* A piece of work is under way from the one to the other. */
void job_work_begin(struct job *job);
void job_work_end(struct job *job);

/* Keeps the first failure, for who asks why. */
void job_keep_error(struct job *job, int code, const char *text);

/* Keeps what it has found until now, for who asks after its end too. */
void job_keep_found(struct job *job, const struct loader_found *found);

/* This job's part, one at least, of `all` that all jobs may have of a thing. */
unsigned job_share(const struct job *job, unsigned all);
