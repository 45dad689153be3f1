/*
 * Serves the calls about the quorum of masters: raft messages, namespace
 * comparison, the list of members, and membership changes.
 *
 * A master joins on its own (quorum/join.h).  An administrator removes a master
 * or transfers leadership.  A removal is rejected if the remaining members
 * would lack a responsive majority, because only that majority could undo it.
 *
 * A master with an empty disk has a new ID, so it cannot repeat a vote of its
 * predecessor.  If it joins under the name of a silent member, the leader first
 * commits the removal of that member, and then adds the new one.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/health/fitness.h"
#include "master/serve/serve.h"
#include "runtime/network/address_match.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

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
	/* A sender that meant another master must not conclude that it was
	 * removed: it may belong to another cluster. */
	if (m->term && req->to == m->o.member && !is_member(m, req->from))
		rpc_fail(call, -EPERM,
			 "the sender is not a member of the quorum");
	else
		peers_take(m->peers, call, req);
}

void serve_fitness(void *role, struct rpc_call *call, const void *request)
{
	const struct master *m = role;

	if (require_master(call))
		fitness_answer(m->fitness, call, request);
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

void serve_compare(void *role, struct rpc_call *call, const void *)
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
		.address = str_of(own_address(m)),
		.addresses = str_of(own_addresses(m)),
	};
	struct journal_member member;
	unsigned i;

	for (i = 0; i < MEMBERS_MAX; i++) {
		if (!journal_member(m->journal, i, &member))
			break;
		members[i] = (struct member_info){
			.id = member.id,
			.address = str_of(member_address(&m->roster, &member)),
			.addresses =
				str_of(member_addresses(&m->roster, &member)),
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
	const struct rpc_peer *peer = rpc_call_peer(call);
	struct master *m = role;
	struct leader_wait *w;

	/* An empty list of members would make clients forget the others. */
	if (journal_waits_for_space(m->journal)) {
		rpc_fail(call, ERR_NOT_LEADER, "%s", master_no_space_text);
		return;
	}
	if (peer->has_key && peer->role == RPC_MASTER &&
	    req->from != m->o.member && is_member(m, req->from))
		locator_note(&m->locator, req->from, req->address,
			     req->addresses);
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
	char *address, *addresses; /* of the joining master */
	unsigned tries;            /* attempts to transfer leadership */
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
	free(op->addresses);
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
	if (c->id != op->m->o.member)
		locator_note(&op->m->locator, c->id, str_of(op->address),
			     str_of(op->addresses));
	while (journal_member(op->m->journal, (unsigned)reply.members, &m))
		reply.members++;
	log_info("a master joined", "member=%016" PRIx64 " address=%s",
		 (uint64_t)c->id, op->address);
	rpc_reply(op->call, &reply);
	op_free(op);
}

/* `name` is the member's address, or its id in hexadecimal.  Fails the call
 * unless exactly one member matches: a member that is down may still be listed
 * with an address that another one has now. */
static int find_member(struct term *t, schema_str name, struct rpc_call *call,
		       struct journal_member *out)
{
	const struct master *m = t->o.owner;
	struct journal_member member;
	schema_str id, address;
	unsigned i, n = 0;
	char hex[17];

	for (i = 0; journal_member(t->o.journal, i, &member); i++) {
		snprintf(hex, sizeof(hex), "%016llx", member.id);
		id = str_of(hex);
		address = str_of(member_address(&m->roster, &member));
		if (name.len && (schema_str_same(&name, &id) ||
				 schema_str_same(&name, &address))) {
			*out = member;
			n++;
		}
	}
	if (n == 1)
		return 0;
	if (n)
		rpc_fail(call, -EINVAL,
			 "%.*s matches %u masters: give the ID instead",
			 (int)name.len, name.ptr, n);
	else
		rpc_fail(call, -ENOENT, "the quorum has no master %.*s",
			 (int)name.len, name.ptr);
	return -ENOENT;
}

/* Fails the call unless the remaining voters have a responsive majority and no
 * other removal is running.  A new leader cannot tell yet who responds, since
 * followers do not talk to each other.  Its caller tries again. */
static int check_removal(struct term *t, const struct journal_member *gone,
			 struct rpc_call *call)
{
	const struct master *m = t->o.owner;
	struct journal_member other;
	unsigned i, voters = 0, there = 0;

	for (i = 0; journal_member(t->o.journal, i, &other); i++) {
		const bool heard = member_was_just_heard(&m->roster, &other);

		if (!heard &&
		    loop_now_ms(t->o.loop) < t->began_ms + MEMBER_SILENT_MS) {
			rpc_fail(call, ERR_NOT_LEADER,
				 "the new leader has not heard from all "
				 "masters yet");
			return ERR_NOT_LEADER;
		}
		if (!other.votes || other.id == gone->id)
			continue;
		voters++;
		there += heard;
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

/* Returns the number of members that match `address` best, and one of them. */
static unsigned find_namesakes(const struct master *m, const char *address,
			       struct journal_member *out)
{
	enum address_match match, best = ADDRESS_SHORT_NAME;
	struct journal_member member;
	unsigned i, n = 0;

	for (i = 0; journal_member(m->journal, i, &member); i++) {
		match = address_match(member_address(&m->roster, &member),
				      address);
		if (match < best)
			continue;
		n = match > best ? 1 : n + 1;
		best = match;
		*out = member;
	}
	return n;
}

/*
 * A master that starts with an empty disk has a new id, so it never votes in
 * the name of its predecessor.  It replaces the member with the same address.
 * Sets *replaced to that member's id, if there is one.  Fails the call if the
 * member cannot be replaced now.
 */
static int find_replaced(struct term *t, const struct member_op *op,
			 raft_id *replaced)
{
	struct journal_member old;
	const unsigned n = is_member(op->m, op->id)
				   ? 0
				   : find_namesakes(op->m, op->address, &old);

	if (!n)
		return 0;
	if (n > 1) {
		rpc_fail(
			op->call, -EADDRINUSE,
			"%u masters are listed with the address %s: remove the "
			"one that this master replaces, by its ID",
			n, op->address);
		return -EADDRINUSE;
	}
	if (old.self ||
	    peers_silent_ms(op->m->peers, old.id) < JOURNAL_ELECTION_MS) {
		rpc_fail(op->call, -EADDRINUSE,
			 "the master %016llx has the address %s and is still "
			 "running: stop it, or give the new master another "
			 "address",
			 old.id, op->address);
		return -EADDRINUSE;
	}
	*replaced = old.id;
	return check_removal(t, &old, op->call);
}

void serve_join(void *role, struct rpc_call *call, const void *request)
{
	const struct join_request *req = request;
	struct term *t = role;
	struct member_op *op;
	raft_id replaced = 0;

	if (!require_cluster_key(call))
		return;
	if (!req->id || !req->address.len) {
		rpc_fail(call, -EINVAL,
			 "a master needs an id and a TCP address to join");
		return;
	}
	op = op_new(t, call, req->id);
	op->address = mem_strn(req->address.ptr, req->address.len);
	op->addresses = req->addresses.len ? mem_strn(req->addresses.ptr,
						      req->addresses.len)
					   : mem_str("");
	if (find_replaced(t, op, &replaced))
		op_free(op);
	else if (replaced)
		remove_member(op, replaced, on_replaced);
	else
		add_member(op);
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

/* The leader is to be removed, so it has tried to transfer leadership.  The
 * caller retries: at the new leader, which does the removal, or here if no
 * other master could take over yet. */
static void on_left(struct journal_transfer *h, int code)
{
	struct member_op *op =
		container_of(h, struct member_op, leader_transfer);

	if (code != -ETIMEDOUT && code != -ENOENT && code != -EBUSY) {
		fail(op, code ? code : ERR_NOT_LEADER);
		return;
	}
	rpc_fail(op->call, ERR_NOT_LEADER,
		 "cannot remove the leader: no other master has taken over");
	op_free(op);
}

void serve_remove_member(void *role, struct rpc_call *call, const void *request)
{
	const struct remove_member_request *req = request;
	struct journal_member member;
	struct term *t = role;
	struct member_op *op;
	int rv;

	if (find_member(t, req->member, call, &member) ||
	    check_removal(t, &member, call))
		return;
	op = op_new(t, call, member.id);
	if (!member.self) {
		remove_member(op, member.id, on_removed);
		return;
	}
	op->leader_transfer = (struct journal_transfer){ .done = on_left };
	rv = journal_transfer_leadership(t->o.journal, &op->leader_transfer);
	if (rv)
		on_left(&op->leader_transfer, rv);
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

	if (req->member.len && find_member(t, req->member, call, &member))
		return;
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
