#include "runtime/memory/memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/mem.h"
#include "runtime/memory/job_memory.h"
#include "runtime/system/cgroup.h"

/* The number after `word` in a file, in units of `unit`; UINT64_MAX: none. */
static uint64_t number_in(const char *path, const char *word, uint64_t unit)
{
	FILE *file = fopen(path, "re");
	uint64_t n = UINT64_MAX;
	char line[256], *end;
	const char *digits;

	while (file && n == UINT64_MAX && fgets(line, sizeof(line), file)) {
		if (strncmp(line, word, strlen(word)) != 0)
			continue;
		digits = line + strlen(word);
		n = strtoull(digits, &end, 10);
		n = end == digits ? UINT64_MAX : n * unit;
	}
	if (file)
		fclose(file);
	return n;
}

static uint64_t bytes_in(const char *path)
{
	return number_in(path, "", 1);
}

uint64_t memory_limit(const char *root)
{
	char *path = mem_printf("%s/proc/meminfo", root);
	uint64_t total = number_in(path, "MemTotal:", 1024);
	uint64_t swap = number_in(path, "SwapTotal:", 1024);
	uint64_t group = cgroup_limit(root, "", "memory.max", bytes_in);
	uint64_t v1 =
		cgroup_limit(root, "memory", "memory.limit_in_bytes", bytes_in);

	free(path);
	if (v1 < group)
		group = v1;
	/* What lies in a tmpfs may be swapped out. */
	if (total != UINT64_MAX && swap != UINT64_MAX)
		total += swap;
	return group < total ? group : total;
}

uint64_t memory_for_pages(const char *root, int pid, uint32_t *group)
{
	char *path = mem_printf("%s/proc/meminfo", root);
	const uint64_t total = number_in(path, "MemTotal:", 1024);
	struct cgroup_bound b = { .limit = total };

	free(path);
	if (pid)
		b = cgroup_bound_of(root, pid, "", "memory.max", bytes_in);
	if (pid && b.limit >= total)
		b = cgroup_bound_of(root, pid, "memory",
				    "memory.limit_in_bytes", bytes_in);
	*group = b.limit < total ? b.group : 0;
	return b.limit < total ? b.limit : total;
}

/* The kernel begins to reclaim before a limit is reached. */
static uint64_t unused_below(uint64_t limit, uint64_t used)
{
	return excess(limit - limit / 16, used);
}

/* Reads the file `name` in the directory of `path`. */
static uint64_t bytes_beside(const char *path, const char *name)
{
	char *other = mem_printf("%.*s/%s", (int)(strrchr(path, '/') - path),
				 path, name);
	const uint64_t bytes = bytes_in(other);

	free(other);
	return bytes;
}

static uint64_t unused_in_group(uint64_t limit, const char *usage)
{
	return limit == UINT64_MAX ? limit
				   : unused_below(limit, bytes_in(usage));
}

static uint64_t unused_in_v1(const char *usage)
{
	return unused_in_group(bytes_beside(usage, "memory.limit_in_bytes"),
			       usage);
}

static uint64_t unused_in_v2(const char *usage)
{
	return unused_in_group(least(bytes_beside(usage, "memory.max"),
				     bytes_beside(usage, "memory.high")),
			       usage);
}

uint64_t memory_unused(const char *root)
{
	char *path = mem_printf("%s/proc/meminfo", root);
	const uint64_t total = number_in(path, "MemTotal:", 1024);
	const uint64_t idle = number_in(path, "MemFree:", 1024);
	uint64_t unused = 0;

	free(path);
	if (total != UINT64_MAX && idle <= total)
		unused = unused_below(total, total - idle);
	if (unused)
		unused = least(unused, cgroup_limit(root, "", "memory.current",
						    unused_in_v2));
	if (unused)
		unused = least(unused, cgroup_limit(root, "memory",
						    "memory.usage_in_bytes",
						    unused_in_v1));
	return unused;
}

struct memory_resident memory_resident(void)
{
	const uint64_t anon = number_in("/proc/self/status", "RssAnon:", 1024);
	const uint64_t shm = number_in("/proc/self/status", "RssShmem:", 1024);

	if (anon == UINT64_MAX || shm == UINT64_MAX)
		return (struct memory_resident){ 0 };
	return (struct memory_resident){ .anonymous = anon, .shared = shm };
}

uint64_t memory_for_sizing(const char *root)
{
	const char *test = getenv("ACACHED_TEST_MEMORY");

	return test ? strtoull(test, NULL, 10) : memory_limit(root);
}

static uint64_t memory_auto_limit(const char *root)
{
	const uint64_t all = memory_for_sizing(root);

	if (all == UINT64_MAX)
		return MEMORY_USUAL;
	return most(most(MEMORY_LEAST, least(all / 4, MEMORY_USUAL)),
		    least(all / 16, MEMORY_AUTO_MOST));
}

struct memory_budget memory_budget(uint64_t limit, const char *root)
{
	const uint64_t all = limit ? limit : memory_auto_limit(root);

	return (struct memory_budget){
		.worker = all - all / 8,
		.mountpoint = limit ? all / 8
				    : job_memory_cap(JOB_READ_BUFFERS, all / 8),
	};
}

uint64_t memory_for_namespace(uint64_t limit, const char *root)
{
	return limit ? limit : memory_limit(root) / 3;
}

uint64_t memory_namespace_ceiling(uint64_t limit, const char *root)
{
	return limit ? limit : memory_limit(root) / 4 * 3;
}
