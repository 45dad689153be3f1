/* Implements rlimits.h. */
#include "runtime/system/rlimits.h"

#include <malloc.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "base/amount.h"
#include "runtime/system/cgroup.h"

#define ENOUGH      (UINT64_C(16) << 30)
#define USUAL_STACK ((size_t)8 << 20)
#define SMALL_STACK ((size_t)2 << 20)

enum {
	/* glibc makes up to eight arenas per core, and each reserves this. */
	MALLOC_ARENA_BYTES = 64 << 20,
	MALLOC_SHARE = 16,
	MANY_THREADS = 512, /* of a role on a large host */
	STACKS_SHARE = 4,
	TASKS_SHARE = 8,
	DESCRIPTORS_SHARE = 6,
};

static uint64_t rlimits_get(int resource)
{
	struct rlimit limit;

	if (getrlimit(resource, &limit) || limit.rlim_cur == RLIM_INFINITY)
		return UINT64_MAX;
	return limit.rlim_cur;
}

uint64_t rlimits_address_space(void)
{
	return rlimits_get(RLIMIT_AS);
}

uint64_t rlimits_file_size(void)
{
	return rlimits_get(RLIMIT_FSIZE);
}

uint64_t rlimits_descriptors(void)
{
	return rlimits_get(RLIMIT_NOFILE);
}

/* By default a thread's stack has the size of `ulimit -s`, which some sites set
 * to gigabytes.  SMALL_STACK is what it gets if that is unlimited. */
static void rlimits_bound_stacks(uint64_t space)
{
	const size_t most = space / STACKS_SHARE / MANY_THREADS >= USUAL_STACK
				    ? USUAL_STACK
				    : SMALL_STACK;
	pthread_attr_t attr;
	struct rlimit stack;
	size_t size;

	/* libuv sizes its threads by the limit itself. */
	if (!getrlimit(RLIMIT_STACK, &stack) &&
	    stack.rlim_cur != RLIM_INFINITY && stack.rlim_cur > USUAL_STACK) {
		stack.rlim_cur = USUAL_STACK;
		(void)setrlimit(RLIMIT_STACK, &stack);
	}
	if (pthread_getattr_default_np(&attr))
		return;
	if (!pthread_attr_getstacksize(&attr, &size) && size > most &&
	    !pthread_attr_setstacksize(&attr, most))
		(void)pthread_setattr_default_np(&attr);
	pthread_attr_destroy(&attr);
}

void rlimits_adapt(void)
{
	const uint64_t space = rlimits_address_space();
	const uint64_t arenas = space / MALLOC_SHARE / MALLOC_ARENA_BYTES;

	if (space == UINT64_MAX)
		return;
	if (arenas < MANY_THREADS)
		mallopt(M_ARENA_MAX, arenas ? (int)arenas : 1);
	rlimits_bound_stacks(space);
}

/* Parses pids.max, which contains a number or "max". */
static uint64_t rlimits_tasks_in(const char *path)
{
	FILE *file = fopen(path, "re");
	uint64_t n = 0;
	char line[32];

	if (file && fgets(line, sizeof(line), file))
		n = strtoull(line, NULL, 10);
	if (file)
		fclose(file);
	return n ? n : UINT64_MAX;
}

unsigned rlimits_spare_threads(void)
{
	uint64_t n = rlimits_get(RLIMIT_NPROC);

	n = least(n, cgroup_limit("", "pids", "pids.max", rlimits_tasks_in));
	n = least(n, cgroup_limit("", "", "pids.max", rlimits_tasks_in));
	n = least(n / TASKS_SHARE, rlimits_descriptors() / DESCRIPTORS_SHARE);
	n = least(n, rlimits_address_space() / STACKS_SHARE / USUAL_STACK);
	return (unsigned)least(n, MANY_THREADS);
}

const char *rlimits_advice(void)
{
	const bool space = rlimits_address_space() < ENOUGH;
	const bool size = rlimits_file_size() < ENOUGH;

	if (space && size)
		return "; `ulimit -v` and `ulimit -f` may be too low: raise "
		       "each to 16 GiB or more";
	if (space)
		return "; `ulimit -v` may be too low: raise it to 16 GiB or "
		       "more";
	return size ? "; `ulimit -f` may be too low: raise it to 16 GiB or more"
		    : "";
}
