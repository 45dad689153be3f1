/*
 * Finds the place of a task in its job: from --rank, --size and --job, or else
 * from the variables of a Slurm step.  Without either, the job is this task.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

struct launcher_options {
	const char *rank, *size, *job; /* as typed, or NULL; they count tasks */
	const char *meeting_dir;       /* NULL: below the home directory */
	uint64_t timeout_ms;           /* for the others to arrive */
	const char *failure;           /* why this task cannot start, or NULL */
	void *owner;
	void (*warn)(void *owner, const char *text); /* may be NULL */
};

struct launcher {
	char job[96]; /* the same in all tasks; usable as a file name */
	unsigned node, nodes;
	unsigned local_tasks; /* on this node, including this one */
	bool is_step;         /* Slurm has started the tasks. */
	const char *hosts;    /* Slurm's list of the nodes, or NULL */
	const char *meeting_dir;
	uint64_t timeout_ms;
};

/* Every task calls this.  With --size it blocks until all tasks have, to learn
 * which of them share a host, and `failure` fails it for all.  Returns -EINVAL
 * for wrong options. */
int launcher_detect(struct launcher *out, const struct launcher_options *o,
		    struct err *err) MUST_CHECK;

/* Writes the name of a node from a list such as "a,gpu[01-04,07]", or "". */
void launcher_host(const char *hosts, unsigned node, char *out, size_t size);
