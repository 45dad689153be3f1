/*
 * Selects how an Azure mount authenticates (account key, SAS, client secret,
 * workload identity or managed identity), and builds its OAuth token requests.
 */
#include "ufs/azure/azure_identity.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "codec/url.h"
#include "runtime/config/textfile.h"
#include "runtime/secrets/secret.h"

#define RESOURCE      "https://storage.azure.com/"
#define METADATA_HOST "http://169.254.169.254"
#define METADATA_PATH "/metadata/identity/oauth2/token"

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
};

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

/* Returns the credential for a method, or NULL.  A key or SAS in the
 * environment applies only to the account in AZURE_STORAGE_ACCOUNT. */
static const char *value_for(const struct azure_config *c,
			     const struct ufs_options *o, unsigned method)
{
	const char *account = getenv("AZURE_STORAGE_ACCOUNT");
	const bool ours = method >= AZURE_CLIENT_SECRET ||
			  (account && strcmp(account, c->account) == 0);

	return ufs_option_text(o, auth_methods[method].option,
			       ours ? auth_methods[method].variable : NULL);
}

static const char *origin_of(const struct ufs_options *o, unsigned method)
{
	if (method == AZURE_MANAGED_IDENTITY)
		return "the managed identity";
	return ufs_option_text(o, auth_methods[method].option, NULL)
		       ? auth_methods[method].option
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
		if (ufs_option_text(o, auth_methods[method].option, NULL))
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

static int choose_auth_method(struct azure_config *c,
			      const struct ufs_options *o, struct err *err)
{
	const struct ufs_option *given = ufs_option_find(o, "azure.auth");
	const bool oauth = given && strcasecmp(given->value, "OAuth") == 0;
	const char *word;
	unsigned method;

	if (!given || oauth)
		given = ufs_option_find(o, AZURE_PROVIDER_OPTION);
	if (!given) {
		c->auth = guess_auth_method(c, o, oauth);
		return 0;
	}
	word = strrchr(given->value, '.'); /* skip a Java package name */
	word = word ? word + 1 : given->value;
	for (method = 0; method < ARRAY_SIZE(auth_methods); method++) {
		c->auth = method;
		if (strcmp(word, auth_methods[method].word) == 0 ||
		    strcasecmp(word, auth_methods[method].hadoop) == 0)
			return 0;
	}
	return err_set(err, -EINVAL,
		       "%s: expected key, sas, client-secret, "
		       "workload-identity, managed-identity or none",
		       given->key);
}

/* Accepts a SAS with a leading question mark, as a complete URL, or already
 * percent-decoded.  The last form must be encoded again, or the server would
 * read the plus signs in the signature as spaces. */
static int load_sas(struct azure_config *c, const char *given, struct err *err)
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
	secret_wipe(sas, strlen(sas));
	free(sas);
	c->secret = query.at;
	if (strncmp(query.at, "sig=", 4) != 0 && !strstr(query.at, "&sig="))
		return err_set(err, -EINVAL,
			       "azure.sas has no sig= parameter; pass the "
			       "complete SAS, and quote it in the shell");
	return 0;
}

/* Microsoft Entra ID identifies an application by tenant and client ID. */
static int load_application(struct azure_config *c, const struct ufs_options *o,
			    struct err *err)
{
	const char *url = ufs_option_text(o, "azure.oauth-endpoint", NULL);
	const char *tenant =
		ufs_option_text(o, "azure.tenant", "AZURE_TENANT_ID");
	const char *authority =
		ufs_option_text(o, "azure.authority", "AZURE_AUTHORITY_HOST");

	if (!authority)
		authority = c->authority;
	if (!c->client_id || (!url && !tenant))
		return err_set(err, -EINVAL, "%s also needs %s",
			       auth_methods[c->auth].option,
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

/* `endpoint` is the value of azure.metadata-endpoint, or NULL. */
static int load_managed_identity(struct azure_config *c, const char *endpoint,
				 struct err *err)
{
	const struct metadata_service *service = &services[0];
	const char *secret = "true", *found, *path;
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
	if (!endpoint && !c->authority)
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
	text_encode(&url, RESOURCE, strlen(RESOURCE), false);
	if (c->client_id) {
		text_addf(&url, "&%s=", service->client_param);
		text_encode(&url, c->client_id, strlen(c->client_id), false);
	}
	c->token_url = url.at;
	c->identity_field = service->field;
	c->secret = mem_str(secret);
	return 0;
}

int azure_identity_load(struct azure_config *c, const struct ufs_options *o,
			struct err *err)
{
	const char *client =
		ufs_option_text(o, "azure.client-id", "AZURE_CLIENT_ID");
	const char *value;

	if (choose_auth_method(c, o, err))
		return -EINVAL;
	if (c->auth == AZURE_ANONYMOUS)
		return 0;
	if (c->auth >= AZURE_CLIENT_SECRET && !url_is_private(c->url))
		return err_set(err, -EINVAL,
			       "tokens are sent only over TLS; check "
			       "azure.endpoint and azure.tls");
	c->client_id = client ? mem_str(client) : NULL;
	value = value_for(c, o, c->auth);
	c->origin = origin_of(o, c->auth);
	if (c->auth == AZURE_MANAGED_IDENTITY)
		return load_managed_identity(c, value, err);
	if (!value)
		return err_set(err, -EINVAL, "azure.auth=%s needs %s",
			       auth_methods[c->auth].word,
			       auth_methods[c->auth].option);
	if (c->auth == AZURE_SAS)
		return load_sas(c, value, err);
	if (c->auth == AZURE_WORKLOAD_IDENTITY)
		c->token_file = mem_str(value);
	else
		c->secret = textfile_trimmed(value);
	return c->auth == AZURE_KEY ? 0 : load_application(c, o, err);
}

int azure_identity_build_request(void *config, struct bearer_request *q,
				 struct err *err)
{
	const struct azure_config *c = config;

	text_add(&q->url, c->token_url);
	if (c->auth == AZURE_MANAGED_IDENTITY) {
		q->advice =
			"check that this machine has a managed identity, and "
			"check azure.client-id; or set azure.key, azure.sas "
			"or, for a public container, azure.auth=none";
		q->direct = true;
		bearer_add_field(q, c->identity_field, c->secret);
		return 0;
	}
	bearer_add_param(q, "grant_type", "client_credentials");
	bearer_add_param(q, "client_id", c->client_id);
	/* Hadoop configurations usually name version 1 of the endpoint. */
	if (strstr(c->token_url, "/v2.0/"))
		bearer_add_param(q, "scope", RESOURCE ".default");
	else
		bearer_add_param(q, "resource", RESOURCE);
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
