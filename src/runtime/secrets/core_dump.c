/*
 * Implements core_dump.h; see core(5).
 *
 * PR_SET_DUMPABLE is not used: it would also hide /proc/PID from the process's
 * own user, and `status`, `stop` and restarts read that directory.
 */
#include "runtime/secrets/core_dump.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include "runtime/secrets/secret.h"

/* The kernel ignores a limit of 0 if core_pattern is a pipe, as it is with
 * systemd-coredump and apport.  A limit of 1 stops both files and pipes. */
#define LIMIT_NO_DUMP 1

/* The kinds of mappings in a dump: none, and the kernel's default. */
#define FILTER_NOTHING 0
#define FILTER_DEFAULT 0x33

static void core_dump_set_limit(rlim_t bytes)
{
	struct rlimit limit;

	if (getrlimit(RLIMIT_CORE, &limit))
		return;
	limit.rlim_cur = bytes < limit.rlim_max ? bytes : limit.rlim_max;
	(void)setrlimit(RLIMIT_CORE, &limit);
}

/* Opening fails if the process is not dumpable anyway, or has no /proc. */
static void core_dump_set_filter(unsigned filter)
{
	const int fd = open("/proc/self/coredump_filter", O_WRONLY | O_CLOEXEC);

	if (fd < 0)
		return;
	dprintf(fd, "%#x", filter);
	close(fd);
}

/* The filter covers the dumps that the limit does not stop: those of gcore,
 * those sent to a socket, and those sent to a pipe under a hard limit of 0. */
void core_dump_allow(bool allow)
{
	core_dump_set_limit(allow ? RLIM_INFINITY : LIMIT_NO_DUMP);
	core_dump_set_filter(allow ? FILTER_DEFAULT : FILTER_NOTHING);
}

void *core_dump_secret_new(size_t size)
{
	void *secret = mmap(NULL, size, PROT_READ | PROT_WRITE,
			    MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);

	if (secret == MAP_FAILED)
		abort(); /* out of memory, as in mem_alloc() */
	(void)madvise(secret, size, MADV_DONTDUMP);
	return secret;
}

void core_dump_secret_free(void *secret, size_t size)
{
	secret_wipe(secret, size);
	munmap(secret, size);
}
