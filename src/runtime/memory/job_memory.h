/*
 * The memory budget that all roles on a node share under `acached run`.
 *
 * Each table and buffer that can do with less is capped at a part of the
 * budget.  The caps reserve nothing: the roles report what they really use
 * (memory_ledger.h), and the worker's buffers get the rest.
 *
 * The roles inherit the budget through their environment.  Other processes have
 * none.  Sizes are in bytes.  Any thread may read the budget once it is set.
 */
#pragma once

#include <stdint.h>

#define JOB_MEMORY_LEAST (UINT64_C(96) << 20)
/* The budget is this fraction of the job's memory limit. */
#define JOB_MEMORY_DIVISOR 4

enum job_part {
	JOB_NAMESPACE,  /* the names that the master can forget */
	JOB_JOURNAL,    /* each copy of the log in the master's memory */
	JOB_ANSWERS,    /* the gateway's copies of the storage's headers */
	JOB_NAME_FILES, /* metadata.cache-disk, which needs the page cache */
	JOB_UPLOAD,     /* the parts that one upload may always have */
	/* The mountpoints and the gateway divide these among them. */
	JOB_CLIENT_NAMES,
	JOB_READ_BUFFERS,
	JOB_WRITE_BUFFERS,
};

/* Sets the budget of this process and its children.  `clients` counts the
 * mountpoints and gateways.  Call these two before there are threads. */
void job_memory_export(uint64_t job_limit, unsigned clients);
void job_memory_inherit(void);

/* 0 if there is none. */
uint64_t job_memory_budget(void);
/* Returns `usual`, or less if the budget demands that. */
uint64_t job_memory_cap(enum job_part part, uint64_t usual);
