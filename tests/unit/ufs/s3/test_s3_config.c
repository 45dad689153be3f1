#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "lib/tempdir.h"
#include "ufs/s3/s3_config.h"

static struct s3_config c;
static struct err err;
static char *home;
static const char *scheme;

static const char *const variables[] = {
	"AWS_REGION",      "AWS_ENDPOINT_URL",
	"AWS_CA_BUNDLE",   "AWS_ENDPOINT_URL_S3",
	"AWS_PROFILE",     "AWS_DEFAULT_REGION",
	"AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE",
};

static int setup(void **)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(variables); i++)
		unsetenv(variables[i]);
	scheme = "s3";
	home = tempdir_make();
	setenv("HOME", home, 1);
	return 0;
}

static int teardown(void **)
{
	s3_config_close(&c);
	tempdir_remove(home);
	return 0;
}

static int load(const char *root, const struct ufs_option *options, unsigned n)
{
	s3_config_close(&c);
	err = (struct err){ 0 };
	return s3_config_load(
		&c, scheme, root,
		&(struct ufs_options){
			.at = options, .n = n, .aliases = s3_option_aliases },
		&err);
}

#define LOAD(root, ...)                                     \
	load(root, (struct ufs_option[]){ __VA_ARGS__ },    \
	     sizeof((struct ufs_option[]){ __VA_ARGS__ }) / \
		     sizeof(struct ufs_option))

static void amazon_is_the_default(void **)
{
	assert_int_equal(load("bucket", NULL, 0), 0);
	assert_string_equal(c.origin, "https://bucket.s3.us-east-1."
				      "amazonaws.com");
	assert_string_equal(c.base, "/");
	assert_string_equal(c.prefix, "");
	assert_string_equal(c.region, "us-east-1");
	assert_true(c.tls && s3_config_is_amazon(&c) && !c.anonymous);
	/* no certificate fits a name with dots */
	assert_int_equal(LOAD("a.bucket", { "s3.region", "eu-west-1" }), 0);
	assert_string_equal(c.origin, "https://s3.eu-west-1.amazonaws.com");
	assert_string_equal(c.base, "/a.bucket/");
}

static void other_servers_have_the_bucket_in_the_path(void **)
{
	assert_int_equal(LOAD("bucket/some/where//",
			      { "s3.endpoint", "http://minio:9000/" }),
			 0);
	assert_string_equal(c.origin, "http://minio:9000");
	assert_string_equal(c.host, "minio:9000");
	assert_string_equal(c.base, "/bucket/");
	assert_string_equal(c.prefix, "some/where/");
	assert_false(c.tls);
	assert_int_equal(LOAD("bucket", { "s3.endpoint", "minio:443" },
			      { "s3.path-style", "false" }),
			 0);
	assert_string_equal(c.origin, "https://bucket.minio");
	assert_string_equal(c.base, "/");
	assert_int_equal(LOAD("bucket", { "s3.endpoint", "http://h:80" }), 0);
	assert_string_equal(c.host, "h");
}

