/*
 * The life of a master: it listens, starts the journal, leads for as long as
 * that says so (term.h), and stops.
 *
 * In good order the term ends first, with time for what is under way; then
 * nothing more goes into the journal; then what under-storage still owes an
 * answer for is waited for, since it has pointers to us; and the journal is
 * closed at last.
 */
#include "master/master.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/format.h"
#include "master/access/guard.h"
#include "master/audit_calls.h"
#include "master/health/monitor.h"
#include "master/health/worker_names.h"
#include "master/quorum/reachable.h"
#include "master/security/psk.h"
#include "master/security/rights.h"
#include "master/serve/serve.h"
#include "runtime/address.h"
#include "runtime/address_match.h"
#include "runtime/metrics.h"

#define LOG_MODULE "master"
#include "runtime/log.h"

#define DRAIN_MS 5000 /* for what is under way to end */
#define IDLE_MS  3000 /* then for under-storage */
#define LOOK_MS  10

#define ADVERTISE_MS 1000 /* between updates of the advertised addresses */

/* Dispatch. */

static bool accepts_calls(void *owner)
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

static void dispatch(void *owner, struct rpc_call *call, const void *request,
		     rpc_handler handler)
{
	const uint64_t token = rpc_call_principal(call)->token;
	struct master *m = owner;

	if (!accepts_calls(m))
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
		if (accepts_calls(m) &&                                        \
		    root_wait_delays(m, number, call, request, answer_##name)) \
			return;                                                \
		if (m->o.audit && accepts_calls(m))                            \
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
			      accepts_calls(m) ? journal_namespace(m->journal)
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

static void on_fetched(void *owner, int code, const struct err *err)
{
	struct master *m = owner;

	journal_fetched(m->journal, code, err);
}

static void fetch(void *owner, uint64_t index, raft_id member)
{
	struct master *m = owner;

	transfer_begin(&m->transfer, index, member,
		       locator_route(&m->locator, member, ""));
}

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

/* What the journal says. */

static uint64_t wall_ms(void *owner)
{
	struct master *m = owner;

	return m->o.wall_ms(m->o.owner);
}

static void check_block_size(struct master *m, uint64_t fixed)
{
	if (!m->o.block_size || m->o.block_size == fixed ||
	    m->block_size_warning)
		return;
	m->block_size_warning = mem_printf(
		"block.size is %" PRIu64 " in the configuration, but %" PRIu64
		" for this cluster: it was fixed when the cluster was created",
		m->o.block_size, fixed);
	log_warn("block.size ignored", "configured=%" PRIu64 " fixed=%" PRIu64,
		 m->o.block_size, fixed);
}

/* The cluster's id is in the tree, once that has come. */
static void learn_cluster(struct master *m)
{
	struct namespace_totals t = { 0 };

	if (m->journal) /* it may still read its log */
		namespace_totals(journal_namespace(m->journal), &t);
	if (!t.applied)
		return;
	if (m->o.has_tree)
		m->o.has_tree(m->o.owner);
	memcpy(m->identity.cluster, t.uuid, sizeof(t.uuid));
	rpc_server_joined(m->server, t.uuid);
	check_block_size(m, t.block_size);
	trust_publisher_update(&m->trust);
}

static void on_applied(void *owner, const struct journal_record *record,
		       const struct namespace_result *res)
{
	struct master *m = owner;

	if (record->type == JOURNAL_cluster)
		learn_cluster(m);
	if (record->type == JOURNAL_compare)
		compare_applied(&m->compare, &record->compare);
	else if (m->journal)
		change_log_add(&m->changes, journal_namespace(m->journal), res);
	if (m->journal && !res->code) /* else it still reads its log */
		reports_stale(&m->reports, journal_namespace(m->journal),
			      res->stale, res->n_stale);
	if (record->type == JOURNAL_expire && !res->code && res->id)
		reports_ttl_ended(&m->reports, res->id, loop_now_ms(m->o.loop));
	ended_log_add(&m->ended, record->stamp.time_ms,
		      res->code ? NULL : res->ended, res->ended_entry);
	if (m->journal)
		trust_publisher_update(&m->trust);
	if (m->term)
		term_applied(m->term, record, res);
	root_wait_update(m);
}

static void on_finalized(void *owner, const struct journal_record *record)
{
	const struct master *m = owner;
	const struct namespace *ns = journal_namespace(m->journal);
	const struct format_step *step = format_last_step(namespace_format(ns));
	const schema_str reason = format_reason(record);

	log_info("upgrade finalized",
		 "rollback=impossible to=%s format=%u reason=\"%.*s\"",
		 step->old_release, step->format, (int)reason.len, reason.ptr);
	if (m->o.audit)
		audit_finalized(m->o.audit, ns, record);
}

static void on_broken(void *owner, const struct err *err)
{
	struct master *m = owner;

	m->o.broken(m->o.owner, err);
}

static void tell_ready(struct master *m, int code, const struct err *err);

static void on_message(void *owner, struct raft_message *message)
{
	struct master *m = owner;

	/* A leader sends entries only to members, so a removal was undone. */
	if (message->type == RAFT_APPEND_ENTRIES &&
	    journal_follows(m->journal, message->server_id))
		m->removed = false;
	journal_receive(m->journal, message);
	/* A master that joins may have learned that it votes. */
	if (m->serves && !m->told && !m->stopped)
		tell_ready(m, 0, NULL);
}

static uint64_t follows(void *owner, raft_id leader)
{
	const struct master *m = owner;

	return m->journal ? journal_follows(m->journal, leader) : 0;
}

static void on_removed(void *owner)
{
	struct master *m = owner;

	if (!m->removed)
		log_warn("master removed", "effect=\"%s\"",
			 master_removed_text);
	m->removed = true;
}

static void on_followed(void *owner)
{
	struct master *m = owner;

	leader_lease_update(&m->lease);
}

static bool is_own_address(const struct master *m, const char *address)
{
	const char *list = own_addresses(m);
	bool found = false;
	char *own;

	while (!found && (own = address_list_next(&list))) {
		found = address_match(own, address) != ADDRESS_DIFFERENT;
		free(own);
	}
	return found;
}

/* Whether a server other than this master listens at one of the member's
 * addresses.  A member without a known address may be running anywhere. */
static bool answers(void *owner, raft_id member, const char *recorded)
{
	const struct master *m = owner;
	const char *list = locator_route(&m->locator, member, recorded);
	bool found = !*list;
	char *address;

	while (!found && (address = address_list_next(&list))) {
		found = !is_own_address(m, address) &&
			address_is_reachable(address);
		free(address);
	}
	return found;
}

static bool has_space(void *owner)
{
	const struct master *m = owner;

	return !m->o.has_space || m->o.has_space(m->o.owner);
}

static uint64_t silent_ms(void *owner, raft_id member)
{
	const struct master *m = owner;

	return peers_silent_ms(m->peers, member);
}

static void send_message(void *owner, const struct raft_message *message)
{
	struct master *m = owner;

	peers_send(m->peers, message);
}

/* With `join`, the configured masters must have been asked first.  A new member
 * follows a leader before it has any entry, and so before it knows the members
 * or the namespace.  It has both when it finds itself among the voters. */
static bool may_tell_ready(const struct master *m)
{
	return (!m->o.join || m->join_heard) &&
	       (!m->o.joins || roster_self_votes(&m->roster));
}

static void tell_ready(struct master *m, int code, const struct err *err)
{
	if (!code && !m->serves && m->o.join && !m->o.joins)
		join_begin(&m->join);
	m->serves |= !code;
	root_wait_update(m);
	if (m->told || (!code && !may_tell_ready(m)))
		return;
	m->told = true;
	m->o.ready(m->o.owner, code, err);
}

static void set_leader(struct master *m, const char *address)
{
	free(m->leader);
	m->leader = address ? mem_str(address) : NULL;
}

static void on_leads(void *owner, int code, const struct err *err)
{
	struct master *m = owner;
	const struct term_options o = {
		.loop = m->o.loop,
		.journal = m->journal,
		.storage = &m->o.storage,
		.identity = &m->identity,
		.host = m->o.host,
		.reports = &m->reports,
		.changes = &m->changes,
		.times = &m->times,
		.member = m->o.member,
		.most_workers = m->o.most_workers,
		.forget_workers_ms = m->o.forget_workers_ms,
		.negative_ttl_ms = m->o.negative_ttl_ms,
		.memory_limit = m->o.memory_limit,
		.memory_ceiling = m->o.memory_ceiling,
		.durable = m->o.durable,
		.wall_ms = wall_ms,
		.owner = m,
	};

	if (m->stopped) /* already on its way out: too late to serve */
		return;
	if (!code) {
		m->removed = false;
		learn_cluster(m);
		set_leader(m, NULL);
		m->term = term_begin(&o);
		replaced_resume(&m->term->retention.replaced, &m->ended);
		compare_lead(&m->compare);
		metric_set(METRIC_leads, 1);
		metric_add(METRIC_terms, 1);
		leader_lease_update(&m->lease);
		quorum_changed(m);
	}
	tell_ready(m, code, err);
}

/* Frees the terms that have got their last answer. */
static void on_look(struct timer *t)
{
	struct master *m = container_of(t, struct master, look);
	struct term *term;
	struct list *l, *next;

	for (l = m->past.next; l != &m->past; l = next) {
		next = l->next;
		term = list_entry(l, struct term, link);
		if (!term_idle(term))
			continue;
		list_remove(l);
		term_free(term);
	}
	if (!list_empty(&m->past))
		loop_timer_start(m->o.loop, &m->look, LOOK_MS, on_look);
}

/* What became stale in a tree that was taken over has not been told. */
static void look_at_reports(struct master *m)
{
	struct journal_numbers numbers;

	journal_numbers(m->journal, &numbers);
	if (numbers.installs != m->installs)
		reports_clear(&m->reports);
	m->installs = numbers.installs;
}

/* Its calls are answered to nobody: who made them asks the next leader. */
static void on_follows(void *owner, const char *leader)
{
	struct master *m = owner;

	if (m->stopped)
		return;
	set_leader(m, leader);
	if (m->term) {
		log_info("no longer the leader", "leader=%s",
			 leader ? leader : "unknown");
		list_push_back(&m->past, &m->term->link);
		term_end(m->term, 0, NULL, NULL);
		m->term = NULL;
		root_wait_resume(m);
		compare_follow(&m->compare);
		metric_set(METRIC_leads, 0);
		leader_lease_update(&m->lease);
		trust_publisher_follow(&m->trust);
		rpc_server_disconnect(m->server);
		loop_timer_start(m->o.loop, &m->look, LOOK_MS, on_look);
	}
	if (leader) {
		m->removed = false;
		learn_cluster(m);
		look_at_reports(m);
		quorum_changed(m);
		tell_ready(m, 0, NULL);
	}
}

/* Joining. */

static void on_joined(void *owner, int code, const struct err *err)
{
	struct master *m = owner;

	m->join_heard = true;
	if (!code) {
		if (m->serves)
			tell_ready(m, 0, NULL);
		return;
	}
	m->err = *err;
	if (m->told) /* only now somebody answers */
		m->o.broken(m->o.owner, &m->err);
	else
		tell_ready(m, code, &m->err);
}

static void on_join_waits(void *owner, const struct err *err)
{
	struct master *m = owner;

	m->join_heard = true;
	if (m->serves)
		tell_ready(m, 0, NULL);
	else if (m->o.waits)
		m->o.waits(m->o.owner, err);
}

static void begin_to_join(struct master *m)
{
	m->join = (struct join){
		.loop = m->o.loop,
		.identity = &m->identity,
		.id = m->o.member,
		.address = own_address(m),
		.addresses = own_addresses(m),
		.any = m->o.join,
		.member = !m->o.joins,
		.owner = m,
		.done = on_joined,
		.waits = on_join_waits,
	};
	list_init(&m->join.retry.link);
	if (m->o.joins)
		join_begin(&m->join);
}

/* The beginning. */

static void on_failed(struct task *t)
{
	struct master *m = container_of(t, struct master, failed);

	if (!m->stopped)
		tell_ready(m, m->err.code, &m->err);
}

static void open_server(struct master *m)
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

static void open_locator(struct master *m)
{
	m->locator = (struct locator){
		.loop = m->o.loop,
		.identity = &m->identity,
		.self = m->o.member,
		.address = own_address(m),
		.addresses = own_addresses(m),
		.seeds = m->o.seeds,
		.book = { .loop = m->o.loop,
			  .pool = m->o.pool,
			  .file = m->o.members_file },
	};
	locator_open(&m->locator);
	m->roster.locator = &m->locator;
}

static void open_peers(struct master *m)
{
	const struct peers_options o = {
		.loop = m->o.loop,
		.identity = &m->identity,
		.self = m->o.member,
		.locator = &m->locator,
		.receive = on_message,
		.follows = follows,
		.followed = on_followed,
		.removed = on_removed,
		.owner = m,
	};

	m->peers = m->roster.peers = peers_new(&o);
}

static void open_journal(struct master *m)
{
	struct journal_options j = {
		.loop = m->o.loop,
		.pool = m->o.pool,
		.io = m->o.io,
		.member = m->o.member,
		.address = m->o.has_address ? own_address(m) : NULL,
		.empty = m->o.empty,
		.alone = m->o.alone,
		.answers = answers,
		.has_space = has_space,
		.all_know = masters_all_know,
		.is_too_old = master_is_too_old,
		.silent_ms = silent_ms,
		.checkpoints = m->o.checkpoints,
		.arena = m->o.arena,
		.checkpoint_bytes = m->o.checkpoint_bytes,
		.wall_ms = wall_ms,
		.block_size = m->o.block_size,
		.newest_format = m->o.newest_format,
		.owner = m,
		.ready = on_leads,
		.follows = on_follows,
		.send = send_message,
		.fetch = fetch,
		.applied = on_applied,
		.finalized = on_finalized,
		.times = &m->times,
		.broken = on_broken,
	};

	memcpy(j.uuid, m->o.uuid, sizeof(j.uuid));
	m->journal = m->roster.journal = journal_start(&j);
}

static enum credential_psk_kind find_psk(void *owner, const char *name,
					 uint8_t psk[SECRET_KEY_LEN],
					 struct principal *p,
					 msgpack_zone *zone,
					 struct err *refusal)
{
	struct master *m = owner;
	const struct namespace *ns = journal_namespace(m->journal);
	const enum credential_psk_kind kind =
		psk_find(&m->identity, ns, name, psk, p, zone);
	struct rights rights;
	struct err err;

	if (kind != CREDENTIAL_PSK_UNKNOWN &&
	    rights_of(&rights, ns, p, wall_ms(m), &err))
		*refusal = err;
	return kind;
}

static void open_security(struct master *m)
{
	m->trust = (struct trust_publisher){
		.loop = m->o.loop,
		.journal = m->journal,
		.credential = m->o.credential,
		.grace_ms = m->o.credential_grace_ms,
	};
	trust_publisher_start(&m->trust);
	if (m->o.credential)
		credential_accept_psk(m->o.credential, find_psk, m);
}

static bool is_active(void *owner)
{
	const struct master *m = owner;

	return m->serves && !m->stopped;
}

static void init_quorum(struct master *m)
{
	m->lease = (struct leader_lease){
		.loop = m->o.loop,
		.roster = &m->roster,
		.leads = accepts_calls,
		.dispatch = dispatch,
		.owner = m,
	};
	leader_lease_init(&m->lease);
	m->compare = (struct compare){
		.loop = m->o.loop,
		.pool = m->o.pool,
		.identity = &m->identity,
		.roster = &m->roster,
		.self = m->o.member,
		.active = is_active,
		.owner = m,
	};
	compare_init(&m->compare);
	m->transfer = (struct transfer){
		.loop = m->o.loop,
		.pool = m->o.pool,
		.identity = &m->identity,
		.checkpoints = m->o.checkpoints,
		.done = on_fetched,
		.owner = m,
	};
}

struct master *master_start(const struct master_options *o)
{
	struct master *m = mem_alloc(sizeof(*m));

	m->o = *o;
	m->o.storage.loop = o->loop;
	m->identity.role = RPC_MASTER;
	m->identity.key = o->key;
	m->identity.node = o->member;
	m->identity.credential = o->credential;
	m->started_ms = loop_now_ms(o->loop);
	init_quorum(m);
	root_wait_init(m);
	reports_init(&m->reports);
	report_pacer_init(&m->report_pacer, o->loop, worker_report_waits, m);
	m->worker_names = worker_names_new(o->loop, o->pool, o->workers_file);
	m->health = health_monitor_new(m);
	change_log_init(&m->changes);
	ended_log_init(&m->ended);
	list_init(&m->past);
	list_init(&m->leader_waits);
	list_init(&m->page_calls);
	list_init(&m->look.link);
	open_server(m);
	open_locator(m);
	open_peers(m);
	begin_to_join(m);
	open_journal(m);
	open_security(m);
	locator_start(&m->locator, m->journal);
	return m;
}

/* Stopping, in the order in which it goes. */

static void on_journal_closed(void *owner)
{
	struct master *m = owner;
	void (*stopped)(void *owner, bool clean) = m->stopped;
	void *stopped_owner = m->stopped_owner;

	if (m->server || !list_empty(&m->past) || m->transfer.busy ||
	    m->join.busy || m->compare.state != COMPARE_IDLE ||
	    !locator_stop(&m->locator)) {
		stopped(stopped_owner, false);
		return;
	}
	free(m->leader);
	free(m->block_size_warning);
	locator_close(&m->locator);
	trust_publisher_close(&m->trust);
	reports_close(&m->reports);
	health_monitor_free(m->health);
	worker_names_free(m->worker_names);
	guard_peers_free(m->guard_peers);
	change_log_close(&m->changes);
	ended_log_close(&m->ended);
	free(m);
	stopped(stopped_owner, true);
}

static void on_idle_look(struct timer *t)
{
	struct master *m = container_of(t, struct master, look);

	on_look(t);
	loop_timer_stop(&m->look);
	if ((!locator_stop(&m->locator) || m->server || !list_empty(&m->past) ||
	     !transfer_stop(&m->transfer) || !join_stop(&m->join) ||
	     !compare_stop(&m->compare)) &&
	    loop_now_ms(m->o.loop) < m->idle_until_ms) {
		loop_timer_start(m->o.loop, &m->look, LOOK_MS, on_idle_look);
		return;
	}
	peers_close(m->peers);
	journal_close(m->journal, on_journal_closed, m);
}

static void on_term_ended(void *owner)
{
	struct master *m = owner;

	m->term = NULL;
	journal_stop(m->journal);
	loop_timer_stop(&m->advertise);
	report_pacer_stop(&m->report_pacer);
	rpc_server_close(m->server);
	m->idle_until_ms = loop_now_ms(m->o.loop) + IDLE_MS;
	loop_timer_stop(&m->look);
	loop_timer_start(m->o.loop, &m->look, 0, on_idle_look);
}

static void stop_term(struct master *m, uint64_t drain_ms)
{
	root_wait_resume(m);
	compare_follow(&m->compare);
	leader_lease_update(&m->lease);
	trust_publisher_stop(&m->trust);
	quorum_changed(m);
	if (!m->term) {
		on_term_ended(m);
		return;
	}
	list_push_back(&m->past, &m->term->link);
	term_end(m->term, drain_ms, on_term_ended, m);
}

static void on_transferred(struct journal_transfer *h, int code)
{
	log_info("leadership transferred before shutdown", "ok=%d", code == 0);
	stop_term(container_of(h, struct master, leader_transfer), DRAIN_MS);
}

/* Another one leads first, if there is one: writers wait for milliseconds. */
void master_end(struct master *m, void (*stopped)(void *owner, bool clean),
		void *owner)
{
	m->stopped = stopped;
	m->stopped_owner = owner;
	m->leader_transfer.done = on_transferred;
	if (!m->term ||
	    journal_transfer_leadership(m->journal, &m->leader_transfer))
		stop_term(m, DRAIN_MS);
}

bool master_drain_persisting(struct master *m)
{
	return !m->term || persister_drain(&m->term->persister);
}

void master_kill(struct master *m, void (*stopped)(void *owner, bool clean),
		 void *owner)
{
	m->stopped = stopped;
	m->stopped_owner = owner;
	stop_term(m, 0);
}

const char *master_address(const struct master *m, unsigned i)
{
	return i < m->n_addresses ? m->addresses[i] : NULL;
}

int master_health(const struct master *m, struct err *err)
{
	if (m->stopped)
		return err_set(err, -ESHUTDOWN, "the master is shutting down");
	if (journal_waits_for_space(m->journal))
		return err_set(err, -ENOSPC, "%s", master_no_space_text);
	if (!m->serves)
		return err_set(err, -EAGAIN, "the master is still starting");
	if (m->removed)
		return err_set(err, -EPERM, "%s", master_removed_text);
	if (!m->term && !m->leader)
		return err_set(err, ERR_NOT_LEADER, "there is no leader");
	return 0;
}

int master_readiness(const struct master *m, struct err *err)
{
	const int rv = master_health(m, err);

	if (!rv && !m->root_wait.over)
		return err_set(err, -EAGAIN, "--ufs is not mounted yet");
	if (rv || m->term)
		return rv;
	if (!roster_self_votes(&m->roster))
		return err_set(err, -EAGAIN, "this master does not vote yet");
	if (!journal_has_caught_up(m->journal))
		return err_set(err, -EAGAIN,
			       "this master is catching up with the leader");
	return 0;
}

bool master_is_alone(const struct master *m)
{
	/* The members are unknown until the journal has started. */
	if (journal_waits_for_space(m->journal) && m->locator.book.n)
		return false;
	return !m->o.join && roster_is_single(&m->roster);
}

bool master_expects_leader(const struct master *m)
{
	return m->term || m->leader || m->join.found_leader || m->o.empty;
}

enum master_need master_need(const struct master *m)
{
	if (!m->term || m->term->state != TERM_SERVES || !master_is_alone(m))
		return MASTER_UNNEEDED;
	if (persister_is_flushing(&m->term->persister))
		return MASTER_NEEDED;
	if (!m->term->workers.n_live)
		return MASTER_UNNEEDED;
	if (persister_has_work(&m->term->persister))
		return MASTER_MAY_BE_NEEDED;
	return retention_has_drafts(&m->term->retention) ? MASTER_MAY_BE_ASKED
							 : MASTER_UNNEEDED;
}

struct namespace *master_namespace(struct master *m)
{
	return journal_namespace(m->journal);
}
