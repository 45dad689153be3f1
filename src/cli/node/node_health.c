/* Implements node_health.h. */

#include "cli/node/node_health.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/health.h"
#include "cli/node_cluster.h"
#include "cli/text.h"
#include "runtime/loop/timeout.h"

#define WAIT_MS      timeout_scaled(3000)
#define NODE_REFUSED "credential_refused"

static struct cli node_new_cli(const struct cli *cli,
			       const struct local_node *node)
{
	return (struct cli){ .out = cli->out,
			     .errors = cli->errors,
			     .state_dir = node->dir,
			     .config_file = cli->config_file,
			     .wait_ms = WAIT_MS };
}

static json_t *node_unknown_health(const char *error)
{
	return json_pack("{s:s, s:[], s:o}", "verdict", "unknown", "reasons",
			 "error", text_json(error, strlen(error)));
}

static json_t *node_ask_cluster(const struct cli *cli,
				const struct local_node *node,
				const struct node_cluster *cluster)
{
	struct cli own = node_new_cli(cli, node);
	char *masters = node_cluster_select(&own, node, cluster);
	struct cli_health answer;
	json_t *health;

	own.master = masters;
	cli_health_ask(&own, client_health(), NULL, NULL, &answer);
	if (!own.has_key && node_is_only_csi(node))
		err_set(&own.err, own.err.code,
			"the CSI driver has no credential; run `acached "
			"status` in a master's pod");
	health = answer.health ? json_incref(answer.health)
			       : node_unknown_health(own.err.msg);
	cli_health_close(&answer);
	cli_close(&own);
	free(masters);
	return health;
}

static json_t *node_explain_failure(const struct cli *own, int code)
{
	if (code != -EACCES)
		return node_unknown_health(own->err.msg);
	return json_pack(
		"{s:s, s:[{s:s, s:o, s:s}]}", "verdict", "unknown", "reasons",
		"fault", NODE_REFUSED, "text",
		text_json(own->err.msg, strlen(own->err.msg)), "fix",
		"start the role again with a valid token or user's keys");
}

/* Returns NULL unless the role has a certificate of its own. */
static json_t *node_ask_as(const struct cli *cli, const struct local_node *node,
			   const struct node_role *role)
{
	struct cli own = node_new_cli(cli, node);
	struct cli_health answer;
	json_t *health = NULL;

	if (node_cluster_connect_as(&own, role)) {
		const int rv = cli_health_ask(&own, client_health(), NULL, NULL,
					      &answer);

		health = answer.health ? json_incref(answer.health)
				       : node_explain_failure(&own, rv);
		cli_health_close(&answer);
	}
	cli_close(&own);
	return health;
}

bool node_health_is_cut_off(const json_t *health)
{
	return cli_health_reason(health, "no_leader") ||
	       cli_health_reason(health, NODE_REFUSED);
}

json_t *node_health(struct cli *cli, const struct local_node *node,
		    const struct node_role *responsive, bool only)
{
	struct node_cluster cluster = { 0 };
	json_t *health = NULL, *as_role;

	if ((responsive && node_cluster_ask(cli, responsive, &cluster)) ||
	    node_cluster_has_local_master(node))
		health = node_ask_cluster(cli, node, &cluster);
	node_cluster_close(&cluster);
	/* Each role may have another token. */
	for (size_t i = 0;
	     health && i < node->n && !node_health_is_cut_off(health); i++) {
		if (only && &node->roles[i] != responsive)
			continue;
		as_role = node_ask_as(cli, node, &node->roles[i]);
		if (as_role && (json_object_get(health, "error") ||
				node_health_is_cut_off(as_role))) {
			json_decref(health);
			health = json_incref(as_role);
		}
		json_decref(as_role);
	}
	return health;
}
