/*
 * Finds the AWS credentials ("keys") of a mount.  The first of these sources
 * that has any is used:
 *
 *	1. the mount options
 *	2. the environment
 *	3. a profile in ~/.aws
 *	4. the container credentials endpoint
 *	5. the instance metadata service
 *
 * A profile may assume a role, using its own credentials or those of another
 * profile or source.  The search reads small files, but sends no requests.
 *
 * Follows "Standardized credential providers" in the AWS SDK reference guide,
 * and the behaviour of botocore.
 */
#pragma once

#include "ufs/s3/s3_dialect.h"
#include "ufs/s3/s3_issuer.h"
#include "ufs/s3/s3_options.h"
#include "ufs/s3/s3_profile.h"

enum { S3_MAX_ROLES = 8 }; /* longest chain of assumed roles */

struct s3_source_config {
	const struct ufs_options *options;
	const struct s3_profile_place *place;
	const char *region;
	const char *ca_file; /* NULL for the system's CAs */
	/* The storage is Amazon S3, so the instance's role may apply.  By
	 * default its credentials are not sent to other servers. */
	bool amazon;
	/* If not NULL, these variables replace all sources that are not named
	 * by a mount option. */
	const struct s3_key_variables *variables;
};

/* Zero it before use. */
struct s3_source {
	/* Static credentials; the caller may take ownership. */
	struct s3_keys keys;
	/* The service that issues temporary credentials, or NULL.  Its `loop`
	 * is not set. */
	const struct s3_issuer_config *issuer;
	bool guessed; /* the issuer is a default, and may not exist */
	/* Profile files supply the credentials, or would take precedence if
	 * they had any. */
	bool watched;
	const char *origin; /* for messages; NULL if nothing was found */

	/* private */
	struct s3_issuer_config issuers[S3_MAX_ROLES];
	struct s3_profile profiles[S3_MAX_ROLES];
	char *strings[2 * S3_MAX_ROLES + 5];
	unsigned n_strings;
};

int s3_source_find(struct s3_source *s, const struct s3_source_config *c,
		   struct err *err) MUST_CHECK;
/* Like s3_source_find(), but reads only the profile, to detect changes to it.
 * If the profile is empty, neither keys nor issuer are set. */
int s3_source_read_profile(struct s3_source *s,
			   const struct s3_source_config *c,
			   struct err *err) MUST_CHECK;
void s3_source_close(struct s3_source *s);
