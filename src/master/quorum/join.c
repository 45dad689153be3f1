/* Joins a cluster: a `quorum` call to any member finds the leader, and a `join`
 * call to the leader adds this master (join.h). */
#include "master/quorum/join.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "rpc/method.h"
#include "runtime/loop/timeout.h"
#include "runtime/network/address.h"
#include "runtime/network/address_match.h"

#define CALL_TIMEOUT_MS timeout_scaled(3000)
#define RETRY_MS        500

static void on_retry(struct timer *t)
{
	join_begin(container_of(t, struct join, retry));
}

static void disconnect(struct join *j)
{
	rpc_client_close(j->rpc);
	j->rpc = NULL;
	j->busy = false;
}

static void attempt_failed(struct join *j, int code, const struct err *err)
{
	const struct err why = *err;
	const bool answered = j->pending.answered;

	disconnect(j);
	if (j->stopped)
		return;
	if (!answered && (code == -EACCES || code == -EPROTO)) {
		j->done(j->owner, code, &why);
		return;
	}
	j->next++;
	loop_timer_start(j->loop, &j->retry, RETRY_MS, on_retry);
	j->waits(j->owner, &why);
}

static void send_call(struct join *j, const char *address,
		      const struct rpc_method *method, const void *request,
		      rpc_done_fn done)
{
	j->busy = true;
	j->rpc = rpc_client_new(j->loop, address, j->identity);
	rpc_client_expect(j->rpc, RPC_MASTER, 0);
	j->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(j->loop) + CALL_TIMEOUT_MS,
		.fd = -1,
	};
	rpc_call(j->rpc, method, &j->pending, request, done);
}

static void on_joined(struct rpc_pending *p, int code, const void *)
{
	struct join *j = container_of(p, struct join, pending);

	if (code) {
		if (code == -EADDRINUSE || code == -EBUSY)
			j->found_leader = false;
		attempt_failed(j, code, &p->err);
		return;
	}
	disconnect(j);
	if (!j->stopped)
		j->done(j->owner, 0, NULL);
}

/* Returns the leader's addresses, which the caller frees; NULL if unknown. */
static char *leader_of(const struct join *j, const struct quorum_reply *r)
{
	const struct member_info *m;
	size_t i;

	if (r->leader == r->self)
		return mem_str(j->any[j->next]);
	for (i = 0; i < r->members.n; i++) {
		m = &r->members.at[i];
		if (m->id == r->leader && m->addresses.len)
			return mem_strn(m->addresses.ptr, m->addresses.len);
		if (m->id == r->leader && m->address.len)
			return mem_strn(m->address.ptr, m->address.len);
	}
	return NULL;
}

/* Returns the member whose advertised address is `address`, or NULL. */
static const struct member_info *join_member_at(const struct quorum_reply *r,
						const char *address)
{
	const struct member_info *m;
	char known[300];
	size_t i;

	for (i = 0; i < r->members.n; i++) {
		m = &r->members.at[i];
		if (!m->address.len)
			continue;
		snprintf(known, sizeof(known), "%.*s", (int)m->address.len,
			 m->address.ptr);
		if (address_match(known, address) != ADDRESS_DIFFERENT)
			return m;
	}
	return NULL;
}

/*
 * Returns the address to join with.  The leader replaces the member that has
 * this address.  If the predecessor is known by another address of this master,
 * that one is used: release 0.2.0 recorded IP addresses instead of names.  The
 * advertised address then follows with the first Raft message.
 */
static schema_str join_address(const struct join *j,
			       const struct quorum_reply *r)
{
	const struct member_info *predecessor = NULL;
	const char *list = join_member_at(r, j->address) ? "" : j->addresses;
	char *address;

	while (!predecessor && (address = address_list_next(&list))) {
		predecessor = join_member_at(r, address);
		free(address);
	}
	return predecessor ? predecessor->address
			   : (schema_str){ j->address, strlen(j->address) };
}

/* For a master that is already a member: checks that the reply is from its own
 * cluster. */
static void check_cluster_id(struct join *j, const struct quorum_reply *r)
{
	static const uint8_t unknown[16];
	struct err err;

	if (r->cluster.len != 16 || memcmp(r->cluster.ptr, unknown, 16) == 0 ||
	    memcmp(j->identity->cluster, unknown, 16) == 0) {
		err_set(&err, ERR_NOT_LEADER, "that cluster has no leader yet");
		attempt_failed(j, ERR_NOT_LEADER, &err);
		return;
	}
	disconnect(j);
	if (memcmp(r->cluster.ptr, j->identity->cluster, 16) == 0) {
		j->done(j->owner, 0, NULL);
		return;
	}
	err_set(&err, -EPROTO,
		"%s belongs to another cluster than this master: to join "
		"it, use a new state directory",
		j->any[j->next]);
	j->done(j->owner, -EPROTO, &err);
}

static void on_quorum(struct rpc_pending *p, int code, const void *reply)
{
	struct join *j = container_of(p, struct join, pending);
	struct join_request req = {
		.id = j->id,
		.addresses = { j->addresses, strlen(j->addresses) },
	};
	struct err err;
	char *leader;

	if (code || j->stopped) {
		attempt_failed(j, code, &p->err);
		return;
	}
	if (j->member) {
		check_cluster_id(j, reply);
		return;
	}
	leader = leader_of(j, reply);
	if (!leader) {
		err_set(&err, ERR_NOT_LEADER, "that cluster has no leader yet");
		attempt_failed(j, ERR_NOT_LEADER, &err);
		return;
	}
	j->found_leader = true;
	req.address = join_address(j, reply);
	disconnect(j);
	send_call(j, leader, RPC_MASTER_METHOD(join), &req, on_joined);
	free(leader);
}

void join_begin(struct join *j)
{
	const struct quorum_request req = { .all = true };

	if (!j->any[j->next])
		j->next = 0;
	send_call(j, j->any[j->next], RPC_MASTER_METHOD(quorum), &req,
		  on_quorum);
}

bool join_stop(struct join *j)
{
	if (j->busy && !j->stopped)
		rpc_cancel(&j->pending);
	j->stopped = true;
	loop_timer_stop(&j->retry);
	return !j->busy;
}
