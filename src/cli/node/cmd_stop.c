/*
 * Implements `acached stop`, which stops the processes of a state directory (a
 * node) or a single mountpoint.
 *
 * The command warns if the cluster still has unpersisted data.  With --persist
 * it first waits for that data to be persisted, and fails if any is left
 * afterwards.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/deferred_wait.h"
#include "cli/node/nodes.h"
#include "cli/persist_wait.h"
#include "cli/text.h"
#include "launch/closed_files.h"
#include "launch/fuse_mount.h"
#include "launch/stop_files.h"
#include "runtime/loop/timeout.h"

/* Kept short, so that an unresponsive master does not delay a stop. */
#define QUERY_TIMEOUT_MS timeout_scaled(1000)

/* Without --timeout, --persist gives up after failing for this long without
 * progress. */
#define STALL_MS 15000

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

/* Returns the unpersisted totals of the whole cluster, or zeros if they are
 * unknown.  A node without a master belongs to the cluster that --master or the
 * configuration names, never to another one found on this host. */
static struct unpersisted query_unpersisted(const struct cli *cli,
					    const struct local_node *n)
{
	struct cli query = { .master = cli->master,
			     .config_file = cli->config_file,
			     .wait_ms = QUERY_TIMEOUT_MS };
	const bool has_master = strcmp(n->roles[0].name, "master") == 0;
	char *own = mem_printf("unix:%s/sock", n->roles[0].folder);
	struct unpersisted u = { 0 };

	if (has_master)
		query.master = own;
	if (!cli_connect(&query) &&
	    (query.master || strncmp(query.cluster, "unix:", 5) != 0))
		cli_call_within(&query, QUERY_TIMEOUT_MS,
				client_stat("/", false), on_root, &u);
	cli_close(&query);
	free(own);
	return u;
}

/* Returns whether stopping `point` (NULL: the whole node) also stops a master
 * or a worker. */
static bool ends_servers(const struct local_node *n, const char *point)
{
	const struct node_role *r =
		point ? node_mountpoint(n, point) : n->roles;

	return n->n && r && r->runs && node_rank(n, r->pid) != NODE_MOUNTPOINT;
}

/* Detaches mountpoints whose fuse process is dead: all of them, or `only`. */
static void clear_dead(const struct local_node *n, const char *only)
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
			 "%s %s not persisted yet: keep the cluster's state "
			 "and cache directories, so that persisting can "
			 "continue from them",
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

/* Stops a mountpoint.  If the command that serves it also runs a master or a
 * worker, stops the whole node. */
static int stop_mountpoint(struct cli *cli, const struct local_node *n,
			   const char *point)
{
	const struct node_role *r = node_mountpoint(n, point);

	if (!r || !r->runs)
		return 0;
	if (node_rank(n, r->pid) == NODE_MOUNTPOINT)
		return node_end_command(n->dir, r->pid, &cli->err);
	return node_end(n->dir, NODE_MASTER, &cli->err);
}

/* ---- --persist ---- */

static bool runs(const struct local_node *n, const char *role)
{
	size_t i;

	for (i = 0; i < n->n; i++)
		if (n->roles[i].runs && strcmp(n->roles[i].name, role) == 0)
			return true;
	return false;
}

/* Persists the whole cluster, because nothing can be persisted once its master
 * has stopped. */
static int persist_cluster(struct cli *cli, const struct local_node *n,
			   uint64_t limit_ms)
{
	char *own = mem_printf("unix:%s/sock", n->roles[0].folder);
	const char *named = cli->master;
	struct unstored unstored = { 0 };
	uint64_t end_ms = 0;
	unsigned failed = 0;
	struct err cause;
	int rv;

	cli->master = own;
	rv = cli_connect(cli);
	if (!rv && limit_ms)
		end_ms = loop_now_ms(cli->loop) + limit_ms;
	if (!rv)
		rv = deferred_wait(cli, "/", end_ms, &failed);
	if (!rv && failed)
		rv = deferred_wait_fail(cli, failed);
	if (!rv)
		rv = persist_wait_unless_stalled(cli, "/", end_ms,
						 limit_ms ? 0 : STALL_MS);
	if (!rv)
		rv = persist_report_unstored(cli, "/", &unstored);
	if (!rv && unstored.stranded)
		rv = err_set(&cli->err, -ENODEV,
			     "%" PRIu64
			     " of the files cannot be persisted to any storage",
			     unstored.stranded);
	cli->master = named;
	free(own);
	cause = cli->err;
	return rv ? err_set(&cli->err, rv, "not stopped: %s", cause.msg) : 0;
}

/* Like query_unpersisted(), for totals that decide the exit status.  Uses the
 * connection of persist_cluster(). */
static int require_unpersisted(struct cli *cli, struct unpersisted *u)
{
	const int rv = cli_call_within(cli, STALL_MS, client_stat("/", false),
				       on_root, u);
	const struct err cause = cli->err;

	return rv ? err_set(&cli->err, rv, "not stopped: %s", cause.msg) : 0;
}

/* Handles --persist before the stop.  The worker gets a stop request, so that
 * it also persists the files that mountpoints commit while they stop.  That
 * comes last, because a request that is left behind would apply to a later
 * stop.  Sets *u if the node has a master. */
static int prepare_persist(struct cli *cli, const struct local_node *n,
			   const char *point, uint64_t limit_ms,
			   struct unpersisted *u)
{
	int rv = 0;

