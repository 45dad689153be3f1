/* Reads the options of a torchrun that is the job's command. */
#pragma once

#include <stdbool.h>

/* Returns the words after "torchrun" or its module's name, or NULL.  `command`
 * may be NULL. */
char *const *torchrun_arguments(char *const *command);

/* Returns the value of an option such as "node-rank" in `args`, which may be
 * NULL, or else that of its variable, such as PET_NODE_RANK. */
const char *torchrun_option(char *const *args, const char *name,
			    const char *fallback);

/* Whether a shell command or script in `command` seems to run torchrun with
 * several nodes.  This is a guess, for a warning. */
bool torchrun_is_in_script(char *const *command);
