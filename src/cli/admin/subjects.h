/* What `admin token` and `admin identity` share: showing, listing and revoking
 * the subjects of wire/tokens.h. */
#pragma once

#include "cli/cli.h"

json_t *subject_json(const struct subject_info *s);

/* Like cli_call(), but explains a leader that lacks the call. */
int subjects_call(struct cli *cli, struct client_operation operation,
		  cli_reply_fn fn, void *arg);

/* Runs `list`, which is the default, or `revoke`.  Returns the exit status. */
int subjects_run(struct cli *cli, bool identities, int argc, char **argv);
