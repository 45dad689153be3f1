/* Reads the options of a launcher that is the job's command. */
#pragma once

enum launcher_program {
	PROGRAM_TORCHRUN,
	PROGRAM_ACCELERATE, /* accelerate launch */
	PROGRAM_FABRIC,     /* fabric run, of Lightning */
	PROGRAM_MPIRUN,
	PROGRAM_DEEPSPEED,
	PROGRAM_RAY, /* ray start */
};

#define LAUNCHER_VALUE_SIZE 256

struct launcher_command {
	enum launcher_program program;
	char *const *args; /* NULL if the command does not run that program */
	char value[LAUNCHER_VALUE_SIZE]; /* the last one from a file */
};

/* `command` may be NULL. */
struct launcher_command launcher_command_find(enum launcher_program program,
					      char *const *command);

/* Returns the value of an option such as "node-rank".  Like the program, it
 * falls back to torchrun's variable, such as PET_NODE_RANK, or to Accelerate's
 * configuration file.  The result is valid until the next call. */
const char *launcher_command_option(struct launcher_command *c,
				    const char *name, const char *fallback);

/* Whether an option without a value, such as "no-ssh", is an argument. */
bool launcher_command_has(const struct launcher_command *c, const char *name);

/* Counts the hosts that DeepSpeed's arguments select from its host file.
 * Returns 0 if that file cannot be read. */
unsigned launcher_command_count_hosts(struct launcher_command *c);

/* Whether mpirun's arguments name several hosts, in a list or in a file.  If
 * they name none, its default host file counts.  `args` may be NULL. */
bool launcher_command_names_hosts(char *const *args);

/* If the arguments of an unknown program, a shell command or a script in
 * `command` seem to start or join a job of several nodes, returns a phrase such
 * as "a torchrun command".  Otherwise returns NULL.  This is a guess, for a
 * warning. */
const char *launcher_command_guess(char *const *command);
