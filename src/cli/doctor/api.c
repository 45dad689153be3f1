/*
 * The `api` check of `admin doctor`.  If this host runs the S3 gateway, the
 * WebHDFS gateway or the web UI, it checks that their process responds, and
 * warns if they have an address for other hosts, but no HTTPS.
 */

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/doctor/doctor.h"
#include "cli/process.h"
#include "runtime/config/config.h"
#include "runtime/loop/timeout.h"

#define TIMEOUT_MS timeout_scaled(3000)

static bool is_gateway_key(const char *key)
{
	return strcmp(key, "api.s3") == 0 || strcmp(key, "api.web") == 0 ||
	       strcmp(key, "api.webhdfs") == 0;
}

/* An address that is only a port number listens on loopback. */
static bool is_loopback(const char *address)
{
	return !strchr(address, ':') || strncmp(address, "127.", 4) == 0 ||
	       strncmp(address, "[::1]:", 6) == 0 ||
	       strncmp(address, "localhost:", 10) == 0;
}

/* Returns a copy of the setting's value, which is "" if it is not set. */
static char *api_setting(const struct settings_reply *r, const char *key)
{
	const schema_str name = { key, strlen(key) };

	for (size_t i = 0; i < r->settings.n; i++)
		if (schema_str_same(&r->settings.at[i].name, &name))
			return mem_strn(r->settings.at[i].value.ptr,
					r->settings.at[i].value.len);
	return mem_str("");
}

static bool api_is_named_plain(const struct settings_reply *r, const char *key)
{
	char *plain = api_setting(r, "http.plain"), *rest = plain, *word;
	bool named = false;

	while ((word = strsep(&rest, ", \t")))
		named |= strcmp(word, key) == 0;
	free(plain);
	return named;
}

static bool api_uses_https(const struct settings_reply *r, const char *key)
{
	char *certificate = api_setting(r, "http.cert-file");
	const bool https = certificate[0] == '/' && !api_is_named_plain(r, key);

	free(certificate);
	return https;
}

static void api_warn_of_http(struct finding *f, const struct settings_reply *r,
			     const char *key, const char *address)
{
	if (config_takes_secrets(key) && !api_is_named_plain(r, key))
		FOUND(f, WARN,
		      "enable HTTPS with http.cert-file and http.key-file, or "
		      "list it in http.plain if the network is trusted",
		      "%s is %.200s, but without HTTPS this release serves it "
		      "only on loopback",
		      key, address);
	else
		FOUND(f, WARN,
		      "enable HTTPS with http.cert-file and http.key-file, "
		      "unless the network is trusted",
		      "%s serves other hosts at %.200s, and HTTP is not "
		      "encrypted",
		      key, address);
}

static int on_settings(void *arg, const void *reply)
{
	const struct settings_reply *r = reply;
	struct finding *f = arg;
	bool only_local = true, warned = false;
	char *key, *address;
	size_t i;

	for (i = 0; i < r->settings.n; i++) {
		key = mem_strn(r->settings.at[i].name.ptr,
			       r->settings.at[i].name.len);
		address = mem_strn(r->settings.at[i].value.ptr,
				   r->settings.at[i].value.len);
		if (is_gateway_key(key) && !is_loopback(address))
			only_local = false;
		if (is_gateway_key(key) && !is_loopback(address) &&
		    !api_uses_https(r, key)) {
			warned = true;
			api_warn_of_http(f, r, key, address);
		}
		free(key);
		free(address);
	}
	if (!warned)
		FOUND(f, GOOD, NULL, "the gateway process responds, and %s",
		      only_local ? "serves only this host"
				 : "serves other hosts over HTTPS");
	return 0;
}

void doctor_api(struct cli *cli, struct finding *f)
{
	char *address = process_api_address(cli);

	if (address && cli_call_at(cli, address, TIMEOUT_MS, client_settings(),
				   on_settings, f))
		FOUND(f, BAD,
		      "check its log; if you kill the process, it is restarted",
		      "the gateway process does not respond: %.300s",
		      cli->err.msg);
	free(address);
}
