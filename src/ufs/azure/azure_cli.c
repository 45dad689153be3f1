/* Implements azure_cli.h. */
#include "ufs/azure/azure_cli.h"

#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/iso_time.h"
#include "ufs/azure/azure_account.h"

bool azure_cli_is_installed(void)
{
	const char *dirs = getenv("PATH");
	bool found = false;

	while (!found && dirs && *dirs) {
		const size_t len = strcspn(dirs, ":");
		char *path = mem_printf("%.*s/az", (int)len, dirs);

		found = access(path, X_OK) == 0;
		free(path);
		dirs += len + (dirs[len] == ':');
	}
	return found;
}

/* Older releases of az give only the local time. */
static time_t azure_cli_expiry(const json_t *all)
{
	const json_int_t end =
		json_integer_value(json_object_get(all, "expires_on"));
	const char *local =
		json_string_value(json_object_get(all, "expiresOn"));

	return (time_t)(end > 0 ? end : iso_time_parse_local(local));
}

int azure_cli_parse(const char *output, struct text *token, time_t *expires,
		    struct err *err)
{
	json_t *all = json_loads(output, 0, NULL);
	const char *found =
		json_string_value(json_object_get(all, "accessToken"));
	int rv = 0;

	if (found && found[0])
		text_add(token, found);
	else
		rv = err_set(err, -EBADMSG, "its output has no accessToken");
	/* A local time can be ambiguous, so the storage judges a past one. */
	*expires = azure_cli_expiry(all);
	if (*expires <= time(NULL))
		*expires = 0;
	json_decref(all);
	return rv;
}

static int azure_cli_check(const char *output, time_t *expires, struct err *err)
{
	struct text token = { 0 };
	const int rv = azure_cli_parse(output, &token, expires, err);

	azure_secret_free(token.at);
	return rv;
}

struct login_process *azure_cli_open(const char *tenant)
{
	static const struct login_program kind = {
		.name = "the command",
		.module = "azure",
		.event = "az failed",
		.missing = "put the Azure CLI into the PATH of every master "
			   "and worker",
		.check = azure_cli_check,
	};
	char *line = mem_printf(
		"az account get-access-token --output json --resource %s%s%s",
		AZURE_RESOURCE, tenant ? " --tenant " : "",
		tenant ? tenant : "");
	struct login_process *p = login_process_open(&kind, line);

	free(line);
	return p;
}
