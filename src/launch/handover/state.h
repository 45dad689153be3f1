/*
 * The state that a command hands over, as a message of type "state".
 *
 * A takeover needs the roles' locks and the mountpoint.  A binary that is
 * executed in place of the command (`acached --inherit=FD ...`) also gets the
 * children, the handover socket and the request in progress.
 */
#pragma once

#include "launch/handover/message.h"
#include "launch/launch.h"

void state_save_roles(const struct launch *l, struct message *m);
/* Adds the rest.  The receiver runs `current` and continues with `step`.  `s`
 * is NULL in a role without a supervisor. */
void state_save_process(const struct launch *l, const struct supervisor *s,
			const struct release *current, enum handover_step step,
			struct message *m);

/* Checks the release and the version.  Call it before reading other fields. */
int state_check(const struct message *m, struct err *err) MUST_CHECK;
/* Takes the locks and the mountpoint.  Fails if l->c has other roles or mount
 * options. */
int state_load_roles(struct launch *l, struct message *m,
		     struct err *err) MUST_CHECK;
/* Restores the files of runtime/config/once.h.  Call it before loading the
 * configuration. */
void state_load_files(struct message *m);
/* Takes the rest.  Call it after the children are planned. */
void state_load_process(struct launch *l, struct message *m);

/* The arguments that start a binary with the state at descriptor `fd`.  Free
 * them with command_free_argv(). */
char **state_argv(int fd);
/* Executes a binary with the state `m`: our own if `program_fd` is -1.  Returns
 * only after a failure. */
int state_exec(const struct message *m, int program_fd,
	       struct err *err) MUST_CHECK;

/* Sets `r` to the binary that this process was started as, and a copy of the
 * configuration file of `c`. */
void release_init_own(struct release *r, const struct command *c);
/* The same for the binary at `path`.  Call release_close() in either case. */
int release_open(struct release *r, const char *path, const struct command *c,
		 struct err *err) MUST_CHECK;
void release_close(struct release *r);
