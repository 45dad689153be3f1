/* Tests how a Google Cloud Storage mount finds its endpoint and credentials. */
#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/environment.h"
#include "ufs/gcs/gcs_config.h"
#include "ufs/gcs/gcs_identity.h"
#include "ufs/place.h"

/* These tests have no event loop, so the named hosts are never contacted. */

#define USER                                                 \
	"{\"type\":\"authorized_user\",\"client_id\":\"i\"," \
	"\"client_secret\":\"s\",\"refresh_token\":\"t\"}"

static struct fixture {
	struct gcs_config config;
	struct gcs_identity id;
	struct err err;
} f;

static int setup(void **)
{
	return environment_clear();
}

static int teardown(void **)
{
	gcs_identity_close(&f.id);
	gcs_config_close(&f.config);
	f = (struct fixture){ 0 };
	return 0;
}

static int load(const char *root, const char *key, const char *value)
{
	const struct ufs_option option = { key, value };
	const struct ufs_options o = { &option, key ? 1 : 0, gcs_aliases,
				       NULL };

	teardown(NULL);
	if (gcs_config_load(&f.config, root, &o, &f.err))
		return f.err.code;
	return gcs_identity_find(&f.id, &o, f.config.google, &f.err);
}

static void the_defaults_are_those_of_google(void **)
{
	assert_int_equal(load("b/p/q//", NULL, NULL), 0);
	assert_string_equal(f.config.prefix, "p/q/");
	assert_string_equal(f.config.endpoint,
			    "https://storage.googleapis.com");
	assert_string_equal(f.id.metadata_url,
			    "http://metadata.google.internal");
	assert_int_equal(
		load("b", "gs.endpoint", "x.p.googleapis.com/storage/v1/"), 0);
	assert_string_equal(f.config.endpoint, "https://x.p.googleapis.com");
	assert_non_null(f.id.metadata_url);

	assert_int_equal(load("b", "gs.anonymous", "true"), 0);
	assert_null(f.id.metadata_url);
	setenv("NO_GCE_CHECK", "True", 1);
	assert_int_equal(load("b", NULL, NULL), 0);
	assert_null(f.id.metadata_url);
}

static void default_credentials_go_only_to_google(void **)
{
	static const char *const others[] = {
		"http://storage.googleapis.com",
		"storage.googleapis.com.invalid",
		"other.invalid/.googleapis.com",
	};
	size_t i;

	setenv("GOOGLE_APPLICATION_CREDENTIALS", "/dev/null", 1);
	assert_int_equal(load("b", NULL, NULL), -EINVAL);
	assert_non_null(strstr(f.err.msg, "/dev/null"));
	for (i = 0; i < ARRAY_SIZE(others); i++) {
		assert_int_equal(load("b", "gs.endpoint", others[i]), 0);
		assert_null(f.id.metadata_url);
	}
	setenv("STORAGE_EMULATOR_HOST", "127.0.0.1:9", 1);
	assert_int_equal(load("b", "gs.auth", "metadata"), -EINVAL);
	assert_string_equal(f.config.endpoint, "http://127.0.0.1:9");
}

static void errors_do_not_reveal_secrets(void **)
{
	static const char *const rows[][3] = {
		{ "gs.endpoint", "https://me:hush@h", "gs.endpoint" },
		{ "gs.endpoint", "ftp://h", "gs.endpoint" },
		{ "gs.endpoint", "http://", "gs.endpoint" },
		{ "gs.verify", "md5", "crc32c or none" },
		{ "fs.gs.auth.type", "ACCESS_TOKEN_PROVIDER", "gs.auth" },
		{ "fs.gs.auth.type", "USER_CREDENTIALS",
		  "no credentials found" },
		{ "gs.credentials-file", "{hush}", "absolute" },
		{ "gs.credentials", "{hush}", "not valid JSON" },
		{ "gs.credentials", "{\"type\":\"hush\"}", "the type" },
		{ "gs.private-key", "hush", "client_email is missing" },
		{ "gs.refresh-token", "hush", "client_id is missing" },
		{ "gs.credentials",
		  "{\"type\":\"external_account\",\"audience\":\"a\","
		  "\"subject_token_type\":\"t\",\"token_url\":\"u\","
		  "\"credential_source\":{\"executable\":{}}}",
		  "a file or a url" },
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(rows); i++) {
		assert_int_equal(load("b", rows[i][0], rows[i][1]), -EINVAL);
		assert_non_null(strstr(f.err.msg, rows[i][2]));
		assert_null(strstr(f.err.msg, "hush"));
	}
	assert_int_equal(load("", NULL, NULL), -EINVAL);
	assert_int_equal(load("b?x/p", NULL, NULL), -EINVAL);
}

