/* The faces over HTTP of this machine, if it has any: whether their process
 * answers, and who can reach them. */

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/doctor/doctor.h"
#include "cli/process.h"

#define ANSWER_MS 3000

static bool is_face(const char *key)
{
	return strcmp(key, "api.s3") == 0 || strcmp(key, "api.web") == 0 ||
	       strcmp(key, "api.webhdfs") == 0;
}

/* A port alone is one of the loopback address. */
static bool is_loopback(const char *door)
{
	return !strchr(door, ':') || strncmp(door, "127.", 4) == 0 ||
	       strncmp(door, "[::1]:", 6) == 0 ||
	       strncmp(door, "localhost:", 10) == 0;
}

static int on_settings(void *arg, const void *reply)
{
	const struct settings_reply *r = reply;
	struct finding *f = arg;
	char *key, *door;
	size_t i;

	FOUND(f, GOOD, NULL,
	      "it answers, and only this machine reaches its faces");
	for (i = 0; i < r->settings.n; i++) {
		key = mem_strn(r->settings.at[i].name.ptr,
			       r->settings.at[i].name.len);
		door = mem_strn(r->settings.at[i].value.ptr,
				r->settings.at[i].value.len);
		if (is_face(key) && !is_loopback(door))
			FOUND(f, WARN,
			      "have a proxy with TLS before it, unless its "
			      "network is trusted",
			      "%s serves other machines at %.200s, and HTTP is "
			      "not encrypted",
			      key, door);
		free(key);
		free(door);
	}
	return 0;
}

void doctor_api(struct cli *cli, struct finding *f)
{
	char *address = process_api_address(cli);

	if (address && cli_call_at(cli, address, ANSWER_MS, client_settings(),
				   on_settings, f))
		FOUND(f, BAD,
		      "see its log; it is started again if it is killed",
		      "the process of the faces over HTTP does not answer: "
		      "%.300s",
		      cli->err.msg);
	free(address);
}