	if (n->n && !ends_servers(n, point) && (point || n->roles[0].runs))
		return err_set(
			&cli->err, -EINVAL,
			"--persist applies only when a master or a worker "
			"stops; use `acached fs persist` instead");
	if (runs(n, "master"))
		rv = persist_cluster(cli, n, limit_ms);
	if (!rv && runs(n, "master"))
		rv = require_unpersisted(cli, u);
	if (!rv && runs(n, "worker"))
		rv = stop_request_write(n->dir, limit_ms, &cli->err);
	return rv;
}

static int check_persisted(struct cli *cli, const char *dir)
{
	struct stop_status st;
	char files[64];

	if (stop_status_read(dir, &st) == -ENODEV ||
	    (st.known && !st.files && !st.pending))
		return 0;
	if (!st.known)
		return err_set(
			&cli->err, -EIO,
			"the worker has stopped, and it is not known whether "
			"everything was persisted%s%s; start it and try again",
			st.why[0] ? ": " : "", st.why);
	text_files(files, sizeof(files), st.files, st.bytes);
	return err_set(&cli->err, -EIO,
		       "the worker has stopped before %s persisted%s%s; keep "
		       "its directories, start it and try again",
		       !st.files       ? "all changes were"
		       : st.files == 1 ? strcat(files, " was")
				       : strcat(files, " were"),
		       st.why[0] ? ": " : "", st.why);
}

/* Writers on other nodes may have committed since the cluster was persisted. */
static int check_cluster_persisted(struct cli *cli, struct unpersisted u)
{
	char files[64];

	if (!u.files)
		return 0;
	text_files(files, sizeof(files), u.files, u.bytes);
	return err_set(
		&cli->err, -EIO,
		"the master has stopped before %s %s persisted; keep its "
		"directories, start it, stop the writers and try again",
		files, u.files == 1 ? "was" : "were");
}

/* ---- the command ---- */

static int stop_node(struct cli *cli, const struct local_node *n,
		     const char *point, struct unpersisted *u)
{
	const bool servers = ends_servers(n, point);
	struct stop_status st;
	int rv;

	if (servers && !(cli_flag(cli, 'p') && runs(n, "master")))
		*u = query_unpersisted(cli, n);
	rv = point ? stop_mountpoint(cli, n, point)
		   : node_end(n->dir, NODE_MASTER, &cli->err);
	if (servers && runs(n, "worker") && !stop_status_read(n->dir, &st) &&
	    st.known)
		*u = (struct unpersisted){ st.cluster_files, st.cluster_bytes };
	return rv;
}

/* Checks the mountpoints that have stopped: all, or only `point`. */
static int check_closed_files(struct cli *cli, const struct local_node *n,
			      const char *point)
{
	const bool all = !point || ends_servers(n, point);
	const struct node_role *r;
	struct err why = { 0 };
	int rv = 0;

	for (size_t i = 0; i < n->n; i++) {
		r = &n->roles[i];
		if (!r->runs || (!all && r != node_mountpoint(n, point)) ||
		    !closed_files_check(r->folder, r->pid,
					r->mountpoint ? r->mountpoint : n->dir,
					&why))
			continue;
		if (rv)
			cli_warn(cli, "%s", why.msg);
		else
			rv = err_set(&cli->err, -EIO, "%s", why.msg);
	}
	return rv;
}

static int stop(struct cli *cli, const char *dir, const char *point,
		uint64_t limit_ms)
{
	const char *what = point ? point : dir;
	const bool persist = cli_flag(cli, 'p');
	struct unpersisted u = { 0 };
	struct local_node n;
	int rv = node_read(&n, dir, &cli->err);
	const bool unused = rv == -ENOENT;

	if (!rv)
		rv = node_check_stoppable(&n, &cli->err);
	if (!rv && persist)
		rv = prepare_persist(cli, &n, point, limit_ms, &u);
	if (!rv)
		rv = stop_node(cli, &n, point, &u);
	if (unused)
		rv = 0;
	if (!rv)
		clear_dead(&n, point);
	if (!rv)
		rv = check_closed_files(cli, &n, point);
	if (!rv && persist && !unused)
		rv = check_persisted(cli, dir);
	if (!rv && persist && runs(&n, "master"))
		rv = check_cluster_persisted(cli, u);
	if (rv)
		rv = cli_failed_at(cli, what);
	else
		print_stopped(cli, what, n.n > 0, u);
	node_close(&n);
	return rv;
}

int cmd_stop(struct cli *cli, int argc, char **argv)
{
	const char *limit = cli_flag_value(cli, 't');
	uint64_t limit_ms = 0;
	struct local_nodes all;
	int rv;

	if (limit && !cli_flag(cli, 'p'))
		return cli_misuse(cli, "--timeout needs --persist");
	if (limit && text_parse_time(limit, &limit_ms))
		return cli_misuse(
			cli,
			"--timeout %s: expected a duration such as 90s, 30m or "
			"12h, or a number of milliseconds",
			limit);
	rv = nodes_find(cli, argc ? argv[0] : NULL, NODES_TO_CHANGE, &all);
	if (!rv && !all.dirs[0])
		print_stopped(cli, "", false, (struct unpersisted){ 0 });
	else if (!rv && !all.certain && all.dirs[1])
		rv = cli_misuse(cli, "several nodes run on this host: give the "
				     "state directory or mountpoint of one, as "
				     "`acached status` lists them");
	else if (!rv)
		rv = stop(cli, all.dirs[0], all.mountpoint, limit_ms);
	nodes_free(&all);
	return rv;
}
