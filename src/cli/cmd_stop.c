/* acached stop: ends what runs in a state directory, or one mountpoint. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/nodes.h"
#include "cli/text.h"
#include "launch/fuse_mount.h"

#define ASK_MS                                                        \
	1000 /* a master that does not answer does not hold a stop up \
	      */

struct unpersisted {
	uint64_t files, bytes;
};

static int on_root(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;

	*(struct unpersisted *)arg =
		(struct unpersisted){ r->unpersisted_files,
				      r->unpersisted_bytes };
	return 0;
}

/* Of the whole cluster; zeros if it is not known.  A node without a master is
 * of the cluster that is named or configured, not of one that runs beside it.
 */
static struct unpersisted ask_unpersisted(const struct cli *cli,
					  const struct node *n)
{
	struct cli asker = { .master = cli->master,
			     .config_file = cli->config_file,
			     .wait_ms = ASK_MS };
	const bool has_master = strcmp(n->roles[0].name, "master") == 0;
	char *own = mem_printf("unix:%s/sock", n->roles[0].folder);
	struct unpersisted u = { 0 };

	if (has_master)
		asker.master = own;
	if (!cli_connect(&asker) &&
	    (asker.master || strncmp(asker.cluster, "unix:", 5) != 0))
		cli_call_within(&asker, ASK_MS, client_stat("/", false),
				on_root, &u);
	cli_close(&asker);
	free(own);
	return u;
}

/* Whether the node's master or worker ends with what is stopped. */
static bool ends_servers(const struct node *n, const char *point)
{
	const struct node_role *r =
		point ? node_mountpoint(n, point) : n->roles;

	return n->n && r && r->runs && node_rank(n, r->pid) != NODE_MOUNTPOINT;
}

/* Takes away the mountpoints that nobody serves. */
static void clear_dead(const struct node *n, const char *only)
{
	const struct node_role *r;
	struct fuse_mount m;

	for (r = n->roles; r < n->roles + n->n; r++) {
		if (r->runs || (only && strcmp(only, r->mountpoint) != 0))
			continue;
		m = (struct fuse_mount){ .point = r->mountpoint, .fd = -1 };
		fuse_mount_detach(&m);
	}
}

static void print_stopped(struct cli *cli, const char *what, bool ran,
			  struct unpersisted u)
{
	char files[64];
	json_t *o;

	text_files(files, sizeof(files), u.files, u.bytes);
	if (u.files)
		cli_warn(cli,
			 "%s %s not persisted yet: keep the state directories "
			 "and caches of the cluster, from which that goes on",
			 files, u.files > 1 ? "are" : "is");
	if (cli->json) {
		o = json_pack("{s:o, s:b}", "stopped",
			      text_json(what, strlen(what)), "ran", ran);
		if (u.files) {
			json_object_set_new(o, "unpersisted_files",
					    text_json_number(u.files));
			json_object_set_new(o, "unpersisted_bytes",
					    text_json_number(u.bytes));
		}
		cli_print_json(cli, o);
		return;
	}
	fputs(ran     ? "Stopped "
	      : *what ? "Nothing runs in "
		      : "Nothing runs",
	      cli->out);
	text_name(cli->out, what, strlen(what));
	fputc('\n', cli->out);
}

/* The mountpoint, and if the command that serves it runs the cluster too, all
 * that needs that. */
static int stop_mountpoint(struct cli *cli, const struct node *n,
			   const char *point)
{
	const struct node_role *r = node_mountpoint(n, point);

	if (!r || !r->runs)
		return 0;
	if (node_rank(n, r->pid) == NODE_MOUNTPOINT)
		return node_end_command(n->dir, r->pid, &cli->err);
	return node_end(n->dir, NODE_MASTER, &cli->err);
}

static int stop(struct cli *cli, const char *dir, const char *point)
{
	const char *what = point ? point : dir;
	struct unpersisted u = { 0 };
	struct node n;
	int rv = node_read(&n, dir, &cli->err);

	if (!rv && ends_servers(&n, point))
		u = ask_unpersisted(cli, &n);
	if (!rv)
		rv = point ? stop_mountpoint(cli, &n, point)
			   : node_end(dir, NODE_MASTER, &cli->err);
	else if (rv == -ENOENT) /* a directory that was never used */
		rv = 0;
	if (!rv)
		clear_dead(&n, point);
	if (rv)
		rv = cli_failed_at(cli, what);
	else
		print_stopped(cli, what, n.n > 0, u);
	node_close(&n);
	return rv;
}

int cmd_stop(struct cli *cli, int argc, char **argv)
{
	struct nodes all;
	int rv = nodes_find(cli, argc ? argv[0] : NULL, true, &all);

	if (!rv && !all.dirs[0])
		print_stopped(cli, "", false, (struct unpersisted){ 0 });
	else if (!rv && !all.certain && all.dirs[1])
		rv = cli_misuse(cli, "several nodes run here, as acached "
				     "status shows: which one?");
	else if (!rv)
		rv = stop(cli, all.dirs[0], all.mountpoint);
	nodes_free(&all);
	return rv;
}
