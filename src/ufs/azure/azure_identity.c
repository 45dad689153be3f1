/*
 * Selects how an Azure mount authenticates (account key, SAS, client secret,
 * workload identity, managed identity or az), and builds its token requests.
 */
#include "ufs/azure/azure_identity.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "codec/url.h"
#include "runtime/config/textfile.h"
#include "ufs/azure/azure_cli.h"
#include "ufs/azure/azure_sign.h"

#define METADATA_HOST "http://169.254.169.254"
#define METADATA_PATH "/metadata/identity/oauth2/token"
#define ML_CLIENT     "DEFAULT_IDENTITY_CLIENT_ID"
#define TENANT_LETTERS \
	"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789.-"

static const struct auth_method {
	const char *word;     /* value of azure.auth */
	const char *hadoop;   /* Hadoop's auth type or provider class */
	const char *option;   /* holds the credential, and selects the method */
	const char *variable; /* environment variable to fall back on */
} auth_methods[] = {
	[AZURE_ANONYMOUS] = { "none", "none", NULL, NULL },
	[AZURE_KEY] = { "key", "SharedKey", "azure.key", "AZURE_STORAGE_KEY" },
	[AZURE_SAS] = { "sas", "SAS", "azure.sas", "AZURE_STORAGE_SAS_TOKEN" },
	[AZURE_CLIENT_SECRET] = { "client-secret", "ClientCredsTokenProvider",
				  "azure.client-secret",
				  "AZURE_CLIENT_SECRET" },
	[AZURE_WORKLOAD_IDENTITY] = { "workload-identity",
				      "WorkloadIdentityTokenProvider",
				      "azure.token-file",
				      "AZURE_FEDERATED_TOKEN_FILE" },
	[AZURE_MANAGED_IDENTITY] = { "managed-identity", "MsiTokenProvider",
				     "azure.metadata-endpoint", NULL },
	[AZURE_CLI] = { "cli", "azcli", NULL, NULL },
};

/* The variables of az, adlfs, blobfuse2 and Azure ML, by precedence. */
static const struct tool_variable {
	enum azure_auth auth;
	const char *name;
	const char *type;    /* blobfuse2's AZURE_STORAGE_AUTH_TYPE */
	const char *account; /* the variable that names a key's account */
	const char *client, *tenant; /* the variables of an application */
	const char
		*param; /* names a managed identity, if not by its client ID */
} tool_variables[] = {
	{ AZURE_KEY, AZURE_CONNECTION_STRING, .type = "key" },
	{ AZURE_SAS, AZURE_CONNECTION_STRING, .type = "sas" },
	{ AZURE_KEY, "AZURE_STORAGE_ACCOUNT_KEY", .type = "key",
	  .account = "AZURE_STORAGE_ACCOUNT_NAME" },
	{ AZURE_KEY, "AZURE_STORAGE_ACCESS_KEY", .type = "key",
	  .account = "AZURE_STORAGE_ACCOUNT" },
	{ AZURE_KEY, "AZURE_STORAGE_KEY", .type = "key",
	  .account = "AZURE_STORAGE_ACCOUNT" },
	{ AZURE_SAS, "AZURE_STORAGE_SAS_TOKEN", .type = "sas",
	  .account = "AZURE_STORAGE_ACCOUNT" },
	{ AZURE_CLIENT_SECRET, "AZURE_STORAGE_CLIENT_SECRET", .type = "spn",
	  .client = "AZURE_STORAGE_CLIENT_ID",
	  .tenant = "AZURE_STORAGE_TENANT_ID" },
	{ AZURE_CLIENT_SECRET, "AZURE_STORAGE_SPN_CLIENT_SECRET", .type = "spn",
	  .client = "AZURE_STORAGE_SPN_CLIENT_ID",
	  .tenant = "AZURE_STORAGE_SPN_TENANT_ID" },
	{ AZURE_WORKLOAD_IDENTITY, "AZURE_OAUTH_TOKEN_FILE", .type = "spn",
	  .client = "AZURE_STORAGE_SPN_CLIENT_ID",
	  .tenant = "AZURE_STORAGE_SPN_TENANT_ID" },
	{ AZURE_CLI, "AZURE_STORAGE_AUTH_TYPE", .type = "azcli" },
	{ AZURE_ANONYMOUS, "AZURE_STORAGE_ANON", .type = "" },
	{ AZURE_MANAGED_IDENTITY, "AZURE_STORAGE_IDENTITY_CLIENT_ID",
	  .type = "msi" },
	{ AZURE_MANAGED_IDENTITY, "AZURE_STORAGE_IDENTITY_OBJECT_ID",
	  .type = "msi", .param = "object_id" },
	{ AZURE_MANAGED_IDENTITY, "AZURE_STORAGE_IDENTITY_RESOURCE_ID",
	  .type = "msi", .param = "mi_res_id" },
	{ AZURE_MANAGED_IDENTITY, ML_CLIENT, .type = "msi" },
};

