/* Implements run_hints.h. */

#include "launch/run_hints.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/io.h"

#define NAME   "run-hints"
#define FORMAT "%u %" PRIu64 "\n"

int run_hints_write(const char *dir, const struct run_hints *hints)
{
	char line[40];

	snprintf(line, sizeof(line), FORMAT, hints->workers,
		 hints->interrupted_ms);
	return io_replace_file(dir, NAME, line, strlen(line));
}

void run_hints_read(const char *dir, struct run_hints *hints)
{
	char *path = mem_printf("%s/" NAME, dir);
	FILE *f = fopen(path, "re");
	struct run_hints found;

	free(path);
	if (!f)
		return;
	if (fscanf(f, FORMAT, &found.workers, &found.interrupted_ms) == 2)
		*hints = found;
	fclose(f);
}

/* Locks the log directory, which exists before any role starts. */
static int run_job_flock(const char *dir, int how)
{
	char *path = mem_printf("%s/log", dir);
	const int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	free(path);
	while (fd >= 0 && flock(fd, how) < 0 && errno == EINTR)
		;
	return fd;
}

int run_job_lock(const char *dir)
{
	return run_job_flock(dir, LOCK_SH);
}

void run_job_await_end(const char *dir)
{
	const int fd = run_job_flock(dir, LOCK_EX);

	if (fd >= 0)
		close(fd);
}
