/* Answers operators, who ask how the master is and what its journal has. */

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/health/monitor.h"
#include "master/journal/dump.h"
#include "master/journal/entry.h"
#include "master/journal/raft_files.h"
#include "master/serve/serve.h"

#define DUMP_LIMIT   1000 /* lines a reply */
#define STALLS_SAID  16   /* warnings of a report about persisting */
#define MASTERS_SAID 8    /* of which a report warns */

static void hex(char out[33], const uint8_t bytes[16])
{
	int i;

	for (i = 0; i < 16; i++)
		snprintf(out + 2 * i, 3, "%02x", bytes[i]);
}

#define NUMBER(name, value)              \
	out[n++] = (struct named_number) \
	{                                \
		str_of(name), value      \
	}

static unsigned journal_part(const struct master *m,
			     const struct namespace_totals *t,
			     struct named_number *out)
{
	struct journal_member member;
	struct journal_numbers j;
	unsigned n = 0, masters = 0;

	journal_numbers(m->journal, &j);
	NUMBER("inodes", t->inodes);
	NUMBER("files", t->files);
	NUMBER("directories", t->directories);
	NUMBER("mounts", t->mounts);
	NUMBER("commands_applied", t->applied);
	NUMBER("journal_index", j.index);
	NUMBER("journal_entries", j.entries);
	NUMBER("journal_records", j.records);
	NUMBER("journal_bytes_since_checkpoint", j.bytes);
	NUMBER("journal_bytes_waiting", j.waiting);
	NUMBER("checkpoints", j.checkpoints);
	NUMBER("checkpoint_failures", j.checkpoint_failures);
	while (journal_member(m->journal, masters, &member))
		masters++;
	NUMBER("masters", masters);
	NUMBER("term", journal_term(m->journal));
	return n;
}

/* What only a leader knows. */
static unsigned term_part(const struct term *t, uint64_t skipped,
			  struct named_number *out)
{
	const struct sync_numbers sync = syncer_numbers(&t->syncer);
	const struct persist_numbers persist = persister_numbers(&t->persister);
	const struct durable *durable = &t->retention.durable;
	unsigned n = 0;

	NUMBER("ufs_listings", t->loader.n_lists);
	NUMBER("ufs_stats", t->loader.n_stats);
	NUMBER("ufs_names_skipped", skipped);
	NUMBER("files_with_holders",
	       holders_files_held(&t->workers.o.reports->holders));
	NUMBER("workers_live", t->workers.n_live);
	NUMBER("lease_sessions", sessions_count(&t->sessions));
	NUMBER("sync_mounts", sync.mounts);
	NUMBER("sync_rounds", sync.rounds);
	NUMBER("sync_requests", sync.found.pages);
	NUMBER("sync_late_seconds", sync.late_ms / 1000);
	NUMBER("sync_new", sync.found.new);
	NUMBER("sync_changed", sync.found.changed);
	NUMBER("sync_gone", sync.found.gone);
	NUMBER("files_with_too_few_copies",
	       replicator_state(&t->replicator).rule_files);
	NUMBER("unpersisted_files", persist.files);
	NUMBER("unpersisted_bytes", persist.bytes);
	NUMBER("persist_steps", persist.ops);
	NUMBER("persist_steps_failing", persist.failing);
	NUMBER("unpersisted_age_seconds", persist.age_s);
	NUMBER("persist_stalled", persist.stalls != 0);
	NUMBER("namespace_bytes", memory_limit_used(&t->loader.memory));
	NUMBER("namespace_limit_bytes", t->loader.memory.bytes);
	NUMBER("namespace_forgotten", t->forgetter.forgotten);
	NUMBER("durable_replicas", durable->repairs.copies);
	NUMBER("under_replicated_files", durable_under_replicated(durable));
	NUMBER("replicas_restored", durable_is_settled(durable) &&
					    !durable_under_replicated(durable));
	return n;
}

#undef NUMBER

