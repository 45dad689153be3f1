/* How many cores this process may keep busy.  Reads files: for the start. */
#pragma once

/* Those of its affinity, or its control group's quota rounded up if that is
 * less; 1 at least.  `root` is as cgroup_limit() has it. */
unsigned cores_usable(const char *root);
