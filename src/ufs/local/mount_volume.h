/* Recognizes a file system when it is mounted again.  Any thread. */
#pragma once

#include "runtime/system/mountinfo.h"

/* Returns a hash for the directory `below` the mount `m`, or with NULL for its
 * mount point.  `fd` is that directory; with -1, only the table of mounts is
 * used, and the hashes are others. */
uint64_t mount_volume(int fd, const struct mountinfo_entry *m,
		      const char *below);
