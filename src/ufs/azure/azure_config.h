/*
 * The configuration of an Azure mount: the URL of its container and its
 * credentials, taken from the URI, the mount options and the environment.
 * Loading it makes no network request.
 */
#pragma once

#include "ufs/ufs_option.h"

enum azure_auth {
	AZURE_ANONYMOUS,
	AZURE_KEY,
	AZURE_SAS,
	/* The others use OAuth tokens. */
	AZURE_CLIENT_SECRET,
	AZURE_WORKLOAD_IDENTITY,
	AZURE_MANAGED_IDENTITY,
	AZURE_CLI,
};

enum { AZURE_MAX_CREDENTIALS = 3 };

/* Owns its strings, except for the constant ones. */
struct azure_credential {
	enum azure_auth auth;
	const char *origin; /* the option or variable with the credential */
	/* The key in base64, the SAS as a query, the client's secret, or the
	 * value of `identity_field`. */
	char *secret;
	char *token_url, *client_id, *token_file;
	char *tenant;               /* for az */
	const char *identity_field; /* header for the metadata service */
	bool lacks_client_id; /* Azure ML has named one, and may insist on it.
			       */
};

/* Owns its strings.  Strings that do not apply are NULL. */
struct azure_config {
	char *uri; /* the mount's */
	char *account, *container;
	char *prefix; /* of all keys: "" or ends in a slash */
	char *url;    /* of the container, at the Blob service */
	/* The token issuer of the Azure cloud that `url` belongs to, or NULL
	 * if the server is not Microsoft's. */
	const char *authority;
	bool verify;            /* check each range against its MD5 */
	bool directory_markers; /* create a marker blob for each directory */

	/* In the order in which they are tried; see azure_identity.h. */
	struct azure_credential credentials[AZURE_MAX_CREDENTIALS];
	unsigned n_credentials;
	struct err unused; /* why a variable has no effect, if `code` is set */
};

extern const char *const azure_option_names[];
extern const struct ufs_alias azure_aliases[];

/* `root` is the URI after "SCHEME://".  Returns 0 or -EINVAL.  After a failure
 * `c` need not be closed. */
int azure_config_load(struct azure_config *c, const struct ufs_env *env,
		      const char *root, struct err *err) MUST_CHECK;
void azure_config_close(struct azure_config *c);