/* The settings from which one credential is loaded.  Each may be NULL. */
struct source {
	enum azure_auth auth;
	const char *origin, *value;
	const char *client, *tenant, *authority, *param;
};

/* Sets of methods. */
#define METHOD(auth)  (1U << (auth))
#define ALL_METHODS   (~0U)
#define TOKEN_METHODS (~0U << AZURE_CLIENT_SECRET)

/* The services that issue tokens for managed identities.  The first is used on
 * virtual machines.  App Service and Container Apps (second) and Machine
 * Learning (third) publish their endpoints in environment variables. */
static const struct metadata_service {
	const char *url_variable, *secret_variable;
	const char *field, *api_version, *client_param;
} services[] = {
	{ NULL, NULL, "Metadata", "2018-02-01", "client_id" },
	{ "IDENTITY_ENDPOINT", "IDENTITY_HEADER", "X-IDENTITY-HEADER",
	  "2019-08-01", "client_id" },
	{ "MSI_ENDPOINT", "MSI_SECRET", "secret", "2017-09-01", "clientid" },
};

const char *azure_auth_word(enum azure_auth auth)
{
	return auth_methods[auth].word;
}

/* ---- acached's own options and variables ---- */

static const char *option_for(const struct ufs_options *o, unsigned method)
{
	const char *name = auth_methods[method].option;

	return name ? ufs_option_text(o, name, NULL) : NULL;
}

/* Returns the credential for a method, or NULL.  A key or SAS in the
 * environment applies only to the account in AZURE_STORAGE_ACCOUNT. */
static const char *value_for(const struct azure_config *c,
			     const struct ufs_options *o, unsigned method)
{
	const char *account = getenv("AZURE_STORAGE_ACCOUNT");
	const bool ours = method >= AZURE_CLIENT_SECRET ||
			  (account && strcmp(account, c->account) == 0);

	if (!auth_methods[method].option)
		return NULL;
	return ufs_option_text(o, auth_methods[method].option,
			       ours ? auth_methods[method].variable : NULL);
}

static const char *origin_of(const struct ufs_options *o, unsigned method)
{
	if (method == AZURE_MANAGED_IDENTITY)
		return "the managed identity";
	if (method == AZURE_CLI)
		return "az login";
	return option_for(o, method) ? auth_methods[method].option
				     : auth_methods[method].variable;
}

/* `oauth`: the options require OAuth, but name no token provider. */
static enum azure_auth guess_auth_method(const struct azure_config *c,
					 const struct ufs_options *o,
					 bool oauth)
{
	unsigned method;

	for (method = oauth ? AZURE_CLIENT_SECRET : AZURE_KEY;
	     method < ARRAY_SIZE(auth_methods); method++)
		if (option_for(o, method))
			return method;
	oauth = oauth || ufs_option_text(o, "azure.client-id", NULL);
	for (method = AZURE_KEY; !oauth && method <= AZURE_SAS; method++)
		if (value_for(c, o, method))
			return method;
	if (!oauth && !c->authority)
		return AZURE_ANONYMOUS;
	for (method = AZURE_CLIENT_SECRET; method < AZURE_MANAGED_IDENTITY;
	     method++)
		if (value_for(c, o, method))
			return method;
	return AZURE_MANAGED_IDENTITY;
}

/* Also sets the methods that the options leave to other sources. */
static int choose_auth_method(const struct azure_config *c,
			      const struct ufs_options *o,
			      enum azure_auth *auth, unsigned *allowed,
			      struct err *err)
{
	const struct ufs_option *given = ufs_option_find(o, "azure.auth");
	const bool oauth = given && strcasecmp(given->value, "OAuth") == 0;
	const char *word;
	unsigned method;

