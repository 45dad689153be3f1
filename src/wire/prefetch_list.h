/*
 * The control file through which `acached fs prefetch` gives a mountpoint the
 * list of files to prefetch.
 */
#pragma once

#include <stdint.h>
#include <sys/ioctl.h>

#define PREFETCH_CONTROL ".acached/prefetch" /* relative to the mountpoint */

/* A line with only this byte ends the list.  The mountpoint closes its end of
 * the pipe when the files have been read. */
#define PREFETCH_END '\x04'

/* As the first line, this asks the mountpoint to keep a prefetch_status.
 * Release 0.7.0 skips it, like any path with "..". */
#define PREFETCH_COUNT "../count"

struct prefetch_status {
	uint64_t pipe; /* The caller sets it to the st_ino of its descriptor. */
	uint32_t missing;    /* paths that were not found */
	uint32_t first_line; /* of those, counted from 1 after PREFETCH_COUNT */
	uint32_t is_sampled; /* Not all paths were looked up. */
	uint32_t is_final;   /* No lookup is left. */
};

/* On any directory of the mountpoint.  The status outlasts its list. */
#define PREFETCH_STATUS_IOCTL _IOWR('A', 9, struct prefetch_status)
