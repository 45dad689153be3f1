/*
 * Implements `acached status`, which lists the roles and mountpoints that run
 * on this host, and the health of their cluster.
 *
 * The list comes from the lock files in the state directories (launch/node.h),
 * so it includes processes that hang.  Each process is then queried for its
 * metrics over its Unix socket.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/mem.h"
#include "cli/health.h"
#include "cli/node/node_health.h"
#include "cli/node/nodes.h"
#include "cli/text.h"
#include "launch/role.h"
#include "launch/role_fault.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/mountpoint.h"
#include "show/counts.h"

#define ASK_MS timeout_scaled(3000)

/* The exit status if the local processes respond, but their cluster is down
 * or refuses them.  It differs from CLI_PARTLY, because restarting them would
 * not help. */
enum { STATUS_CLUSTER_DOWN = 4 };

struct status_command {
	struct cli *cli;
	const char *mountpoint; /* show only this one; NULL: all */
	json_t *json;           /* NULL: print text */
	unsigned run;           /* number of running roles */
	unsigned bad;           /* number of dead or unresponsive roles */
	bool down;              /* see cluster_fails_node() */
};

/* What a running role says about itself. */
struct role_answer {
	struct sample_numbers numbers;
	json_t *unreachable; /* addresses of workers */
};

static int on_metrics(void *arg, const void *reply)
{
	const struct metrics_reply *m = reply;
	struct role_answer *a = arg;

	counts_read(&a->numbers, m);
	for (size_t i = 0; i < m->unreachable.n; i++)
		json_array_append_new(a->unreachable,
				      text_json(m->unreachable.at[i].ptr,
						m->unreachable.at[i].len));
	return 0;
}

static bool ask_role(struct cli *cli, const struct node_role *r,
		     struct role_answer *out)
{
	char *address = mem_printf("unix:%s/sock", r->folder);
	const int rv = cli_call_at(cli, address, ASK_MS, client_metrics(),
				   on_metrics, out);

	free(address);
	return rv == 0;
}

static double hit_ratio(const struct sample_numbers *n)
{
	return 1 - (double)n->at[OPENS_MISS] / (double)counts_opens(n);
}

/* Returns the listen addresses of the gateways and the web UI as a JSON object,
 * by configuration key.  Returns NULL for other roles. */
static json_t *addresses_of(const struct node_role *r)
{
	char *path, *line = NULL, *value;
	size_t size = 0;
	json_t *all;
	FILE *f;

	if (strcmp(r->name, ROLE_API) != 0)
		return NULL;
	all = json_object();
	path = mem_printf("%s/address", r->folder);
	f = fopen(path, "re");
	while (f && getline(&line, &size, f) > 0) {
		value = strchr(line, '=');
		if (!value)
			continue;
		*value++ = '\0';
		text_json_put(all, line,
			      text_json(value, strcspn(value, "\n")));
	}
	if (f)
		fclose(f);
	free(line);
	free(path);
	return all;
}

static void print_addresses(struct cli *cli, const struct node_role *r)
{
	json_t *all = addresses_of(r), *address;
	const char *key;

	json_object_foreach(all, key, address)
		fprintf(cli->out, ", %s=%s", key, json_string_value(address));
	json_decref(all);
}

static void print_numbers(struct cli *cli, const struct node_role *r,
			  const struct sample_numbers *n)
{
	char used[32], capacity[32];

	print_addresses(cli, r);
	if (r->mountpoint && counts_opens(n)) {
		fprintf(cli->out, ", %.1f%% hits of %llu opens",
			100 * hit_ratio(n),
			(unsigned long long)counts_opens(n));
	} else if (r->mountpoint) {
		fputs(", no file opened yet", cli->out);
	} else if (n->at[CACHE_CAPACITY]) {
		text_size(used, sizeof(used), n->at[CACHE_USED]);
		text_size(capacity, sizeof(capacity), n->at[CACHE_CAPACITY]);
		fprintf(cli->out, ", %s of %s used", used, capacity);
	}
	if (r->mountpoint && n->at[LEADER_WAITS])
		fprintf(cli->out, ", %llu %s for a leader",
			(unsigned long long)n->at[LEADER_WAITS],
			n->at[LEADER_WAITS] == 1 ? "call waits" : "calls wait");
}