static void bad_values_are_refused_by_name(void **)
{
	assert_int_equal(LOAD("bucket", { "s3.path-style", "maybe" }), -EINVAL);
	assert_string_equal(err.msg,
			    "s3.path-style=maybe: expected true or false");
	assert_int_equal(LOAD("bucket", { "s3.endpoint", "http://a/b?c" }),
			 -EINVAL);
	assert_non_null(strstr(err.msg, "s3.endpoint=http://a/b?c: "));
	assert_int_equal(LOAD("bucket", { "s3.endpoint", "http://" }), -EINVAL);
	assert_int_equal(LOAD("bucket", { "s3.endpoint", "http://u@h" }),
			 -EINVAL);
	assert_int_equal(LOAD("bucket", { "s3.ca-file", "ca.pem" }), -EINVAL);
	assert_int_equal(LOAD("bucket", { "s3.ca-file", "/no/ca.pem" }),
			 -ENOENT);
	assert_string_equal(err.msg, "s3.ca-file: /no/ca.pem: No such file or "
				     "directory");
	assert_int_equal(LOAD("bucket", { "s3.ca-file", "/no/ca.pem" },
			      { "s3.endpoint", "http://h" }),
			 0); /* which it needs not */
	assert_int_equal(LOAD("bucket", { "s3.timeout", "0" }), -EINVAL);
	assert_string_equal(err.msg,
			    "s3.timeout=0: expected a number from 1s to 600s");
	assert_int_equal(LOAD("bucket", { "s3.timeout", "5m" }), -EINVAL);
	assert_int_equal(LOAD("bucket", { "s3.timeout", "601" }), -EINVAL);
	assert_int_equal(LOAD("bucket", { "s3.timeout", "-1" }), -EINVAL);
	assert_int_equal(LOAD("bucket", { "s3.attempts", "101" }), -EINVAL);
	assert_string_equal(err.msg,
			    "s3.attempts=101: expected a number from 1 to 100");
	assert_int_equal(LOAD("bucket", { "s3.attempts", "" }), -EINVAL);
	assert_int_equal(LOAD("bucket", { "s3.verify", "sha1" }), -EINVAL);
	assert_string_equal(err.msg,
			    "s3.verify=sha1: expected none, crc32c or md5");
	assert_int_equal(load("", NULL, 0), -EINVAL);
	assert_int_equal(load("ab", NULL, 0), -EINVAL);
	assert_int_equal(load("my bucket", NULL, 0), -EINVAL);
	assert_string_equal(err.msg,
			    "\"my bucket\" is not a valid bucket name");
}

static int load_ca(const char *text)
{
	const char *path = tempdir_file(home, "ca.pem", text);

	setenv("AWS_CA_BUNDLE", "~/ca.pem", 1);
	if (load("bucket", NULL, 0))
		return err.code;
	assert_string_equal(c.ca_file, path);
	return 0;
}

static void authorities_that_nobody_could_read_are_refused(void **)
{
	assert_int_equal(load_ca("mine\r\n-----BEGIN CERTIFICATE-----\r\n"), 0);
	assert_int_equal(load_ca("0\x82\x05"), -EINVAL);
	assert_non_null(strstr(err.msg,
			       "ca.pem: the file contains no PEM certificate"));
	assert_int_equal(load_ca("\xef\xbb\xbf-----BEGIN CERTIFICATE-----\n"),
			 -EINVAL);
	assert_non_null(
		strstr(err.msg, "ca.pem: the file has a byte-order mark"));
}

static void patience_and_checks_are_options(void **)
{
	assert_int_equal(load("bucket", NULL, 0), 0);
	assert_int_equal(c.http.stall_s, 20);
	assert_int_equal(c.attempts, 10);
	assert_int_equal(c.verify, S3_VERIFY_CRC32C);
	assert_int_equal(LOAD("bucket", { "s3.timeout", "5s" },
			      { "s3.attempts", "3" }, { "s3.verify", "md5" }),
			 0);
	assert_int_equal(c.http.stall_s, 5);
	assert_int_equal(c.attempts, 3);
	assert_int_equal(c.verify, S3_VERIFY_MD5);
	assert_int_equal(LOAD("bucket", { "s3.timeout", "600" }), 0);
	assert_int_equal(c.http.stall_s, 600);
}

static void amazons_host_moves_with_the_region(void **)
{
	assert_int_equal(load("bucket", NULL, 0), 0);
	s3_config_move(&c, "eu-west-1");
	assert_string_equal(c.region, "eu-west-1");
	assert_string_equal(c.host, "bucket.s3.eu-west-1.amazonaws.com");
	assert_string_equal(c.origin,
			    "https://bucket.s3.eu-west-1.amazonaws.com");
	assert_string_equal(c.base, "/");
	assert_int_equal(LOAD("a.b", { "s3.endpoint",
				       "https://s3.us-east-1.amazonaws.com" }),
			 0);
	s3_config_move(&c, "eu-west-1");
	assert_string_equal(c.origin, "https://s3.eu-west-1.amazonaws.com");
	assert_string_equal(c.base, "/a.b/");
	/* all others are where they are */
	assert_int_equal(LOAD("bucket", { "s3.endpoint", "http://h" }), 0);
	s3_config_move(&c, "eu-west-1");
	assert_string_equal(c.region, "eu-west-1");
	assert_string_equal(c.origin, "http://h");
	assert_true(s3_config_is_region("eu-west-1"));
	assert_false(s3_config_is_region(""));
	assert_false(s3_config_is_region("evil.example"));
	assert_false(s3_config_is_region("a/b"));
}

