/* The nodes of this machine that acached status and stop mean. */

#pragma once

#include "cli/cli.h"
#include "launch/node.h"

struct nodes {
	char **dirs;      /* state directories, NULL-terminated */
	char *mountpoint; /* the argument is this one; or NULL */
	/* The first of `dirs` is meant: it was named, by the argument, --state
	 * or the configuration, or it is the default one and something runs
	 * there.  Else `dirs` has whatever runs here. */
	bool certain;
};

/*
 * `arg`: a state directory, a mountpoint, or NULL.  Nodes that were not named
 * are those of all users, or, if `own`, of ours.  A failure is told; the
 * command's status.  nodes_free() also after one.
 */
int nodes_find(struct cli *cli, const char *arg, bool own, struct nodes *out);
void nodes_free(struct nodes *n);