/* Returns the namespace path that a mountpoint of the CSI driver shows, or NULL
 * for other roles.  The caller frees it. */
static char *volume_path(const struct node_role *r)
{
	struct mountpoint m;
	char *path;

	if (!r->csi || !r->mountpoint || mountpoint_of(r->mountpoint, NULL, &m))
		return NULL;
	path = mem_str(m.path);
	mountpoint_close(&m);
	return path;
}

static void print_role(struct cli *cli, const struct node_role *r,
		       const struct sample_numbers *n)
{
	const char *name = r->mountpoint ? r->mountpoint : r->name;
	char *path = volume_path(r);
	char since[40];
	struct tm tm;

	fputs("  ", cli->out);
	text_name(cli->out, name, strlen(name));
	if (path)
		fprintf(cli->out, " (volume %s)", TEXT_PATH(path));
	free(path);
	if (!r->runs) {
		fputs(r->csi ? ": dead; unless the CSI driver or its standby "
			       "resumes it, recreate the pods that use it\n"
			     : ": dead; start acached on it again, or stop "
			       "it\n",
		      cli->out);
		return;
	}
	localtime_r(&r->since, &tm);
	strftime(since, sizeof(since), "%Y-%m-%d %H:%M:%S", &tm);
	fprintf(cli->out, ": runs since %s, process %d", since, (int)r->pid);
	if (n)
		print_numbers(cli, r, n);
	else
		fputs(", does not answer", cli->out);
	fputc('\n', cli->out);
}

static json_t *json_role(const char *dir, const struct node_role *r,
			 const struct sample_numbers *n)
{
	json_t *o = json_object();
	char *path = volume_path(r);

	json_object_set_new(o, "state", text_json(dir, strlen(dir)));
	json_object_set_new(o, "role", json_string(r->name));
	if (r->mountpoint)
		json_object_set_new(
			o, "mountpoint",
			text_json(r->mountpoint, strlen(r->mountpoint)));
	if (path)
		json_object_set_new(o, "path", text_json(path, strlen(path)));
	free(path);
	json_object_set_new(o, "runs", json_boolean(r->runs));
	if (!r->runs)
		return o;
	json_object_set_new(o, "pid", json_integer(r->pid));
	json_object_set_new(o, "since_ms",
			    json_integer((json_int_t)r->since * 1000));
	json_object_set_new(o, "answers", json_boolean(n != NULL));
	if (n && strcmp(r->name, ROLE_API) == 0)
		json_object_set_new(o, "addresses", addresses_of(r));
	if (n && r->mountpoint) {
		json_object_set_new(o, "opens",
				    text_json_number(counts_opens(n)));
		json_object_set_new(o, "hit_ratio",
				    counts_opens(n) ? json_real(hit_ratio(n))
						    : json_null());
		json_object_set_new(o, "leader_waits",
				    text_json_number(n->at[LEADER_WAITS]));
	}
	return o;
}

/* Adds to the role that was shown last. */
static void show_fault(struct status_command *s, const struct node_role *r)
{
	char *fault = role_fault_get(r->folder);

	if (fault && s->json)
		json_object_set_new(
			json_array_get(s->json, json_array_size(s->json) - 1),
			"fault", text_json(fault, strlen(fault)));
	else if (fault)
		fprintf(s->cli->out, "    %s\n", TEXT_PATH(fault));
	s->down |= fault != NULL;
	free(fault);
}

/* Adds to the role that was shown last.  Other workers may serve the role, so
 * the exit status does not change. */
static void show_unreachable(struct status_command *s, json_t *addresses)
{
	const size_t n = json_array_size(addresses);
	FILE *out = s->cli->out;

	if (n && s->json)
		json_object_set(
			json_array_get(s->json, json_array_size(s->json) - 1),
			"unreachable_workers", addresses);
	if (!n || s->json)
		return;
	fprintf(out, "    cannot reach the worker%s at ", n > 1 ? "s" : "");
	for (size_t i = 0; i < n; i++)
		fprintf(out, "%s%s", i ? ", " : "",
			TEXT_PATH(json_string_value(
				json_array_get(addresses, i))));
	fprintf(out, "%s; check that %s, and that no firewall is in between\n",
		n == UNREACHABLE_LISTED ? " and perhaps more" : "",
		n > 1 ? "they run" : "it runs");
}

