/* Finds the token that huggingface_hub would send for this user. */

#pragma once

#include "cli/cli.h"

/* Returns NULL if there is none.  The caller frees it.  Warns if a token cannot
 * be read, or if HF_PROFILE names none. */
char *hub_token_find(struct cli *cli);
