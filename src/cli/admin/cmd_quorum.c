/* Implements `admin quorum`, which lists, adds and removes masters and
 * transfers the leadership, and `fs masterInfo`, which lists the masters in
 * Alluxio's format. */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/cli.h"
#include "cli/text.h"
#include "show/cluster.h"

#define TIMEOUT_MS 2000

/* One master's view of the quorum.  The strings are owned by this struct. */
struct quorum_view {
	uint64_t self, leader, term;
	uint8_t cluster[16];
	struct quorum_member {
		uint64_t id, index, heard_ms;
		bool votes;
		char *address;
	} * members;
	size_t n;
	json_t *json; /* of the members */
};

static void quorum_free(struct quorum_view *q)
{
	size_t i;

	for (i = 0; i < q->n; i++)
		free(q->members[i].address);
	free(q->members);
	json_decref(q->json);
	*q = (struct quorum_view){ 0 };
}

static int on_quorum(void *arg, const void *reply)
{
	const struct quorum_reply *r = reply;
	struct quorum_view *q = arg;
	size_t i;

	quorum_free(q);
	q->self = r->self;
	q->leader = r->leader;
	q->term = r->term;
	q->json = masters_json(r);
	if (r->cluster.len == sizeof(q->cluster))
		memcpy(q->cluster, r->cluster.ptr, sizeof(q->cluster));
	q->n = r->members.n;
	q->members = mem_array(q->n, sizeof(*q->members));
	for (i = 0; i < q->n; i++) {
		const struct member_info *m = &r->members.at[i];

		q->members[i] = (struct quorum_member){
			.id = m->id,
			.index = m->index,
			.heard_ms = m->heard_ms,
			.votes = m->votes,
			.address = mem_strn(m->address.ptr, m->address.len),
		};
	}
	return 0;
}

static const struct quorum_member *find(const struct quorum_view *q,
					uint64_t id)
{
	size_t i;

	for (i = 0; i < q->n; i++)
		if (q->members[i].id == id)
			return &q->members[i];
	return NULL;
}

/* Fetches the view of any master, then that of the leader if it can be reached.
 * Every master knows the members, but only the leader knows their state. */
static int fetch_quorum(struct cli *cli, struct quorum_view *q)
{
	const struct quorum_member *leader;
	char *address;
	int rv = cli_call(cli, client_quorum(), on_quorum, q);

	if (rv || q->leader == q->self)
		return rv;
	leader = find(q, q->leader);
	if (!leader || !*leader->address)
		return 0;
	address = mem_str(leader->address);
	cli_call_at(cli, address, TIMEOUT_MS, client_quorum(), on_quorum, q);
	free(address);
	return 0;
}

/* ---- info ---- */

static const char *role_of(const struct quorum_view *q,
			   const struct quorum_member *m)
{
	return m->id == q->leader ? "leader" : m->votes ? "follower" : "joins";
}

/* A follower knows only its own state; the leader knows that of all masters. */
static bool is_known(const struct quorum_view *q, const struct quorum_member *m)
{
	return q->self == q->leader || m->id == q->self;
}

static uint64_t behind(const struct quorum_view *q,
		       const struct quorum_member *m)
{
	const struct quorum_member *self = find(q, q->self);

	return self && self->index > m->index ? self->index - m->index : 0;
}

static void print_member(struct cli *cli, const struct quorum_view *q,
			 const struct quorum_member *m)
{
	char entries[24] = "?", heard[24] = "?";

	if (is_known(q, m)) {
		snprintf(entries, sizeof(entries), "%" PRIu64, behind(q, m));
		snprintf(heard, sizeof(heard), "%.1f s ago",
			 (double)m->heard_ms / 1000);
		if (m->heard_ms == UINT64_MAX)
			snprintf(heard, sizeof(heard), "never");
	}
	fprintf(cli->out, "%016" PRIx64 "  %-9s %-8s %-12s %s\n", m->id,
		role_of(q, m), entries, m->id == q->self ? "-" : heard,
		*m->address ? TEXT_PATH(m->address) : "-");
}

static int info(struct cli *cli)
{
	struct quorum_view q = { 0 };
	size_t i;

	if (fetch_quorum(cli, &q))
		return cli_failed(cli);
	if (cli->json) {
		cli_print_json(cli, json_pack("{s:o, s:O}", "term",
					      text_json_number(q.term),
					      "masters", q.json));
	} else {
		fprintf(cli->out, "%-16s  %-9s %-8s %-12s %s\n", "MASTER",
			"ROLE", "BEHIND", "HEARD", "ADDRESS");
		for (i = 0; i < q.n; i++)
			print_member(cli, &q, &q.members[i]);
	}
	if (!q.leader)
		cli_warn(cli, "there is no leader: a majority of the masters "
			      "must be able to reach each other");
	quorum_free(&q);
	return CLI_DONE;
}

