/* The checks of `admin doctor` that ask the leader: whether the master and its
 * workers answer, and the verdict on the cluster's health. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/doctor/doctor.h"
#include "cli/health.h"
#include "launch/node.h"
#include "security/login.h"

static bool is_loopback(const schema_str *address)
{
	static const char *const local[] = { "unix:", "127.", "[::1]",
					     "localhost:" };
	size_t i, len;

	for (i = 0; i < ARRAY_SIZE(local); i++) {
		len = strlen(local[i]);
		if (address->len >= len &&
		    memcmp(address->ptr, local[i], len) == 0)
			return true;
	}
	return false;
}

static bool is_alone(const struct worker_info *w)
{
	size_t i;

	for (i = 0; i < w->addresses.n; i++)
		if (!is_loopback(&w->addresses.at[i]))
			return false;
	return true;
}

static bool has_several_hosts(const schema_worker_info_array *workers)
{
	const struct worker_info *w, *first = NULL;

	for (w = workers->at; w < workers->at + workers->n; w++) {
		if (!w->live)
			continue;
		first = first ? first : w;
		if (!schema_str_same(&w->host, &first->host))
			return true;
	}
	return false;
}

/* A live worker that those of other hosts cannot reach; NULL: none. */
static const struct worker_info *find_alone(
	const schema_worker_info_array *workers)
{
	for (size_t i = 0; i < workers->n; i++)
		if (workers->at[i].live && is_alone(&workers->at[i]))
			return has_several_hosts(workers) ? &workers->at[i]
							  : NULL;
	return NULL;
}

/* Returns 0 if the report lacks the number. */
static uint64_t report_number(const struct report_reply *r, const char *name)
{
	const schema_str wanted = { name, strlen(name) };

	for (size_t i = 0; i < r->numbers.n; i++)
		if (schema_str_same(&r->numbers.at[i].name, &wanted))
			return r->numbers.at[i].value;
	return 0;
}

/* The leader's warning about the first credential that expires, or NULL. */
static const schema_str *find_expiring(const struct report_reply *r)
{
	static const char words[] = ") expires at ";

	for (size_t i = 0; i < r->warnings.n; i++)
		if (memmem(r->warnings.at[i].ptr, r->warnings.at[i].len, words,
			   sizeof(words) - 1))
			return &r->warnings.at[i];
	return NULL;
}

static int on_report(void *arg, const void *reply)
{
	const struct report_reply *r = reply;
	const struct worker_info *alone = find_alone(&r->workers);
	const schema_str *expiring = find_expiring(r);
	struct finding *f = arg;
	size_t live = 0, lost = 0;

	for (size_t i = 0; i < r->workers.n; i++) {
		live += r->workers.at[i].live;
		lost += !r->workers.at[i].live &&
			!r->workers.at[i].decommissioned;
	}
	if (live == 0)
		FOUND(f, BAD, "start one with `acached --role=worker`",
		      "the master responds, but there are no live workers");
	else if (alone)
		FOUND(f, BAD,
		      "set its worker.listen to an address that they can reach",
		      "worker %u on %.*s listens on loopback only, so other "
		      "hosts cannot reach it",
		      alone->id, (int)alone->host.len, alone->host.ptr);
	else if (lost)
		FOUND(f, WARN,
		      "find them with `acached admin report` and restart them",
		      "the master responds, but %zu of %zu workers do not",
		      lost, live + lost);
	else if (report_number(r, "persist_stalled"))
		FOUND(f, BAD,
		      "run `acached admin report` to see the mount and the "
		      "cause",
		      "written data is not being persisted to its storage");
	else if (expiring)
		FOUND(f, WARN,
		      "renew it; `acached admin report` lists any others",
		      "%.*s", (int)expiring->len, expiring->ptr);
	else
		FOUND(f, GOOD, NULL, "the master and all %zu workers respond",
		      live);
	return 0;
}

/* Whether the cluster is supposed to run.  The command is also used to check a
 * host before anything is started, and silent masters are no problem then. */
static bool is_expected_to_run(struct cli *cli, const struct cli_health *h)
{
	char *dir = cli_state_dir(cli);
	bool expected = cli->master || json_array_size(h->masters);
	struct local_node node;

	if (node_read(&node, dir, NULL) == 0)
		for (size_t i = 0; i < node.n; i++)
			expected |= node.roles[i].runs;
	node_close(&node);
	free(dir);
	return expected;
}