struct report {
	struct report_reply reply;
	struct named_number numbers[56];
	schema_str addresses[LISTEN_MAX],
		warnings[9 + CREDENTIALS_LISTED + MASTERS_SAID + STALLS_SAID],
		*strings;
	char masters[MASTERS_SAID][QUORUM_WARNING];
	char *persisting[STALLS_SAID];
	unsigned n_persisting;
	char skipped[512], late[512];
	struct worker_info *workers;
	schema_str *lost_addresses;
	struct health_result health;
	struct health_reason reasons[HEALTH_FAULTS];
};

static void report_late_sync(struct report *r, const struct term *t)
{
	const struct sync_numbers sync = syncer_numbers(&t->syncer);
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct mount_view v;
	char path[256];

	if (sync.late_ms < 1000 || namespace_mount(ns, sync.late_mount, &v))
		return;
	if (namespace_path(ns, v.root, path, sizeof(path)) < 0)
		strcpy(path, "a mount");
	snprintf(r->late, sizeof(r->late),
		 "the directories in use in %s exceed its refresh budget; "
		 "refreshes are %llu s late: if that matters, set "
		 "acached.sync.interval to a duration",
		 path, (unsigned long long)sync.late_ms / 1000);
	r->warnings[r->reply.warnings.n++] = str_of(r->late);
}

static void report_health(struct report *r, const struct master *m)
{
	health_monitor_assess(m->health, &r->health);
	r->reply.verdict = str_of(health_verdict_name(r->health.verdict));
	r->reply.reasons.at = r->reasons;
	for (unsigned i = 0; i < HEALTH_FAULTS; i++) {
		const struct health_finding *f = &r->health.faults[i];

		if (f->count)
			r->reasons[r->reply.reasons.n++] =
				(struct health_reason){
					str_of(health_fault_name(i)),
					str_of(f->text), str_of(f->fix)
				};
	}
}

/* Lists the workers that have registered with this leader, except removed and
 * forgotten ones, and then the lost workers that have not. */
static void report_workers(struct report *r, const struct term *t)
{
	const struct master *m = t->o.owner;
	size_t n_known, n = 0;
	struct health_worker *known =
		health_monitor_workers(m->health, &n_known);

	r->workers = mem_resize(describe_workers(&t->workers, &r->strings),
				n_known + 1, sizeof(*r->workers));
	r->lost_addresses = mem_array(n_known + 1, sizeof(*r->lost_addresses));
	for (size_t i = 0; i < t->workers.n; i++) {
		struct health_worker *w = &known[r->workers[i].id - 1];

		if (!w->forgotten &&
		    (!t->workers.at[i]->removed || !w->decommissioned))
			r->workers[n++] = r->workers[i];
		w->id = 0; /* handled */
	}
	for (size_t i = 0; i < n_known; i++) {
		if (!known[i].id || !health_worker_is_lost(&known[i]))
			continue;
		r->lost_addresses[i] = str_of(known[i].address);
		r->workers[n++] = (struct worker_info){
			.id = known[i].id,
			.host = str_of(known[i].host),
			.addresses = { &r->lost_addresses[i],
				       r->lost_addresses[i].len > 0 },
		};
	}
	r->reply.workers.at = r->workers;
	r->reply.workers.n = n;
	free(known);
}

static void report_credentials(struct report *r, const struct master *m)
{
	const struct due_credentials *d = health_monitor_credentials(m->health);

	for (size_t i = d->n_expired; i < d->n; i++)
		r->warnings[r->reply.warnings.n++] = str_of(d->at[i].text);
}

static void report_skipped(struct report *r, struct term *t)
{
	size_t at = 0;
	const struct map_slot *first = map_next(&t->loader.skipped.by_dir, &at);
	char path[300];
	const ssize_t len = namespace_path(journal_namespace(t->o.journal),
					   first->key, path, sizeof(path));

	snprintf(r->skipped, sizeof(r->skipped),
		 "some names in a storage are not shown (ufs_names_skipped); "
		 "the log lists them with the reason; correct those below %s",
		 len < 0 ? "/" : path);
	r->warnings[r->reply.warnings.n++] = str_of(r->skipped);
}

