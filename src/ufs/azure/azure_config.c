/*
 * Parses the URI and the options of an Azure mount, including the option names
 * of Hadoop's ABFS and WASB connectors.
 */
#include "ufs/azure/azure_config.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "codec/url.h"
#include "runtime/secrets/secret.h"
#include "ufs/azure/azure_identity.h"
#include "ufs/http/http_op.h"

#define NAME_LETTERS "abcdefghijklmnopqrstuvwxyz0123456789-"

const char *const azure_option_names[] = {
	"azure.account",
	"azure.endpoint",
	"azure.tls",
	"azure.verify",
	"azure.directory-markers",
	"azure.auth",
	"azure.key",
	"azure.sas",
	"azure.tenant",
	"azure.client-id",
	"azure.client-secret",
	"azure.token-file",
	"azure.authority",
	"azure.oauth-endpoint",
	"azure.metadata-endpoint",
	HTTP_OPTION_NAMES("azure"),
	NULL,
};

/* Each Hadoop property has a global form and a per-account form. */
/* clang-format off */
#define HADOOP(name, ours) \
	{ "fs.azure." name, ours }, { "fs.azure." name ".*", ours }
/* clang-format on */

/* Alluxio uses Hadoop's property names, and defines none of its own. */
const struct ufs_alias azure_aliases[] = {
	HADOOP("account.key", "azure.key"),
	HADOOP("sas.fixed.token", "azure.sas"),
	HADOOP("account.auth.type", "azure.auth"),
	HADOOP("account.oauth.provider.type", AZURE_PROVIDER_OPTION),
	HADOOP("account.oauth2.client.id", "azure.client-id"),
	HADOOP("account.oauth2.client.secret", "azure.client-secret"),
	HADOOP("account.oauth2.client.endpoint", "azure.oauth-endpoint"),
	HADOOP("account.oauth2.msi.tenant", "azure.tenant"),
	HADOOP("account.oauth2.msi.authority", "azure.authority"),
	HADOOP("account.oauth2.msi.endpoint", "azure.metadata-endpoint"),
	HADOOP("account.oauth2.token.file", "azure.token-file"),
	HADOOP("always.use.https", "azure.tls"),
	HADOOP("account.hns.enabled", NULL),
	HADOOP("account.keyprovider", NULL),
	{ "fs.azure.sas.*", NULL }, /* but see container_aliases */
	{ "fs.azure.block.*", NULL },
	{ "fs.azure.createRemoteFileSystemDuringInitialization", NULL },
	{ "fs.azure.enable.*", NULL },
	{ "fs.azure.io.*", NULL },
	{ "fs.azure.list.*", NULL },
	{ "fs.azure.read*", NULL },
	{ "fs.azure.write.*", NULL },
	{ NULL, NULL },
};

/* Here the `*` stands for CONTAINER.ACCOUNT. */
static const struct ufs_alias container_aliases[] = {
	{ "fs.azure.sas.fixed.token.*", "the container's SAS" },
	{ "fs.azure.sas.*", "the container's SAS" },
	{ NULL, NULL },
};

static const struct cloud {
	const char *domain, *authority;
} clouds[] = {
	{ ".core.windows.net", "https://login.microsoftonline.com" },
	{ ".storage.azure.net", "https://login.microsoftonline.com" },
	{ ".core.usgovcloudapi.net", "https://login.microsoftonline.us" },
	{ ".core.chinacloudapi.cn", "https://login.chinacloudapi.cn" },
};

static const char *authority_of(const char *url)
{
	const size_t len = (size_t)(url_path(url) - url);
	size_t i, n;

	for (i = 0; i < ARRAY_SIZE(clouds); i++) {
		n = strlen(clouds[i].domain);
		if (len > n && memcmp(url + len - n, clouds[i].domain, n) == 0)
			return clouds[i].authority;
	}
	return NULL;
}

static bool consists_of(const char *s, const char *letters)
{
	return s[0] && !s[strspn(s, letters)];
}

static int read_prefix(struct azure_config *c, const char *path,
		       struct err *err)
{
	struct text prefix = { 0 };
	bool dots = false;
	size_t len;

	text_add(&prefix, "");
	for (; *path; path += len ? len : 1) {
		len = strcspn(path, "/");
		if (!len)
			continue;
		dots |= len <= 2 && strncmp(path, "..", len) == 0;
		text_addf(&prefix, "%.*s/", (int)len, path);
	}
	c->prefix = prefix.at;
	return dots ? err_set(err, -EINVAL, "the path must not contain . or ..")
		    : 0;
}

