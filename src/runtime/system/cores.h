/* Counts the CPU cores that this process may use.  This reads files, so call it
 * at start-up and not from an event loop. */
#pragma once

/* The number of cores in the affinity mask, or the cgroup's CPU quota rounded
 * up if that is lower; at least 1.  For `root`, see cgroup_limit(). */
unsigned cores_usable(const char *root);
