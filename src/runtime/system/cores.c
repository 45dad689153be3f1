/* Counts the usable CPU cores from the affinity mask and the cgroup quota. */

#include "runtime/system/cores.h"

#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/system/cgroup.h"

/* Reads up to two numbers.  "max", -1 and a missing number give 0. */
static void cores_read(const char *path, uint64_t out[2])
{
	FILE *file = fopen(path, "re");
	char line[64], *end;

	out[0] = out[1] = 0;
	if (file && fgets(line, sizeof(line), file) && line[0] != '-') {
		out[0] = strtoull(line, &end, 10);
		out[1] = strtoull(end, NULL, 10);
	}
	if (file)
		fclose(file);
}

static uint64_t cores_of(uint64_t quota, uint64_t period)
{
	return quota && period ? (quota - 1) / period + 1 : UINT64_MAX;
}

/* Parses cpu.max, which contains "QUOTA PERIOD" or "max PERIOD". */
static uint64_t cores_in_v2(const char *path)
{
	uint64_t max[2];

	cores_read(path, max);
	return cores_of(max[0], max[1]);
}

/* `path` is that of cpu.cfs_quota_us. */
static uint64_t cores_in_v1(const char *path)
{
	char *other = mem_printf("%.*s/cpu.cfs_period_us",
				 (int)(strrchr(path, '/') - path), path);
	uint64_t quota[2], period[2];

	cores_read(path, quota);
	cores_read(other, period);
	free(other);
	return cores_of(quota[0], period[0]);
}

unsigned cores_usable(const char *root)
{
	const uint64_t v1 =
		cgroup_limit(root, "cpu", "cpu.cfs_quota_us", cores_in_v1);
	const uint64_t v2 = cgroup_limit(root, "", "cpu.max", cores_in_v2);
	const uint64_t quota = v1 < v2 ? v1 : v2;
	unsigned n = 1;
	cpu_set_t set;

	if (sched_getaffinity(0, sizeof(set), &set) == 0)
		n = (unsigned)CPU_COUNT(&set);
	return quota < n ? (unsigned)quota : n;
}
