/* Gets the tokens of the user of `az login`, by running az. */
#pragma once

#include "codec/text.h"
#include "ufs/http/login_process.h"

#define AZURE_RESOURCE "https://storage.azure.com/"

/* Whether PATH has the command. */
bool azure_cli_is_installed(void);
/* `tenant` is NULL, or one word without quotes. */
struct login_process *azure_cli_open(const char *tenant);
/* Appends the token in the command's output.  *expires is 0 if it is unknown.
 */
int azure_cli_parse(const char *output, struct text *token, time_t *expires,
		    struct err *err) MUST_CHECK;
