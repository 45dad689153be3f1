/*
 * Implements `acached restart`, which asks each command of a state directory to
 * hand its roles over to the installed binary (launch/handover/handover.h).
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/node/nodes.h"
#include "cli/text.h"
#include "launch/handover/message.h"

struct restart_command {
	struct cli *cli;
	char *binary;           /* --binary as an absolute path, or "" */
	pid_t pid;              /* only this process; 0: all */
	const char *mountpoint; /* only its process; NULL: all */
	json_t *json;           /* NULL: print text */
	unsigned restarted;
};

static const char *role_name(const struct node_role *r)
{
	return r->mountpoint ? r->mountpoint : r->name;
}

/* Connects to the command whose first role is `r`.  Returns -ENOENT for its
 * other roles, and if it could not create its handover socket. */
static int restart_connect(const struct node_role *r)
{
	return r->runs ? message_connect(r->folder) : -ENOENT;
}

/* Lists the roles of the process `pid`.  The caller frees the text. */
static char *restart_roles(const struct local_node *n, pid_t pid)
{
	char *all = mem_str(""), *more;
	const struct node_role *r;

	for (r = n->roles; r < n->roles + n->n; r++) {
		if (!r->runs || r->pid != pid)
			continue;
		more = mem_printf("%s%s%s", all, *all ? ", " : "",
				  role_name(r));
		free(all);
		all = more;
	}
	return all;
}

static json_t *restart_json_field(const struct message *m, const char *key)
{
	return text_json(message_get(m, key), strlen(message_get(m, key)));
}

static void restart_print(struct restart_command *c, const char *roles,
			  pid_t pid, const struct message *done)
{
	FILE *out = c->cli->out;

	if (c->json) {
		json_array_append_new(
			c->json,
			json_pack("{s:o, s:i, s:b, s:o, s:o, s:o, s:i, s:i}",
				  "roles", text_json(roles, strlen(roles)),
				  "pid", (int)pid, "restarted", true, "binary",
				  restart_json_field(done, "binary"),
				  "old_version",
				  restart_json_field(done, "old.release"),
				  "new_version",
				  restart_json_field(done, "release"),
				  "old_state_version",
				  (int)message_number(done, "old.version"),
				  "new_state_version",
				  (int)message_number(done, "version")));
	} else {
		fputs("Restarted ", out);
		text_name(out, roles, strlen(roles));
		fprintf(out, ": %s -> %s\n", message_get(done, "old.release"),
			message_get(done, "release"));
		fflush(out);
	}
}

/* Waits without a limit: a master may load its journal for minutes, and the
 * process itself gives up on a new binary that hangs. */
static int restart_request(struct restart_command *c, int fd, const char *roles,
			   pid_t pid)
{
	struct message m = { 0 };
	int status = CLI_DONE;

	message_add(&m, "type", "restart");
	message_add(&m, "binary", c->binary);
	message_send(fd, &m);
	message_close(&m);
	if (message_receive(fd, &m, -1))
		status = cli_fail(c->cli,
				  "%s: process %d exited during the restart; "
				  "see its log",
				  roles, (int)pid);
	else if (!message_is(&m, "done"))
		status = cli_fail(c->cli, "%s: not restarted: %s", roles,
				  message_get(&m, "text"));
	else
		restart_print(c, roles, pid, &m);
	c->restarted += status == CLI_DONE;
	message_close(&m);
	return status;
}

static bool restart_is_first(const struct local_node *n,
			     const struct node_role *r)
{
	const struct node_role *before = n->roles;

	while (!before->runs || before->pid != r->pid)
		before++;
	return before == r;
}

static int restart_role(struct restart_command *c, const struct local_node *n,
			const struct node_role *r)
{
	char *roles = restart_roles(n, r->pid);
	const int fd = restart_connect(r);
	int status = CLI_DONE;

	if (fd >= 0) {
		status = restart_request(c, fd, roles, r->pid);
		close(fd);
	} else if (fd != -ENOENT) {
		status = cli_fail(c->cli, "%s: %s", r->folder, err_text(fd));
	} else if (restart_is_first(n, r)) {
		status = cli_fail(
			c->cli,
			"%s: not restarted: process %d has no handover "
			"socket; stop it and start it again when no job "
			"needs it",
			roles, (int)r->pid);
	}
	free(roles);
	return status;
}

/* The roles are listed in the order of an upgrade: master, worker, mountpoints.
 * The first failure ends it. */
static int restart_node(struct restart_command *c, const char *dir)
{
	const struct node_role *r, *only = NULL;
	struct local_node n;
	int status = CLI_DONE;
	const int rv = node_read(&n, dir, &c->cli->err);

	if (rv && rv != -ENOENT && !c->pid)
		status = cli_failed(c->cli);
	if (c->mountpoint)
		only = node_mountpoint(&n, c->mountpoint);
	for (r = n.roles; r < n.roles + n.n && status == CLI_DONE; r++)
		if (r->runs && (!c->pid || r->pid == c->pid) &&
		    (!c->mountpoint || (only && r->pid == only->pid)))
			status = restart_role(c, &n, r);
	node_close(&n);
	return status;
}

static int restart_select(struct restart_command *c, const char *arg,
			  struct local_nodes *all)
{
	char *dir;
	int status;

	if (c->pid && !arg) {
		dir = cli_state_dir(c->cli);
		*all = (struct local_nodes){ .dirs = node_find_process(c->pid,
								       dir) };
		free(dir);
		return CLI_DONE;
	}
	status = nodes_find(c->cli, arg, NODES_TO_CHANGE, all);
	if (status || !all->dirs[0] || !all->dirs[1])
		return status;
	if (!all->certain)
		return cli_misuse(c->cli,
				  "several nodes run on this host: give the "
				  "state directory or mountpoint of one, as "
				  "`acached status` lists them");
	for (size_t i = 1; all->dirs[i]; i++)
		free(all->dirs[i]);
	all->dirs[1] = NULL;
	return CLI_DONE;
}

static char *restart_absolute(const char *path)
{
	char *cwd = path && *path != '/' ? getcwd(NULL, 0) : NULL;
	char *full = cwd ? mem_printf("%s/%s", cwd, path)
			 : mem_str(path ? path : "");

	free(cwd);
	return full;
}

int cmd_restart(struct cli *cli, int argc, char **argv)
{
	const char *pid = cli_flag_value(cli, 'p');
	struct restart_command c = { .cli = cli };
	struct local_nodes all;
	char **dir, *end;
	int status;

	if (pid && ((c.pid = (pid_t)strtol(pid, &end, 10)) <= 0 || *end))
		return cli_misuse(cli, "--pid %s: expected a process ID", pid);
	c.binary = restart_absolute(cli_flag_value(cli, 'b'));
	status = restart_select(&c, argc ? argv[0] : NULL, &all);
	c.mountpoint = all.mountpoint;
	c.json = cli->json ? json_array() : NULL;
	for (dir = all.dirs; status == CLI_DONE && *dir; dir++)
		status = restart_node(&c, *dir);
	if (status == CLI_DONE && !c.restarted)
		status = pid ? cli_fail(cli,
					"process %s runs no role of acached",
					pid)
			     : cli_fail(cli, "nothing is running %s%s",
					all.dirs[0] ? "in " : "on this host",
					all.dirs[0] ? all.dirs[0] : "");
	if (status == CLI_DONE && c.json)
		cli_print_json(cli, c.json);
	else
		json_decref(c.json);
	nodes_free(&all);
	free(c.binary);
	return status;
}
