/* Implements node_health.h. */

#include "cli/node/node_health.h"

#include <stdlib.h>
#include <string.h>

#include "cli/health.h"
#include "cli/node_cluster.h"
#include "cli/text.h"
#include "runtime/timeout.h"

#define WAIT_MS timeout_scaled(3000)

static json_t *node_ask_cluster(const struct cli *cli,
				const struct local_node *node,
				const struct node_cluster *cluster)
{
	struct cli own = { .out = cli->out,
			   .errors = cli->errors,
			   .state_dir = node->dir,
			   .config_file = cli->config_file,
			   .wait_ms = WAIT_MS };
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
	struct node_cluster cluster = { 0 };
	json_t *health = NULL;

	if ((responsive && node_cluster_ask(cli, responsive, &cluster)) ||
	    node_cluster_has_local_master(node))
		health = node_ask_cluster(cli, node, &cluster);
	node_cluster_close(&cluster);
	return health;
}
