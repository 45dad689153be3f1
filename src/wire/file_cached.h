/*
 * The ioctl(2) that asks a mountpoint how much of an open file is cached.
 *
 * It serves users who can read files but do not have the cluster key.  The
 * kernel has already checked permissions at open, so a user can query only
 * files that it may open.  The struct never leaves the host, and both sides are
 * the same binary.
 */
#pragma once

#include <fcntl.h>
#include <stdint.h>

/* With this flag, which means nothing for a regular file, an open fetches no
 * bytes to check the version (fuse/read/version_check.h). */
#define FILE_OPEN_UNCHECKED O_ASYNC

struct file_cached {
	uint64_t length;
	uint64_t present; /* bytes cached on at least one worker */
	char why[256];    /* why it is not fully cached, or empty */
};

#define FILE_CACHED_IOCTL _IOR('A', 1, struct file_cached)
