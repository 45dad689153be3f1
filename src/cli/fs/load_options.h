/* How a load goes, by the options of `fs load`. */

#pragma once

#include "cli/cli.h"

/* Whether any is: only the cluster itself can load like that. */
bool load_options_given(const struct cli *cli);
/* A failure has been said; free what is there in any case. */
int load_options_read(struct cli *cli, struct load_options *out);
void load_options_free(struct load_options *o);
