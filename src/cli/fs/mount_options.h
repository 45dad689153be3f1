/* The options that `fs mount` and `fs updateMount` were given, as they will
 * travel: secrets are sealed. */

#pragma once

#include "cli/cli.h"
#include "show/cluster.h"

struct mount_options {
	struct mount_option *at;
	size_t n;
	uint32_t uid, gid, umask;
	unsigned given; /* CLIENT_UID | ...: which of these were given */
};

/* Adds those of the command line.  The command's status; failures are told. */
int mount_options_take(struct cli *cli, struct mount_options *to);
/* Sets one that is no secret, or with a `value` of NULL takes it out. */
void mount_options_set(struct mount_options *to, const char *key,
		       const char *value);
void mount_options_free(struct mount_options *o);