int cmd_master_info(struct cli *cli, int argc ATTR_UNUSED,
		    char **argv ATTR_UNUSED)
{
	json_t *all = json_array();
	const struct quorum_member *leader;
	struct quorum_view q = { 0 };
	const char *address, *comma = "";
	size_t i;

	if (fetch_quorum(cli, &q)) {
		json_decref(all);
		return cli_failed(cli);
	}
	leader = find(&q, q.leader);
	address = leader ? leader->address : "none";
	if (!cli->json)
		fprintf(cli->out, "Current leader master: %s\nAll masters: [",
			TEXT_PATH(address));
	for (i = 0; i < q.n; i++, comma = ", ") {
		json_array_append_new(all,
				      text_json(q.members[i].address,
						strlen(q.members[i].address)));
		if (!cli->json)
			fprintf(cli->out, "%s%s", comma,
				TEXT_PATH(q.members[i].address));
	}
	if (cli->json)
		cli_print_json(cli,
			       json_pack("{s:o, s:O}", "leader",
					 text_json(address, strlen(address)),
					 "masters", all));
	else
		fprintf(cli->out, "]\n");
	json_decref(all);
	quorum_free(&q);
	return CLI_DONE;
}

/* ---- changes ---- */

static int on_added(void *arg, const void *reply)
{
	const struct join_reply *r = reply;
	struct cli *cli = arg;

	if (cli->json)
		cli_print_json(cli, json_pack("{s:o}", "masters",
					      text_json_number(r->members)));
	else
		fprintf(cli->out, "masters: %" PRIu64 "\n", r->members);
	return 0;
}

static int on_removed(void *arg, const void *reply)
{
	const struct remove_member_reply *r = reply;
	struct cli *cli = arg;
	char id[17];

	snprintf(id, sizeof(id), "%016" PRIx64, r->id);
	if (cli->json)
		cli_print_json(cli, json_pack("{s:s}", "removed", id));
	else
		fprintf(cli->out, "%s is no longer a master of this cluster\n",
			id);
	return 0;
}

static int add(struct cli *cli, const char *address)
{
	static const uint8_t none[16];
	struct quorum_view ours = { 0 }, theirs = { 0 };
	int rv = cli_call(cli, client_quorum(), on_quorum, &ours);

	if (rv)
		return cli_failed(cli);
	rv = cli_call_at(cli, address, TIMEOUT_MS, client_quorum(), on_quorum,
			 &theirs);
	if (!rv && memcmp(theirs.cluster, none, 16) != 0 &&
	    memcmp(theirs.cluster, ours.cluster, 16) != 0)
		rv = err_set(
			&cli->err, -ESTALE,
			"this master belongs to another cluster; start a new "
			"master with --join and an empty state directory");
	if (!rv)
		rv = cli_call(cli, client_add_master(theirs.self, address),
			      on_added, cli);
	quorum_free(&ours);
	quorum_free(&theirs);
	return rv ? cli_failed_at(cli, address) : CLI_DONE;
}

static int on_leader(void *arg, const void *reply)
{
	const struct hand_over_reply *r = reply;
	struct cli *cli = arg;

	if (cli->json)
		cli_print_json(cli, json_pack("{s:o}", "leader",
					      TEXT_JSON(r->leader)));
	else
		fprintf(cli->out, "%s is now the leader\n",
			TEXT_SHOWN(r->leader));
	return 0;
}

static int run(struct cli *cli, struct client_operation operation,
	       cli_reply_fn fn)
{
	return cli_call(cli, operation, fn, cli) ? cli_failed(cli) : CLI_DONE;
}

int cmd_quorum(struct cli *cli, int argc, char **argv)
{
	const char *what = argc ? argv[0] : "info";
	const char *master = argc > 1 ? argv[1] : "";

	if (strcmp(what, "info") == 0 && argc < 2)
		return info(cli);
	if (strcmp(what, "transfer") == 0)
		return run(cli, client_hand_over(master), on_leader);
	if (strcmp(what, "add") != 0 && strcmp(what, "remove") != 0)
		return cli_misuse(
			cli,
			"expected info, add, remove or transfer, not \"%s\"",
			argc > 1 ? argv[1] : what);
	if (!*master)
		return cli_misuse(cli, "MASTER is required; `acached admin "
				       "quorum` lists the masters");
	return strcmp(what, "add") == 0
		       ? add(cli, master)
		       : run(cli, client_remove_master(master), on_removed);
}
