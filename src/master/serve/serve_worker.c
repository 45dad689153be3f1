/*
 * Serves the workers' registrations, heartbeats, block reports and first reads,
 * and the `workers` call, which returns the worker set.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/cluster/worker_ids.h"
#include "core/namespace/format.h"
#include "master/health/mount_reads.h"
#include "master/health/worker_names.h"
#include "master/security/rights.h"
#include "master/serve/serve.h"

#define UUID_LEN 16
/* The time in which a running worker finds a new leader. */
#define FIND_LEADER_MS timeout_scaled(2000)

static bool may_register(struct rpc_call *call)
{
	const struct rpc_peer *peer = rpc_call_peer(call);

	if (peer->role == RPC_WORKER &&
	    (peer->has_key ||
	     rpc_call_principal(call)->role == PRINCIPAL_WORKER))
		return true;
	rpc_fail(call, -EACCES,
		 "only workers that hold the cluster key or a worker's token "
		 "may register");
	return false;
}

struct register_op {
	struct term *term;
	struct rpc_call *call;
	const struct register_worker_request *req;
	struct journal_req journal;
};

/* Names the worker by its first TCP address. */
static void remember_name(struct master *m, uint32_t id,
			  const struct register_worker_request *req)
{
	schema_str address = { "", 0 };

	for (size_t i = req->addresses.n; i-- > 0;)
		if (req->addresses.at[i].len < 5 ||
		    memcmp(req->addresses.at[i].ptr, "unix:", 5) != 0)
			address = req->addresses.at[i];
	worker_names_set(m->worker_names, id, req->host, address);
}

/* Whether the worker may be running, but has not found this leader yet. */
static bool may_still_register(const struct term *t, uint32_t id)
{
	const struct worker_entry *e = worker_table_get(&t->workers.table, id);

	return t->worker_wait.registering && id <= t->worker_wait.known &&
	       (e ? e->info.live
		  : loop_now_ms(t->o.loop) < t->began_ms + FIND_LEADER_MS);
}

/* Fails the call unless it comes from the worker that owns the id.  The
 * leader's local worker never waits after their common reboot. */
static bool owns_id(const struct term *t, struct rpc_call *call,
		    const struct register_worker_request *req, uint32_t id)
{
	const struct known_worker *k = workers_get(&t->workers, id);
	int rv = 0;

	if (k)
		rv = workers_identify(k, req);
	else if (req->former_place && req->former_place != req->place &&
		 !rpc_call_peer(call)->local && may_still_register(t, id))
		rv = -EINPROGRESS;
	if (rv == -EEXIST)
		rpc_fail(call, rv,
			 "the state directory is a copy of that of worker "
			 "%" PRIu32 " on %s: remove worker/uuid from it",
			 id, k->host);
	else if (rv)
		rpc_fail(call, rv,
			 "the leader is checking whether worker %" PRIu32
			 " still runs elsewhere",
			 id);
	return !rv;
}

static void reply_registered(struct term *t, struct rpc_call *call,
			     const struct register_worker_request *req,
			     uint32_t id)
{
	struct register_worker_reply reply = { .id = id };
	struct namespace_totals totals;
	struct rights rights;
	struct err err;

	/* The connection of a revoked worker stays open for a moment. */
	if (rights_of(&rights, journal_namespace(t->o.journal),
		      rpc_call_principal(call), t->o.wall_ms(t->o.owner),
		      &err)) {
		rpc_fail_err(call, err.code, &err);
		return;
	}
	reply.heard = workers_register(&t->workers, id, req);
	remember_name(t->o.owner, id, req);
	departures_on_register(&t->departures, id);
	enroll_note_worker(t, rpc_call_principal(call), id);
	policy_updater_registered(&t->policy_updater, id, req->policy_version);
	durable_registered(&t->retention.durable, id);
	expiry_postpone(&t->expiry);
	worker_wait_on_register(t);
	namespace_totals(journal_namespace(t->o.journal), &totals);
	reply.epoch = t->workers.epoch;
	reply.heartbeat_ms = WORKERS_HEARTBEAT_MS;
	reply.block_size = totals.block_size;
	reply.cluster = (schema_bytes){ totals.uuid, sizeof(totals.uuid) };
	reply.master = t->o.member;
	rpc_reply(call, &reply);
}

