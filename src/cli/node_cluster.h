/*
 * Finds the cluster that the processes of a state directory belong to.
 *
 * The masters and the key file may have been given on the command line of the
 * node, so they are taken from a running process instead of the configuration
 * file.
 */

#pragma once

#include "cli/cli.h"
#include "launch/node.h"

/* Each string is NULL if the key is not set. */
struct node_cluster {
	char *masters, *key_file;
};

/* Asks `role` for its settings, and returns whether it answered.  `out` is
 * zeroed by the caller, and released with node_cluster_close(). */
bool node_cluster_ask(struct cli *cli, const struct node_role *role,
		      struct node_cluster *out);
/* The same for the process at `address`. */
bool node_cluster_ask_at(struct cli *cli, const char *address,
			 struct node_cluster *out);
void node_cluster_close(struct node_cluster *c);

/* Gives `cli` the node's key if that is readable, and returns the addresses to
 * ask, in the syntax of --master.  The caller frees them. */
char *node_cluster_select(struct cli *cli, const struct local_node *node,
			  const struct node_cluster *c);

/* Connects `cli`, which has no login yet, with the certificate of a running
 * role that has joined by a token or a user's keys.  Returns false for other
 * roles.
 */
bool node_cluster_connect_as(struct cli *cli, const struct node_role *role);

bool node_cluster_has_local_master(const struct local_node *node);

/* Like cli_connect().  But if that would look for a master in a state directory
 * where only other roles run, connects to their cluster.  Without a secret, it
 * acts as one of those roles. */
int node_cluster_connect(struct cli *cli);
