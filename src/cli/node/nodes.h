/* Selects the nodes that `acached status` and `acached stop` act on.  A node is
 * a state directory on this host with the processes that run in it. */

#pragma once

#include "cli/cli.h"
#include "launch/node.h"

struct local_nodes {
	char **dirs;      /* state directories, NULL-terminated */
	char *mountpoint; /* set if the argument was a mountpoint */
	/* True if dirs[0] is clearly the intended node: the argument, --state
	 * or the configuration named it, or it is the default directory and is
	 * in use.  Otherwise `dirs` lists all nodes that run on this host. */
	bool certain;
};

/*
 * `arg` is a state directory, a mountpoint or NULL.  If no node is named, finds
 * the nodes of all users or, with `own`, only those of this user.  Prints
 * errors and returns an exit status.  Call nodes_free() in either case.
 */
int nodes_find(struct cli *cli, const char *arg, bool own,
	       struct local_nodes *out);
void nodes_free(struct local_nodes *n);
