/* Selects the nodes that `acached status` and `acached stop` act on.  A node is
 * a state directory on this host with the processes that run in it. */

#pragma once

#include "cli/cli.h"
#include "launch/node.h"

struct local_nodes {
	char **dirs; /* state directories, NULL-terminated */
	/* Set if the argument was a mountpoint; for a bind mount, its origin.
	 * If `dirs` is empty, the mountpoint responds, but we cannot see its
	 * process. */
	char *mountpoint;
	/* True if dirs[0] is clearly the intended node: the argument, --state
	 * or the configuration named it, or it is the default directory and is
	 * in use.  Otherwise `dirs` lists all nodes that run on this host. */
	bool certain;
};

enum nodes_purpose { NODES_TO_SHOW, NODES_TO_CHANGE };

/*
 * `arg` is a state directory, a mountpoint or NULL.  If no node is named, finds
 * the nodes of all users.  NODES_TO_CHANGE finds only those of this user, and
 * refuses bind mounts and whatever belongs to the CSI driver.  Prints errors
 * and returns an exit status.  Call nodes_free() in either case.
 */
int nodes_find(struct cli *cli, const char *arg, enum nodes_purpose purpose,
	       struct local_nodes *out);
void nodes_free(struct local_nodes *n);
