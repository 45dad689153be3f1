/* Tests how the URI, options and credentials of an Azure mount are parsed. */
#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "lib/environment.h"
#include "ufs/azure/azure_identity.h"
#include "ufs/identity.h"
#include "ufs/place.h"

/* These tests have no event loop, so the named hosts are never contacted. */

#define ROOT        "c@acct.dfs.core.windows.net"
#define APPLICATION "azure.client-id=i azure.client-secret=hush azure.tenant=t"

static struct azure_config config;
static struct err err;

static int setup(void **)
{
	return environment_clear();
}

static int teardown(void **)
{
	azure_config_close(&config);
	return 0;
}

/* `words` is a space-separated list of KEY=VALUE options. */
static int load(const char *scheme, const char *root, const char *words)
{
	struct ufs_option options[8];
	struct ufs_env env = { .scheme = scheme, .options = options };
	char *copy = mem_str(words), *rest = copy;
	int rv;

	for (; rest && *rest; env.n_options++) {
		options[env.n_options].key = strsep(&rest, "=");
		options[env.n_options].value = strsep(&rest, " ");
	}
	azure_config_close(&config);
	rv = azure_config_load(&config, &env, root, &err);
	free(copy);
	return rv;
}

static void uris_lead_to_the_blob_service(void **)
{
	static const char *const rows[][5] = {
		{ "abfs", ROOT "//a/b.dfs.c//", "",
		  "https://acct.blob.core.windows.net/c", "a/b.dfs.c/" },
		{ "wasbs", "$web@acct", "azure.tls=false",
		  "https://acct.blob.core.windows.net/$web", "" },
		{ "wasb", "c/a@b",
		  "azure.account=acct azure.tls=0 azure.key=a2V5",
		  "http://acct.blob.core.windows.net/c", "a@b/" },
		{ "abfss", "c@acct.z7.dfs.storage.azure.net/", "",
		  "https://acct.z7.blob.storage.azure.net/c", "" },
		{ "abfss", "c@data.example", "azure.account=acct",
		  "https://data.example/c", "" },
		{ "abfss", ROOT, "azure.endpoint=http://127.0.0.1:1/acct/",
		  "http://127.0.0.1:1/acct/c", "" },
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(rows); i++) {
		assert_int_equal(load(rows[i][0], rows[i][1], rows[i][2]), 0);
		assert_string_equal(config.account, "acct");
		assert_string_equal(config.url, rows[i][3]);
		assert_string_equal(config.prefix, rows[i][4]);
	}
}

static void errors_do_not_reveal_secrets(void **)
{
	static const char *const rows[][3] = {
		{ "", "", "CONTAINER@ACCOUNT" },
		{ "c/path", "", "CONTAINER@ACCOUNT" },
		{ "@acct", "", "CONTAINER@ACCOUNT" },
		{ "c@a.example#.core.windows.net", "", "CONTAINER@ACCOUNT" },
		{ ROOT "/a/../b", "", ". or .." },
		{ ROOT "/?sp=r&sig=hush", "", "as azure.sas" },
		{ ROOT, "azure.endpoint=https://h/?sig=hush",
		  "without a user or a query" },
		{ ROOT, "azure.verify=crc", "md5 or none" },
		{ ROOT, "azure.auth=Custom", "expected key" },
		{ ROOT, "azure.auth=sas azure.key=hush", "needs azure.sas" },
		{ ROOT, "azure.key=hush fs.azure.account.key=b", "the same" },
		{ ROOT, "azure.client-secret=hush", "needs azure.client-id" },
		{ ROOT, "azure.token-file=f azure.client-id=i",
		  "azure.tenant" },
		{ ROOT, APPLICATION " azure.tls=false", "only over TLS" },
		{ ROOT, APPLICATION " azure.authority=http://h", "https://" },
		{ "c@a.example", APPLICATION, "azure.authority" },
		{ "c@a.core.windows.net.example", "azure.auth=managed-identity",
		  "not Microsoft's" },
	};
	size_t i;

	for (i = 0; i < ARRAY_SIZE(rows); i++) {
		assert_int_equal(load("abfs", rows[i][0], rows[i][1]), -EINVAL);
		if (!strstr(err.msg, rows[i][2]) || strstr(err.msg, "hush"))
			fail_msg("row %zu: %s", i, err.msg);
	}
	assert_int_equal(load("abfss", ROOT, "azure.endpoint=http://h"),
			 -EINVAL);
}

static void check_auth(const char *root, const char *words,
		       enum azure_auth auth)
{
	assert_int_equal(load("abfss", root, words), 0);
	assert_int_equal(config.credentials->auth, auth);
}

static void options_come_before_environment_and_machine(void **)
{
	check_auth(ROOT, "", AZURE_MANAGED_IDENTITY);
	assert_non_null(strstr(config.credentials->token_url,
			       "//169.254.169.254/metadata/"));
	setenv("AZURE_FEDERATED_TOKEN_FILE", "f", 1);
	setenv("AZURE_CLIENT_ID", "i", 1);
	setenv("AZURE_TENANT_ID", "t", 1);
	setenv("AZURE_STORAGE_KEY", "a2V5", 1);
	check_auth(ROOT, "", AZURE_WORKLOAD_IDENTITY);
	assert_string_equal(
		config.credentials->token_url,
		"https://login.microsoftonline.com/t/oauth2/v2.0/token");
	check_auth(ROOT, "azure.endpoint=https://a.example", AZURE_ANONYMOUS);
	setenv("AZURE_STORAGE_ACCOUNT", "acct", 1);
	check_auth("c", "", AZURE_KEY);
	check_auth(ROOT, "azure.auth=none", AZURE_ANONYMOUS);
	check_auth("c@acct.dfs.core.chinacloudapi.cn", APPLICATION,
		   AZURE_CLIENT_SECRET);
	assert_non_null(strstr(config.credentials->token_url,
			       "//login.chinacloudapi.cn/"));
}

