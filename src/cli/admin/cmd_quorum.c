/* Implements `admin quorum`, which lists, adds and removes masters and
 * transfers the leadership, and `fs masterInfo`, which lists the masters in
 * Alluxio's format. */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/admin/quorum_view.h"
#include "cli/text.h"
#include "runtime/loop/timeout.h"
#include "runtime/network/address.h"

/* After this, a master counts as not responding. */
#define SILENT_MS timeout_scaled(2000)
/* How long `add` waits for the leader to hear from the master. */
#define CONTACT_MS timeout_scaled(10000)
#define POLL_MS    100
/* A successor must have been heard within this time. */
#define SUCCESSOR_MS 500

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
	const struct quorum_member *self = quorum_view_member(q, q->self);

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

	if (quorum_view_fetch_settled(cli, &q))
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
	quorum_view_free(&q);
	return CLI_DONE;
}

int cmd_master_info(struct cli *cli, int, char **)
{
	json_t *all = json_array();
	const struct quorum_member *leader;
	struct quorum_view q = { 0 };
	const char *address, *comma = "";
	size_t i;

	if (quorum_view_fetch_settled(cli, &q)) {
		json_decref(all);
		return cli_failed(cli);
	}
	leader = quorum_view_member(&q, q.leader);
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
	quorum_view_free(&q);
	return CLI_DONE;
}

/* ---- changes ---- */

