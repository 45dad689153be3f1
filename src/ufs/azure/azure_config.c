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
#include "ufs/azure/azure_identity.h"
#include "ufs/http/http_op.h"
#include "ufs/place.h"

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

/* ---- the account and its server ---- */

struct azure_server {
	char *account, *host;
	const char *endpoint;    /* NULL if it follows from `host` */
	const char *origin;      /* of `endpoint` */
	const char *new_account; /* `account`, if `tools` has chosen it */
	struct azure_tools tools;
	struct err unused; /* as in struct azure_config */
};

static bool server_is_meant(const struct azure_server *s,
			    const struct azure_account *a)
{
	if (a->name)
		return strcmp(a->name, s->account) == 0;
	return s->endpoint ? url_same_origin(s->endpoint, a->endpoint)
			   : s->new_account != NULL;
}

/* Takes the endpoint of `a`, or returns false if it is for another server. */
static bool server_match(struct azure_server *s, const struct azure_account *a,
			 bool may_redirect)
{
	const bool has_server = s->endpoint || strpbrk(s->host, ".:");

	if (!a->name && !a->endpoint)
		return true;
	if (!server_is_meant(s, a))
		return false;
	if (a->endpoint && !has_server && may_redirect) {
		s->endpoint = a->endpoint;
		s->origin = a->origin;
		s->tools.come_first = true;
	} else if (a->endpoint && !has_server) {
		err_set(&s->unused, -EINVAL,
			"%s names another endpoint; to use it, write az:// or "
			"set azure.endpoint",
			a->origin);
		s->tools.are_elsewhere = true;
		return false;
	}
	return true;
}

/*
 * Parses the host in CONTAINER[@HOST][/PATH].  A mount that release 0.7.0 could
 * resolve keeps its server, because it may have unpersisted writes.  So other
 * tools' variables choose one only for az://, or if they also name the account.
 */
static void server_find(struct azure_server *s, const struct ufs_options *o,
			const char *uri)
{
	const char *root = strstr(uri, "://") + strlen("://");
	const size_t len = strcspn(root, "@/"), end = strcspn(root, "/");
	const char *account = ufs_option_text(
		o, "azure.account", len < end ? NULL : "AZURE_STORAGE_ACCOUNT");
	struct azure_account *string = &s->tools.string,
			     *plain = &s->tools.plain;
	const bool is_new = !account && len == end;
	const bool may_redirect =
		is_new || strncmp(uri, "az:", strlen("az:")) == 0;

	*s = (struct azure_server){ .endpoint = ufs_option_text(
					    o, "azure.endpoint", NULL),
				    .origin = "azure.endpoint",
				    .tools.come_first = is_new };
	s->unused.code = azure_account_parse(
		string, azure_variable(AZURE_CONNECTION_STRING), &s->unused);
	azure_account_from_variables(plain);
	if (is_new && !s->unused.code)
		account = string->name ? string->name : plain->name;
	/* A SAS for a custom domain needs no account. */
	if (is_new && !account && string->sas)
		account = "unnamed";
	s->host = len < end ? mem_strn(root + len + 1, end - len - 1)
			    : mem_str(account ? account : "");
	s->account = account ? mem_str(account)
			     : mem_strn(s->host, strcspn(s->host, ".:"));
	s->new_account = is_new && account ? s->account : NULL;
	if (!server_match(s, string, may_redirect))
		azure_account_close(string);
	if (!string->name && !string->endpoint)
		server_match(s, plain, may_redirect);
}

static void server_close(struct azure_server *s)
{
	azure_account_close(&s->tools.string);
	azure_account_close(&s->tools.plain);
	free(s->account);
	free(s->host);
}

/* Slots have recorded AZURE_STORAGE_ACCOUNT even where the URI overrides it. */
void azure_place(char **place, const char *uri, const struct ufs_options *o)
{
	struct azure_server s;

	server_find(&s, o, uri);
	ufs_place_add(place, s.endpoint);
	ufs_place_add(place,
		      s.new_account ? s.new_account
				    : ufs_option_text(o, "azure.account",
						      "AZURE_STORAGE_ACCOUNT"));
	server_close(&s);
}

char *azure_place_of_named_account(void)
{
	const char *text = azure_variable(AZURE_CONNECTION_STRING);
	struct azure_account a;
	char *place = NULL;

	if (azure_account_parse(&a, text, NULL) == 0 && a.endpoint)
		place = mem_printf("%s %s", a.name ? a.name : "", a.endpoint);
	azure_account_close(&a);
	return place;
}

