/*
 * Reads that come out of the page cache, or not at all.
 *
 * Some file systems cannot say "not now" (RWF_NOWAIT); each is asked once.  On
 * one loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

struct nowait {
	dev_t unable[8]; /* the last ones that were found */
	unsigned n;      /* ever found */
};

/* `device`: st_dev of the file.  -EAGAIN: not all of it is there, or the file
 * system cannot tell. */
ssize_t nowait_read(struct nowait *n, int fd, dev_t device, void *buf,
		    size_t len, uint64_t offset);
