/* The one operation that returns storage credentials to a front end. */
#pragma once

#include "client/operations.h"

/* Like client_mounts(), but secret options have their encrypted values.  Fails
 * with -EACCES without the cluster key. */
static inline struct client_operation client_mounts_with_secrets(void)
{
	struct client_operation operation = client_mounts();

	operation.request.mounts.keys = true;
	return operation;
}
