/* Counts the usable CPU cores from the affinity mask and the cgroup quota. */

#include "runtime/cores.h"

#include <sched.h>
#include <stdio.h>
#include <stdlib.h>

#include "runtime/cgroup.h"

/* Parses cpu.max, which contains "QUOTA PERIOD" or "max PERIOD". */
static uint64_t cores_in(const char *path)
{
	FILE *file = fopen(path, "re");
	uint64_t quota = 0, period = 0;
	char line[64], *end;

	if (file && fgets(line, sizeof(line), file)) {
		quota = strtoull(line, &end, 10);
		period = strtoull(end, NULL, 10);
	}
	if (file)
		fclose(file);
	return quota && period ? (quota - 1) / period + 1 : UINT64_MAX;
}

unsigned cores_usable(const char *root)
{
	const uint64_t quota = cgroup_limit(root, "", "cpu.max", cores_in);
	unsigned n = 1;
	cpu_set_t set;

	if (sched_getaffinity(0, sizeof(set), &set) == 0)
		n = (unsigned)CPU_COUNT(&set);
	return quota < n ? (unsigned)quota : n;
}