static void on_registered(struct journal_req *journal,
			  const struct namespace_result *res)
{
	struct register_op *op =
		container_of(journal, struct register_op, journal);
	const uint32_t id = (uint32_t)res->id;
	const struct known_worker *k = workers_get(&op->term->workers, id);

	op->term->departures.records--;
	if (res->code)
		rpc_fail(op->call, res->code, "cannot register the worker: %s",
			 err_text(res->code));
	else if (!k || !k->live || owns_id(op->term, op->call, op->req, id))
		reply_registered(op->term, op->call, op->req, id);
	free(op);
}

void serve_register_worker(void *role, struct rpc_call *call,
			   const void *request)
{
	const struct register_worker_request *req = request;
	struct journal_record r = { .type = JOURNAL_worker };
	struct term *t = role;
	struct register_op *op;
	uint32_t id;

	if (!may_register(call))
		return;
	if (req->uuid.len != UUID_LEN) {
		rpc_fail(call, -EINVAL, "a worker's uuid must have %d bytes",
			 UUID_LEN);
		return;
	}
	id = namespace_worker(journal_namespace(t->o.journal), req->uuid);
	if (id && !owns_id(t, call, req, id))
		return;
	if (id && !departures_has_forgotten(&t->departures, id) &&
	    !worker_id_is_forgotten(journal_namespace(t->o.journal), id)) {
		reply_registered(t, call, req, id);
		return;
	}
	op = mem_alloc(sizeof(*op));
	op->term = t;
	op->call = call;
	op->req = req;
	r.worker.uuid = req->uuid;
	t->departures.records++;
	journal_submit(t->o.journal, &r, &op->journal, on_registered);
}

/* For the requests of `heartbeat` and `holds`. */
#define PACED_REPORT(call_, req, handler_)                                     \
	((struct paced_report){                                                \
		.call = (call_),                                               \
		.request = (req),                                              \
		.handler = (handler_),                                         \
		.worker = (req)->worker,                                       \
		.files =                                                       \
			(req)->added.n + (req)->complete.n + (req)->removed.n, \
	})

bool heartbeat_waits(struct master *m, struct rpc_call *call,
		     const void *request, rpc_handler handler)
{
	const struct heartbeat_request *req = request;

	return m->term && !req->leaving &&
	       report_pacer_defers(&m->report_pacer,
				   PACED_REPORT(call, req, handler));
}

void worker_report_waits(void *master, uint32_t worker)
{
	const struct master *m = master;
	struct known_worker *k =
		m->term ? workers_get(&m->term->workers, worker) : NULL;

	if (k && k->live)
		workers_seen(k);
}

void serve_heartbeat(void *role, struct rpc_call *call, const void *request)
{
	const struct heartbeat_request *req = request;
	struct heartbeat_reply reply;
	uint32_t *file_mounts;
	struct term *t = role;

	if (!may_register(call))
		return;
	workers_heartbeat(&t->workers, req, &reply);
	activity_record(t, req);
	file_mounts = mount_reads_heartbeat(t, req, &reply);
	policy_updater_reported(&t->policy_updater, req);
	replicator_reported(&t->replicator, req);
	if (req->added.n + req->complete.n >= REPORT_MANY_FILES)
		expiry_postpone(&t->expiry);
	reply.format = namespace_format(journal_namespace(t->o.journal));
	reply.mounts = t->mount_changes;
	reply.policy_version =
		policy_updater_version(&t->policy_updater, req->worker);
	rpc_reply(call, &reply);
	free(file_mounts);
	worker_wait_on_heartbeat(t, req->worker, req->epoch);
}

static void take_holds(struct reports *r, struct journal *j, uint64_t now_ms,
		       struct rpc_call *call, const void *request)
{
	struct holds_reply reply = { 0 };

