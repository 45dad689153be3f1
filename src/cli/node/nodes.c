/* Implements nodes.h: resolves the argument of `acached status` and `acached
 * stop` to state directories. */

#include "cli/node/nodes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "launch/fuse_mount.h"
#include "runtime/mountpoint.h"

static char **one_dir(const char *dir)
{
	char **dirs = mem_array(2, sizeof(*dirs));

	dirs[0] = mem_str(dir);
	return dirs;
}

static void free_dirs(char **dirs)
{
	char **dir;

	for (dir = dirs; dir && *dir; dir++)
		free(*dir);
	free(dirs);
}

/* Returns whether the state directory was set explicitly, by --state or
 * state.dir. */
static bool is_named(struct cli *cli)
{
	struct config config;
	bool named = cli->state_dir != NULL;

	if (!named && config_load(&config, cli->config_file, NULL, NULL) == 0) {
		named = config.state_dir[0] != '\0';
		config_close(&config);
	}
	return named;
}

/* Guesses the state directory of a mountpoint from the addresses of its
 * masters.  If the first is a master's Unix socket, returns the directory of
 * that master, else cli_state_dir().  The caller frees it. */
static char *likely_dir(struct cli *cli, const char *masters)
{
	const char *end = strstr(masters, "/master/sock");

	if (strncmp(masters, "unix:", 5) != 0 || !end)
		return cli_state_dir(cli);
	return mem_strn(masters + 5, (size_t)(end - masters - 5));
}

/* Searches all state directories for the one that serves the mountpoint. */
static int find_by_mountpoint(struct cli *cli, const struct mountpoint *m,
			      struct local_nodes *out)
{
	char *first = likely_dir(cli, m->masters);
	char **all = node_find(first, false), **at;
	struct local_node n;

	out->mountpoint = mem_str(m->point);
	for (at = all; *at && !out->dirs; at++) {
		if (node_read(&n, *at, NULL) == 0 &&
		    node_mountpoint(&n, m->point))
			out->dirs = one_dir(*at);
		node_close(&n);
	}
	free_dirs(all);
	free(first);
	if (out->dirs)
		return CLI_DONE;
	return cli_fail(cli,
			"%s: this mountpoint is dead or belongs to another "
			"user; if it is dead, start acached on it again, or "
			"remove it with `umount -l`",
			m->point);
}

static int find_by_argument(struct cli *cli, const char *arg,
			    struct local_nodes *out)
{
	struct fuse_mount at = { .fd = -1 };
	struct mountpoint m;
	struct local_node n;
	int rv;

	out->certain = true;
	if (fuse_mount_resolve(&at, arg, NULL))
		return cli_fail(cli, "%s: no such directory", arg);
	if (mountpoint_of(at.point, NULL, &m) == 0) {
		rv = find_by_mountpoint(cli, &m, out);
		mountpoint_close(&m);
		fuse_mount_close(&at);
		return rv;
	}
	rv = node_read(&n, at.point, &cli->err);
	node_close(&n);
	if (rv == -ENOENT)
		rv = cli_fail(cli,
			      "%s is neither a mountpoint nor a state "
			      "directory of acached",
			      arg);
	else if (rv)
		rv = cli_failed(cli);
	else
		out->dirs = one_dir(at.point);
	fuse_mount_close(&at);
	return rv;
}

/* Drops the directories in which nothing runs. */
static void keep_used(char **dirs)
{
	char **from, **to = dirs;
	struct local_node n;

	for (from = dirs; *from; from++) {
		if (node_read(&n, *from, NULL) == 0 && n.n)
			*to++ = *from;
		else
			free(*from);
		node_close(&n);
	}
	*to = NULL;
}

int nodes_find(struct cli *cli, const char *arg, bool own,
	       struct local_nodes *out)
{
	struct local_node n;
	char *dir;

	*out = (struct local_nodes){ 0 };
	if (arg)
		return find_by_argument(cli, arg, out);
	dir = cli_state_dir(cli);
	out->certain = is_named(cli);
	if (out->certain) {
		out->dirs = one_dir(dir);
	} else {
		out->certain = node_read(&n, dir, NULL) == 0 && n.n;
		node_close(&n);
		out->dirs = node_find(dir, own);
		keep_used(out->dirs);
	}
	free(dir);
	return CLI_DONE;
}

void nodes_free(struct local_nodes *n)
{
	free_dirs(n->dirs);
	free(n->mountpoint);
	*n = (struct local_nodes){ 0 };
}