static void report_term(struct report *r, struct term *t)
{
	const uint64_t skipped = skipped_total(&t->loader.skipped,
					       journal_namespace(t->o.journal));
	unsigned i, n;

	r->n_persisting =
		persister_warnings(&t->persister, r->persisting, STALLS_SAID);
	report_workers(r, t);
	report_credentials(r, t->o.owner);
	r->reply.epoch = t->workers.epoch;
	r->reply.numbers.n +=
		term_part(t, skipped, r->numbers + r->reply.numbers.n);
	if (skipped)
		report_skipped(r, t);
	n = quorum_warnings(t->o.owner, r->masters, MASTERS_SAID);
	for (i = 0; i < n; i++)
		r->warnings[r->reply.warnings.n++] = str_of(r->masters[i]);
	if (syncer_numbers(&t->syncer).slow_mount)
		r->warnings[r->reply.warnings.n++] = str_of(
			"syncing a mount takes longer than its "
			"acached.sync.interval: older metadata is revalidated "
			"on access");
	report_late_sync(r, t);
	for (i = 0; i < r->n_persisting; i++)
		r->warnings[r->reply.warnings.n++] = str_of(r->persisting[i]);
	if (durable_under_replicated(&t->retention.durable))
		r->warnings[r->reply.warnings.n++] = str_of(
			"some unpersisted files have too few replicas "
			"(under_replicated_files): they are copied as soon as "
			"a healthy worker on another host has room");
	if (t->workers.n_live == 0)
		r->warnings[r->reply.warnings.n++] =
			str_of("no worker is live");
}

void serve_report(void *role, struct rpc_call *call, const void *request)
{
	const struct report_request *req = request;
	struct term *term = role;
	const struct master *m = term->o.owner;
	struct report r = { 0 };
	struct namespace_totals t;
	char uuid[33];
	unsigned i;

	if (health_monitor_is_waiting(m->health) &&
	    wait_for_workers(term, call, request, serve_report))
		return;
	namespace_totals(journal_namespace(m->journal), &t);
	hex(uuid, t.uuid);
	for (i = 0; i < m->n_addresses; i++)
		r.addresses[i] = str_of(m->addresses[i]);
	r.reply.cluster = str_of(uuid);
	r.reply.version = str_of(PACKAGE_VERSION);
	r.reply.uptime_ms = loop_now_ms(m->o.loop) - m->started_ms;
	r.reply.role = str_of("leader");
	r.reply.addresses.at = r.addresses;
	r.reply.addresses.n = m->n_addresses;
	r.reply.block_size = t.block_size;
	r.reply.numbers.at = r.numbers;
	r.reply.numbers.n = journal_part(m, &t, r.numbers);
	r.reply.warnings.at = r.warnings;
	if (m->block_size_warning && !req->brief)
		r.warnings[r.reply.warnings.n++] =
			str_of(m->block_size_warning);
	if (!req->brief)
		report_term(&r, term);
	report_health(&r, m);
	rpc_reply(call, &r.reply);
	free(r.strings);
	for (i = 0; i < r.n_persisting; i++)
		free(r.persisting[i]);
	free(r.workers);
	free(r.lost_addresses);
}

/* journal dump */

struct lines {
	schema_str at[DUMP_LIMIT];
	size_t n, bytes;
};

static bool is_full(const struct lines *l)
{
	return l->n == DUMP_LIMIT || l->bytes > REPLY_BYTES;
}

static void add_line(struct lines *l, char *line)
{
	l->at[l->n++] = str_of(line);
	l->bytes += strlen(line);
}

/* The records of an entry; what does not fit is counted. */
static void dump_entry(struct lines *l, uint64_t index, const void *buf,
		       size_t len)
{
	struct journal_record record;
	struct entry_reader r;
	msgpack_zone *zone = msgpack_zone_new(8192);
	char line[96];

	if (!zone)
		abort();
	if (entry_open(&r, buf, len, NULL) == 0) {
		while (l->n < DUMP_LIMIT - 1 && l->bytes < REPLY_BYTES &&
		       entry_next(&r, &record, zone, NULL) > 0)
			add_line(l, dump_record(index, &record));
		if (r.n) {
			snprintf(line, sizeof(line),
				 "{\"index\":%llu,\"left_out\":%u}",
				 (unsigned long long)index, r.n);
			add_line(l, mem_str(line));
		}
	}
	msgpack_zone_free(zone);
}