static void the_sas_of_the_container_wins(void **)
{
	check_auth(
		ROOT,
		"fs.azure.sas.fixed.token.acct=sig=1 azure.sas=sig=2 "
		"fs.azure.sas.d.acct=sig=3 "
		"fs.azure.sas.fixed.token.c.acct.dfs=https://h/c?sig=a+b%3D\n",
		AZURE_SAS);
	assert_string_equal(config.credentials->secret, "sig=a%2Bb%3D");
}

static void secrets_may_have_bom_and_crlf(void **)
{
	check_auth(ROOT,
		   "azure.client-id=i azure.tenant=t "
		   "azure.client-secret=\xef\xbb\xbfhush\r",
		   AZURE_CLIENT_SECRET);
	assert_string_equal(config.credentials->secret, "hush");
	check_auth(ROOT, "azure.sas=\xef\xbb\xbfsp=r&sig=s\t", AZURE_SAS);
	assert_string_equal(config.credentials->secret, "sp=r&sig=s");
	assert_true(ufs_option_is_known(&ufs_azure,
					"fs.azure.account.keyprovider.acct"));
}

static void check_place(const char *uri, const char *expected)
{
	char *place = ufs_place(uri, NULL, 0);

	assert_string_equal(place, expected);
	free(place);
}

static void connection_strings_choose_only_new_servers(void **)
{
	static const char *const rows[][3] = {
		{ "\" accountname = acct ;\r\n "
		  "AccountKey=a2V5;QueueEndpoint=q;\"",
		  "https://acct.blob.core.windows.net/c", " acct" },
		{ "AccountName=acct;AccountKey=a2V5;EndpointSuffix=core."
		  "windows.net",
		  "https://acct.blob.core.windows.net/c", " acct" },
		{ "AccountName=acct;AccountKey=a2V5;EndpointSuffix=example",
		  "https://acct.blob.example/c",
		  " https://acct.blob.example acct" },
		{ "BlobEndpoint=http://h/acct/;SharedAccessSignature=?sig=s",
		  "http://h/acct/c", " http://h/acct acct" },
		{ "BlobEndpoint=https://h;SharedAccessSignature=sig=s",
		  "https://h/c", " https://h unnamed" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		setenv(AZURE_CONNECTION_STRING, rows[i][0], 1);
		assert_int_equal(load("abfs", "c", ""), 0);
		assert_string_equal(config.url, rows[i][1]);
		assert_in_range(config.credentials->auth, AZURE_KEY, AZURE_SAS);
		check_place("abfs://c", rows[i][2]);
		assert_int_equal(load("az", "c@acct", ""), 0);
		assert_string_equal(
			config.url,
			rows[strstr(rows[i][0], "acct") ? i : 0][1]);

		check_auth("c@acct", "", AZURE_MANAGED_IDENTITY);
		assert_string_equal(config.url, rows[0][1]);
		check_place("abfs://c@acct", "");
		check_place("az://" ROOT, "");
		setenv("AZURE_STORAGE_ACCOUNT", "old", 1);
		check_place("abfs://c", " old");
		check_place("abfs://" ROOT, " old");
		unsetenv("AZURE_STORAGE_ACCOUNT");
	}
}

static bool share_bytes(const char *one, const char *other)
{
	struct ufs_identity a, b;
	bool same;

	ufs_identity_init(&a, one, NULL, 0);
	ufs_identity_init(&b, other, NULL, 0);
	same = strcmp(a.root, b.root) == 0;
	ufs_identity_close(&a);
	ufs_identity_close(&b);
	return same;
}

static void aliases_name_the_same_storage(void **)
{
	assert_true(share_bytes("gcs://b/100%", "gs://b/100%"));
	assert_true(share_bytes("az://" ROOT, "abfs://" ROOT));
	setenv("AZURE_STORAGE_ACCOUNT_NAME", "acct", 1);
	setenv("AZURE_STORAGE_BLOB_ENDPOINT", "h", 1);
	check_place("az://c", " https://h acct");
	assert_true(share_bytes("az://c", "abfs://c"));
	check_place("az://c@other", "");
	assert_false(share_bytes("az://c@acct", "abfs://c@acct"));
}

TEST_MAIN(TEST_WITH(connection_strings_choose_only_new_servers),
	  TEST_WITH(aliases_name_the_same_storage),
	  TEST_WITH(secrets_may_have_bom_and_crlf),
	  TEST_WITH(uris_lead_to_the_blob_service),
	  TEST_WITH(errors_do_not_reveal_secrets),
	  TEST_WITH(options_come_before_environment_and_machine),
	  TEST_WITH(the_sas_of_the_container_wins))
