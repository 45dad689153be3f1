/* Limits of this process's control group, of version 2.  Any thread. */
#pragma once

#include <stdint.h>

/* The least that `limit_in` finds in the file `name` of the group and of those
 * around it; UINT64_MAX: none.  `root` is "", or where a test has its proc/ and
 * sys/. */
uint64_t cgroup_limit(const char *root, const char *name,
		      uint64_t (*limit_in)(const char *path));