static int on_added(void *arg, const void *reply)
{
	*(uint64_t *)arg = ((const struct join_reply *)reply)->members;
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

/* Whether the leader has heard from the member in the last `ms`. */
static bool quorum_hears(const struct quorum_view *q, uint64_t id, uint64_t ms)
{
	const struct quorum_member *m = quorum_view_member(q, id);

	return m && q->self == q->leader && m->heard_ms < ms;
}

/* A master learns its cluster id only from a leader.  Until then, its members
 * show where it belongs. */
static bool quorum_is_foreign(const struct quorum_view *ours,
			      const struct quorum_view *theirs)
{
	static const uint8_t none[16];
	size_t i;

	if (memcmp(theirs->cluster, none, sizeof(none)) != 0)
		return memcmp(theirs->cluster, ours->cluster, sizeof(none)) !=
		       0;
	for (i = 0; i < theirs->n; i++)
		if (quorum_view_member(ours, theirs->members[i].id))
			return false;
	return theirs->n > 0;
}

/* A member that the leader does not hear from may be added again: that tells
 * the leader its address. */
static int quorum_check_add(const struct quorum_view *ours,
			    const struct quorum_view *theirs, struct err *err)
{
	if (ours->self != ours->leader)
		return err_set(err, ERR_NOT_LEADER,
			       "the leader has just changed: try again");
	if (quorum_hears(ours, theirs->self, SILENT_MS))
		return err_set(err, -EEXIST,
			       "this master is already the member %016" PRIx64
			       " of the quorum, so nothing was changed",
			       theirs->self);
	if (quorum_is_foreign(ours, theirs))
		return err_set(
			err, -ESTALE,
			"this master belongs to another cluster; start a new "
			"master with --join and an empty state directory");
	return 0;
}

/* The member gets the address that it advertises.  The leader also tries the
 * one that was typed. */
static int quorum_send_add(struct cli *cli, const struct quorum_view *theirs,
			   const char *typed, uint64_t *members)
{
	struct client_operation add = client_add_master(
		theirs->self, *theirs->address ? theirs->address : typed);
	char all[2048];

	snprintf(all, sizeof(all), "%s", theirs->addresses);
	address_list_add(all, sizeof(all), typed);
	add.request.join.addresses = (schema_str){ all, strlen(all) };
	return cli_call(cli, add, on_added, members);
}

static int quorum_await_contact(struct cli *cli, struct quorum_view *q,
				uint64_t id)
{
	unsigned waited_ms;
	int rv;

	for (waited_ms = 0; waited_ms < CONTACT_MS; waited_ms += POLL_MS) {
		rv = quorum_view_fetch(cli, q);
		if (rv || quorum_hears(q, id, SILENT_MS))
			return rv;
		usleep(POLL_MS * 1000);
	}
	return err_set(&cli->err, -ETIMEDOUT,
		       "this master is listed as the member %016" PRIx64
		       ", but the leader does not hear from it: make sure that "
		       "the two can connect to each other, or remove it",
		       id);
}

static int quorum_add(struct cli *cli, const char *address)
{
	struct quorum_view ours = { 0 }, theirs = { 0 };
	uint64_t members = 0;
	int rv;

	if (quorum_view_fetch_current(cli, &ours))
		return cli_failed(cli);
	rv = quorum_view_fetch_at(cli, address, &theirs);
	if (!rv)
		rv = quorum_check_add(&ours, &theirs, &cli->err);
	if (!rv)
		rv = quorum_send_add(cli, &theirs, address, &members);
	if (!rv)
		rv = quorum_await_contact(cli, &ours, theirs.self);
	quorum_view_free(&ours);
	quorum_view_free(&theirs);
	if (rv)
		return cli_failed_at(cli, address);
	if (cli->json)
		cli_print_json(cli, json_pack("{s:o}", "masters",
					      text_json_number(members)));
	else
		fprintf(cli->out, "masters: %" PRIu64 "\n", members);
	return CLI_DONE;
}

/* The port may be left out. */
static int quorum_add_typed(struct cli *cli, const char *text)
{
	struct address typed;
	char *address;
	int status;

	if (address_parse(&typed, text, NULL))
		return cli_misuse(cli, "expected HOST or HOST:PORT, not \"%s\"",
				  text);
	if (typed.port == ADDRESS_NO_PORT)
		typed.port = ADDRESS_MASTER_PORT;
	address = address_format(&typed);
	status = quorum_add(cli, address);
	free(address);
	return status;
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

/* Whether the leader confirms that there is no such member.  Keeps cli->err. */
static bool quorum_lacks(struct cli *cli, uint64_t id)
{
	const struct err err = cli->err;
	struct quorum_view q = { 0 };
	const bool lacks = quorum_view_fetch_current(cli, &q) == 0 &&
			   !quorum_view_member(&q, id);

	quorum_view_free(&q);
	cli->err = err;
	return lacks;
}

/* The leader gets the member's id, which stays valid if addresses change while
 * the call is retried. */
static int quorum_change(struct cli *cli, const char *master,
			 struct client_operation (*operation)(const char *id),
			 cli_reply_fn fn)
{
	struct quorum_view q = { 0 };
	char id[17] = "";
	uint64_t member = 0;
	int rv = *master ? quorum_view_fetch_current(cli, &q) : 0;

	if (!rv && *master) {
		rv = quorum_view_lookup(&q, master, &member, &cli->err);
		if (!rv)
			snprintf(id, sizeof(id), "%016" PRIx64, member);
	}
	quorum_view_free(&q);
	if (rv)
		return cli_failed(cli);
	rv = cli_call(cli, operation(id), fn, cli);
	/* A removal that is retried at a new leader may be done already. */
	if (rv == -ENOENT && fn == on_removed && quorum_lacks(cli, member))
		rv = on_removed(cli, &(struct remove_member_reply){ member });
	return rv ? cli_failed(cli) : CLI_DONE;
}

/* Returns the follower with the longest log among those that respond and have
 * not been `tried`, or 0. */
static uint64_t quorum_successor(const struct quorum_view *q, uint64_t tried)
{
	const struct quorum_member *best = NULL;

	for (const struct quorum_member *m = q->members; m < q->members + q->n;
	     m++)
		if (m->votes && m->id != q->leader && m->id != tried &&
		    quorum_hears(q, m->id, timeout_scaled(SUCCESSOR_MS)) &&
		    (!best || m->index > best->index))
			best = m;
	return best ? best->id : 0;
}

/* The call names the successor, because it may be retried at the new leader,
 * which would otherwise pass the leadership on again.  Without a successor, the
 * leader's error gives the reason. */
static int quorum_transfer_to_any(struct cli *cli)
{
	struct quorum_view q = { 0 };
	uint64_t member = 0;
	int rv = -ETIMEDOUT;

	/* The first choice may have died a moment ago. */
	for (unsigned i = 0; i < 2 && rv == -ETIMEDOUT; i++) {
		char id[17] = "";

		rv = quorum_view_fetch_current(cli, &q);
		if (rv)
			break;
		member = quorum_successor(&q, member);
		if (member)
			snprintf(id, sizeof(id), "%016" PRIx64, member);
		rv = cli_call(cli, client_hand_over(id), on_leader, cli);
	}
	quorum_view_free(&q);
	return rv ? cli_failed(cli) : CLI_DONE;
}

int cmd_quorum(struct cli *cli, int argc, char **argv)
{
	const char *what = argc ? argv[0] : "info";
	const char *master = argc > 1 ? argv[1] : "";

	if (strcmp(what, "info") == 0 && argc < 2)
		return info(cli);
	if (strcmp(what, "transfer") == 0)
		return *master ? quorum_change(cli, master, client_hand_over,
					       on_leader)
			       : quorum_transfer_to_any(cli);
	if (strcmp(what, "add") != 0 && strcmp(what, "remove") != 0)
		return cli_misuse(
			cli,
			"expected info, add, remove or transfer, not \"%s\"",
			argc > 1 ? argv[1] : what);
	if (!*master)
		return cli_misuse(cli, "MASTER is required; `acached admin "
				       "quorum` lists the masters");
	return strcmp(what, "add") == 0
		       ? quorum_add_typed(cli, master)
		       : quorum_change(cli, master, client_remove_master,
				       on_removed);
}
