/*
 * What a refusal by Azure's storage means, and what mends it.
 */
#pragma once

#include "ufs/azure/azure_config.h"

/*
 * Sets `err` and returns its code.  `reason` is x-ms-error-code, or "".  Only a
 * blob that Azure itself calls missing is -ENOENT.  The body of a refusal is
 * never shown, since it quotes signatures.
 */
int azure_error(enum azure_auth auth, int status, const char *reason,
		struct err *err);

/* What that becomes if it was a write; `code` is what the call ended with. */
int azure_write_error(enum azure_auth auth, const char *reason, int code,
		      struct err *err);
