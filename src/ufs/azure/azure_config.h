/*
 * What the URI, the options and the environment say of a mount of Azure's
 * storage: where its container is, and how requests are authorised.  Nobody is
 * asked anything here.
 */
#pragma once

#include "ufs/ufs_option.h"

enum azure_auth {
	AZURE_ANONYMOUS,
	AZURE_KEY,
	AZURE_SAS,
	/* These three fetch tokens. */
	AZURE_CLIENT_SECRET,
	AZURE_WORKLOAD_IDENTITY,
	AZURE_MANAGED_IDENTITY,
};

/* It owns all of its strings.  Those that do not apply are NULL. */
struct azure_config {
	char *uri; /* the mount's */
	char *account, *container;
	char *prefix; /* of all keys: "" or ends in a slash */
	char *url;    /* of the container, at the Blob service */
	/* This issues the tokens of the cloud that `url` is in.  It is NULL for
	 * a server that is not Microsoft's. */
	const char *authority;
	bool verify;            /* ranges are compared with their MD5 */
	bool directory_markers; /* A directory that is made gets a blob. */

	/* azure_identity.h fills the rest. */
	enum azure_auth auth;
	/* The key in base64, the SAS as a query, the client's secret, or the
	 * value of `identity_field`. */
	char *secret;
	char *token_url, *client_id, *token_file;
	const char *identity_field; /* the metadata service wants this one */
};

extern const char *const azure_option_names[];
extern const struct ufs_alias azure_aliases[];

/* `root` is what follows "SCHEME://".  0, or -EINVAL and nothing to close. */
int azure_config_load(struct azure_config *c, const struct ufs_env *env,
		      const char *root, struct err *err) MUST_CHECK;
void azure_config_close(struct azure_config *c);
