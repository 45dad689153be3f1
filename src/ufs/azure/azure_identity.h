/*
 * Chooses the credentials of an Azure mount from its options and the
 * environment, and builds the requests that fetch OAuth tokens for them.
 *
 * Any server that receives a token can use it on every account that the
 * identity can read.  Therefore the identity of the process or the host is used
 * implicitly, and a default token service is contacted, only if the storage
 * endpoint is Microsoft's.
 *
 * A mount keeps the identity that release 0.7.0 gave it.  If that is merely the
 * default, namely the machine's identity or none, only a request can show
 * whether it works.  The variables of other tools and `az login` then follow it
 * as further credentials (azure_login.h).
 */
#pragma once

#include "ufs/azure/azure_account.h"
#include "ufs/azure/azure_config.h"
#include "ufs/http/bearer.h"

/* Hadoop's option for the Java class of a token provider.  It has no azure.*
 * equivalent. */
#define AZURE_PROVIDER_OPTION "fs.azure.account.oauth.provider.type"

/* How the variables of other tools relate to the mount's server. */
struct azure_tools {
	struct azure_account string; /* empty if it is for another server */
	struct azure_account plain;
	bool sas_fits;      /* The server may see their SAS. */
	bool come_first;    /* They have chosen the server. */
	bool are_elsewhere; /* They have the account at another endpoint. */
};

/* Sets `credentials`.  Returns 0 or -EINVAL.  Error messages never contain a
 * secret. */
int azure_identity_load(struct azure_config *c, const struct ufs_options *o,
			const struct azure_tools *tools,
			struct err *err) MUST_CHECK;
void azure_credential_close(struct azure_credential *c);

/* The value of azure.auth for a method. */
const char *azure_auth_word(enum azure_auth auth);

/* Does the work of make() in bearer.h, for a credential with a token_url. */
int azure_identity_build_request(const struct azure_credential *c,
				 struct bearer_request *q, struct err *err);