	if (!given || oauth)
		given = ufs_option_find(o, AZURE_PROVIDER_OPTION);
	if (!given) {
		*auth = guess_auth_method(c, o, oauth);
		if (option_for(o, *auth))
			*allowed = METHOD(*auth);
		else if (ufs_option_text(o, "azure.client-id", NULL) ||
			 (oauth && !c->authority))
			*allowed = TOKEN_METHODS & ~METHOD(AZURE_CLI);
		else if (oauth)
			*allowed = TOKEN_METHODS;
		else
			*allowed = c->authority ? ALL_METHODS
						: METHOD(AZURE_KEY) |
							  METHOD(AZURE_SAS);
		return 0;
	}
	word = strrchr(given->value, '.'); /* skip a Java package name */
	word = word ? word + 1 : given->value;
	for (method = 0; method < ARRAY_SIZE(auth_methods); method++) {
		*auth = method;
		*allowed = METHOD(method);
		if (strcmp(word, auth_methods[method].word) == 0 ||
		    strcasecmp(word, auth_methods[method].hadoop) == 0)
			return 0;
	}
	return err_set(err, -EINVAL,
		       "%s: expected key, sas, client-secret, "
		       "workload-identity, managed-identity, cli or none",
		       given->key);
}

static struct source source_own(const struct azure_config *c,
				const struct ufs_options *o,
				enum azure_auth auth)
{
	return (struct source){
		.auth = auth,
		.origin = origin_of(o, auth),
		.value = value_for(c, o, auth),
		.client = ufs_option_text(o, "azure.client-id",
					  "AZURE_CLIENT_ID"),
		.tenant = ufs_option_text(
			o, "azure.tenant",
			auth == AZURE_CLI ? NULL : "AZURE_TENANT_ID"),
		.authority = ufs_option_text(o, "azure.authority",
					     "AZURE_AUTHORITY_HOST"),
	};
}

/* ---- the variables of other tools ---- */

static const char *first_of(const char *a, const char *b)
{
	return a ? a : b;
}

/* Returns the variable's value if it applies to this mount. */
static const char *tool_value(const struct azure_config *c,
			      const struct azure_tools *tools,
			      const struct tool_variable *v)
{
	const char *type = azure_variable("AZURE_STORAGE_AUTH_TYPE");
	const char *value = azure_variable(v->name), *account;

	if (!value || (type && strcasecmp(type, v->type) != 0))
		return NULL;
	if (strcmp(v->name, AZURE_CONNECTION_STRING) == 0)
		return v->auth == AZURE_KEY ? tools->string.key
					    : tools->string.sas;
	if (v->auth == AZURE_ANONYMOUS)
		return strchr("Tt1", value[0]) ? value : NULL;
	if (!v->account)
		return value;
	account = first_of(azure_variable(v->account), tools->plain.name);
	if (account)
		return strcmp(account, c->account) == 0 ? value : NULL;
	/* Unlike a key, a SAS is revealed to the server. */
	return v->auth == AZURE_KEY || c->authority || tools->come_first ? value
									 : NULL;
}

static bool source_of_tools(struct source *s, const struct azure_config *c,
			    const struct ufs_options *o,
			    const struct azure_tools *tools, unsigned allowed)
{
	for (size_t i = 0; i < ARRAY_SIZE(tool_variables); i++) {
		const struct tool_variable *v = &tool_variables[i];
		const char *value = tool_value(c, tools, v);

		if (!value || !(allowed & METHOD(v->auth)))
			continue;
		*s = source_own(c, o, v->auth);
		s->origin = v->name;
		if (v->auth == AZURE_MANAGED_IDENTITY) {
			if (s->client)
				return false;
			s->client = value;
			s->param = v->param;
			return true;
		}
		s->value = value;
		s->client = first_of(
			ufs_option_text(o, "azure.client-id", v->client),
			s->client);
		s->tenant =
			first_of(ufs_option_text(o, "azure.tenant", v->tenant),
				 s->tenant);
		s->authority =
			first_of(s->authority,
				 azure_variable("AZURE_STORAGE_AAD_ENDPOINT"));
		return !option_for(o, v->auth);
	}
	return false;
}

/* ---- loading ---- */

static int load_key(struct azure_credential *c, struct err *err)
{
	struct azure_signer *signer = azure_signer_new("", c->secret);

	if (!signer)
		return err_set(err, -EINVAL,
			       "the key in %s is not valid base64; copy one of "
			       "the account's access keys in full",
			       c->origin);
	azure_signer_free(signer);
	return 0;
}

static int load_cli(struct azure_credential *c, const char *tenant,
		    struct err *err)
{
	if (tenant &&
	    (tenant[0] == '-' || tenant[strspn(tenant, TENANT_LETTERS)]))
		return err_set(err, -EINVAL,
			       "azure.tenant: expected an ID or a domain");
	c->tenant = tenant ? mem_str(tenant) : NULL;
	return 0;
}

/* Accepts a SAS with a leading question mark, as a complete URL, or already
 * percent-decoded.  The last form must be encoded again, or the server would
 * read the plus signs in the signature as spaces. */
static int load_sas(struct azure_credential *c, const char *given,
		    struct err *err)
{
	char *sas = textfile_trimmed(given);
	const char *mark = strchr(sas, '?'), *s;
	struct text query = { 0 };

