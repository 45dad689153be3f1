/*
 * Finds the place of a task in its job: from --rank, --size and --job, or else
 * from the variables of a Slurm step.  Without either, the job is this task.
 * With --launcher auto or --meet, launcher_facts.h supplies missing options.
 */
#pragma once

#include <stdint.h>

#include "cli/run/meeting/meeting_point.h"

/* What the keys master.listen and worker.listen fix.  0 is any free port.  The
 * worker never runs during a meeting, so meetings borrow its port. */
struct job_ports {
	int master, worker;
	char master_ip[64]; /* "" unless the master listens only there */
};

struct launcher_options {
	const char *rank, *size, *job; /* as typed, or NULL; they count tasks */
	const char *meeting_dir;       /* NULL: below the home directory */
	const char *meet, *secret_file; /* as typed, or NULL */
	bool is_auto;                   /* --launcher auto */
	char *const *command;           /* may be NULL */
	uint64_t timeout_ms;            /* for the others to arrive */
	struct job_ports ports;
	const char *failure; /* why this task cannot start, or NULL */
	void *owner;
	void (*warn)(void *owner, const char *text); /* may be NULL */
};

struct launcher {
	char job[96]; /* the same in all tasks; usable as a file name */
	unsigned node, nodes;
	unsigned tasks;       /* on all nodes */
	unsigned local_tasks; /* on this node, including this one */
	bool is_step;         /* Slurm has started the tasks. */
	const char *hosts;    /* Slurm's list of the nodes, or NULL */
	const char *meeting_dir;
	uint64_t timeout_ms;
	struct meeting_point point; /* of node 0 */
	struct job_ports ports;
	const char *size_advice; /* if tasks are missing; may be NULL */
};

/* Every task calls this.  With --size it blocks until all tasks have, to learn
 * which of them share a host, and `failure` fails it for all.  Returns -EINVAL
 * for wrong options. */
int launcher_detect(struct launcher *out, const struct launcher_options *o,
		    struct err *err) MUST_CHECK;

/* Returns -EINVAL if a known launcher shows ranks outside this cluster, and
 * warns if it can only guess that.  With --size, the user has decided. */
int launcher_check_ranks(const struct launcher *l,
			 const struct launcher_options *o,
			 struct err *err) MUST_CHECK;

/* Returns "" if the variable is not set. */
const char *launcher_variable(const char *name);
/* Reads the first lines of a regular text file (runtime/config/textfile.h), or
 * else nothing.  Each line is trimmed, and ends with "\n". */
void launcher_read(const char *path, char *text, size_t size);
/* Reads the beginning of a file in /proc, and fills the rest with NULs. */
void launcher_read_proc(const char *path, char *text, size_t size);
/* Writes the name of a node from a list such as "a,gpu[01-04,07]", or "". */
void launcher_host(const char *hosts, unsigned node, char *out, size_t size);

/* Returns the host's name, a space and its boot ID, since hosts that were made
 * from one image may have the same name.  The caller frees it. */
char *launcher_host_identity(void);