static void options_go_before_the_environment(void **)
{
	setenv("AWS_DEFAULT_REGION", "env-region", 1);
	setenv("AWS_ENDPOINT_URL", "http://general", 1);
	assert_int_equal(load("bucket", NULL, 0), 0);
	assert_string_equal(c.region, "env-region");
	assert_string_equal(c.host, "general");
	assert_false(s3_config_is_amazon(&c));
	setenv("AWS_ENDPOINT_URL_S3", "http://special", 1);
	assert_int_equal(LOAD("bucket", { "s3.region", "region" }), 0);
	assert_string_equal(c.region, "region");
	assert_string_equal(c.host, "special");
	assert_int_equal(LOAD("bucket", { "s3.endpoint", "http://given" }), 0);
	assert_string_equal(c.host, "given");
}

static void a_profile_has_a_place_too(void **)
{
	char path[256];

	snprintf(path, sizeof(path), "%s/.aws", home);
	assert_int_equal(mkdir(path, 0700), 0);
	tempdir_file(path, "config",
		     "[default]\nregion = here\n[profile far]\nregion=there\n"
		     "endpoint_url = http://far:1\n");
	assert_int_equal(load("bucket", NULL, 0), 0);
	assert_string_equal(c.region, "here");
	assert_int_equal(LOAD("bucket", { "aws.profile", "far" }), 0);
	assert_string_equal(c.region, "there");
	assert_string_equal(c.origin, "http://far:1");
	setenv("AWS_REGION", "env", 1);
	assert_int_equal(LOAD("bucket", { "aws.profile", "far" }), 0);
	assert_string_equal(c.region, "env");
}

static void write_config(const char *text)
{
	char path[256];

	tempdir_file(home, "config", text);
	snprintf(path, sizeof(path), "%s/config", home);
	setenv("AWS_CONFIG_FILE", path, 1);
}

static void assert_host(const char *bucket, const char *host)
{
	assert_int_equal(load(bucket, NULL, 0), 0);
	assert_string_equal(c.host, host);
}

static void a_profile_has_an_addressing_style(void **)
{
	write_config("[default]\ns3 =\n addressing_style = path\n"
		     " use_dualstack_endpoint = true\n");
	assert_host("bucket", "s3.dualstack.us-east-1.amazonaws.com");
	write_config("[default]\ns3 =\n addressing_style = virtual\n");
	assert_int_equal(LOAD("bucket", { "s3.endpoint", "minio" }), 0);
	assert_string_equal(c.host, "minio");
	write_config("[default]\nendpoint_url = https://store\n"
		     "s3 =\n addressing_style = virtual\n");
	assert_host("bucket", "bucket.store");
	assert_host("a.bucket", "store");
	assert_host("A_bucket", "store");
	assert_int_equal(LOAD("bucket", { "s3.path-style", "true" }), 0);
	assert_string_equal(c.host, "store");
	assert_int_equal(LOAD("bucket", { "s3.endpoint", "minio" }), 0);
	assert_string_equal(c.host, "minio");

	/* Release 0.6.0 has recorded this host for its unpersisted writes. */
	s3_config_close(&c);
	assert_int_equal(s3_config_load_place(&c, "s3", "bucket",
					      &(struct ufs_options){ 0 }, &err),
			 0);
	assert_string_equal(c.host, "store");
	setenv("AWS_ENDPOINT_URL", "http://127.0.0.1:1", 1);
	assert_host("bucket", "127.0.0.1:1");
}

static void an_arn_is_refused_with_advice(void **)
{
	assert_int_equal(LOAD("arn:aws:s3:eu-west-1:1:accesspoint/a",
			      { "s3.tls", "true" }),
			 -EINVAL);
	assert_non_null(strstr(err.msg, "alias"));
}

