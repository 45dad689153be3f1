/* Implements azure_account.h. */
#include "ufs/azure/azure_account.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "codec/url.h"
#include "runtime/config/textfile.h"
#include "runtime/secrets/secret.h"

enum {
	FIELD_NAME,
	FIELD_KEY,
	FIELD_SAS,
	FIELD_ENDPOINT,
	FIELD_PROTOCOL,
	FIELD_SUFFIX,
	FIELD_EMULATOR,
	FIELDS
};

static const char *const field_names[FIELDS] = {
	[FIELD_NAME] = "AccountName",
	[FIELD_KEY] = "AccountKey",
	[FIELD_SAS] = "SharedAccessSignature",
	[FIELD_ENDPOINT] = "BlobEndpoint",
	[FIELD_PROTOCOL] = "DefaultEndpointsProtocol",
	[FIELD_SUFFIX] = "EndpointSuffix",
	[FIELD_EMULATOR] = "UseDevelopmentStorage",
};

const char *azure_variable(const char *name)
{
	const char *value = name ? getenv(name) : NULL;

	return value && value[0] ? value : NULL;
}

void azure_secret_free(char *secret)
{
	if (secret)
		secret_wipe(secret, strlen(secret));
	free(secret);
}

static char *account_copy(const char *text)
{
	return text ? mem_str(text) : NULL;
}

/* An endpoint names its account in the host, or at an emulator in the path. */
static void account_set_endpoint(struct azure_account *a, const char *given)
{
	char *url = mem_printf("%s%s", strstr(given, "://") ? "" : "https://",
			       given);
	const char *host = url_host(url), *path = url_path(url);
	const size_t label = strcspn(host, "./");

	if (!a->name && (strstr(host, ".blob.") || strstr(host, ".dfs.")))
		a->name = mem_strn(host, label);
	else if (!a->name && path[0] == '/' && path[1])
		a->name = mem_strn(path + 1, strcspn(path + 1, "/?"));
	if (a->name && strlen(a->name) == label &&
	    strncmp(host, a->name, label) == 0 &&
	    fnmatch(".@(blob|dfs).core.windows.net?(:443)?(/)", host + label,
		    FNM_EXTMATCH) == 0)
		free(url);
	else
		a->endpoint = url;
}

/* Returns what is wrong with the text, or NULL.  Ignores unknown fields, such
 * as the endpoints of other services. */
static const char *account_split(char *text, const char *fields[FIELDS])
{
	for (char *value; (value = strsep(&text, ";"));) {
		const char *name = textfile_trim(strsep(&value, "="));

		if (!value && name[0])
			return "has a part that is not NAME=VALUE; copy it "
			       "again";
		value = value ? textfile_unquote(value) : NULL;
		for (size_t i = 0; value && value[0] && i < FIELDS; i++)
			if (strcasecmp(name, field_names[i]) == 0)
				fields[i] = value;
	}
	if (fields[FIELD_NAME] || fields[FIELD_ENDPOINT])
		return NULL;
	return fields[FIELD_EMULATOR]
		       ? "has only UseDevelopmentStorage; give the emulator's "
			 "AccountName, AccountKey and BlobEndpoint"
		       : "has neither AccountName nor BlobEndpoint; quote it "
			 "in the shell";
}

static void account_fill(struct azure_account *a, const char *fields[FIELDS])
{
	const char *protocol = fields[FIELD_PROTOCOL];

	a->name = account_copy(fields[FIELD_NAME]);
	a->key = account_copy(fields[FIELD_KEY]);
	a->sas = account_copy(fields[FIELD_SAS]);
	if (fields[FIELD_ENDPOINT]) {
		account_set_endpoint(a, fields[FIELD_ENDPOINT]);
	} else if (a->name && fields[FIELD_SUFFIX]) {
		char *url = mem_printf(
			"%s://%s.blob.%s",
			protocol && strcasecmp(protocol, "http") == 0 ? "http"
								      : "https",
			a->name, fields[FIELD_SUFFIX]);

		account_set_endpoint(a, url);
		free(url);
	}
}

int azure_account_parse(struct azure_account *a, const char *text,
			struct err *err)
{
	const char *fields[FIELDS] = { 0 }, *fault;
	char *copy;

	*a = (struct azure_account){ .origin = AZURE_CONNECTION_STRING };
	if (!text)
		return 0;
	copy = mem_str(text);
	fault = account_split(textfile_unquote(copy), fields);
	if (!fault)
		account_fill(a, fields);
	secret_wipe(copy, strlen(text));
	free(copy);
	return fault ? err_set(err, -EINVAL, "%s %s", a->origin, fault) : 0;
}

void azure_account_from_variables(struct azure_account *a)
{
	const char *name = azure_variable("AZURE_STORAGE_ACCOUNT"), *endpoint;

	*a = (struct azure_account){
		.name = account_copy(
			name ? name
			     : azure_variable("AZURE_STORAGE_ACCOUNT_NAME")),
		.origin = "AZURE_STORAGE_BLOB_ENDPOINT",
	};
	if (!azure_variable(a->origin))
		a->origin = "AZURE_STORAGE_SERVICE_ENDPOINT";
	endpoint = azure_variable(a->origin);
	if (endpoint)
		account_set_endpoint(a, endpoint);
}

void azure_account_close(struct azure_account *a)
{
	free(a->name);
	free(a->endpoint);
	azure_secret_free(a->key);
	azure_secret_free(a->sas);
	*a = (struct azure_account){ 0 };
}
