/*
 * The ioctl(2) with which `fs persist` waits for the commits that a mountpoint
 * with -o async_close has deferred (fuse/write/deferred.h).  Commands and
 * mountpoints of different releases meet here, so the layout is fixed.
 *
 * Any user may call it, so it names files only by id.
 */
#pragma once

#include <stdint.h>
#include <sys/ioctl.h>

#define LATE_ERRORS_MAX 512

/* A file whose deferred commit has failed. */
struct late_error_info {
	uint64_t id;       /* of the version that lacks the changes */
	uint32_t error;    /* an errno */
	uint32_t is_final; /* The mountpoint has given up. */
};

/* Deferred commits are numbered in ascending order, also across restarts. */
struct deferred_status {
	uint64_t newest; /* the last number that was assigned */
	uint64_t oldest; /* of those that have not ended, or UINT64_MAX */
	uint32_t n_errors, reserved;
	struct late_error_info errors[LATE_ERRORS_MAX];
};

/* On a directory.  Starts all deferred commits, and returns at once. */
#define DEFERRED_STATUS_IOCTL _IOR('A', 8, struct deferred_status)