	reports_expire(r, now_ms);
	reply.report = !reports_apply(r, journal_namespace(j), request, now_ms);
	rpc_reply(call, &reply);
}

static void take_holds_leading(void *role, struct rpc_call *call,
			       const void *request)
{
	struct term *t = role;

	take_holds(t->o.reports, t->o.journal, loop_now_ms(t->o.loop), call,
		   request);
}

/* A master without a tree would doubt all files.  One that leads has doubtful
 * files dropped, so it takes a report only while no other can lead: that one
 * may have made files which are not known here. */
void serve_holds(void *role, struct rpc_call *call, const void *request)
{
	const struct holds_request *req = request;
	struct master *m = role;

	if (!may_register(call) ||
	    report_pacer_defers(&m->report_pacer,
				PACED_REPORT(call, req, serve_holds)))
		return;
	worker_names_set(m->worker_names, req->worker, req->host, req->address);
	if (m->term)
		leader_lease_admit(&m->lease, call, request,
				   take_holds_leading);
	else if (m->leader)
		take_holds(&m->reports, m->journal, loop_now_ms(m->o.loop),
			   call, request);
	else
		master_refuse(m, call);
}

struct worker_info *describe_workers(const struct workers *w,
				     schema_str **strings)
{
	struct worker_info *infos = mem_array(w->n + 1, sizeof(*infos));
	const struct known_worker *k;
	size_t i, a, n = 0;
	schema_str *s;

	for (i = 0; i < w->n; i++)
		n += w->at[i]->n_addresses;
	*strings = s = mem_array(n + 1, sizeof(*s));
	for (i = 0; i < w->n; i++) {
		k = w->at[i];
		infos[i] = (struct worker_info){
			.id = k->id,
			.addresses = { s, k->n_addresses },
			.host = str_of(k->host),
			.zone = str_of(k->zone),
			.capacity = k->capacity,
			.used = k->used,
			.last_heartbeat_ms = k->seen_wall_ms,
			.live = k->live,
			.node = k->node,
			.decommissioned = k->retired,
			.tiers = { k->tiers, k->n_tiers },
		};
		for (a = 0; a < k->n_addresses; a++)
			*s++ = str_of(k->addresses[a]);
	}
	return infos;
}

/* For commands, and for processes of older releases. */
static void reply_with_statistics(const struct term *t, struct rpc_call *call,
				  uint64_t block_size)
{
	const struct workers *w = &t->workers;
	schema_str *strings;
	struct worker_info *infos = describe_workers(w, &strings);
	struct workers_reply reply = {
		.epoch = w->epoch,
		.workers = { infos, 0 },
		.block_size = block_size,
	};

	for (size_t i = 0; i < w->n; i++) {
		infos[i].capacity = workers_weight(w->at[i]);
		if (!departures_has_forgotten(&t->departures, infos[i].id))
			infos[reply.workers.n++] = infos[i];
	}
	rpc_reply(call, &reply);
	free(strings);
	free(infos);
}

void serve_workers(void *role, struct rpc_call *call, const void *request)
{
	const struct workers_request *req = request;
	struct namespace_totals totals;
	struct workers_reply reply;
	struct worker_info *infos;
	struct term *t = role;

	if (wait_for_workers(t, call, request, serve_workers))
		return;
	namespace_totals(journal_namespace(t->o.journal), &totals);
	if (!req->deltas) {
		reply_with_statistics(t, call, totals.block_size);
		return;
	}
	infos = worker_table_answer(&t->workers.table, req, &reply);
	reply.block_size = totals.block_size;
	rpc_reply(call, &reply);
	free(infos);
}

void serve_first_reads(void *role, struct rpc_call *call, const void *request)
{
	const struct first_reads_request *req = request;
	struct term *t = role;
	const struct first_reads_reply reply = {
		.pause_ms = preloader_note_reads(&t->preloader, req->reads),
	};

	rpc_reply(call, &reply);
}
