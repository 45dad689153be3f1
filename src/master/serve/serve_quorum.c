/*
 * Serves the calls about the quorum of masters: raft messages, namespace
 * comparison, the list of members, and membership changes.
 *
 * A master joins on its own (quorum/join.h).  An administrator removes a master
 * or transfers leadership.  A removal is rejected if the remaining members
 * would lack a responsive majority, because only that majority could undo it.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/serve/serve.h"

#define LOG_MODULE "master"
#include "runtime/log.h"

#define MEMBERS_MAX     64
#define HAND_OVER_TRIES 4
#define WAIT_MS         5000 /* longest wait of a `quorum` call for a leader */

bool require_master(struct rpc_call *call)
{
	const struct rpc_peer *peer = rpc_call_peer(call);

	if (peer->has_key && peer->role == RPC_MASTER)
		return true;
	rpc_fail(call, -EACCES,
		 "only masters of this cluster may make this call");
	return false;
}

bool require_cluster_key(struct rpc_call *call)
{
	if (rpc_call_peer(call)->has_key)
		return true;
	rpc_fail(call, -EACCES, "this operation requires the cluster key");
	return false;
}

static bool is_member(const struct master *m, raft_id id)
{
	struct journal_member member;
	unsigned i;

	for (i = 0; journal_member(m->journal, i, &member); i++)
		if (member.id == id)
			return true;
	return false;
}

void serve_raft(void *role, struct rpc_call *call, const void *request)
{
	const struct raft_request *req = request;
	struct master *m = role;

	if (!require_master(call))
		return;
	if (m->term && !is_member(m, req->from))
		rpc_fail(call, -EPERM,
			 "the sender is not a member of the quorum");
	else
		peers_take(m->peers, call, req);
}

/* ---- namespace comparison ---- */

void serve_digest(void *role, struct rpc_call *call, const void *request)
{
	const struct digest_reply reply = { true };
	const struct term *t = role;
	struct master *m = t->o.owner;

	if (!require_master(call))
		return;
	compare_add_digest(&m->compare, request);
	rpc_reply(call, &reply);
}

void serve_compare(void *role, struct rpc_call *call,
		   const void *request ATTR_UNUSED)
{
	const struct term *t = role;
	struct master *m = t->o.owner;

	compare_for_call(&m->compare, call);
}

/* ---- status ---- */

static void reply_quorum(const struct master *m, struct rpc_call *call)
{
	struct member_info members[MEMBERS_MAX];
	struct quorum_reply reply = {
		.self = m->o.member,
		.term = journal_term(m->journal),
		.members.at = members,
		.cluster = { m->identity.cluster, sizeof(m->identity.cluster) },
	};
	struct journal_member member;
	unsigned i;

	for (i = 0; i < MEMBERS_MAX; i++) {
		if (!journal_member(m->journal, i, &member))
			break;
		members[i] = (struct member_info){
			.id = member.id,
			.address = str_of(member_address(&m->roster, &member)),
			.votes = member.votes,
			.index = member.index,
		};
		if (!member.self)
			members[i].heard_ms =
				peers_silent_ms(m->peers, member.id);
		if (member.leads && !m->stopped)
			reply.leader = member.id;
	}
	reply.members.n = i;
	rpc_reply(call, &reply);
}

unsigned quorum_warnings(const struct master *m, char (*texts)[QUORUM_WARNING],
			 unsigned max)
{
	struct journal_member member;
	const char *what;
	unsigned i, n = 0;

	for (i = 0; n < max && journal_member(m->journal, i, &member); i++) {
		if (compare_has_diverged(&m->compare, member.id))
			what = "has a namespace that differs from the "
			       "majority's: replace it";
		else if (!member_responds(&m->roster, &member))
			what = "does not respond";
		else if (!member.votes)
			what = "is catching up and cannot vote yet";
		else
			continue;
		snprintf(texts[n++], QUORUM_WARNING,
			 "the master %016llx at %.190s %s", member.id,
			 member_address(&m->roster, &member), what);
	}
	return n;
}

/* ---- calls that wait for a leader ---- */

struct leader_wait {
	struct list link;
	struct master *m;
	struct rpc_call *call;
	uint64_t term; /* the caller already knows the leader of this term */
	struct timer limit;
};

static bool is_over(const struct leader_wait *w)
{
	const struct master *m = w->m;

	return m->term || m->stopped ||
	       (m->leader && journal_term(m->journal) > w->term);
}

static void end_wait(struct leader_wait *w)
{
	list_remove(&w->link);
	loop_timer_stop(&w->limit);
	reply_quorum(w->m, w->call);
	free(w);
}

