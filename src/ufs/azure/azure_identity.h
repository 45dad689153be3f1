/*
 * Chooses the credentials of an Azure mount from its options and the
 * environment, and builds the requests that fetch OAuth tokens for them.
 *
 * Any server that receives a token can use it on every account that the
 * identity can read.  Therefore the identity of the process or the host is used
 * implicitly, and a default token service is contacted, only if the storage
 * endpoint is Microsoft's.
 */
#pragma once

#include "ufs/azure/azure_config.h"
#include "ufs/http/bearer.h"

/* Hadoop's option for the Java class of a token provider.  It has no azure.*
 * equivalent. */
#define AZURE_PROVIDER_OPTION "fs.azure.account.oauth.provider.type"

/* Sets `auth` and the fields after it.  Returns 0 or -EINVAL.  Error messages
 * never contain a secret. */
int azure_identity_load(struct azure_config *c, const struct ufs_options *o,
			struct err *err) MUST_CHECK;

/* The make() callback of bearer.h.  `config` is a struct azure_config that has
 * a token_url. */
int azure_identity_build_request(void *config, struct bearer_request *q,
				 struct err *err);