/* Parses CONTAINER[@HOST][/PATH].  The caller frees *host, even on failure. */
static int read_root(struct azure_config *c, const struct ufs_options *o,
		     const char *root, char **host, struct err *err)
{
	const size_t len = strcspn(root, "@/"), end = strcspn(root, "/");
	const char *account = ufs_option_text(
		o, "azure.account", len < end ? NULL : "AZURE_STORAGE_ACCOUNT");

	c->container = mem_strn(root, len);
	*host = len < end ? mem_strn(root + len + 1, end - len - 1)
			  : mem_str(account ? account : "");
	c->account = account ? mem_str(account)
			     : mem_strn(*host, strcspn(*host, ".:"));
	if (strstr(root, "?sig=") || strstr(root, "&sig="))
		return err_set(err, -EINVAL,
			       "the URI is visible to all users and must not "
			       "contain a SAS; pass the SAS as azure.sas");
	if (!consists_of(c->container, NAME_LETTERS "$") ||
	    !consists_of(c->account, NAME_LETTERS) ||
	    !consists_of(*host, NAME_LETTERS ".:"))
		return err_set(err, -EINVAL,
			       "expected CONTAINER@ACCOUNT.dfs.core.windows.net"
			       "[/PATH], with the names in lowercase");
	return read_prefix(c, root + end, err);
}

/* Both flat and hierarchical accounts are accessed through the Blob service. */
static char *container_url(const char *endpoint, const char *container)
{
	const char *dfs = strstr(endpoint, ".dfs.");
	struct text url = { 0 };

	if (dfs && dfs < url_path(endpoint)) {
		text_addf(&url, "%.*s.blob.", (int)(dfs - endpoint), endpoint);
		endpoint = dfs + strlen(".dfs.");
	}
	text_add(&url, endpoint);
	text_addf(&url, "%s%s", url.at[url.len - 1] == '/' ? "" : "/",
		  container);
	return url.at;
}

static int read_endpoint(struct azure_config *c, const struct ufs_options *o,
			 const char *scheme, const char *host, struct err *err)
{
	const char *given = ufs_option_text(o, "azure.endpoint", NULL);
	const bool secure =
		strcmp(scheme, "abfss") == 0 || strcmp(scheme, "wasbs") == 0;
	bool tls = true;
	char *usual;

	if (ufs_option_bool(ufs_option_find(o, "azure.tls"), &tls, err))
		return -EINVAL;
	if (given && (!url_is_web(given) || strpbrk(given, "?#@ ")))
		return err_set(err, -EINVAL,
			       "azure.endpoint: expected http[s]://HOST[:PORT]"
			       "[/ACCOUNT], without a user or a query");
	usual = mem_printf("%s://%s%s", secure || tls ? "https" : "http", host,
			   strpbrk(host, ".:") ? "" : ".blob.core.windows.net");
	c->url = container_url(given ? given : usual, c->container);
	free(usual);
	c->authority = authority_of(c->url);
	if (secure && !url_is_private(c->url))
		return err_set(
			err, -EINVAL,
			"%s:// requires TLS; use https:// in azure.endpoint",
			scheme);
	return 0;
}

static int read_flags(struct azure_config *c, const struct ufs_options *o,
		      struct err *err)
{
	const char *word = ufs_option_text(o, "azure.verify", NULL);

	c->verify = word && strcmp(word, "md5") == 0;
	if (word && !c->verify && strcmp(word, "none") != 0)
		return err_set(err, -EINVAL,
			       "azure.verify: expected md5 or none");
	return ufs_option_bool(ufs_option_find(o, "azure.directory-markers"),
			       &c->directory_markers, err);
}

/* A SAS that is configured for this specific container overrides any other. */
static int read_identity(struct azure_config *c, const struct ufs_options *o,
			 struct err *err)
{
	char *scope = mem_printf("%s.%s", c->container, c->account);
	const struct ufs_option *own = ufs_option_find(
		&(struct ufs_options){ o->at, o->n, container_aliases, scope },
		container_aliases[0].ours);
	struct ufs_option *kept = mem_array(o->n + 1, sizeof(*kept));
	struct ufs_options rest = *o, one = *o;
	unsigned i;
	int rv;

	rest.at = kept;
	rest.n = 0;
	one.n = 1;
	for (i = 0; i < o->n; i++) {
		one.at = &o->at[i];
		if (own && one.at == own)
			kept[rest.n++] =
				(struct ufs_option){ "azure.sas", own->value };
		else if (!own || !ufs_option_find(&one, "azure.sas"))
			kept[rest.n++] = *one.at;
	}
	rv = ufs_options_check(&rest, err);
	if (!rv)
		rv = azure_identity_load(c, &rest, err);
	free(kept);
	free(scope);
	return rv;
}

int azure_config_load(struct azure_config *c, const struct ufs_env *env,
		      const char *root, struct err *err)
{
	struct ufs_options o = { env->options, env->n_options, azure_aliases,
				 NULL };
	char *host;
	int rv;

	*c = (struct azure_config){
		.uri = mem_printf("%s://%s", env->scheme, root),
	};
	rv = read_root(c, &o, root, &host, err);
	o.scope = c->account;
	if (!rv)
		rv = read_endpoint(c, &o, env->scheme, host, err);
	if (!rv)
		rv = read_flags(c, &o, err);
	if (!rv)
		rv = read_identity(c, &o, err);
	free(host);
	if (rv)
		azure_config_close(c);
	return rv;
}

void azure_config_close(struct azure_config *c)
{
	if (c->secret)
		secret_wipe(c->secret, strlen(c->secret));
	free(c->secret);
	free(c->uri);
	free(c->account);
	free(c->container);
	free(c->prefix);
	free(c->url);
	free(c->token_url);
	free(c->client_id);
	free(c->token_file);
	*c = (struct azure_config){ 0 };
}
