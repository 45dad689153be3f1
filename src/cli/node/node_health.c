/*
 * Implements node_health.h.
 *
 * The masters and the key file may have been given on the command line of the
 * node, so they are taken from a running process instead of the configuration
 * file.
 */

#include "cli/node/node_health.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/health.h"
#include "cli/text.h"

#define WAIT_MS 3000

/* Each string is NULL if the key is not set. */
struct node_settings {
	char *masters, *key_file;
	bool known;
};

static int node_on_settings(void *arg, const void *reply)
{
	const schema_key_setting_array *all =
		&((const struct settings_reply *)reply)->settings;
	const schema_str masters = text_str("master.addresses");
	const schema_str key_file = text_str("cluster.key-file");
	struct node_settings *s = arg;

	s->known = true;
	for (size_t i = 0; i < all->n; i++) {
		const struct key_setting *k = &all->at[i];
		char **to = schema_str_same(&k->name, &masters) ? &s->masters
			    : schema_str_same(&k->name, &key_file)
				    ? &s->key_file
				    : NULL;

		if (to && !*to && k->value.len)
			*to = mem_strn(k->value.ptr, k->value.len);
	}
	return 0;
}

static bool node_runs_master(const struct local_node *node)
{
	for (size_t i = 0; i < node->n; i++)
		if (node->roles[i].runs &&
		    strcmp(node->roles[i].name, "master") == 0)
			return true;
	return false;
}

/* Returns the addresses to ask, in the syntax of --master. */
static char *node_masters(const struct local_node *node, const char *configured)
{
	char *all, *to;

	if (!configured)
		return mem_printf("unix:%s/master/sock", node->dir);
	all = node_runs_master(node) ? mem_printf("unix:%s/master/sock,%s",
						  node->dir, configured)
				     : mem_str(configured);
	to = all;
	for (const char *from = all; *from; from++)
		if (*from != ' ' || (to > all && to[-1] != ','))
			*to++ = *from;
	*to = '\0';
	return all;
}

static json_t *node_ask_cluster(const struct cli *cli,
				const struct local_node *node,
				const struct node_settings *settings)
{
	char *masters = node_masters(node, settings->masters);
	struct cli own = { .out = cli->out,
			   .errors = cli->errors,
			   .master = masters,
			   .state_dir = node->dir,
			   .config_file = cli->config_file,
			   .wait_ms = WAIT_MS };
	struct cli_health answer;
	json_t *health;

	/* If this fails, cli_connect() looks in the usual places. */
	if (settings->key_file) {
		own.key_file = mem_str(settings->key_file);
		cli_need_key(&own);
	}
	cli_health_ask(&own, client_health(), NULL, NULL, &answer);
	health = answer.health ? json_incref(answer.health)
			       : json_pack("{s:s, s:[], s:o}", "verdict",
					   "unknown", "reasons", "error",
					   text_json(own.err.msg,
						     strlen(own.err.msg)));
	cli_health_close(&answer);
	cli_close(&own);
	free(masters);
	return health;
}

json_t *node_health(struct cli *cli, const struct local_node *node,
		    const struct node_role *responsive)
{
	struct node_settings settings = { 0 };
	json_t *health = NULL;

	if (responsive) {
		char *address = mem_printf("unix:%s/sock", responsive->folder);

		cli_call_at(cli, address, WAIT_MS, client_settings(),
			    node_on_settings, &settings);
		free(address);
	}
	if (settings.known || node_runs_master(node))
		health = node_ask_cluster(cli, node, &settings);
	free(settings.masters);
	free(settings.key_file);
	return health;
}
