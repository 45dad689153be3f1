/*
 * A master as a member of the quorum.  It joins, connects the journal to the
 * other masters, and begins or ends a term (term.h) when the leader changes.
 */
#include "master/master_private.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/format.h"
#include "master/audit_calls.h"
#include "master/leftovers/leftovers.h"
#include "master/metadata/precheck.h"
#include "master/quorum/reachable.h"
#include "master/serve/serve.h"
#include "runtime/network/address.h"
#include "runtime/network/address_match.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

static void fetch(void *owner, uint64_t index, raft_id member)
{
	struct master *m = owner;

	transfer_begin(&m->transfer, index, member,
		       locator_route(&m->locator, member, ""));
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

/* Notes what the record is about to remove from the namespace. */
static void on_applying(void *owner, const struct namespace *ns,
			const struct journal_record *record)
{
	struct master *m = owner;
	struct replaced *replaced =
		m->term ? &m->term->retention.replaced : NULL;
	const struct list *first;
	struct inode_view v;

	if (m->o.leftovers)
		leftovers_applying(m->o.leftovers, ns, record);
	if (m->o.backups)
		leftovers_applying(m->o.backups, ns, record);
	if (replaced)
		replaced_applying(replaced, record);
	if (m->term && m->o.leftovers)
		policy_updater_applying(&m->term->policy_updater, record);
	if (record->type != JOURNAL_remove ||
	    record->remove.what != REMOVE_ALL ||
	    precheck_follow(ns, &record->remove.at, &v, NULL) ||
	    !S_ISDIR(v.mode))
		return;
	/* It will be refused, and workers would stop sharing the files. */
	if (!(v.flags & ATTR_WRITABLE))
		return;
	first = ended_log_add_tree(&m->ended, record->stamp.time_ms, ns, v.id);
	if (replaced)
		replaced_add_notes(replaced, first);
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
	resume_notes_applied(&m->notes, record);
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
		master_tell_ready(m, 0, NULL);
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

static uint64_t probe(void *owner, raft_id member, uint64_t step_ms)
{
	const struct master *m = owner;

	return peers_probe(m->peers, member, step_ms);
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

void master_tell_ready(struct master *m, int code, const struct err *err)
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

static void on_migrated(struct master *m, int code, const struct err *err)
{
	const struct term_options o = {
		.loop = m->o.loop,
		.journal = m->journal,
		.storage = &m->o.storage,
		.identity = &m->identity,
		.host = m->o.host,
		.reports = &m->reports,
		.changes = &m->changes,
		.notes = &m->notes,
		.times = &m->times,
		.member = m->o.member,
		.leftovers = m->o.leftovers,
		.backups = m->o.backups,
		.most_workers = m->o.most_workers,
		.syncs_new_mounts = m->o.syncs_new_mounts,
		.forget_workers_ms = m->o.forget_workers_ms,
		.answers_file = m->o.answers_file,
		.negative_ttl_ms = m->o.negative_ttl_ms,
		.memory_limit = m->o.memory_limit,
		.memory_ceiling = m->o.memory_ceiling,
		.durable = m->o.durable,
		.wall_ms = wall_ms,
		.owner = m,
	};

	if (!code) {
		m->term = term_begin(&o);
		replaced_resume(&m->term->retention.replaced, &m->ended);
		compare_lead(&m->compare);
		metric_set(METRIC_leads, 1);
		metric_add(METRIC_terms, 1);
		leader_lease_update(&m->lease);
		quorum_changed(m);
	}
	master_tell_ready(m, code, err);
}

static void on_leads(void *owner, int code, const struct err *err)
{
	struct master *m = owner;

	if (m->stopped) /* already on its way out: too late to serve */
		return;
	if (code) {
		master_tell_ready(m, code, err);
		return;
	}
	m->removed = false;
	learn_cluster(m);
	set_leader(m, NULL);
	migration_begin(m, on_migrated);
}

/* Frees the terms that have got their last answer. */
void master_free_past_terms(struct timer *t)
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
		loop_timer_start(m->o.loop, &m->look, LOOK_MS,
				 master_free_past_terms);
}

/* An installed checkpoint does not say which reported blocks became stale. */
static void look_at_reports(struct master *m)
{
	struct journal_numbers numbers;

	journal_numbers(m->journal, &numbers);
	if (numbers.installs != m->installs)
		reports_clear(&m->reports);
	m->installs = numbers.installs;
}

/* The ended term's calls get no reply; their callers retry at the next leader.
 */
static void on_follows(void *owner, const char *leader)
{
	struct master *m = owner;

	if (m->stopped)
		return;
	migration_cancel(m);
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
		call_queue_flush(&m->calls);
		leader_lease_update(&m->lease);
		trust_publisher_follow(&m->trust);
		rpc_server_disconnect(m->server);
		loop_timer_stop(&m->look); /* An earlier term may linger. */
		loop_timer_start(m->o.loop, &m->look, LOOK_MS,
				 master_free_past_terms);
	}
	if (leader) {
		m->removed = false;
		learn_cluster(m);
		look_at_reports(m);
		quorum_changed(m);
		master_tell_ready(m, 0, NULL);
	}
}

/* Joining. */

static void on_joined(void *owner, int code, const struct err *err)
{
	struct master *m = owner;

	m->join_heard = true;
	if (!code) {
		if (m->serves)
			master_tell_ready(m, 0, NULL);
		return;
	}
	m->err = *err;
	if (m->told) /* only now somebody answers */
		m->o.broken(m->o.owner, &m->err);
	else
		master_tell_ready(m, code, &m->err);
}

static void on_join_waits(void *owner, const struct err *err)
{
	struct master *m = owner;

	m->join_heard = true;
	if (m->serves)
		master_tell_ready(m, 0, NULL);
	else if (m->o.waits)
		m->o.waits(m->o.owner, err);
}

void master_begin_to_join(struct master *m)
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

/* Opening. */

void master_open_peers(struct master *m)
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

void master_open_journal(struct master *m)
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
		.probe = probe,
		.times_file = m->o.times_file,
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
		.applying = on_applying,
		.applied = on_applied,
		.finalized = on_finalized,
		.times = &m->times,
		.broken = on_broken,
	};

	memcpy(j.uuid, m->o.uuid, sizeof(j.uuid));
	m->journal = m->roster.journal = journal_start(&j);
}
