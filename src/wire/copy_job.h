/*
 * How a job that copies is submitted (SUBMIT_JOB_REQUEST): `path` is the
 * source, and `paths` has the words below.
 */

#pragma once

#define COPY_JOB "distributedCp"
#define MOVE_JOB "distributedMv"

enum copy_job_word {
	COPY_JOB_TO,       /* the path of the copy itself */
	COPY_JOB_TYPE,     /* write_type_name(), or "inherited" */
	COPY_JOB_IF_THERE, /* COPY_JOB_REPLACE, or "keep" */
	COPY_JOB_WORDS
};

#define COPY_JOB_REPLACE "replace"
