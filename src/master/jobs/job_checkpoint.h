/*
 * Lets the next leader continue a job where the previous one has got to.
 *
 * A checkpoint has the position of the job's walk, its counters, and a few
 * numbers of its kind.  One is taken after every CHECKPOINT_FILES files, and at
 * the start of each phase.  It is *complete* when all files that were started
 * before it have ended.  The latest complete one is journalled as a note twice
 * a second (master/metadata/resume_notes.h).  A job that ends sooner writes
 * none.
 *
 * So the next leader repeats the files that were in progress, and those after
 * them.  It skips no file, and counts none twice.
 */
#pragma once

#include "base/list.h"
#include "runtime/loop/loop.h"
#include "wire/schema.h"

#define CHECKPOINT_FILES 128
#define CHECKPOINT_WORDS 5 /* that a kind may save */

struct running_job;

/* What the files of a job add to its counters when they end. */
struct job_results {
	uint64_t files, bytes, failed;
};

/* The files that were started between two checkpoints. */
struct job_batch {
	struct list link;
	unsigned started, running;
	struct job_results results;
	struct job_snapshot
		*end; /* the checkpoint that follows them, or NULL */
};

struct job_checkpoints {
	bool is_continued; /* from a note of an earlier leader */

	/* private */
	struct list batches;      /* oldest first; the last one has no `end` */
	struct job_results ended; /* of all batches that there were */
	struct job_results
		complete; /* of those before the latest complete one */
	struct job_snapshot *latest; /* complete and not journalled; or NULL */
	schema_bytes noted;          /* the state in the last note; owned */
	struct timer timer;
	bool has_advanced; /* since the last checkpoint */
	bool is_due;       /* the next turn journals a note */
	bool has_notes;    /* the job is old enough, or was resumed */
};

/* Call after the kind's begin().  Continues from the job's note, if any. */
void job_checkpoints_open(struct running_job *job);
void job_checkpoints_close(struct running_job *job);

/* Call these between two calls of next(): at the start of a turn, after each
 * such call, and when a phase has begun. */
void job_checkpoints_turn(struct running_job *job);
void job_checkpoints_step(struct running_job *job, bool has_advanced);
void job_checkpoints_phase(struct running_job *job);

/* A listing has ended.  `is_costly`: the next note should not wait. */
void job_checkpoints_listed(struct running_job *job, bool is_costly);

/* For job_file.c: a file starts, is counted, and ends. */
struct job_batch *job_batch_enter(struct running_job *job);
void job_batch_count(struct running_job *job, struct job_batch *b,
		     struct job_results add);
void job_batch_leave(struct job_batch *b);
