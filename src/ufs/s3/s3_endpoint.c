/*
 * Selects the S3 and STS endpoints, from the configuration or from the region.
 */
#include "ufs/s3/s3_endpoint.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "ufs/s3/s3_options.h"
#include "ufs/s3/s3_profile.h"

/* AWS partitions, by the prefix of their region names.  The last row is the
 * default. */
static const struct partition {
	const char *region, *domain;
	/* dual-stack domain for services other than S3. */
	const char *dualstack;
} partitions[] = {
	{ "cn-", "amazonaws.com.cn", "api.amazonwebservices.com.cn" },
	{ "eusc-", "amazonaws.eu", "api.amazonwebservices.eu" },
	{ "us-iso-", "c2s.ic.gov", "api.aws.ic.gov" },
	{ "us-isob-", "sc2s.sgov.gov", "api.aws.scloud" },
	{ "eu-isoe-", "cloud.adc-e.uk", "api.cloud-aws.adc-e.uk" },
	{ "us-isof-", "csp.hci.ic.gov", "api.aws.hci.ic.gov" },
	{ "", "amazonaws.com", "api.aws" },
};

static const struct partition *partition_of(const char *region)
{
	const struct partition *p = partitions;

	while (strncmp(region, p->region, strlen(p->region)) != 0)
		p++;
	return p;
}

char *s3_endpoint_host(enum s3_service service, struct s3_amazon wanted,
		       const char *region)
{
	const struct partition *p = partition_of(region);

	if (service == S3_STORAGE)
		return mem_printf("s3%s%s.%s.%s", wanted.fips ? "-fips" : "",
				  wanted.dualstack ? ".dualstack" : "", region,
				  p->domain);
	/* In the GovCloud regions the standard hosts are FIPS-validated. */
	if (!wanted.dualstack && strncmp(region, "us-gov-", 7) == 0)
		wanted.fips = false;
	return mem_printf("sts%s.%s.%s", wanted.fips ? "-fips" : "", region,
			  wanted.dualstack ? p->dualstack : p->domain);
}

/* Returns the length of the labels before an AWS domain, or 0. */
static size_t subdomain_length(const char *host)
{
	const size_t len = strcspn(host, ":/");
	size_t i, n;

	for (i = 0; i < ARRAY_SIZE(partitions); i++) {
		n = strlen(partitions[i].domain);
		if (len > n && host[len - n - 1] == '.' &&
		    strncasecmp(host + len - n, partitions[i].domain, n) == 0)
			return len - n - 1;
	}
	return 0;
}

bool s3_endpoint_is_in_aws(const char *host)
{
	return subdomain_length(host) != 0;
}

/* Removes the last label of `name` if it matches the pattern. */
static bool take_label(char *name, const char *pattern)
{
	char *dot = strrchr(name, '.');

	if (fnmatch(pattern, dot ? dot + 1 : name, FNM_CASEFOLD) != 0)
		return false;
	*(dot ? dot : name) = '\0';
	return true;
}

/* Customers choose the first labels, so the service is found from the end. */
bool s3_endpoint_is_amazon(const char *host)
{
	char *name = mem_strn(host, subdomain_length(host));
	bool is_s3;

	take_label(name, "vpce");
	take_label(name, "[a-z][a-z]*-*-[0-9]*"); /* the region */
	take_label(name, "dualstack");
	is_s3 = !take_label(name, "s3-outposts") &&
		(take_label(name, "s3") || take_label(name, "s3-*"));
	free(name);
	return is_s3;
}

static bool is_true(const char *variable, const char *setting)
{
	return s3_setting_is(s3_setting(variable, setting), "true");
}

struct s3_amazon s3_endpoint_wanted(const struct s3_profile *p)
{
	return (struct s3_amazon){
		.fips = is_true("AWS_USE_FIPS_ENDPOINT", p->fips),
		.dualstack =
			is_true("AWS_USE_DUALSTACK_ENDPOINT", p->dualstack),
	};
}

/* Filters an endpoint that is configured for all services.  An Amazon S3 host
 * is ignored for STS, since it cannot issue credentials. */
static const char *general(bool s3, const char *endpoint)
{
	const char *host = endpoint ? strstr(endpoint, "://") : NULL;

	host = host ? host + 3 : endpoint;
	return host && !s3 && s3_endpoint_is_in_aws(host) && strstr(host, "s3")
		       ? NULL
		       : endpoint;
}

const char *s3_endpoint_configured(enum s3_service service,
				   const struct ufs_options *o,
				   const struct s3_profile *p)
{
	const bool s3 = service == S3_STORAGE;
	const char *option = s3 ? "s3.endpoint" : "aws.stsEndpoint", *e;

	if (is_true("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", p->ignore_endpoints))
		return ufs_option_text(o, option, NULL);
	e = ufs_option_text(
		o, option, s3 ? "AWS_ENDPOINT_URL_S3" : "AWS_ENDPOINT_URL_STS");
	if (!e)
		e = general(s3, ufs_option_text(o, option, "AWS_ENDPOINT_URL"));
	if (!e)
		e = s3 ? p->s3_endpoint : p->sts_endpoint;
	if (!e)
		e = general(s3, p->endpoint);
	return e || !s3 ? e : p->nested_endpoint;
}
