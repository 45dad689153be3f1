/* Implements job_memory.h. */
#include "runtime/memory/job_memory.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/amount.h"

#define VARIABLE "_ACACHED_JOB_MEMORY"
#define MIB      (UINT64_C(1) << 20)

/* For the idle processes, and the least that the worker's buffers need. */
#define FIXED_BYTES (48 * MIB)

/* A checkpoint may double the namespace.  Mountpoints keep further names on
 * disk. */
static const struct {
	uint64_t divisor, least;
} parts[] = {
	[JOB_NAMESPACE] = { 3, 24 * MIB },
	[JOB_JOURNAL] = { 32, 2 * MIB },
	[JOB_ANSWERS] = { 16, 2 * MIB },
	[JOB_NAME_FILES] = { 3, 8 * MIB },
	[JOB_UPLOAD] = { 4, 16 * MIB },
	[JOB_CLIENT_NAMES] = { 16, MIB },
	[JOB_READ_BUFFERS] = { 3, 8 * MIB },
	[JOB_WRITE_BUFFERS] = { 6, 8 * MIB },
};

static struct {
	uint64_t budget, clients;
} job;

void job_memory_export(uint64_t job_limit, unsigned clients)
{
	char text[48];

	snprintf(text, sizeof(text), "%" PRIu64 " %u", job_limit, clients);
	setenv(VARIABLE, text, 1);
	job_memory_inherit();
}

void job_memory_inherit(void)
{
	char *text = getenv(VARIABLE);
	const uint64_t limit = text ? strtoull(text, &text, 10) : UINT64_MAX;

	job.budget = 0;
	if (limit == UINT64_MAX)
		return;
	job.budget = most(limit / JOB_MEMORY_DIVISOR, JOB_MEMORY_LEAST);
	job.clients = most(strtoull(text, NULL, 10), 1);
}

uint64_t job_memory_budget(void)
{
	return job.budget;
}

uint64_t job_memory_cap(enum job_part part, uint64_t usual)
{
	uint64_t cap;

	if (!job.budget)
		return usual;
	cap = (job.budget - FIXED_BYTES) / parts[part].divisor;
	if (part >= JOB_CLIENT_NAMES)
		cap /= job.clients;
	return least(usual, most(cap / MIB * MIB, parts[part].least));
}
