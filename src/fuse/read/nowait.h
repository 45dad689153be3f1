/*
 * Non-blocking reads of local files (RWF_NOWAIT), which succeed only if the
 * data is in the page cache.
 *
 * Some file systems do not support the flag; each is tried only once.  Use it
 * from one event loop only.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct nowait {
	dev_t unable[8]; /* the latest devices found to lack support */
	unsigned n;      /* how many were ever found */
};

/* `device` is the file's st_dev.  Returns -EAGAIN if the range is not fully in
 * the page cache, or if the file system lacks RWF_NOWAIT. */
ssize_t nowait_read(struct nowait *n, int fd, dev_t device, void *buf,
		    size_t len, uint64_t offset);