static void credentials_may_have_bom_and_crlf(void **)
{
	assert_int_equal(load("b", "gs.credentials", "\xef\xbb\xbf" USER "\r"),
			 0);
}

static void credentials_override_hadoop_null_auth(void **)
{
	const struct ufs_option given[] = {
		{ "fs.gs.auth.null.enable", "true" }, { "gs.credentials", USER }
	};
	const struct ufs_options o = { given, 2, gcs_aliases, NULL };

	assert_int_equal(gcs_identity_find(&f.id, &o, false, &f.err), 0);
	assert_non_null(f.id.credentials);
	assert_int_equal(load("b", given[0].key, "True"), 0);
	assert_null(f.id.metadata_url);
	assert_true(
		ufs_option_is_known(&ufs_gcs, "fs.gs.status.parallel.enable"));
}

static void tokens_require_tls(void **)
{
	const struct ufs_option given[] = {
		{ "gs.endpoint", "http://h.invalid" },
		{ "gs.credentials", USER },
		/* An invalid value, so that the mount can never open. */
		{ "gs.attempts", "0" }
	};
	const struct ufs_env env = { .options = given, .n_options = 3 };
	struct ufs *u;

	assert_int_equal(ufs_open(&u, &env, "gs://b", &f.err), -EINVAL);
	assert_non_null(strstr(f.err.msg, "only over TLS"));
	assert_int_equal(load("b", "gs.oauth-endpoint", "http://h.invalid"),
			 -EINVAL);
}

static void requester_pays_follows_hadoop_options(void **)
{
	struct ufs_option given[] = {
		{ "fs.gs.requester.pays.mode", "ENABLED" },
		{ "fs.gs.project.id", "p" },
		{ "fs.gs.requester.pays.project.id", "q" }
	};
	struct ufs_options o = { given, 2, gcs_aliases, NULL };

	assert_int_equal(gcs_config_load(&f.config, "b", &o, &f.err), 0);
	assert_non_null(f.config.user_project);
	assert_string_equal(f.config.user_project, "p");
	teardown(NULL);
	given[0].value = "DISABLED";
	o.n = 3;
	assert_int_equal(gcs_config_load(&f.config, "b", &o, &f.err), 0);
	assert_null(f.config.user_project);
}

/* Bucket names are global, so no login or project leads to other objects. */
static void only_the_endpoint_is_in_the_place(void **)
{
	const struct ufs_option given[] = { { "gs.credentials", USER },
					    { "gs.multipart", "false" },
					    { "gs.endpoint", "http://h/" } };

	setenv("GOOGLE_CLOUD_QUOTA_PROJECT", "p", 1);
	for (unsigned n = 0; n <= ARRAY_SIZE(given); n++) {
		char *place = ufs_place("gs://b", given, n);

		assert_string_equal(place, n == 3 ? " http://h" : "");
		free(place);
	}
}

TEST_MAIN(TEST_WITH(only_the_endpoint_is_in_the_place),
	  TEST_WITH(requester_pays_follows_hadoop_options),
	  TEST_WITH(tokens_require_tls),
	  TEST_WITH(credentials_override_hadoop_null_auth),
	  TEST_WITH(credentials_may_have_bom_and_crlf),
	  TEST_WITH(the_defaults_are_those_of_google),
	  TEST_WITH(default_credentials_go_only_to_google),
	  TEST_WITH(errors_do_not_reveal_secrets))
