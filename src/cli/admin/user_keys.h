/* Reads the file of `admin user --keys`, which has a user's pair of keys. */

#pragma once

#include "cli/cli.h"
#include "security/login.h"

/* Fills the zeroed `keys`, or fails with cli->err.  Other lines are ignored, so
 * an AWS profile works.  Messages never quote a line, since it may hold a
 * secret. */
int user_keys_read(struct cli *cli, struct user_keys *keys,
		   const char *file) MUST_CHECK;
