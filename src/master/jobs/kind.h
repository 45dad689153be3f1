/*
 * The interface between the job scheduler (jobs.c) and a kind of background
 * job, such as load or copy.
 *
 * A job runs in phases.  In each phase, jobs.c calls next() while the job is
 * below its concurrency limit, and next() starts one piece of work, usually one
 * file. When all work has finished, next_phase() starts another phase or
 * reports that there is none.  The result is then journalled.
 *
 * The next leader continues a job from its last checkpoint (job_checkpoint.h),
 * or else from its first phase.  So it must be safe to repeat any work.
 *
 * Each kind finds its own work.  job_walk.h walks the job's paths, and
 * job_file.h runs and retries an operation on one file.
 */
#pragma once

#include "master/jobs/admission.h"
#include "master/jobs/job_checkpoint.h"

struct running_job;

struct job_kind {
	const char
		*name; /* used in calls and in the journal; never change it */
	size_t size;   /* of the kind's struct, which begins with a struct
			  running_job */

	/* Implements jobs_check().  NULL: every request is valid. */
	int (*check)(const struct jobs *jobs,
		     const struct submit_job_request *req, struct err *err);

	/* Sets up the first phase.  `info` is the submitted job, and is valid
	 * only during the call. */
	void (*begin)(struct running_job *job, const struct job_info *info);

	/* Gives the phase, and what else the next leader needs besides the
	 * counters.  Returns true if the phase continues at the position of the
	 * walk, and false if it starts anew.  NULL: the walk is enough. */
	bool (*save)(struct running_job *job, uint64_t words[CHECKPOINT_WORDS]);

	/* Whether the job can continue from those words.  NULL if save() is. */
	bool (*may_restore)(struct running_job *job,
			    const uint64_t words[CHECKPOINT_WORDS]);

	/* Takes them, after begin() and the counters.  NULL if save() is. */
	void (*restore)(struct running_job *job,
			const uint64_t words[CHECKPOINT_WORDS]);

	/* Whether next() may be called while work is in flight.  It is asked
	 * again after job_work_end().  NULL: up to job_worker_share() pieces.
	 */
	bool (*has_room)(struct running_job *job);

	/* Does the next piece of work, or starts it and brackets it with
	 * job_work_begin() and job_work_end().  Returns 1 if there may be more,
	 * 0 at the end of the phase, or -EAGAIN if job_schedule() will be
	 * called when there is more. */
	int (*next)(struct running_job *job);

	/* Called when all work of a phase has finished.  Returns false after
	 * the last phase.  NULL: there is only one. */
	bool (*next_phase)(struct running_job *job);

	/* Aborts the work in flight when the job is cancelled.  NULL: that work
	 * runs to its end. */
	void (*cancel)(struct running_job *job);

	/* Frees the kind's resources, after the last phase or after a
	 * cancellation, with no work in flight.  Returns false if a request of
	 * next() is still pending; job_schedule() is called when it completes.
	 */
	bool (*close)(struct running_job *job);
};

/* Each is defined in the file of its name, and listed in jobs.c. */
extern const struct job_kind job_copy, job_move; /* both in copy.c */
extern const struct job_kind job_load;
extern const struct job_kind job_load_metadata;

struct running_job {
	struct jobs *jobs;
	const struct job_kind *kind;
	uint64_t id;
	bool resumed;          /* it was started under an earlier leader */
	struct job_walk *walk; /* while it is open */

	/* Progress, counted by the kind.  It is shown to clients, and
	 * journalled at the end.  A job with failed or skipped items ends as
	 * "failed".  A struct job_file must be counted through job_file.h. */
	uint64_t files, bytes; /* totals */
	uint64_t files_done, bytes_done;
	uint64_t files_failed;
	uint64_t left_out; /* paths and directories that could not be read */
	bool verifying;    /* the verification phase is running */
	uint64_t room; /* cache space, if the files do not fit; see JOB_INFO */
	uint64_t unmoved; /* bytes; see JOB_INFO */
	struct err err;   /* the first failure */

	struct list at_work;            /* the struct job_file in progress */
	uint64_t bytes_at_work;         /* the sum of their lengths */
	struct map directories_at_work; /* those of directories, by id */
	unsigned in_flight; /* pieces of work; see job_work_begin() */

	struct job_checkpoints checkpoints;

	/* private to jobs.c */
	struct list link;
	struct list retries; /* struct job_file whose next attempt is due */
	struct job_claim claim;
	bool all_begun; /* all work of this phase has been started */
	bool cancelled;
	bool ended; /* its end record has been submitted */
	bool over;  /* that record has been applied, or has failed */
	struct task turn;
	bool turn_posted;
	struct journal_req end;
};

/* Schedules another call of next() or close() in a later loop iteration. */
void job_schedule(struct running_job *job);

/* Starts no more work, and ends the job as "cancelled". */
void job_cancel(struct running_job *job);

/* Bracket a piece of asynchronous work. */
void job_work_begin(struct running_job *job);
void job_work_end(struct running_job *job);

/* Records the job's error, unless it already has one.  The message is `cause`,
 * followed by the usual remedy for `code`.  With ERR_NOT_ADMITTED, `cause` must
 * include the remedy. */
void job_keep_error(struct running_job *job, int code, const char *cause);
/* The same with another remedy, or with none if it is NULL. */
void job_keep_error_with(struct running_job *job, int code, const char *cause,
			 const char *remedy);

/* Records what the listings of the job's walk have found so far, for
 * jobs_found(). */
void job_keep_found(struct running_job *job);

/* This job's equal share, at least 1, of a limit that all jobs share. */
unsigned job_share(const struct running_job *job, unsigned all);
/* Its share of JOBS_PER_WORKER for each live worker. */
unsigned job_worker_share(const struct running_job *job);