static size_t limit_of(const struct journal_dump_request *req)
{
	return req->limit ? req->limit : DUMP_LIMIT;
}

static void reply_lines(struct rpc_call *call, struct lines *l,
			struct journal_dump_reply *reply)
{
	size_t i;

	reply->records.at = l->at;
	reply->records.n = l->n;
	rpc_reply(call, reply);
	for (i = 0; i < l->n; i++)
		free((char *)(uintptr_t)l->at[i].ptr);
	free(l);
}

/* What is in memory. */
static void dump_recent(struct master *m, struct rpc_call *call, uint64_t after,
			size_t limit)
{
	struct journal_dump_reply reply = { .last = after };
	struct lines *l = mem_alloc(sizeof(*l));
	const void *buf;
	uint64_t index;
	size_t len;

	while (!is_full(l) && l->n < limit &&
	       (buf = journal_recent(m->journal, reply.last, &index, &len))) {
		if (l->n && l->bytes + len > REPLY_BYTES)
			break;
		dump_entry(l, index, buf, len);
		reply.last = index;
	}
	reply.more = journal_recent(m->journal, reply.last, &index, &len);
	reply_lines(call, l, &reply);
}

/* What is only on disk: entries after `after` and before `before`. */
struct dump_op {
	struct master *m;
	struct rpc_call *call;
	uint64_t after, before;
	size_t limit;
	struct journal_dump_reply reply;
	struct lines *lines;
	struct task task;
};

/* On a pool thread. */
static bool on_entry(void *owner, const void *entry, size_t len)
{
	struct dump_op *op = owner;
	struct lines *l = op->lines;
	struct entry_reader r;

	if (entry_open(&r, entry, len, NULL) || r.index >= op->before)
		return false;
	if (r.index <= op->after)
		return true;
	if (is_full(l) || l->n >= op->limit ||
	    (l->n && l->bytes + len > REPLY_BYTES))
		return false;
	dump_entry(l, r.index, entry, len);
	op->reply.last = r.index;
	return true;
}

static ssize_t read_disk(struct task *t)
{
	struct dump_op *op = container_of(t, struct dump_op, task);

	return raft_files_read(op->m->o.raft_dir, on_entry, op, NULL);
}

static void on_disk_read(struct task *t)
{
	struct dump_op *op = container_of(t, struct dump_op, task);

	op->reply.more = true; /* what is in memory comes next */
	if (op->lines->n) {
		reply_lines(op->call, op->lines, &op->reply);
	} else {
		free(op->lines);
		dump_recent(op->m, op->call, op->after, op->limit);
	}
	free(op);
}

void serve_journal_dump(void *role, struct rpc_call *call, const void *request)
{
	const struct journal_dump_request *req = request;
	const struct term *term = role;
	struct master *m = term->o.owner;
	struct dump_op *op;
	uint64_t oldest;
	size_t len;

	if (!m->o.raft_dir || !journal_recent(m->journal, 0, &oldest, &len) ||
	    req->after + 1 >= oldest) {
		dump_recent(m, call, req->after, limit_of(req));
		return;
	}
	op = mem_alloc(sizeof(*op));
	op->m = m;
	op->call = call;
	op->after = req->after;
	op->before = oldest;
	op->limit = limit_of(req);
	op->reply.last = req->after;
	op->lines = mem_alloc(sizeof(*op->lines));
	workpool_submit(m->o.pool, m->o.loop, &op->task, read_disk,
			on_disk_read);
}

/* Of this one its socket, for who is on this machine. */
static const char *leader_for(const struct master *m, struct rpc_call *call)
{
	if (!m->term)
		return m->leader;
	return rpc_call_peer(call)->local || !*own_address(m) ? m->addresses[0]
							      : own_address(m);
}

void serve_leader(void *role, struct rpc_call *call, const void *)
{
	const char *leader = leader_for(role, call);
	const struct leader_reply reply = { str_of(leader) };

	if (leader)
		rpc_reply(call, &reply);
	else
		rpc_fail(call, ERR_NOT_LEADER, "there is no leader");
}
