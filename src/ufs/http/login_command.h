/*
 * Runs a command that prints credentials, and collects its output.
 *
 * The command inherits only the environment and the working directory.  It has
 * no terminal and no input, so it cannot wait for a person.
 */
#pragma once

#include <stdatomic.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"

enum { LOGIN_COMMAND_OUTPUT_MAX = 64 << 10 };

struct login_command {
	char **argv;
	const char *module, *event; /* with which a failure is logged */
	const char *missing;        /* the advice if it cannot be started */

	/* private; zero at first */
	_Atomic pid_t pid;
	atomic_bool cancelled;
};

/* Splits a line at white space, with the quotes and backslashes of a shell, but
 * expands nothing.  The result is one allocation.  Returns NULL if the line has
 * no word, or ends inside quotes or after a backslash. */
char **login_command_split(const char *line) MUST_CHECK;

/* Blocks until the command has ended, or kills it after `limit_ms`.  `output`
 * gets a string.  A failure logs the last line of standard error.  `err` quotes
 * neither that, nor the output, nor the arguments. */
int login_command_run(struct login_command *c, uint64_t limit_ms,
		      char output[LOGIN_COMMAND_OUTPUT_MAX],
		      struct err *err) MUST_CHECK;

/* Kills the command and its children, also in later runs.  Any thread. */
void login_command_cancel(struct login_command *c);
