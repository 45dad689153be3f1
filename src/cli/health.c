/* Implements health.h.  The verdict comes from the leader.  If no leader
 * answers, it is made from what any other master knows. */

#include "cli/health.h"

#include <errno.h>
#include <string.h>

#include "cli/node_cluster.h"
#include "cli/text.h"
#include "runtime/loop/timeout.h"
#include "show/cluster.h"
#include "show/health.h"

enum {
	/* A new leader answers only after the workers had 3 s to register. */
	NEW_LEADER_MS = 4000,
	QUORUM_MS = 1500,
};

struct health_query {
	struct cli_health *out;
	cli_reply_fn fn;
	void *arg;
	struct err error; /* of the report */
	bool has_leader;  /* according to the master that answered */
};

static int health_on_report(void *arg, const void *reply)
{
	struct health_query *q = arg;

	q->out->report = report_json(reply);
	return q->fn ? q->fn(q->arg, reply) : 0;
}

static int health_on_quorum(void *arg, const void *reply)
{
	const struct quorum_reply *r = reply;
	struct health_query *q = arg;

	q->has_leader = r->leader != 0;
	json_decref(q->out->masters);
	q->out->masters = masters_json(r);
	if (!q->out->report)
		q->out->health = health_json_without_leader(r, q->error.msg);
	return 0;
}

static bool health_is_refusal(int code)
{
	return code == -EACCES || code == -EPERM || code == -ENOKEY;
}

static void health_ask_without_leader(struct cli *cli, struct health_query *q)
{
	struct cli_health *out = q->out;

	/* Without a client, either there is no master's socket to connect to,
	 * or the key or the configuration is unusable. */
	if (health_is_refusal(q->error.code) ||
	    (!cli->client && (q->error.code != -ENOENT || cli->key_file)))
		return;
	if (cli->client)
		cli_call_within(cli, timeout_scaled(QUORUM_MS), client_quorum(),
				health_on_quorum, q);
	if (!out->health) {
		out->health = health_json_without_leader(NULL, q->error.msg);
	} else if (q->has_leader && !cli->login) {
		/* A follower's socket needs no key, but the leader does. */
		json_decref(out->health);
		out->health = NULL;
	}
}

int cli_health_ask(struct cli *cli, struct client_operation report,
		   cli_reply_fn fn, void *arg, struct cli_health *out)
{
	struct health_query q = { .out = out, .fn = fn, .arg = arg };
	int rv;

	*out = (struct cli_health){ .masters = json_array() };
	rv = node_cluster_connect(cli);
	if (!rv)
		rv = cli_call_within(
			cli, cli->wait_ms + timeout_scaled(NEW_LEADER_MS),
			report, health_on_report, &q);
	if (!out->report) {
		q.error = cli->err;
		q.error.code = rv;
		health_ask_without_leader(cli, &q);
		cli->err = q.error;
		return rv;
	}
	cli_call_within(cli, cli->wait_ms, client_quorum(), health_on_quorum,
			&q);
	out->health = json_incref(json_object_get(out->report, "health"));
	return rv;
}

void cli_health_close(struct cli_health *h)
{
	json_decref(h->health);
	json_decref(h->masters);
	json_decref(h->report);
}

const char *cli_health_verdict(const json_t *health)
{
	return json_string_value(json_object_get(health, "verdict"));
}

bool cli_health_is_down(const json_t *health)
{
	return health && strcmp(cli_health_verdict(health), "down") == 0;
}

const char *cli_health_reason(const json_t *health, const char *fault)
{
	json_t *reason;
	size_t i;

	json_array_foreach (json_object_get(health, "reasons"), i, reason)
		if (strcmp(json_string_value(json_object_get(reason, "fault")),
			   fault) == 0)
			return json_string_value(
				json_object_get(reason, "text"));
	return NULL;
}

void cli_health_print(struct cli *cli, const json_t *health, const char *label,
		      const char *reason_label)
{
	const char *text, *fix;
	json_t *reason;
	size_t i;

	fprintf(cli->out, "%s%s\n", label,
		TEXT_PATH(cli_health_verdict(health)));
	json_array_foreach (json_object_get(health, "reasons"), i, reason) {
		text = json_string_value(json_object_get(reason, "text"));
		fix = json_string_value(json_object_get(reason, "fix"));
		fprintf(cli->out, "%s%s; %s\n", reason_label, TEXT_PATH(text),
			TEXT_PATH(fix));
	}
}
