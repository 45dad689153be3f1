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
#include "runtime/system/io.h"

#define NAME    "run-hints"
#define WORKERS "run-workers"
#define MOUNTS  "run-mounts"
#define PARTIAL "run-partial"
#define FORMAT  "%u %" PRIu64 " %d\n"

static FILE *run_fopen(const char *dir, const char *name)
{
	char *path = mem_printf("%s/%s", dir, name);
	FILE *f = fopen(path, "re");

	free(path);
	return f;
}

int run_hints_write(const char *dir, const struct run_hints *hints)
{
	char line[40];

	snprintf(line, sizeof(line), FORMAT, hints->workers,
		 hints->interrupted_ms, hints->shares_files);
	return io_replace_file(dir, NAME, line, strlen(line));
}

void run_hints_read(const char *dir, struct run_hints *hints)
{
	FILE *f = run_fopen(dir, NAME);
	struct run_hints found;
	int shares = 0; /* A file from before release 0.8.0 lacks it. */

	if (!f)
		return;
	if (fscanf(f, FORMAT, &found.workers, &found.interrupted_ms, &shares) >=
	    2) {
		found.shares_files = shares;
		*hints = found;
	}
	fclose(f);
}

int run_workers_write(const char *dir, const struct run_worker *workers,
		      unsigned n)
{
	const int rv =
		io_replace_file(dir, WORKERS, workers, n * sizeof(*workers));
	struct run_hints hints = { 0 };

	run_hints_read(dir, &hints);
	hints.workers = n;
	return rv ? rv : run_hints_write(dir, &hints);
}

struct run_worker *run_workers_read(const char *dir, size_t *n)
{
	FILE *f = run_fopen(dir, WORKERS);
	struct run_hints hints = { 0 };
	struct run_worker *workers;

	run_hints_read(dir, &hints);
	workers = mem_array((size_t)hints.workers + 1, sizeof(*workers));
	*n = f ? fread(workers, sizeof(*workers), hints.workers, f) : 0;
	if (f)
		fclose(f);
	return workers;
}

int run_mounts_write(const char *dir, const uint32_t *ids, size_t n)
{
	return io_replace_file(dir, MOUNTS, ids, n * sizeof(*ids));
}

uint32_t *run_mounts_read(const char *dir)
{
	FILE *f = run_fopen(dir, MOUNTS);
	uint32_t *ids = mem_alloc(sizeof(*ids));
	size_t n = 0;

	while (f && fread(&ids[n], sizeof(*ids), 1, f) == 1)
		ids = mem_resize(ids, ++n + 1, sizeof(*ids));
	ids[n] = 0;
	if (f)
		fclose(f);
	return ids;
}

int run_partial_dirs_write(const char *dir, const char *uris, size_t len)
{
	return io_replace_file(dir, PARTIAL, uris, len);
}

void run_partial_dirs_each(const char *dir,
			   void (*fn)(void *arg, const char *uri), void *arg)
{
	FILE *f = run_fopen(dir, PARTIAL);
	char *uri = NULL;
	size_t size = 0;

	if (!f)
		return;
	while (getdelim(&uri, &size, '\0', f) > 0)
		fn(arg, uri);
	free(uri);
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

/* The locked bytes of the file `tasks`. */
enum { TASK_LIVES, JOB_GOES_ON, TERMINATED };

static int run_open(const char *dir, const char *name, int flags)
{
	char *path = mem_printf("%s/%s", dir, name);
	const int fd = open(path, O_RDONLY | O_CLOEXEC | flags, 0600);

	free(path);
	return fd;
}

int run_tasks_open(const char *dir)
{
	return run_open(dir, "tasks", O_CREAT);
}

static void run_task_set_lock(int fd, short type, off_t byte)
{
	if (fd >= 0)
		fcntl(fd, F_SETLK,
		      &(struct flock){
			      .l_type = type, .l_start = byte, .l_len = 1 });
}

int run_task_lock(const char *dir)
{
	const int fd = run_tasks_open(dir);

	run_task_set_lock(fd, F_RDLCK, TASK_LIVES);
	run_task_set_lock(fd, F_RDLCK, JOB_GOES_ON);
	return fd;
}

void run_task_note_ending(int fd)
{
	run_task_set_lock(fd, F_UNLCK, JOB_GOES_ON);
}

void run_task_note_terminated(int fd)
{
	run_task_set_lock(fd, F_RDLCK, TERMINATED);
}

bool run_is_terminated(int fd)
{
	struct flock lock = { .l_type = F_WRLCK,
			      .l_start = TERMINATED,
			      .l_len = 1 };

	return !fcntl(fd, F_GETLK, &lock) && lock.l_type != F_UNLCK;
}

static bool run_is_locked(const char *dir, off_t byte)
{
	struct flock lock = { .l_type = F_WRLCK, .l_start = byte, .l_len = 1 };
	const int fd = run_open(dir, "tasks", 0);
	bool is_held;

	if (fd < 0)
		return false;
	is_held = fcntl(fd, F_GETLK, &lock) || lock.l_type != F_UNLCK;
	close(fd);
	return is_held;
}

bool run_has_task(const char *dir)
{
	return run_is_locked(dir, TASK_LIVES);
}

bool run_job_goes_on(const char *dir)
{
	return run_is_locked(dir, JOB_GOES_ON);
}
