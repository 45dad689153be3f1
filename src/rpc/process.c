/* What every process answers, whatever its role. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/option.h"
#include "rpc/serving.h"
#include "rpc/unreachable.h"
#include "runtime/config/config.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "rpc"
#include "runtime/report/log.h"

static schema_str str_of(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

static void serve_metrics(void *, struct rpc_call *call, const void *)
{
	char *text = metrics_text(), *addresses[UNREACHABLE_LISTED];
	const size_t n = unreachable_list(addresses, UNREACHABLE_LISTED);
	schema_str unreachable[UNREACHABLE_LISTED];
	const struct metrics_reply reply = { str_of(text), { unreachable, n } };

	for (size_t i = 0; i < n; i++)
		unreachable[i] = str_of(addresses[i]);
	rpc_reply(call, &reply);
	for (size_t i = 0; i < n; i++)
		free(addresses[i]);
	free(text);
}

static int change_level(struct rpc_call *call,
			const struct log_level_request *req)
{
	char *module = mem_strn(req->module.ptr, req->module.len);
	char *level = mem_strn(req->level.ptr, req->level.len);
	int rv = log_set_module(module, level);

	if (rv)
		rpc_fail(call, rv,
			 rv == -ENOENT ? "%s: no such log module"
				       : "%s: %s is not a log level: use "
					 "error, warn, info or debug",
			 module, level);
	else
		log_info("log level changed", "of=%s to=%s",
			 *module ? module : "all", level);
	free(module);
	free(level);
	return rv;
}

static void serve_log_level(void *, struct rpc_call *call, const void *request)
{
	const struct log_level_request *req = request;
	struct named_text levels[LOG_MODULES_MAX + 1];
	struct log_level_reply reply = { { levels, 0 } };
	const char *module, *level;
	unsigned i;

	if (req->level.len && change_level(call, req))
		return;
	for (i = 0; (level = log_get_module(i, &module)); i++)
		levels[reply.levels.n++] =
			(struct named_text){ str_of(module), str_of(level) };
	rpc_reply(call, &reply);
}

static void serve_log_lines(void *, struct rpc_call *call, const void *request)
{
	const struct log_lines_request *req = request;
	struct log_lines_reply reply = { { NULL, 0 } };
	char *text, *line, *save;
	schema_str *lines;
	size_t n = 0;

	text = log_last_lines(req->limit);
	for (line = text; *line; line++)
		n += *line == '\n';
	reply.lines.at = lines = mem_array(n + 1, sizeof(*lines));
	for (line = strtok_r(text, "\n", &save); line;
	     line = strtok_r(NULL, "\n", &save))
		lines[reply.lines.n++] = str_of(line);
	rpc_reply(call, &reply);
	free(lines);
	free(text);
}

static void serve_settings(void *, struct rpc_call *call, const void *)
{
	const struct config *c = config_in_use();
	struct key_setting all[CONFIG_N_KEYS];
	const struct settings_reply reply = { { all, c ? CONFIG_N_KEYS : 0 } };
	size_t i;

	for (i = 0; i < reply.settings.n; i++) {
		all[i] = (struct key_setting){ str_of(config_docs[i].name),
					       str_of(c->sources[i].text),
					       str_of(c->sources[i].where) };
		if (option_uri_has_secret(all[i].value.ptr, all[i].value.len))
			all[i].value = str_of("(secret)");
	}
	rpc_reply(call, &reply);
}

const rpc_handler process_handlers[] = {
	[PROCESS_CALL_metrics - PROCESS_CALLS_FROM] = serve_metrics,
	[PROCESS_CALL_log_level - PROCESS_CALLS_FROM] = serve_log_level,
	[PROCESS_CALL_log_lines - PROCESS_CALLS_FROM] = serve_log_lines,
	[PROCESS_CALL_settings - PROCESS_CALLS_FROM] = serve_settings,
};