	text_add(&query, "");
	for (s = mark ? mark + 1 : sas; *s; s++) {
		if (strchr("&=%", *s))
			text_addn(&query, s, 1);
		else if (!strchr("\r\n", *s))
			text_encode(&query, s, 1, false);
	}
	azure_secret_free(sas);
	c->secret = query.at;
	if (strncmp(query.at, "sig=", 4) != 0 && !strstr(query.at, "&sig="))
		return err_set(err, -EINVAL,
			       "%s has no sig= parameter; pass the "
			       "complete SAS, and quote it in the shell",
			       c->origin);
	return 0;
}

/* Microsoft Entra ID identifies an application by tenant and client ID. */
static int load_application(struct azure_credential *c, const struct source *s,
			    const char *cloud, const struct ufs_options *o,
			    struct err *err)
{
	const char *url = ufs_option_text(o, "azure.oauth-endpoint", NULL);
	const char *tenant = s->tenant,
		   *authority = first_of(s->authority, cloud);

	if (!c->client_id || (!url && !tenant))
		return err_set(err, -EINVAL, "%s also needs %s", c->origin,
			       c->client_id ? "azure.tenant"
					    : "azure.client-id");
	if (url)
		c->token_url = mem_str(url);
	else if (authority)
		c->token_url = mem_printf(
			"%s%s%s%s/oauth2/v2.0/token",
			strstr(authority, "://") ? "" : "https://", authority,
			authority[strlen(authority) - 1] == '/' ? "" : "/",
			tenant);
	else
		return err_set(
			err, -EINVAL,
			"the storage endpoint is not Microsoft's; set "
			"azure.authority to the server that issues its tokens");
	if (!url_is_private(c->token_url))
		return err_set(err, -EINVAL, "%s must use https://",
			       url ? "azure.oauth-endpoint"
				   : "azure.authority");
	return 0;
}

static int load_managed_identity(struct azure_credential *c,
				 const struct source *s, const char *cloud,
				 struct err *err)
{
	const struct metadata_service *service = &services[0];
	const char *endpoint = s->value, *secret = "true", *found, *path;
	struct text url = { 0 };
	size_t i;

	for (i = 1; !endpoint && i < ARRAY_SIZE(services); i++) {
		found = getenv(services[i].secret_variable);
		endpoint = found ? getenv(services[i].url_variable) : NULL;
		if (endpoint) {
			service = &services[i];
			secret = found;
		}
	}
	if (!endpoint && !cloud)
		return err_set(err, -EINVAL,
			       "the storage endpoint is not Microsoft's, so "
			       "this host's managed identity is not sent to "
			       "it; set azure.client-secret, azure.token-file "
			       "or azure.metadata-endpoint");
	if (!endpoint)
		endpoint = METADATA_HOST;
	if (!url_is_web(endpoint) || strchr(endpoint, '?'))
		return err_set(err, -EINVAL,
			       "azure.metadata-endpoint: expected "
			       "http[s]://HOST[:PORT][/PATH]");
	path = url_path(endpoint);
	text_addf(&url,
		  "%.*s%s?api-version=%s&resource=", (int)(path - endpoint),
		  endpoint, strlen(path) > 1 ? path : METADATA_PATH,
		  service->api_version);
	text_encode(&url, AZURE_RESOURCE, strlen(AZURE_RESOURCE), false);
	if (c->client_id) {
		text_addf(&url,
			  "&%s=", first_of(s->param, service->client_param));
		text_encode(&url, c->client_id, strlen(c->client_id), false);
	}
	c->token_url = url.at;
	c->lacks_client_id = service != &services[0] && !c->client_id &&
			     azure_variable(ML_CLIENT);
	c->identity_field = service->field;
	c->secret = mem_str(secret);
	return 0;
}

static int load_credential(struct azure_credential *c, const struct source *s,
			   const struct azure_config *config,
			   const struct ufs_options *o, struct err *err)
{
	*c = (struct azure_credential){ .auth = s->auth, .origin = s->origin };
	if (c->auth == AZURE_ANONYMOUS)
		return 0;
	if (c->auth >= AZURE_CLIENT_SECRET && !url_is_private(config->url))
		return err_set(err, -EINVAL,
			       "tokens are sent only over TLS; check "
			       "azure.endpoint and azure.tls");
	if (c->auth == AZURE_CLI)
		return load_cli(c, s->tenant, err);
	c->client_id = s->client ? mem_str(s->client) : NULL;
	if (c->auth == AZURE_MANAGED_IDENTITY)
		return load_managed_identity(c, s, config->authority, err);
	if (!s->value)
		return err_set(err, -EINVAL, "azure.auth=%s needs %s",
			       auth_methods[c->auth].word,
			       auth_methods[c->auth].option);
	if (c->auth == AZURE_SAS)
		return load_sas(c, s->value, err);
	if (c->auth == AZURE_WORKLOAD_IDENTITY)
		c->token_file = mem_str(s->value);
	else
		c->secret = textfile_trimmed(s->value);
	return c->auth == AZURE_KEY
		       ? load_key(c, err)
		       : load_application(c, s, config->authority, o, err);
}

