/*
 * The arguments of the copy and move jobs (distributedCp, distributedMv).
 *
 * In SUBMIT_JOB_REQUEST, `path` is the source, and `paths` holds the arguments
 * in the order of enum copy_job_word.
 */

#pragma once

#define COPY_JOB "distributedCp"
#define MOVE_JOB "distributedMv"

enum copy_job_word {
	COPY_JOB_TO,        /* the destination path */
	COPY_JOB_TYPE,      /* write_type_name(), or "inherited" */
	COPY_JOB_IF_EXISTS, /* COPY_JOB_REPLACE, or "keep" */
	COPY_JOB_WORDS
};

#define COPY_JOB_REPLACE "replace"
