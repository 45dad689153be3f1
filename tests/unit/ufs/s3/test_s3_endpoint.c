/*
 * Tests how the S3 and STS endpoints are selected.
 */
#include "lib/test.h"

#include <stdlib.h>

#include "ufs/s3/s3_endpoint.h"
#include "ufs/s3/s3_options.h"
#include "ufs/s3/s3_profile.h"

static const char *const variables[] = {
	"AWS_ENDPOINT_URL",      "AWS_ENDPOINT_URL_S3",
	"AWS_ENDPOINT_URL_STS",  "AWS_IGNORE_CONFIGURED_ENDPOINT_URLS",
	"AWS_USE_FIPS_ENDPOINT", "AWS_USE_DUALSTACK_ENDPOINT",
};

static const struct ufs_options none;

static int setup(void **)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(variables); i++)
		unsetenv(variables[i]);
	return 0;
}

static int teardown(void **state)
{
	return setup(state);
}

static void is_host(enum s3_service service, bool fips, bool dualstack,
		    const char *region, const char *want)
{
	char *host = s3_endpoint_host(
		service, (struct s3_amazon){ fips, dualstack }, region);

	assert_string_equal(host, want);
	free(host);
}

/* The expected names match botocore's. */
static void each_partition_has_its_domains(void **)
{
	is_host(S3_STORAGE, false, false, "eu-west-1",
		"s3.eu-west-1.amazonaws.com");
	is_host(S3_STORAGE, false, false, "cn-north-1",
		"s3.cn-north-1.amazonaws.com.cn");
	is_host(S3_STORAGE, false, false, "eusc-de-east-1",
		"s3.eusc-de-east-1.amazonaws.eu");
	is_host(S3_STORAGE, false, false, "us-isob-east-1",
		"s3.us-isob-east-1.sc2s.sgov.gov");
	is_host(S3_STORAGE, true, false, "us-gov-west-1",
		"s3-fips.us-gov-west-1.amazonaws.com");
	is_host(S3_STORAGE, true, true, "us-east-1",
		"s3-fips.dualstack.us-east-1.amazonaws.com");
	is_host(S3_TOKENS, false, false, "us-east-1",
		"sts.us-east-1.amazonaws.com");
	is_host(S3_TOKENS, false, false, "cn-north-1",
		"sts.cn-north-1.amazonaws.com.cn");
	is_host(S3_TOKENS, true, false, "us-west-2",
		"sts-fips.us-west-2.amazonaws.com");
	is_host(S3_TOKENS, true, false, "us-gov-west-1",
		"sts.us-gov-west-1.amazonaws.com");
	is_host(S3_TOKENS, true, true, "us-gov-west-1",
		"sts-fips.us-gov-west-1.api.aws");
	is_host(S3_TOKENS, false, true, "eusc-de-east-1",
		"sts.eusc-de-east-1.api.amazonwebservices.eu");
}

