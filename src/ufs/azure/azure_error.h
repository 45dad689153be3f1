/*
 * Converts error responses from Azure Blob Storage into an errno value and a
 * message that explains how to fix the problem.
 */
#pragma once

#include "ufs/azure/azure_config.h"

/*
 * Sets `err` and returns its code.  `reason` is x-ms-error-code, or "".  The
 * code is -ENOENT only if Azure itself reports the blob as missing.  The
 * response body is never included, because it can contain signatures.
 */
int azure_error(enum azure_auth auth, int status, const char *reason,
		struct err *err);

/* Refines the error for a write request.  `code` is the result of the call. */
int azure_write_error(enum azure_auth auth, const char *reason, int code,
		      struct err *err);