static void r2_has_equal_parts_under_any_scheme(void **)
{
	assert_int_equal(LOAD("bucket", { "s3.endpoint",
					  "a.eu.r2.cloudflarestorage.com" }),
			 0);
	assert_int_equal(c.spill_part_size, 32 << 20);
}

static void alluxios_names_say_the_same(void **)
{
	assert_int_equal(
		LOAD("bucket", { "alluxio.underfs.s3.endpoint", "minio:9000" },
		     { "alluxio.underfs.s3.endpoint.region", "r" },
		     { "alluxio.underfs.s3.disable.dns.buckets", "false" },
		     { "alluxio.underfs.s3.secure.http.enabled", "false" },
		     { "alluxio.underfs.s3.threads.max", "40" }),
		0);
	assert_string_equal(c.origin, "http://bucket.minio:9000");
	assert_string_equal(c.region, "r");
	assert_int_equal(c.http.max_in_flight, 40);
}

static void requests_at_once_have_a_bound(void **)
{
	assert_int_equal(LOAD("bucket", { "s3.max-requests", "512" },
			      { "s3.requester-pays", "true" }),
			 0);
	assert_int_equal(c.http.max_in_flight, 512);
	assert_true(c.requester_pays);
	assert_int_equal(LOAD("bucket", { "s3.max-requests", "513" }), -EINVAL);
	assert_string_equal(
		err.msg,
		"s3.max-requests=513: expected a number from 1 to 512");
	assert_int_equal(LOAD("bucket", { "s3.max-requests", "-1" }), -EINVAL);
	assert_int_equal(LOAD("bucket", { "s3.max-requests", "9" },
			      { "s3.min-requests", "10" }),
			 -EINVAL);
	assert_string_equal(
		err.msg, "s3.min-requests=10: expected a number from 1 to 9");
}

static void each_relative_has_its_place(void **)
{
	static const struct {
		const char *scheme;
		struct ufs_option option;
		const char *host, *region;
		bool list_v1;
	} rows[] = {
		{ "s3a",
		  { "fs.s3a.endpoint.region", "eu-west-1" },
		  "b-1.s3.eu-west-1.amazonaws.com",
		  "eu-west-1",
		  false },
		{ "oss",
		  { "s3.region", "cn-beijing" },
		  "b-1.s3.oss-cn-beijing.aliyuncs.com",
		  "cn-beijing",
		  false },
		{ "oss",
		  { "fs.oss.endpoint", "oss-cn-beijing-internal.aliyuncs.com" },
		  "b-1.oss-cn-beijing-internal.aliyuncs.com",
		  "cn-beijing",
		  false },
		{ "oss",
		  { "s3.endpoint", "oss-accelerate.aliyuncs.com" },
		  "b-1.oss-accelerate.aliyuncs.com",
		  "us-east-1",
		  false },
		{ "cosn",
		  { "fs.cosn.bucket.region", "ap-seoul" },
		  "b-1.cos.ap-seoul.myqcloud.com",
		  "ap-seoul",
		  true },
		{ "s3a",
		  { "s3.endpoint", "cos.ap-seoul.myqcloud.com:443" },
		  "b-1.cos.ap-seoul.myqcloud.com",
		  "ap-seoul",
		  true },
		{ "s3a",
		  { "s3.endpoint", "notmyqcloud.com" },
		  "notmyqcloud.com",
		  "us-east-1",
		  false },
		{ "obs",
		  { "s3.region", "cn-north-4" },
		  "b-1.obs.cn-north-4.myhuaweicloud.com",
		  "cn-north-4",
		  true },
		{ "obs",
		  { "s3.endpoint", "127.0.0.1:9" },
		  "127.0.0.1:9",
		  "us-east-1",
		  true },
		{ "s3a",
		  { "s3.endpoint", "a.eu.r2.cloudflarestorage.com" },
		  "a.eu.r2.cloudflarestorage.com",
		  "auto",
		  false },
		{ "s3",
		  { "s3.dialect", "gcs" },
		  "storage.googleapis.com",
		  "auto",
		  false },
		{ "minio",
		  { "s3.endpoint", "h:9000" },
		  "h:9000",
		  "us-east-1",
		  false },
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(rows); i++) {
		scheme = rows[i].scheme;
		assert_int_equal(load("b-1", &rows[i].option, 1), 0);
		assert_string_equal(c.host, rows[i].host);
		assert_string_equal(c.region, rows[i].region);
		assert_int_equal(c.list_v1, rows[i].list_v1);
		assert_true(c.tls);
	}
}