/* ---- the configuration ---- */

static int read_root(struct azure_config *c, const struct azure_server *s,
		     const char *root, struct err *err)
{
	c->container = mem_strn(root, strcspn(root, "@/"));
	c->account = mem_str(s->account);
	if (!s->account[0] && s->unused.code)
		return err_set(err, -EINVAL, "%s", s->unused.msg);
	if (strstr(root, "?sig=") || strstr(root, "&sig="))
		return err_set(err, -EINVAL,
			       "the URI is visible to all users and must not "
			       "contain a SAS; pass the SAS as azure.sas");
	if (!consists_of(c->container, NAME_LETTERS "$") ||
	    !consists_of(c->account, NAME_LETTERS) ||
	    !consists_of(s->host, NAME_LETTERS ".:"))
		return err_set(err, -EINVAL,
			       "expected CONTAINER@ACCOUNT.dfs.core.windows.net"
			       "[/PATH], with the names in lowercase; or name "
			       "the account in AZURE_STORAGE_ACCOUNT "
			       "or " AZURE_CONNECTION_STRING);
	return read_prefix(c, strchrnul(root, '/'), err);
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
			 const char *scheme, const struct azure_server *s,
			 struct err *err)
{
	const char *given = s->endpoint, *host = s->host;
	const bool secure =
		strcmp(scheme, "abfss") == 0 || strcmp(scheme, "wasbs") == 0;
	bool tls = true;
	char *usual;

	if (ufs_option_bool(ufs_option_find(o, "azure.tls"), &tls, err))
		return -EINVAL;
	if (given && (!url_is_web(given) || strpbrk(given, "?#@ ")))
		return err_set(err, -EINVAL,
			       "%s: expected http[s]://HOST[:PORT]"
			       "[/ACCOUNT], without a user or a query",
			       s->origin);
	usual = mem_printf("%s://%s%s", secure || tls ? "https" : "http", host,
			   strpbrk(host, ".:") ? "" : ".blob.core.windows.net");
	c->url = container_url(given ? given : usual, c->container);
	free(usual);
	c->authority = authority_of(c->url);
	if (secure && !url_is_private(c->url))
		return err_set(err, -EINVAL,
			       "%s:// requires TLS; use https:// in %s", scheme,
			       s->origin);
	return 0;
}

/* Unlike a key, a SAS is revealed to the server.  If the variables name no
 * endpoint, a foreign host in the URI is not enough to get it. */
static bool server_may_see_sas(const struct azure_server *s,
			       const struct azure_config *c,
			       const struct azure_account *a)
{
	char *url;
	bool same;

	if (!a->endpoint)
		return s->endpoint || c->authority;
	url = container_url(a->endpoint, c->container);
	same = url_same_origin(url, c->url);
	free(url);
	return same;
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
			 const struct azure_tools *tools, struct err *err)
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
		rv = azure_identity_load(c, &rest, tools, err);
	free(kept);
	free(scope);
	return rv;
}

int azure_config_load(struct azure_config *c, const struct ufs_env *env,
		      const char *root, struct err *err)
{
	struct ufs_options o = { env->options, env->n_options, azure_aliases,
				 NULL };
	struct azure_server server;
	int rv;

	*c = (struct azure_config){
		.uri = mem_printf("%s://%s", env->scheme, root),
	};
	server_find(&server, &o, c->uri);
	c->unused = server.unused;
	rv = read_root(c, &server, root, err);
	o.scope = c->account;
	if (!rv)
		rv = read_endpoint(c, &o, env->scheme, &server, err);
	if (!rv)
		rv = read_flags(c, &o, err);
	if (!rv) {
		struct azure_tools *t = &server.tools;

		t->sas_fits = server_may_see_sas(
			&server, c, t->string.sas ? &t->string : &t->plain);
		rv = read_identity(c, &o, t, err);
	}
	server_close(&server);
	if (rv)
		azure_config_close(c);
	return rv;
}

void azure_config_close(struct azure_config *c)
{
	for (unsigned i = 0; i < c->n_credentials; i++)
		azure_credential_close(&c->credentials[i]);
	free(c->uri);
	free(c->account);
	free(c->container);
	free(c->prefix);
	free(c->url);
	*c = (struct azure_config){ 0 };
}
