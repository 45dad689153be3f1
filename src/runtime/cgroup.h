/* Limits of this process's control group.  Any thread. */
#pragma once

#include <stdint.h>

/* The least that `limit_in` finds in the file `name` of the group and of those
 * around it; UINT64_MAX: none.  `root` is "", or where a test has its proc/ and
 * sys/.  `controller` is one of version 1, or "" for version 2. */
uint64_t cgroup_limit(const char *root, const char *controller,
		      const char *name, uint64_t (*limit_in)(const char *path));
