/* `acached mount` and `acached unmount`: a run without a command (holder.h). */
#pragma once

#include "cli/cli.h"

extern const struct cli_command unmount_usage;
const struct cli_command *mount_usage(void);

/* argv[0] is the command's name.  They return the exit status. */
int mount_main(int argc, char **argv);
int unmount_main(int argc, char **argv);
