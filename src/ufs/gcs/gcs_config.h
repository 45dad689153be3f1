/*
 * Where a gs:// mount leads, and the names of its options.  Nobody is asked.
 */
#pragma once

#include "ufs/ufs_option.h"

/* By this Hadoop goes without credentials, unless its options have some. */
#define GCS_NULL_OPTION "fs.gs.auth.null.enable"

extern const char *const gcs_option_names[];
extern const struct ufs_alias gcs_aliases[];

struct gcs_config {
	char *uri; /* for errors and logs */
	char *bucket;
	char *prefix;   /* of all keys: "", or it ends in a slash */
	char *endpoint; /* with its scheme, without a slash at its end */
	/* The endpoint is Google's own, so that it may be shown the identity
	 * which the process or the machine happens to have. */
	bool google;
	char *user_project; /* pays for the requests; NULL: the bucket's does */
	bool verify;        /* whole objects are compared with their CRC32C */
	bool directory_markers; /* A directory that is made gets an object. */
};

/* `root` is BUCKET[/PREFIX].  -EINVAL.  To be closed after a failure too. */
int gcs_config_load(struct gcs_config *c, const char *root,
		    const struct ufs_options *o, struct err *err) MUST_CHECK;
void gcs_config_close(struct gcs_config *c);

/* Sets *url to a server's URL, which is the caller's to free, or to NULL if
 * neither the option nor the variable is there.  A bare host gets `scheme`.
 * -EINVAL. */
int gcs_option_url(const struct ufs_options *o, const char *name,
		   const char *variable, const char *scheme, char **url,
		   struct err *err) MUST_CHECK;