bool doctor_health(const struct finding *cluster, size_t i, struct finding *f)
{
	const json_t *reasons = json_object_get(cluster->health, "reasons");
	const json_t *reason = json_array_get(reasons, i);
	const char *verdict = cli_health_verdict(cluster->health), *fault;
	enum level level = WARN;

	if (!reason && (i > 0 || !verdict))
		return false;
	if (!reason) {
		FOUND(f, GOOD, NULL, "%s", verdict);
		return true;
	}
	fault = json_string_value(json_object_get(reason, "fault"));
	if (cli_health_is_down(cluster->health))
		level = cluster->down_level;
	else if (strcmp(fault, "persist_stalled") == 0 ||
		 strcmp(fault, "files_lost") == 0)
		level = BAD;
	FOUND(f, level, json_string_value(json_object_get(reason, "fix")),
	      "%s: %s", verdict,
	      json_string_value(json_object_get(reason, "text")));
	return true;
}

/* A token or a user may not ask for the report. */
static void doctor_check_login(struct cli *cli, struct finding *f)
{
	if (cli_call(cli, client_leader(), NULL, NULL) == 0)
		FOUND(f, GOOD, NULL,
		      "the leader accepts %.150s; further checks need the "
		      "cluster key",
		      cli->login->source);
	else
		FOUND(f, BAD,
		      "ask an administrator for a new token or new keys",
		      "%.230s", cli->err.msg);
}

/* Whether nothing but CSI roles runs in the state directory. */
static bool is_csi_pod(struct cli *cli)
{
	char *dir = cli_state_dir(cli);
	struct local_node node;
	const bool is =
		node_read_all(&node, dir, NULL) == 0 && node_is_only_csi(&node);

	node_close(&node);
	free(dir);
	return is;
}

void doctor_cluster(struct cli *cli, struct finding *f)
{
	struct cli_health h;
	const int rv = cli_health_ask(cli, client_report(), on_report, f, &h);

	f->leader_answered = rv == 0;
	f->health = json_incref(h.health);
	f->down_level = is_expected_to_run(cli, &h) ? BAD : WARN;
	cli_health_close(&h);
	if (!rv && f->level == GOOD &&
	    strcmp(cli_health_verdict(f->health), "healthy") != 0)
		FOUND(f, WARN, "see the health check",
		      "the leader and all workers respond, but the cluster is "
		      "%s",
		      cli_health_verdict(f->health));
	else if (rv == -EACCES && cli->login && !cli->login->key)
		doctor_check_login(cli, f);
	else if (rv && !cli->has_key && is_csi_pod(cli))
		FOUND(f, WARN, "run this command in a master's pod",
		      "not checked, because the CSI driver has no credential");
	else if (rv == -EACCES || rv == -EPERM || rv == -ENOKEY)
		FOUND(f, BAD,
		      "copy cluster.key from a master to this host, or set "
		      "cluster.key-file to its path",
		      "cannot authenticate to the cluster: %.200s",
		      cli->err.msg);
	else if (rv)
		FOUND(f, WARN,
		      "start the cluster, or select it with --master or "
		      "--state",
		      "cannot reach a cluster: %.200s", cli->err.msg);
}

static int replicas_on_report(void *arg, const void *reply)
{
	const struct report_reply *r = reply;
	const unsigned long long lacking =
		report_number(r, "under_replicated_files");
	struct finding *f = arg;

	if (report_number(r, "durable_replicas") == 1 &&
	    has_several_hosts(&r->workers))
		FOUND(f, WARN, "set replication.durable to auto on the masters",
		      "written files have one replica until they are "
		      "persisted, so they are lost if their host is");
	else if (lacking)
		FOUND(f, WARN,
		      "if this lasts, start a worker on another host, or free "
		      "space on one",
		      "unpersisted files with too few replicas: %llu", lacking);
	return 0;
}

/* Has a finding only if something is wrong. */
void doctor_replicas(struct cli *cli, struct finding *f)
{
	if (cli_call(cli, client_report(), replicas_on_report, f))
		f->what[0] = '\0';
}
