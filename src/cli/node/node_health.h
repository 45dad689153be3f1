/* Finds the cluster that the processes of a state directory belong to, and asks
 * for its health. */

#pragma once

#include "cli/cli.h"
#include "launch/node.h"

/*
 * Returns the verdict as in show/health.h.  If the cluster cannot be asked, the
 * verdict is "unknown" and `error` says why.  Returns NULL if nothing on the
 * node tells which cluster it belongs to.
 *
 * `responsive` is a role of the node that answers calls, or NULL.  With `only`,
 * the credentials of the other roles are not checked.
 */
json_t *node_health(struct cli *cli, const struct local_node *node,
		    const struct node_role *responsive, bool only);

/* Whether there is no leader, or the cluster refuses a role's credential. */
bool node_health_is_cut_off(const json_t *health);