static void amazons_hosts_are_known_by_their_domain(void **)
{
	static const struct {
		const char *host;
		bool is_s3;
	} hosts[] = {
		{ "s3.amazonaws.com", true },
		{ "a.elb.s3-us-west-2.amazonaws.com", true },
		{ "b.s3-fips.dualstack.us-gov-west-1.amazonaws.com", true },
		{ "b.s3-accelerate.dualstack.amazonaws.com", true },
		{ "bucket.vpce-1a.s3.us-east-1.vpce.amazonaws.com", true },
		{ "s3-1.us-east-1.elb.amazonaws.com", false },
		{ "s3-1.elb.us-east-1.amazonaws.com", false },
		{ "s3.ec2-192-0-2-1.compute-1.amazonaws.com:9000", false },
		{ "ec2-192-0-2-1.eu-west-1.compute.amazonaws.com", false },
		{ "s3.execute-api.us-east-1.amazonaws.com", false },
		{ "vpce-1a.vpce-svc-2b.us-east-1.vpce.amazonaws.com", false },
		{ "a.op-1.s3-outposts.us-east-1.amazonaws.com", false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(hosts); i++) {
		assert_true(s3_endpoint_is_in_aws(hosts[i].host));
		assert_int_equal(s3_endpoint_is_amazon(hosts[i].host),
				 hosts[i].is_s3);
	}
	assert_true(s3_endpoint_is_amazon("b.s3.cn-north-1.amazonaws.com.cn"));
	assert_true(s3_endpoint_is_amazon("s3.eusc-de-east-1.AmazonAWS.eu"));
	assert_true(s3_endpoint_is_amazon("s3.us-east-1.amazonaws.com:443"));
	assert_false(s3_endpoint_is_amazon("amazonaws.com.evil.example"));
	assert_false(s3_endpoint_is_amazon("notamazonaws.com"));
	assert_false(s3_endpoint_is_amazon("minio:9000"));
}

static void is_configured(enum s3_service service, const struct s3_profile *p,
			  const char *want)
{
	const char *e = s3_endpoint_configured(service, &none, p);

	if (want)
		assert_string_equal(e, want);
	else
		assert_null(e);
}

static void the_most_specific_setting_wins(void **)
{
	struct ufs_option given = { "aws.stsEndpoint", "http://option" };
	const struct ufs_options o = { .at = &given,
				       .n = 1,
				       .aliases = s3_option_aliases };
	struct s3_profile p = { 0 };
	char general[] = "http://general", sts[] = "http://sts", yes[] = "true";

	is_configured(S3_TOKENS, &p, NULL);
	p.endpoint = general;
	p.sts_endpoint = sts;
	is_configured(S3_TOKENS, &p, "http://sts");
	is_configured(S3_STORAGE, &p, "http://general");
	setenv("AWS_ENDPOINT_URL", "http://env", 1);
	is_configured(S3_TOKENS, &p, "http://env");
	is_configured(S3_STORAGE, &p, "http://env");
	setenv("AWS_ENDPOINT_URL_STS", "http://env-sts", 1);
	is_configured(S3_TOKENS, &p, "http://env-sts");
	is_configured(S3_STORAGE, &p, "http://env");
	setenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS", "True", 1);
	is_configured(S3_TOKENS, &p, NULL);
	is_configured(S3_STORAGE, &p, NULL);
	assert_string_equal(s3_endpoint_configured(S3_TOKENS, &o, &p),
			    "http://option");
	unsetenv("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS");
	p.ignore_endpoints = yes;
	is_configured(S3_STORAGE, &p, NULL);
}

static void an_s3_host_is_not_used_for_sts(void **)
{
	struct s3_profile p = { 0 };
	char vpc[] = "https://bucket.vpce-1.s3.eu-west-1.vpce.amazonaws.com/x";

	setenv("AWS_ENDPOINT_URL", "https://s3.eu-west-1.amazonaws.com", 1);
	is_configured(S3_STORAGE, &p, "https://s3.eu-west-1.amazonaws.com");
	is_configured(S3_TOKENS, &p, NULL);
	unsetenv("AWS_ENDPOINT_URL");
	p.endpoint = vpc;
	is_configured(S3_STORAGE, &p, vpc);
	is_configured(S3_TOKENS, &p, NULL);
}

static void the_environment_overrides_the_profile(void **)
{
	char yes[] = "true";
	const struct s3_profile p = { .fips = yes };

	assert_true(s3_endpoint_wanted(&p).fips);
	assert_false(s3_endpoint_wanted(&p).dualstack);
	setenv("AWS_USE_FIPS_ENDPOINT", "false", 1);
	setenv("AWS_USE_DUALSTACK_ENDPOINT", "TRUE", 1);
	assert_false(s3_endpoint_wanted(&p).fips);
	assert_true(s3_endpoint_wanted(&p).dualstack);
}

TEST_MAIN(TEST_WITH(each_partition_has_its_domains),
	  TEST_WITH(amazons_hosts_are_known_by_their_domain),
	  TEST_WITH(the_most_specific_setting_wins),
	  TEST_WITH(an_s3_host_is_not_used_for_sts),
	  TEST_WITH(the_environment_overrides_the_profile))
