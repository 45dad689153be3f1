/* What `admin token` and `admin identity` share: showing, listing and revoking
 * the subjects of wire/tokens.h. */
#pragma once

#include "cli/cli.h"

json_t *subject_json(const struct subject_info *s);

/* Runs `list`, which is the default, or `revoke`.  Returns the exit status. */
int subjects_run(struct cli *cli, bool identities, int argc, char **argv);
