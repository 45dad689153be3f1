/*
 * Selects the endpoint for S3 or for the Security Token Service (STS): the
 * configured endpoint if there is one, and otherwise Amazon's host.
 *
 * Amazon's host name is derived from the region, without any request.  Each AWS
 * partition (China, the European Sovereign Cloud, ...) has its own domains.
 *
 * See "Service-specific endpoints" and "Dual-stack and FIPS endpoints" in the
 * AWS SDK reference guide, and the partitions in botocore.
 */
#pragma once

#include "base/defs.h"

struct ufs_options;
struct s3_profile;

enum s3_service { S3_STORAGE, S3_TOKENS /* STS */ };

/* Selects a variant of Amazon's hosts. */
struct s3_amazon {
	bool fips;      /* FIPS-validated cryptography */
	bool dualstack; /* IPv6 as well as IPv4 */
};

/* Reads AWS_USE_FIPS_ENDPOINT and AWS_USE_DUALSTACK_ENDPOINT, or the
 * profile. */
struct s3_amazon s3_endpoint_wanted(const struct s3_profile *p);

/* Returns a name such as "s3.eu-west-1.amazonaws.com".  The caller frees it. */
char *s3_endpoint_host(enum s3_service service, struct s3_amazon wanted,
		       const char *region) MUST_CHECK;
/* Whether the host is in a domain of AWS.  It may be a customer's server, such
 * as an EC2 instance or a load balancer. */
bool s3_endpoint_is_in_aws(const char *host);
/* Whether the host is Amazon S3 itself, which honours all conditions. */
bool s3_endpoint_is_amazon(const char *host);

/* Returns the endpoint from the mount options, the environment or the profile,
 * in that order, or NULL to use Amazon's.  The string is not a copy. */
const char *s3_endpoint_configured(enum s3_service service,
				   const struct ufs_options *o,
				   const struct s3_profile *p);
