/*
 * Log events that the owner of a job must see.  `acached run` and
 * `acached mount` read their roles' logs, and act on the two fields below
 * (cli/run/keeper/log_watch.h).  The field ends the line, and is never cut off.
 */
#pragma once

#include "runtime/report/log.h"

/* The user is shown its value, followed by that of the key `error`. */
#define LOG_JOB_WARNING "job_warning"
/* Its value names a notice that the keeper words itself. */
#define LOG_JOB_NOTICE       "job_notice"
#define LOG_JOB_NOTICE_ATTRS "attrs"
#define LOG_JOB_NOTICE_LINK  "link"
/* The key `path` has the conflict name of a file. */
#define LOG_JOB_NOTICE_CONFLICT "conflict"
/* The line's warning is shown even if the job has ended. */
#define LOG_JOB_NOTICE_OUTCOME "outcome"

/* Warnings that several events share. */
#define LOG_JOB_NOT_STORED   "a write has not reached the storage"
#define LOG_JOB_CANNOT_READ  "cannot read from the storage"
#define LOG_JOB_CANNOT_WRITE "cannot write a file"
#define LOG_JOB_CANNOT_RENEW "cannot renew credentials"
#define LOG_JOB_UNREACHABLE  "the storage is unreachable"
#define LOG_JOB_DISK_FAILED  "the cache's disk has failed"

#define log_job_error(warning, event, ...)                                    \
	log_write_with(LOG_LEVEL_ERROR, LOG_MODULE, LOG_JOB_WARNING, warning, \
		       event, __VA_ARGS__)
#define log_job_warn(warning, event, ...)                                    \
	log_write_with(LOG_LEVEL_WARN, LOG_MODULE, LOG_JOB_WARNING, warning, \
		       event, __VA_ARGS__)
/* For a lasting result, which the end of a job reports in no other way. */
#define log_job_outcome(warning, event, ...)                   \
	log_job_warn(warning, event,                           \
		     LOG_JOB_NOTICE "=" LOG_JOB_NOTICE_OUTCOME \
				    " " __VA_ARGS__)
#define log_job_notice(level, notice, event, ...)                        \
	log_write_with(level, LOG_MODULE, LOG_JOB_NOTICE, notice, event, \
		       __VA_ARGS__)

/* Like log_write() if the level is enabled, and appends key=value unless
 * `value` is NULL. */
void log_write_with(enum log_level level, const char *module, const char *key,
		    const char *value, const char *event, const char *fmt, ...)
	ATTR_PRINTF(6, 7);
