/* Implements job_page.h. */
#include "runtime/memory/job_page.h"

#include <fcntl.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/shm.h>
#include <unistd.h>

#include "base/mem.h"

#define VARIABLE      "_ACACHED_JOB_PAGE"
#define FILE_VARIABLE "_ACACHED_JOB_PAGE_FILE"

static struct job_page {
	uint64_t parts[JOB_PAGE_PARTS][JOB_PAGE_PART_BYTES / sizeof(uint64_t)];
} own_page, *page = &own_page;

static void job_page_attach(int id)
{
	void *at = shmat(id, NULL, 0);

	if ((intptr_t)at != -1)
		page = at;
}

/* Linux lets processes attach a segment that is marked for removal. */
void job_page_export(void)
{
	const int id = shmget(IPC_PRIVATE, sizeof(*page), 0600);
	char text[16];

	unsetenv(VARIABLE);
	unsetenv(FILE_VARIABLE);
	if (id < 0)
		return;
	job_page_attach(id);
	shmctl(id, IPC_RMID, NULL);
	snprintf(text, sizeof(text), "%d", id);
	if (page != &own_page)
		setenv(VARIABLE, text, 1);
}

/* A new file is written, because a hole would raise SIGBUS on a full disk. */
static bool job_page_map(const char *path, int flags)
{
	const int fd = open(path, flags | O_RDWR | O_CLOEXEC, 0600);
	void *at = MAP_FAILED;

	if (fd < 0)
		return false;
	if (!(flags & O_CREAT) ||
	    write(fd, &own_page, sizeof(*page)) == sizeof(*page))
		at = mmap(NULL, sizeof(*page), PROT_READ | PROT_WRITE,
			  MAP_SHARED, fd, 0);
	if (at != MAP_FAILED)
		page = at;
	close(fd);
	return at != MAP_FAILED;
}

void job_page_fall_back(const char *state_dir)
{
	const char *old = getenv(FILE_VARIABLE);
	char *path = mem_printf("%s/memory", state_dir);
	/* The keeper may have given up a cluster and its directory. */
	const bool has_file =
		old && strcmp(old, path) == 0 && access(path, F_OK) == 0;

	if (!getenv(VARIABLE) && !has_file && job_page_map(path, O_CREAT))
		setenv(FILE_VARIABLE, path, 1);
	free(path);
}

void job_page_inherit(void)
{
	const char *text = getenv(VARIABLE);
	const char *path = getenv(FILE_VARIABLE);

	if (text)
		job_page_attach((int)strtol(text, NULL, 10));
	else if (path)
		job_page_map(path, 0);
}

void *job_page_at(enum job_page_part part)
{
	return page->parts[part];
}
