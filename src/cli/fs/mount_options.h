/* Collects the mount options of `fs mount` and `fs updateMount` in the form in
 * which they are sent to the master.  Secret values are encrypted with the
 * cluster key. */

#pragma once

#include "cli/cli.h"
#include "show/cluster.h"

struct mount_options {
	struct mount_option *at;
	size_t n;
	uint32_t uid, gid, umask;
	unsigned given; /* CLIENT_UID | ...: which of these were given */
};

/* Adds the options from the command line to `to`.  Prints errors and returns an
 * exit status. */
int mount_options_take(struct cli *cli, struct mount_options *to);
/* The same for the options in one --option-file. */
int mount_options_read(struct cli *cli, struct mount_options *to,
		       const char *path);
/* For hf://: adds the defaults of base/hub_options.h that are not given. */
int mount_options_add_hub(struct cli *cli, struct mount_options *to,
			  const char *path);
/* Sets an option that is not a secret, or removes it if `value` is NULL. */
void mount_options_set(struct mount_options *to, const char *key,
		       const char *value);
void mount_options_free(struct mount_options *o);