static void s3_has_the_same_defaults_at_every_vendor(void **)
{
	static const char *const hosts[] = {
		"oss-cn-beijing.aliyuncs.com",
		"cos.ap-seoul.myqcloud.com",
		"obs.cn-north-4.myhuaweicloud.com",
		"a.r2.cloudflarestorage.com",
		"storage.googleapis.com",
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(hosts); i++) {
		assert_int_equal(LOAD("b-1", { "s3.endpoint", hosts[i] }), 0);
		assert_string_equal(c.host, hosts[i]);
		assert_string_equal(c.region, "us-east-1");
		assert_false(c.list_v1);
	}
}

static void no_relative_is_looked_for_at_amazon(void **)
{
	const char *const *s;

	setenv("AWS_REGION", "eu-west-1", 1);
	for (s = s3_dialect_schemes; *s; s++) {
		scheme = *s;
		if (s3_dialect_named(scheme) == s3_dialect_default)
			continue;
		assert_int_equal(load("bucket", NULL, 0), -EINVAL);
		assert_non_null(strstr(err.msg, "set an option such as s3."));
	}
	scheme = "oss";
	setenv("AWS_ENDPOINT_URL", "http://another", 1);
	assert_int_equal(LOAD("bucket", { "s3.region", "oss-a-b" }), 0);
	assert_string_equal(c.host, "bucket.s3.oss-a-b.aliyuncs.com");
	assert_int_equal(LOAD("bucket", { "s3.region", "a.b/" }), -EINVAL);
	assert_int_equal(LOAD("bucket", { "s3.dialect", "ftp" }), -EINVAL);
}

static void options_go_before_the_dialect(void **)
{
	scheme = "cos";
	assert_int_equal(LOAD("bucket", { "s3.endpoint", "h" },
			      { "s3.path-style", "true" },
			      { "s3.list-version", "2" },
			      { "fs.cos.app.id", "12" }),
			 0);
	assert_string_equal(c.base, "/bucket-12/");
	assert_false(c.list_v1);
	assert_int_equal(LOAD("b-12", { "s3.endpoint", "h" },
			      { "s3.custom-domain", "true" },
			      { "fs.cos.app.id", "12" }),
			 0);
	assert_string_equal(c.bucket, "b-12");
	assert_string_equal(c.host, "h");
	assert_string_equal(c.base, "/");
	scheme = "s3a";
	assert_int_equal(LOAD("bucket", { S3_OPTION_LIST_V1, "true" },
			      { S3_OPTION_PROVIDER,
				"s3a.AnonymousAWSCredentialsProvider" }),
			 0);
	assert_true(c.list_v1 && c.anonymous);
}

TEST_MAIN(TEST_WITH(each_relative_has_its_place),
	  TEST_WITH(s3_has_the_same_defaults_at_every_vendor),
	  TEST_WITH(no_relative_is_looked_for_at_amazon),
	  TEST_WITH(options_go_before_the_dialect),
	  TEST_WITH(amazon_is_the_default),
	  TEST_WITH(other_servers_have_the_bucket_in_the_path),
	  TEST_WITH(bad_values_are_refused_by_name),
	  TEST_WITH(authorities_that_nobody_could_read_are_refused),
	  TEST_WITH(patience_and_checks_are_options),
	  TEST_WITH(amazons_host_moves_with_the_region),
	  TEST_WITH(options_go_before_the_environment),
	  TEST_WITH(a_profile_has_a_place_too),
	  TEST_WITH(a_profile_has_an_addressing_style),
	  TEST_WITH(an_arn_is_refused_with_advice),
	  TEST_WITH(r2_has_equal_parts_under_any_scheme),
	  TEST_WITH(alluxios_names_say_the_same),
	  TEST_WITH(requests_at_once_have_a_bound))