/* Returns whether the role answers. */
static bool show_role(struct status_command *s, const char *dir,
		      const struct node_role *r)
{
	struct role_answer a = { .unreachable = json_array() };
	const bool answers = r->runs && ask_role(s->cli, r, &a);
	const struct sample_numbers *numbers = answers ? &a.numbers : NULL;

	s->run += r->runs;
	s->bad += !answers;
	if (s->json)
		json_array_append_new(s->json, json_role(dir, r, numbers));
	else
		print_role(s->cli, r, numbers);
	if (answers)
		show_fault(s, r);
	show_unreachable(s, a.unreachable);
	json_decref(a.unreachable);
	return answers;
}

/* Whether the verdict affects the exit status.  A lack of workers does so only
 * for mountpoints, because scripts wait for the masters with this command
 * before they start the workers. */
static bool cluster_fails_node(const json_t *health, const struct local_node *n)
{
	for (size_t i = 0; i < n->n; i++)
		if (n->roles[i].mountpoint && cli_health_is_down(health))
			return true;
	return node_health_is_cut_off(health);
}

/* In JSON, each role of the node gets the verdict, from `first` on. */
static void show_health(struct status_command *s, json_t *health, size_t first)
{
	const char *error = json_string_value(json_object_get(health, "error"));

	if (s->json) {
		for (size_t i = first; i < json_array_size(s->json); i++)
			json_object_set(json_array_get(s->json, i), "health",
					health);
		return;
	}
	cli_health_print(s->cli, health, "  cluster: ", "    ");
	if (error)
		fprintf(s->cli->out, "    %s\n", TEXT_PATH(error));
}

static void show_node(struct status_command *s, const struct local_node *n)
{
	const size_t first = json_array_size(s->json);
	const struct node_role *r, *responsive = NULL;
	json_t *health;

	if (n->n && !s->json) {
		text_name(s->cli->out, n->dir, strlen(n->dir));
		fputc('\n', s->cli->out);
	}
	for (r = n->roles; r < n->roles + n->n; r++)
		if (!s->mountpoint ||
		    (r->mountpoint &&
		     strcmp(r->mountpoint, s->mountpoint) == 0))
			responsive = show_role(s, n->dir, r) ? r : responsive;
	health = node_health(s->cli, n, responsive, s->mountpoint != NULL);
	if (health)
		show_health(s, health, first);
	s->down |= cluster_fails_node(health, n);
	json_decref(health);
}

/* Shows a mountpoint that responds, but whose process we cannot see. */
static void show_foreign_mountpoint(struct status_command *s)
{
	s->run++;
	if (s->json)
		json_array_append_new(
			s->json, json_pack("{s:s, s:o, s:b, s:b}", "role",
					   "fuse", "mountpoint",
					   text_json(s->mountpoint,
						     strlen(s->mountpoint)),
					   "runs", true, "answers", true));
	else
		fprintf(s->cli->out,
			"%s: responds; its process belongs to another user or "
			"container\n",
			TEXT_PATH(s->mountpoint));
}

int cmd_status(struct cli *cli, int argc, char **argv)
{
	struct status_command s = { .cli = cli };
	struct local_nodes all;
	struct local_node n;
	char **dir;
	int rv = nodes_find(cli, argc ? argv[0] : NULL, NODES_TO_SHOW, &all);

	s.mountpoint = all.mountpoint;
	s.json = rv == 0 && cli->json ? json_array() : NULL;
	if (rv == 0 && s.mountpoint && !all.dirs[0])
		show_foreign_mountpoint(&s);
	for (dir = all.dirs; rv == 0 && *dir; dir++) {
		if (node_read_all(&n, *dir, &cli->err))
			rv = cli_failed(cli);
		else
			show_node(&s, &n);
		node_close(&n);
	}
	if (s.json)
		cli_print_json(cli, s.json);
	if (rv == 0 && !s.run && !s.bad)
		rv = cli_fail(cli, "nothing is running %s%s",
			      all.dirs[0] ? "in " : "on this host",
			      all.dirs[0] ? all.dirs[0] : "");
	nodes_free(&all);
	if (rv)
		return rv;
	if (s.bad)
		return s.run ? CLI_PARTLY : CLI_FAILED;
	return s.down ? STATUS_CLUSTER_DOWN : CLI_DONE;
}
