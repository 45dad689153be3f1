/* Serves the `tls_policy` call (wire/tokens.h): names the processes of releases
 * without TLS, and changes whether they are admitted. */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/security/subjects.h"
#include "master/serve/serve.h"
#include "runtime/network/address.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define NAMED_MAX 1000

struct name_list {
	char **at;
	size_t n;
};

struct old_processes {
	const char *host; /* the leader's */
	struct name_list connected, departed;
};

struct tls_op {
	struct journal_req journal;
	struct term *term;
	struct rpc_call *call;
};

/* Takes ownership of `name`. */
static void name_list_add(struct name_list *l, char *name)
{
	l->at = mem_resize(l->at, l->n + 1, sizeof(*l->at));
	l->at[l->n++] = name;
}

static int name_compare(const void *a, const void *b)
{
	return strcmp(*(char *const *)a, *(char *const *)b);
}

/* A process may have several connections. */
static void name_list_sort_unique(struct name_list *l)
{
	size_t n = 0;

	if (l->n)
		qsort(l->at, l->n, sizeof(*l->at), name_compare);
	for (size_t i = 0; i < l->n; i++)
		if (n && strcmp(l->at[n - 1], l->at[i]) == 0)
			free(l->at[i]);
		else
			l->at[n++] = l->at[i];
	l->n = n;
}

/* Appends to the `n` names in `out`, and returns their new number. */
static size_t name_list_view(const struct name_list *l,
			     schema_str out[NAMED_MAX], size_t n)
{
	for (size_t i = 0; i < l->n && n < NAMED_MAX; i++)
		out[n++] = str_of(l->at[i]);
	return n;
}

static void name_list_close(struct name_list *l)
{
	while (l->n)
		free(l->at[--l->n]);
	free(l->at);
}

/* Masters and workers have better names than their connections give. */
static void old_on_peer(void *owner, const struct rpc_peer *peer,
			bool connected)
{
	struct old_processes *old = owner;
	const char *host = peer->address;
	struct address a;

	if (peer->role == RPC_MASTER || peer->role == RPC_WORKER)
		return;
	if (peer->local)
		host = old->host;
	else if (address_parse(&a, peer->address, NULL) == 0)
		host = a.host;
	name_list_add(connected ? &old->connected : &old->departed,
		      mem_printf("%s on %s",
				 peer->role == RPC_FUSE
					 ? "a mountpoint"
					 : "a command, library or gateway",
				 host));
}

static void old_find(const struct term *t, struct old_processes *out)
{
	const struct master *m = t->o.owner;
	struct journal_member member;

	*out = (struct old_processes){ .host = t->o.host };
	for (unsigned i = 0; journal_member(m->journal, i, &member); i++) {
		const uint32_t records = peers_records(m->peers, member.id);

		if (!member.self && records && records < JOURNAL_tls_policy)
			name_list_add(&out->connected,
				      mem_printf("master %.200s",
						 member_address(&m->roster,
								&member)));
	}
	for (size_t i = 0; i < t->workers.n; i++) {
		const struct known_worker *k = t->workers.at[i];

		if (k->live && !k->node) /* which old releases do not send */
			name_list_add(&out->connected,
				      mem_printf("worker %" PRIu32 " on %.200s",
						 k->id, k->host));
	}
	if (m->server)
		rpc_server_each_old_peer(m->server, old_on_peer, out);
	name_list_sort_unique(&out->connected);
	name_list_sort_unique(&out->departed);
}

static void old_close(struct old_processes *old)
{
	name_list_close(&old->connected);
	name_list_close(&old->departed);
}

static void tls_reply(const struct term *t, struct rpc_call *call,
		      const struct old_processes *old)
{
	schema_str names[NAMED_MAX];
	const size_t n = name_list_view(&old->connected, names, 0);
	const struct tls_policy_reply reply = {
		.required =
			namespace_requires_tls(journal_namespace(t->o.journal)),
		.old = { names, name_list_view(&old->departed, names, n) },
		.n_old = (uint32_t)old->connected.n,
	};

	rpc_reply(call, &reply);
}

static void tls_on_applied(struct journal_req *journal,
			   const struct namespace_result *res)
{
	struct tls_op *op = container_of(journal, struct tls_op, journal);

	if (res->code == -EBUSY) {
		rpc_fail(op->call, res->code,
			 "the token %016" PRIx64 " has paths or is read-only, "
			 "which old workers would not enforce: revoke all such "
			 "tokens first",
			 res->id);
	} else if (res->code) {
		refuse_security_record(op->call, res->code);
	} else {
		log_info("TLS policy changed", "required=%d",
			 namespace_requires_tls(
				 journal_namespace(op->term->o.journal)));
		tls_reply(op->term, op->call, &(struct old_processes){ 0 });
	}
	free(op);
}

static void tls_submit(struct term *t, struct rpc_call *call,
		       const struct tls_policy_request *req)
{
	struct tls_op *op = mem_alloc(sizeof(*op));
	struct journal_record r = {
		.type = JOURNAL_tls_policy,
		.stamp = { .client = req->origin.client,
			   .sequence = req->origin.sequence },
		.tls_policy = { req->action == TLS_REQUIRE },
	};

	op->term = t;
	op->call = call;
	journal_submit(t->o.journal, &r, &op->journal, tls_on_applied);
}

void serve_tls_policy(void *role, struct rpc_call *call, const void *request)
{
	const struct tls_policy_request *req = request;
	struct term *t = role;
	const bool required =
		namespace_requires_tls(journal_namespace(t->o.journal));
	const bool tightens = req->action == TLS_REQUIRE && !required;
	struct old_processes old;

	/* A new leader knows the old workers only once they are back. */
	if (tightens && !req->force &&
	    wait_for_reports(role, call, request, serve_tls_policy))
		return;
	old_find(t, &old);
	if ((tightens && (req->force || !old.connected.n)) ||
	    (req->action == TLS_ALLOW_OLD && required))
		tls_submit(t, call, req);
	else
		tls_reply(t, call, &old);
	old_close(&old);
}
