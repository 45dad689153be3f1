/* Implements job_page.h. */
#include "runtime/memory/job_page.h"

#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/shm.h>

#define VARIABLE "_ACACHED_JOB_PAGE"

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
	if (id < 0)
		return;
	job_page_attach(id);
	shmctl(id, IPC_RMID, NULL);
	snprintf(text, sizeof(text), "%d", id);
	if (page != &own_page)
		setenv(VARIABLE, text, 1);
}

void job_page_inherit(void)
{
	const char *text = getenv(VARIABLE);

	if (text)
		job_page_attach((int)strtol(text, NULL, 10));
}

void *job_page_at(enum job_page_part part)
{
	return page->parts[part];
}
