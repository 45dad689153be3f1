/* Notices changes of the kernel's table of mounts.  Any thread. */
#pragma once

#include <stdint.h>

#include "runtime/threads/lock.h"

/* Counts the changes of the table.  It keeps no file system mounted. */
struct mount_watch {
	int fd; /* -1 without /proc */
	struct mutex mutex;
	uint64_t epoch;
};

void mount_watch_init(struct mount_watch *w);
void mount_watch_close(struct mount_watch *w);
/* Returns a number above 0 that grows after each mount and unmount.  Device
 * numbers and mount IDs are reused at once, so they are valid for one epoch. */
uint64_t mount_watch_epoch(struct mount_watch *w);
