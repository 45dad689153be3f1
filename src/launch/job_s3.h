/* What `acached run --s3` and the job's S3 gateway (api/job) tell each other.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>

/*
 * Turns api.s3 into a job's gateway.  The words of its value are the maximum
 * age in milliseconds or "immutable", "any|own" for the accepted keys, and then
 * "rw|ro BUCKET /PREFIX PATH" for each --ufs on the same server.  They are
 * percent-encoded.  "/PREFIX" ends with a slash.  A "+" follows "rw|ro" if that
 * storage has options.  "option KEY VALUE" is an option of --s3 itself, and may
 * be a secret.
 */
#define JOB_S3_VARIABLE "_ACACHED_JOB_S3"

/* The gateway mounts each bucket below this directory. */
#define JOB_S3_ROOT "/.s3"

#define JOB_S3_INTERVAL_OPTION "acached.sync.interval"
/* Options of --s3 that are for the mounts of the buckets, not for the driver.
 */
#define JOB_S3_PRELOAD_OPTION  "acached.preload"
#define JOB_S3_REQUESTS_OPTION "acached.background-requests"

enum job_s3_counter {
	JOB_S3_READS, /* from the cache */
	JOB_S3_READ_BYTES,
	JOB_S3_FORWARDED,
	JOB_S3_OTHER_KEYS, /* refused for another long-term access key */
	JOB_S3_RECHECKED,  /* reads that --s3-immutable would have sped up */
	JOB_S3_COUNTERS,
};

/* This file in the gateway's directory has its port on 127.0.0.1, as a
 * uint64_t. */
#define JOB_S3_PORT_FILE "job-s3"

/* It is in runtime/memory/job_page.h, so the counts survive a crash. */
struct job_s3_report {
	_Atomic uint64_t counts[JOB_S3_COUNTERS];
	_Atomic uint64_t filling; /* responses that workers are yet to get */
};
