/* Reads the kernel's table of mounts (/proc/self/mountinfo).  Any thread. */
#pragma once

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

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

struct kernel_mount {
	char *point, *type, *source; /* These point into `line`. */
	char *root; /* So does this: the file system's directory at `point`. */
	bool read_only; /* the file system, in all its mounts */
	char *line;
};

/* Find the mount that `fd` is on, or any mount of a device.  They do not touch
 * the file system.  After true, the caller frees out->line.  After false,
 * errno is ENOENT unless the table was unreadable. */
bool mount_table_find_fd(int fd, struct kernel_mount *out);
bool mount_table_find_device(dev_t dev, struct kernel_mount *out);
/* Returns how many mounts are stacked at `point`. */
unsigned mount_table_count(const char *point);

/* Reads a short file of /proc or /sys without its last newline.  The text is
 * empty after an error. */
void mount_table_read_text(const char *path, char *text, size_t size);
