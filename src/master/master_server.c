/* Listens on a master's addresses, and dispatches calls to their handlers. */
#include "master/master_private.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "core/namespace/security/subjects.h"
#include "master/access/guard.h"
#include "master/audit_calls.h"
#include "master/serve/serve.h"

#define ADVERTISE_MS 1000 /* between updates of the advertised addresses */

bool master_accepts_calls(void *owner)
{
	const struct master *m = owner;

	return m->term && !m->stopped;
}

/* A token that the namespace lacks cannot be revoked, so it must not work.  It
 * is newer than a restored backup, or was forgotten while a connection of it
 * stayed open. */
static bool knows_token(const struct master *m, uint64_t token)
{
	struct subject_view v;

	return !token ||
	       namespace_subject(journal_namespace(m->journal), token, &v);
}

void master_dispatch(void *owner, struct rpc_call *call, const void *request,
		     rpc_handler handler)
{
	const uint64_t token = rpc_call_principal(call)->token;
	struct master *m = owner;

	if (!master_accepts_calls(m))
		master_refuse(m, call);
	else if (!knows_token(m, token))
		rpc_fail(call, -EACCES,
			 "the cluster no longer knows the token %016" PRIx64
			 ": join again with a valid token",
			 token);
	else
		term_answer(m->term, call, request, handler);
}

#define BY_TERM(number, name, req, rep)                                        \
	static void guarded_##name(void *term, struct rpc_call *call,          \
				   const void *request)                        \
	{                                                                      \
		guard_admit(term, call, number, request, serve_##name);        \
	}                                                                      \
	static void answer_##name(void *role, struct rpc_call *call,           \
				  const void *request)                         \
	{                                                                      \
		struct master *m = role;                                       \
                                                                               \
		if ((number) == MASTER_CALL_heartbeat &&                       \
		    heartbeat_waits(m, call, request, answer_##name))          \
			return;                                                \
		if (master_accepts_calls(m) &&                                 \
		    root_wait_delays(m, number, call, request, answer_##name)) \
			return;                                                \
		if (m->o.audit && master_accepts_calls(m))                     \
			audit_call(m->o.audit, journal_namespace(m->journal),  \
				   number, call, request);                     \
		leader_lease_admit(                                            \
			&m->lease, call, request,                              \
			principal_is_restricted(rpc_call_principal(call))      \
				? guarded_##name                               \
				: serve_##name);                               \
	}
LEADER_CALLS(BY_TERM)
#undef BY_TERM

static void on_call_refused(void *role, const struct rpc_method *method,
			    struct rpc_call *call, const void *request)
{
	struct master *m = role;

	if (m->o.audit)
		audit_refusal(m->o.audit,
			      master_accepts_calls(m)
				      ? journal_namespace(m->journal)
				      : NULL,
			      method, call, request);
}

static const rpc_handler handlers[] = {
#define LEADERS(number, name, req, rep) [number] = answer_##name,
	LEADER_CALLS(LEADERS)
#undef LEADERS
#define MEMBERS(number, name, req, rep) [number] = serve_##name,
		MEMBER_CALLS(MEMBERS)
#undef MEMBERS
};

static void on_server_closed(void *owner)
{
	struct master *m = owner;

	m->server = NULL;
}

static void on_advertise(struct timer *t)
{
	struct master *m = container_of(t, struct master, advertise);

	rpc_server_addresses(m->server, m->o.advertise, m->own_addresses);
	loop_timer_start(m->o.loop, t, ADVERTISE_MS, on_advertise);
}

static int listen_all(struct master *m, struct err *err)
{
	const char *const *a;
	int rv = 0;

	for (a = m->o.listen; !rv && *a && m->n_addresses < LISTEN_MAX; a++) {
		rv = rpc_server_listen(m->server, *a,
				       m->addresses[m->n_addresses], err);
		if (!rv)
			m->n_addresses++;
	}
	on_advertise(&m->advertise);
	snprintf(m->own_address, sizeof(m->own_address), "%.*s",
		 (int)strcspn(m->own_addresses, ","), m->own_addresses);
	return rv;
}

static void on_failed(struct task *t)
{
	struct master *m = container_of(t, struct master, failed);

	if (!m->stopped)
		master_tell_ready(m, m->err.code, &m->err);
}

void master_open_server(struct master *m)
{
	const struct rpc_service service = {
		.name = "master",
		.methods = rpc_master_methods,
		.handlers = handlers,
		.n_methods = ARRAY_SIZE(handlers),
		.role = m,
		.refused = on_call_refused,
	};

	m->server = rpc_server_new(m->o.loop, &service, &m->identity);
	rpc_server_on_closed(m->server, on_server_closed, m);
	if (listen_all(m, &m->err))
		loop_post(m->o.loop, &m->failed, on_failed);
}
