/* Implements nodes.h: resolves the argument of `acached status` and `acached
 * stop` to state directories. */

#include "cli/node/nodes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/mountpoint_probe.h"
#include "launch/fuse_mount.h"
#include "runtime/system/mountpoint.h"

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

/* Returns the role of `n` that serves `m`, which may be a bind mount. */
static const struct node_role *role_serving(const struct local_node *n,
					    const struct mountpoints *table,
					    const struct mountpoint *m)
{
	const struct node_role *r = node_mountpoint(n, m->point);
	const struct mountpoint *other;

	for (size_t at = 0; !r && (other = mountpoints_next(table, &at));)
		if (other->device == m->device)
			r = node_mountpoint(n, other->point);
	return r;
}

static int refuse_csi(struct cli *cli, const char *what)
{
	return cli_fail(cli,
			"%s belongs to the CSI driver, which Kubernetes stops "
			"and replaces; delete or upgrade the pod instead",
			what);
}

static int check_role_may_change(struct cli *cli, const struct node_role *r,
				 const char *point)
{
	if (r->csi)
		return refuse_csi(cli, point);
	if (strcmp(r->mountpoint, point) == 0)
		return CLI_DONE;
	return cli_fail(cli,
			"%s is a bind mount of %s; give that path to act on "
			"the mountpoint and all its bind mounts",
			point, r->mountpoint);
}

/* For a mountpoint whose state directory we cannot find. */
static int judge_by_probe(struct cli *cli, const char *point,
			  enum nodes_purpose purpose)
{
	const int rv = mountpoint_probe(point);

	if (rv == -ENOTCONN)
		return cli_fail(
			cli,
			"%s: this mountpoint is dead; start acached on "
			"it again, or remove it with `umount -l`; if it "
			"is a Kubernetes volume, recreate the pod",
			point);
	if (rv == -ETIMEDOUT)
		return cli_fail(cli,
				"%s: this mountpoint or its cluster does not "
				"respond; run "
				"`acached status` as root where its process "
				"runs, or in the CSI driver's pod",
				point);
	if (rv == 0 && purpose == NODES_TO_SHOW)
		return CLI_DONE;
	if (rv && rv != -EACCES)
		return cli_fail(cli, "%s: %s", point, err_text(rv));
	return cli_fail(cli,
			"%s: the process of this mountpoint belongs to another "
			"user or container; run the command there",
			point);
}

/* Searches all state directories for the one that serves the mountpoint. */
static int find_by_mountpoint(struct cli *cli, const struct mountpoint *m,
			      enum nodes_purpose purpose,
			      struct local_nodes *out)
{
	struct mountpoints *table = mountpoints_read(NULL);
	char *first = likely_dir(cli, m->masters);
	char **all = node_find(first, false), **at;
	const struct node_role *r;
	struct local_node n;
	int rv = CLI_DONE;

	for (at = all; *at && !out->dirs; at++) {
		r = node_read_all(&n, *at, NULL) ? NULL
						 : role_serving(&n, table, m);
		if (r) {
			out->dirs = one_dir(*at);
			out->mountpoint = mem_str(r->mountpoint);
			if (purpose == NODES_TO_CHANGE)
				rv = check_role_may_change(cli, r, m->point);
		}
		node_close(&n);
	}
	mountpoints_free(table);
	free_dirs(all);
	free(first);
	if (out->dirs)
		return rv;
	out->dirs = mem_array(1, sizeof(*out->dirs));
	out->mountpoint = mem_str(m->point);
	return judge_by_probe(cli, m->point, purpose);
}

/* Fails if only the CSI driver uses `dir`.  Other roles in it may change. */
static int check_dir_may_change(struct cli *cli, const char *dir)
{
	struct local_node n;
	const bool only_csi =
		node_read_all(&n, dir, NULL) == 0 && node_is_only_csi(&n);

	node_close(&n);
	return only_csi ? refuse_csi(cli, dir) : CLI_DONE;
}

static int find_by_argument(struct cli *cli, const char *arg,
			    enum nodes_purpose purpose, struct local_nodes *out)
{
	struct fuse_mount at = { .fd = -1 };
	struct mountpoint m;
	struct local_node n;
	int rv;

	out->certain = true;
	if (fuse_mount_resolve(&at, arg, NULL))
		return cli_fail(cli, "%s: no such directory", arg);
	if (mountpoint_of(at.point, NULL, &m) == 0) {
		rv = find_by_mountpoint(cli, &m, purpose, out);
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
static void keep_used(char **dirs, enum nodes_purpose purpose)
{
	char **from, **to = dirs;
	struct local_node n;

	for (from = dirs; *from; from++) {
		if (node_read_all(&n, *from, NULL) == 0 && n.n &&
		    (purpose == NODES_TO_SHOW || !node_is_only_csi(&n)))
			*to++ = *from;
		else
			free(*from);
		node_close(&n);
	}
	*to = NULL;
}

static void find_without_argument(struct cli *cli, enum nodes_purpose purpose,
				  struct local_nodes *out)
{
	char *dir = cli_state_dir(cli);
	struct local_node n;

	out->certain = is_named(cli);
	if (out->certain) {
		out->dirs = one_dir(dir);
	} else {
		out->certain = node_read(&n, dir, NULL) == 0 && n.n;
		node_close(&n);
		out->dirs = node_find(dir, purpose == NODES_TO_CHANGE);
		keep_used(out->dirs, purpose);
	}
	free(dir);
}

int nodes_find(struct cli *cli, const char *arg, enum nodes_purpose purpose,
	       struct local_nodes *out)
{
	int rv = CLI_DONE;

	*out = (struct local_nodes){ 0 };
	if (arg)
		rv = find_by_argument(cli, arg, purpose, out);
	else
		find_without_argument(cli, purpose, out);
	if (!rv && purpose == NODES_TO_CHANGE && out->dirs && out->dirs[0])
		rv = check_dir_may_change(cli, out->dirs[0]);
	return rv;
}

void nodes_free(struct local_nodes *n)
{
	free_dirs(n->dirs);
	free(n->mountpoint);
	*n = (struct local_nodes){ 0 };
}
