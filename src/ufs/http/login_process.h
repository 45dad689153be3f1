/*
 * Gets credentials from a command, such as a credential_process or az.
 *
 * All mounts and loops of this process that name the same command share its
 * runs and their results.  Each run has a thread, and callers poll for its end,
 * so no function blocks and any thread may call it.
 */
#pragma once

#include <stdint.h>
#include <time.h>

#include "base/err.h"

struct login_process;

struct login_program {
	const char *name; /* precedes the program in errors */
	const char *module, *event, *missing; /* as in struct login_command */
	/* Validates the output on the run's thread, and never quotes it.  Sets
	 * *expires, unless the credentials have no known end. */
	int (*check)(const char *output, time_t *expires, struct err *err);
};

/* login_command_split() must accept `line`.  Runs nothing yet. */
struct login_process *login_process_open(const struct login_program *kind,
					 const char *line);
/* The last user kills a running command. */
void login_process_close(struct login_process *p);

/*
 * Copies an output that the caller has not had yet, and starts the command if
 * there is none.  The caller wipes and frees it.  *seen is the caller's
 * position, and 0 at first.  Errors:
 * - -EINPROGRESS: call it again later.
 * - -EACCES: the command has failed, and has never succeeded.
 * - -EAGAIN: it has failed, but may recover, for example after a new login.
 */
int login_process_poll(struct login_process *p, uint64_t *seen, char **output,
		       struct err *err) MUST_CHECK;
