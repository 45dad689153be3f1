/*
 * Who a mount is to Azure: which way to authenticate its options or the
 * environment choose, and how that way asks for a token.
 *
 * Whoever sees a token can use it for every account that its identity may read.
 * So the identity of the process or of the machine is taken unasked only where
 * the storage is Microsoft's, and only then is any service asked by default.
 */
#pragma once

#include "ufs/azure/azure_config.h"
#include "ufs/http/bearer.h"

/* Hadoop names a Java class by this, for which we have no option. */
#define AZURE_PROVIDER_OPTION "fs.azure.account.oauth.provider.type"

/* Fills `auth` and what follows it; -EINVAL.  No sentence has a secret. */
int azure_identity_load(struct azure_config *c, const struct ufs_options *o,
			struct err *err) MUST_CHECK;

/* The make() of bearer.h, for a `struct azure_config` that has a token_url. */
int azure_identity_ask(void *config, struct bearer_request *q, struct err *err);