static void on_wait_limit(struct timer *t)
{
	end_wait(container_of(t, struct leader_wait, limit));
}

void quorum_changed(struct master *m)
{
	struct list *at, *next;
	struct leader_wait *w;

	for (at = m->leader_waits.next; at != &m->leader_waits; at = next) {
		next = at->next;
		w = list_entry(at, struct leader_wait, link);
		if (is_over(w))
			end_wait(w);
	}
}

void serve_quorum(void *role, struct rpc_call *call, const void *request)
{
	const struct quorum_request *req = request;
	struct leader_wait *w;

	if (!req->wait) {
		reply_quorum(role, call);
		return;
	}
	w = mem_alloc(sizeof(*w));
	w->m = role;
	w->call = call;
	w->term = req->term;
	list_init(&w->limit.link);
	list_push_back(&w->m->leader_waits, &w->link);
	if (is_over(w))
		end_wait(w);
	else
		loop_timer_start(w->m->o.loop, &w->limit, WAIT_MS,
				 on_wait_limit);
}

/* ---- membership changes ---- */

/* A membership change or leadership transfer that the leader runs for a call.
 */
struct member_op {
	struct journal_change change;
	struct journal_transfer leader_transfer;
	struct master *m;
	struct rpc_call *call;
	raft_id id;
	char *address;  /* of the joining master */
	unsigned tries; /* attempts to transfer leadership */
};

static struct member_op *op_new(struct term *t, struct rpc_call *call,
				raft_id id)
{
	struct member_op *op = mem_alloc(sizeof(*op));

	op->m = t->o.owner;
	op->call = call;
	op->id = op->change.id = op->leader_transfer.id = id;
	return op;
}

static void op_free(struct member_op *op)
{
	free(op->address);
	free(op);
}

static void fail(struct member_op *op, int code)
{
	rpc_fail(op->call, code, "%s", err_text(code));
	op_free(op);
}

static void on_joined(struct journal_change *c, int code)
{
	struct member_op *op = container_of(c, struct member_op, change);
	struct join_reply reply = { 0 };
	struct journal_member m;

	if (code) {
		fail(op, code);
		return;
	}
	while (journal_member(op->m->journal, (unsigned)reply.members, &m))
		reply.members++;
	log_info("a master joined", "member=%016" PRIx64 " address=%s",
		 (uint64_t)c->id, op->address);
	rpc_reply(op->call, &reply);
	op_free(op);
}

/* `name` is the member's address, or its id in hexadecimal. */
static int find_member(struct term *t, schema_str name,
		       struct journal_member *out)
{
	const struct master *m = t->o.owner;
	schema_str id, address;
	char hex[17];
	unsigned i;

	for (i = 0; journal_member(t->o.journal, i, out); i++) {
		snprintf(hex, sizeof(hex), "%016llx", out->id);
		id = str_of(hex);
		address = str_of(member_address(&m->roster, out));
		if (name.len && (schema_str_same(&name, &id) ||
				 schema_str_same(&name, &address)))
			return 0;
	}
	return -ENOENT;
}

static void no_such_member(struct rpc_call *call, schema_str name)
{
	rpc_fail(call, -ENOENT, "the quorum has no master %.*s", (int)name.len,
		 name.ptr);
}

/* Fails the call unless the remaining voters have a responsive majority and no
 * other removal is running. */
static int check_removal(struct term *t, const struct journal_member *gone,
			 struct rpc_call *call)
{
	const struct master *m = t->o.owner;
	struct journal_member other;
	unsigned i, voters = 0, there = 0;

	for (i = 0; journal_member(t->o.journal, i, &other); i++) {
		if (!other.votes || other.id == gone->id)
			continue;
		voters++;
		there += member_responds(&m->roster, &other);
	}
	if (m->removing) {
		rpc_fail(call, -EBUSY,
			 "another master is being removed: try again later");
		return -EBUSY;
	}
	if (!gone->votes || there > voters / 2)
		return 0;
	if (!voters)
		rpc_fail(call, -EBUSY, "cannot remove the last voting master");
	else
		rpc_fail(call, -EBUSY,
			 "of the %u masters that would remain, %s, but %u are "
			 "needed",
			 voters,
			 there == 1 ? "only 1 responds" : "too few respond",
			 voters / 2 + 1);
	return -EBUSY;
}

/* ---- joining ---- */

static void add_member(struct member_op *op)
{
	op->change = (struct journal_change){
		.id = op->id,
		.address = op->address,
		.done = on_joined,
	};
	journal_change(op->m->journal, &op->change);
}

static void remove_member(struct member_op *op, raft_id id,
			  void (*done)(struct journal_change *c, int code))
{
	op->m->removing = true;
	op->change.id = id;
	op->change.done = done;
	journal_change(op->m->journal, &op->change);
}

