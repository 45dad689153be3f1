/*
 * Finds the programs that are stopped together with a mount: those of its
 * service, session or container.  See cgroups(7).
 */
#pragma once

#include <sys/types.h>

/*
 * Returns a process that is in or below our cgroup in every hierarchy, and
 * belongs to no `acached mount`, or 0.  Two mounts thus do not wait for each
 * other.  `last` is the previous result, which is tried first.
 */
pid_t cgroup_find_other(pid_t last);
