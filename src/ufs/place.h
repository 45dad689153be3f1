/* Finds the server that a URI leads to, without contacting it. */
#pragma once

#include "ufs/ufs_option.h"

/*
 * Returns a text that differs between two servers with the same URI, whether
 * the options, the environment or a file chooses them.  Credentials do not
 * count.  The caller frees it.
 */
char *ufs_place(const char *uri, const struct ufs_option *options, unsigned n);

/* Whether the URI alone tells that server: no option or variable chooses it,
 * and all of the user's AWS profiles agree on it. */
bool ufs_place_is_implied(const char *uri, const struct ufs_option *options,
			  unsigned n);

/* Spells gcs:// as gs://, and az:// as abfs:// unless a variable leads only
 * az:// to another server.  The caller frees the result. */
char *ufs_canonical_uri(const char *uri, const struct ufs_option *options,
			unsigned n);

/* Returns the endpoint to which the environment leads only URIs that name a
 * certain account, or NULL.  The caller frees it. */
char *azure_place_of_named_account(void);

/* Appends one choice to a place, unless `text` is NULL. */
void ufs_place_add(char **place, const char *text);

/* The drivers' parts of them. */
void azure_place(char **place, const char *uri, const struct ufs_options *o);
char *s3_place(const char *uri, const struct ufs_options *o);
bool s3_place_is_implied(const char *uri, const char *place);
