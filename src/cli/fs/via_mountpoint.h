/*
 * Runs `fs du`, `fs load` and `fs explain` for users who can read a mountpoint
 * but have no access to its cluster.  These variants only open and read files
 * on the mountpoint, so the kernel enforces the file permissions.
 *
 * Unlike a certificate from the mountpoint (security/local_login.h), they also
 * work with older mountpoints, and without a network path to the cluster.
 */

#pragma once

#include "cli/cli.h"

/* Returns whether `arg` is below a mountpoint whose cluster this user cannot
 * access.  Always false for root, and with --master or --state. */
bool via_mountpoint_needed(struct cli *cli, const char *arg);

/* Each function returns the exit status.  Unreadable files are reported and
 * skipped, which gives CLI_PARTLY if other files succeeded. */
int via_mountpoint_du(struct cli *cli, int argc, char **argv);
int via_mountpoint_load(struct cli *cli, const char *path);
int via_mountpoint_explain(struct cli *cli, const char *path);
