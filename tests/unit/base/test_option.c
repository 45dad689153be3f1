#include "lib/test.h"

#include <string.h>

#include "base/option.h"

static bool secret(const char *key)
{
	return option_is_secret(key, strlen(key));
}

static void keys_and_tokens_are_secret(void **)
{
	assert_true(secret("aws.accessKeyId"));
	assert_true(secret("aws.secretKey"));
	assert_true(secret("aws.sessionToken"));
	assert_true(secret("s3a.accessKeyId"));
	assert_true(secret("s3a.secretKey"));
	assert_true(secret("azure.account-KEY"));
	assert_true(secret("some.new.Password"));
	assert_true(secret("fs.azure.account.key.userprofile"));
	assert_true(secret("fs.azure.sas.pictures.datafile"));
}

static void the_rest_is_shown(void **)
{
	assert_false(secret("s3.endpoint"));
	assert_false(secret("aws.profile"));
	assert_false(secret("aws.credentialsFile"));
	assert_false(secret("aws.identityTokenFile"));
	assert_false(secret("s3.region"));
	assert_false(secret("s3.ca-file"));
	assert_false(secret("kerberos.key-file"));
	assert_false(secret("fs.azure.account.oauth2.token.file"));
	assert_false(secret("uid"));
	assert_false(secret(""));
}

static void secrets_are_found_in_uris(void **)
{
	static const char *const with[] = {
		"https://me:word@host/dir",
		"webdav://me:1234@host:80",
		"s3a://ID:SEC/RET@bucket",
		"s3://ID:/RET@bucket",
		"wasbs://c@a.example/d?sv=1&sig=x",
		"https://h/l?X-Amz-Signature=x",
		"webhdfs://n:9870/?delegation=x",
		"https://h?access_token=x",
	};
	static const char *const without[] = {
		"",
		"a:b@c",
		"http:",
		"http://h:",
		"abfs://c@a.example:443/d@e",
		"hdfs://a:8020,b:8020/u@v",
		"http://[::1]:80/a@b",
		"file:///a:b@c?key=d",
		"s3://bucket/a?key=b",
		"https://h/keys?design=1&",
		"https://h/?",
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(with); i++)
		assert_true(option_uri_has_secret(with[i], strlen(with[i])));
	for (i = 0; i < ARRAY_SIZE(without); i++)
		assert_false(
			option_uri_has_secret(without[i], strlen(without[i])));
}

TEST_MAIN(TEST(secrets_are_found_in_uris), TEST(keys_and_tokens_are_secret),
	  TEST(the_rest_is_shown))
