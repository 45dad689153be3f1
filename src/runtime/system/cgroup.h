/* Reads the resource limits of this process's cgroup.  Thread-safe. */
#pragma once

#include <stdint.h>

/* Calls `limit_in` on the file `name` of the cgroup and of each ancestor, and
 * returns the lowest result, or UINT64_MAX if there is no limit.  `root` is "",
 * or a directory in which a test keeps fake proc/ and sys/ trees.  `controller`
 * is a cgroup v1 controller, or "" for cgroup v2. */
uint64_t cgroup_limit(const char *root, const char *controller,
		      const char *name, uint64_t (*limit_in)(const char *path));

struct cgroup_bound {
	uint64_t limit;
	uint32_t group; /* a hash of the name of the cgroup that sets it */
};

/* The same for the process `pid`, or for this one if that is 0. */
struct cgroup_bound cgroup_bound_of(const char *root, int pid,
				    const char *controller, const char *name,
				    uint64_t (*limit_in)(const char *path));
/* A hash of the names of all cgroups of `pid`.  It reads only one file. */
uint32_t cgroup_membership(int pid);
