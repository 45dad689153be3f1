/* Fetches the members of the quorum, and looks them up (quorum_view.h). */
#include "cli/admin/quorum_view.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "rpc/socket.h"
#include "runtime/loop/timeout.h"
#include "runtime/network/address.h"
#include "runtime/network/address_match.h"
#include "show/cluster.h"

#define TIMEOUT_MS timeout_scaled(2000)
/* Allows for split votes and slow disks. */
#define ELECTION_MS timeout_scaled(5000)
#define POLL_MS     50

void quorum_view_free(struct quorum_view *q)
{
	size_t i;

	for (i = 0; i < q->n; i++) {
		free(q->members[i].address);
		free(q->members[i].addresses);
	}
	free(q->members);
	free(q->address);
	free(q->addresses);
	json_decref(q->json);
	*q = (struct quorum_view){ 0 };
}

static char *copy_text(schema_str s)
{
	return s.len ? mem_strn(s.ptr, s.len) : mem_str("");
}

static int quorum_view_set(void *arg, const void *reply)
{
	const struct quorum_reply *r = reply;
	struct quorum_view *q = arg;
	size_t i;

	quorum_view_free(q);
	q->self = r->self;
	q->leader = r->leader;
	q->term = r->term;
	q->address = copy_text(r->address);
	q->addresses = copy_text(r->addresses);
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
			.address = copy_text(m->address),
			.addresses = copy_text(m->addresses),
		};
	}
	return 0;
}

const struct quorum_member *quorum_view_member(const struct quorum_view *q,
					       uint64_t id)
{
	size_t i;

	for (i = 0; i < q->n; i++)
		if (q->members[i].id == id)
			return &q->members[i];
	return NULL;
}

int quorum_view_fetch_at(struct cli *cli, const char *address,
			 struct quorum_view *q)
{
	return cli_call_at(cli, address, TIMEOUT_MS, client_quorum(),
			   quorum_view_set, q);
}

int quorum_view_fetch(struct cli *cli, struct quorum_view *q)
{
	struct quorum_view theirs = { 0 };
	const struct quorum_member *leader;
	int rv = cli_call(cli, client_quorum(), quorum_view_set, q);

	if (rv || q->leader == q->self)
		return rv;
	leader = quorum_view_member(q, q->leader);
	if (!leader || !*leader->address)
		return 0;
	rv = quorum_view_fetch_at(
		cli, *leader->addresses ? leader->addresses : leader->address,
		&theirs);
	/* Another master may have that address now. */
	if (!rv && theirs.self == q->leader) {
		quorum_view_free(q);
		*q = theirs;
	} else {
		quorum_view_free(&theirs);
	}
	return 0;
}

int quorum_view_fetch_settled(struct cli *cli, struct quorum_view *q)
{
	int rv = quorum_view_fetch(cli, q);
	const uint64_t start_ms = rv ? 0 : loop_now_ms(cli->loop);

	while (!rv && !q->leader && !cli->quit &&
	       loop_now_ms(cli->loop) - start_ms < ELECTION_MS) {
		cli_wait(cli, POLL_MS);
		rv = quorum_view_fetch(cli, q);
	}
	if (rv)
		quorum_view_free(q);
	return rv;
}

int quorum_view_fetch_current(struct cli *cli, struct quorum_view *q)
{
	/* Any call that only the leader serves makes the client find it. */
	const int rv = cli_call(cli, client_mounts(), NULL, NULL);

	return rv ? rv : quorum_view_fetch(cli, q);
}

/* ---- lookup: the tests, from the most exact one to the least ---- */

static bool member_has_id(const struct quorum_member *m, const char *text)
{
	char id[17];

	snprintf(id, sizeof(id), "%016" PRIx64, m->id);
	return strcasecmp(id, text) == 0;
}

static bool member_has_name(const struct quorum_member *m, const char *text)
{
	return address_match(m->address, text) == ADDRESS_SAME_HOST;
}

static bool member_has_short_name(const struct quorum_member *m,
				  const char *text)
{
	return address_match(m->address, text) == ADDRESS_SHORT_NAME;
}

static bool member_has_other_address(const struct quorum_member *m,
				     const char *text)
{
	const char *list = m->addresses;
	bool found = false;
	char *address;

	while (!found && (address = address_list_next(&list))) {
		found = address_match(address, text) != ADDRESS_DIFFERENT;
		free(address);
	}
	return found;
}

/* For a member that is known by its IP address, as all of release 0.2.0 are. */
static bool member_has_resolved_name(const struct quorum_member *m,
				     const char *text)
{
	struct addrinfo *all = NULL, *one;
	struct address typed, known;
	char ip[NI_MAXHOST], *name;
	bool found = false;

	if (address_parse(&typed, text, NULL) ||
	    address_parse(&known, m->address, NULL) || !known.numeric ||
	    (typed.port != ADDRESS_NO_PORT && typed.port != known.port))
		return false;
	typed.port = known.port;
	name = address_format(&typed);
	if (socket_resolve(name, false, false, &all, NULL) == 0) {
		for (one = all; one && !found; one = one->ai_next)
			found = getnameinfo(one->ai_addr, one->ai_addrlen, ip,
					    sizeof(ip), NULL, 0,
					    NI_NUMERICHOST) == 0 &&
				strcmp(ip, known.host) == 0;
		freeaddrinfo(all);
	}
	free(name);
	return found;
}

int quorum_view_lookup(const struct quorum_view *q, const char *text,
		       uint64_t *id, struct err *err)
{
	static bool (*const tests[])(const struct quorum_member *m,
				     const char *text) = {
		member_has_id,
		member_has_name,
		member_has_short_name,
		member_has_other_address,
		member_has_resolved_name,
	};
	size_t test, i, n = 0;

	for (test = 0; test < ARRAY_SIZE(tests) && !n; test++)
		for (i = 0; i < q->n; i++)
			if (tests[test](&q->members[i], text)) {
				*id = q->members[i].id;
				n++;
			}
	if (n > 1)
		return err_set(err, -EINVAL,
			       "%s matches %zu masters: give the ID that "
			       "`acached admin quorum` shows",
			       text, n);
	if (!n)
		return err_set(err, -ENOENT,
			       "the quorum has no master %s; `acached admin "
			       "quorum` lists the masters",
			       text);
	return 0;
}