void azure_credential_close(struct azure_credential *c)
{
	azure_secret_free(c->secret);
	free(c->token_url);
	free(c->client_id);
	free(c->token_file);
	free(c->tenant);
	*c = (struct azure_credential){ 0 };
}

/* Sets `err` if the credential is invalid, and would have been the first. */
static void add_credential(struct azure_config *c, const struct ufs_options *o,
			   struct source s, struct err *err)
{
	struct azure_credential *next = &c->credentials[c->n_credentials];

	assert(c->n_credentials < AZURE_MAX_CREDENTIALS);
	if (load_credential(next, &s, c, o,
			    c->n_credentials ? &c->unused : err))
		azure_credential_close(next);
	else
		c->n_credentials++;
}

int azure_identity_load(struct azure_config *c, const struct ufs_options *o,
			const struct azure_tools *tools, struct err *err)
{
	enum azure_auth auth = AZURE_ANONYMOUS;
	struct source tool = { 0 };
	bool has_tool, is_default;
	unsigned allowed = 0;

	if (choose_auth_method(c, o, &auth, &allowed, err))
		return -EINVAL;
	is_default = auth == AZURE_MANAGED_IDENTITY || auth == AZURE_ANONYMOUS;
	if (!is_default)
		allowed &= ~METHOD(AZURE_MANAGED_IDENTITY);
	if (tools->are_elsewhere)
		allowed = 0;
	has_tool = source_of_tools(&tool, c, o, tools, allowed);
	if (has_tool && tool.auth == AZURE_SAS && !tools->sas_fits) {
		has_tool = false;
		if (is_default || !value_for(c, o, auth))
			err_set(&c->unused, -EINVAL,
				"the SAS in %s is for another server; to use "
				"it here, set azure.sas",
				tool.origin);
	}
	if (!has_tool || !tools->come_first)
		add_credential(c, o, source_own(c, o, auth), err);
	if (has_tool && (is_default || !c->n_credentials))
		add_credential(c, o, tool, err);
	if (!c->n_credentials)
		return c->unused.code ? err_set(err, -EINVAL, "%s; %s",
						err->msg, c->unused.msg)
				      : -EINVAL;
	if (c->credentials[c->n_credentials - 1].auth ==
		    AZURE_MANAGED_IDENTITY &&
	    (allowed & METHOD(AZURE_CLI)) && c->authority && !c->unused.code &&
	    azure_cli_is_installed())
		add_credential(c, o, source_own(c, o, AZURE_CLI), err);
	return 0;
}

int azure_identity_build_request(const struct azure_credential *c,
				 struct bearer_request *q, struct err *err)
{
	text_add(&q->url, c->token_url);
	if (c->auth == AZURE_MANAGED_IDENTITY) {
		q->advice =
			"check that this machine has a managed identity, and "
			"check azure.client-id; or set azure.key, azure.sas, "
			"azure.auth=cli after az login or, for a public "
			"container, azure.auth=none";
		q->direct = true;
		bearer_add_field(q, c->identity_field, c->secret);
		return 0;
	}
	bearer_add_param(q, "grant_type", "client_credentials");
	bearer_add_param(q, "client_id", c->client_id);
	/* Hadoop configurations usually name version 1 of the endpoint. */
	if (strstr(c->token_url, "/v2.0/"))
		bearer_add_param(q, "scope", AZURE_RESOURCE ".default");
	else
		bearer_add_param(q, "resource", AZURE_RESOURCE);
	if (c->auth == AZURE_CLIENT_SECRET) {
		q->advice = "check azure.client-secret (the secret's value, "
			    "not its ID), azure.client-id and azure.tenant";
		bearer_add_param(q, "client_secret", c->secret);
		return 0;
	}
	q->advice = "check azure.token-file, azure.tenant, and the federated "
		    "credential of azure.client-id";
	bearer_add_param(
		q, "client_assertion_type",
		"urn:ietf:params:oauth:client-assertion-type:jwt-bearer");
	return bearer_add_file(q, "client_assertion", c->token_file, NULL, err);
}
