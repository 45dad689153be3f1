/*
 * The configuration of a Google Cloud Storage (gs://) mount: its bucket, prefix
 * and endpoint, and the names of its options.  Loading it makes no network
 * request.
 */
#pragma once

#include "ufs/ufs_option.h"

/* Hadoop's option for anonymous access when no option supplies credentials. */
#define GCS_NULL_OPTION "fs.gs.auth.null.enable"

extern const char *const gcs_option_names[];
extern const struct ufs_alias gcs_aliases[];

struct gcs_config {
	char *uri; /* for errors and logs */
	char *bucket;
	char *prefix;   /* of all keys: "", or it ends in a slash */
	char *endpoint; /* with a scheme, without a trailing slash */
	/* The endpoint is Google's own, so the default credentials of the
	 * process or the host may be sent to it. */
	bool google;
	char *user_project;     /* the project to bill; NULL: the bucket's */
	bool never_pays;        /* not even if the bucket demands a project */
	bool verify;            /* check whole objects against their CRC32C */
	bool multipart;         /* large files may use multipart uploads */
	bool directory_markers; /* create a marker object for each directory */
};

/* `root` is BUCKET[/PREFIX].  Returns 0 or -EINVAL.  Always close `c`. */
int gcs_config_load(struct gcs_config *c, const char *root,
		    const struct ufs_options *o, struct err *err) MUST_CHECK;
void gcs_config_close(struct gcs_config *c);

/* Reads a server's URL from the option `name` or the environment `variable`.
 * The caller frees *url, which is NULL if neither is set.  `scheme` is added to
 * a bare host name.  Returns 0 or -EINVAL. */
int gcs_option_url(const struct ufs_options *o, const char *name,
		   const char *variable, const char *scheme, char **url,
		   struct err *err) MUST_CHECK;