static void on_replaced(struct journal_change *c, int code)
{
	struct member_op *op = container_of(c, struct member_op, change);

	op->m->removing = false;
	if (code) {
		fail(op, code);
		return;
	}
	log_info("a master was replaced", "member=%016" PRIx64 " address=%s",
		 (uint64_t)c->id, op->address);
	add_member(op);
}

/* A master that restarts with an empty disk has a new id.  It replaces the
 * member with the same address, which cannot return. */
static bool find_replaced(struct term *t, const struct join_request *req,
			  struct journal_member *out)
{
	return find_member(t, req->address, out) == 0 && out->id != req->id;
}

void serve_join(void *role, struct rpc_call *call, const void *request)
{
	const struct join_request *req = request;
	struct journal_member old;
	struct term *t = role;
	struct member_op *op;
	bool replaces;

	if (!require_cluster_key(call))
		return;
	replaces = find_replaced(t, req, &old);
	if (replaces && old.self) {
		rpc_fail(call, -EADDRINUSE,
			 "the leader already uses this address");
		return;
	}
	if (replaces && check_removal(t, &old, call))
		return;
	op = op_new(t, call, req->id);
	op->address = mem_strn(req->address.ptr, req->address.len);
	if (!replaces) {
		add_member(op);
		return;
	}
	remove_member(op, old.id, on_replaced);
}

/* ---- removal ---- */

static void on_removed(struct journal_change *c, int code)
{
	struct member_op *op = container_of(c, struct member_op, change);
	const struct remove_member_reply reply = { c->id };

	op->m->removing = false;
	if (code) {
		fail(op, code);
		return;
	}
	log_info("a master was removed", "member=%016" PRIx64, (uint64_t)c->id);
	rpc_reply(op->call, &reply);
	op_free(op);
}

/* The leader is to be removed, so it has transferred leadership.  The caller
 * retries at the new leader, which does the removal. */
static void on_left(struct journal_transfer *h, int code)
{
	fail(container_of(h, struct member_op, leader_transfer),
	     code ? code : ERR_NOT_LEADER);
}

void serve_remove_member(void *role, struct rpc_call *call, const void *request)
{
	const struct remove_member_request *req = request;
	struct journal_member member;
	struct term *t = role;
	struct member_op *op;
	int rv;

	if (find_member(t, req->member, &member)) {
		no_such_member(call, req->member);
		return;
	}
	if (check_removal(t, &member, call))
		return;
	op = op_new(t, call, member.id);
	if (!member.self) {
		remove_member(op, member.id, on_removed);
		return;
	}
	op->leader_transfer = (struct journal_transfer){ .done = on_left };
	rv = journal_transfer_leadership(t->o.journal, &op->leader_transfer);
	if (rv)
		fail(op, rv);
}

/* ---- leadership transfer ---- */

static void on_handed_over(struct journal_transfer *h, int code)
{
	struct member_op *op =
		container_of(h, struct member_op, leader_transfer);
	struct hand_over_reply reply = { 0 };
	struct journal_member m;
	unsigned i;

	if (code == -ETIMEDOUT && ++op->tries < HAND_OVER_TRIES &&
	    journal_transfer_leadership(op->m->journal, h) == 0)
		return;
	if (code == -ETIMEDOUT) {
		rpc_fail(op->call, code, "the other master did not take over");
		op_free(op);
		return;
	}
	if (code) {
		fail(op, code);
		return;
	}
	for (i = 0; journal_member(op->m->journal, i, &m); i++)
		if (m.leads)
			reply.leader =
				str_of(member_address(&op->m->roster, &m));
	rpc_reply(op->call, &reply);
	op_free(op);
}

void serve_hand_over(void *role, struct rpc_call *call, const void *request)
{
	const struct hand_over_request *req = request;
	struct journal_member member = { 0 };
	struct hand_over_reply reply;
	struct term *t = role;
	struct member_op *op;
	int rv;

	if (req->member.len && find_member(t, req->member, &member)) {
		no_such_member(call, req->member);
		return;
	}
	if (member.self) { /* already the leader */
		reply.leader = str_of(own_address(t->o.owner));
		rpc_reply(call, &reply);
		return;
	}
	op = op_new(t, call, member.id);
	op->leader_transfer.done = on_handed_over;
	rv = journal_transfer_leadership(t->o.journal, &op->leader_transfer);
	if (rv == -ENOENT) {
		rpc_fail(call, rv, "there is no other voting master");
		op_free(op);
	} else if (rv) {
		fail(op, rv);
	}
}
