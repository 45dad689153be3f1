/*
 * Answers workers, which register and report, and who asks for the set of them.
 *
 * After a restart of the master nobody is told the set until all workers that
 * the journal knows have registered again, or three heartbeats have passed.
 * Commands and jobs that depend on the workers also wait for their reports.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/serve/state.h"

#define UUID_LEN  16
#define GATHER_MS 3000 /* three heartbeats */

static void gather_tell_set(struct term *t);

schema_str str_of(const char *s)
{
	return (schema_str){ s, s ? strlen(s) : 0 };
}

/* Only a holder of the key that says it is a worker. */
static bool may_register(struct rpc_call *call)
{
	const struct rpc_peer *peer = rpc_call_peer(call);

	if (peer->has_key && peer->role == RPC_WORKER)
		return true;
	rpc_fail(call, -EACCES,
		 "only workers that hold the cluster key may register");
	return false;
}

struct register_op {
	struct term *term;
	struct rpc_call *call;
	const struct register_worker_request *req;
	struct journal_req journal;
};

static void reply_registered(struct term *t, struct rpc_call *call,
			     const struct register_worker_request *req,
			     uint32_t id)
{
	struct register_worker_reply reply = { .id = id };
	struct namespace_totals totals;

	reply.heard = workers_register(&t->workers, id, req);
	heeder_registered(&t->heeder, id);
	durable_registered(&t->retention.durable, id);
	expiry_wait(&t->expiry);
	if (t->workers.n_live >= t->gathering.known)
		gather_tell_set(t);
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

	if (res->code)
		rpc_fail(op->call, res->code, "worker not registered: %s",
			 err_text(res->code));
	else
		reply_registered(op->term, op->call, op->req,
				 (uint32_t)res->id);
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
		rpc_fail(call, -EINVAL, "a worker's uuid has %d bytes",
			 UUID_LEN);
		return;
	}
	id = namespace_worker(journal_namespace(t->o.journal), req->uuid);
	if (id) {
		reply_registered(t, call, req, id);
		return;
	}
	op = mem_alloc(sizeof(*op));
	op->term = t;
	op->call = call;
	op->req = req;
	r.worker.uuid = req->uuid;
	journal_submit(t->o.journal, &r, &op->journal, on_registered);
}

void serve_heartbeat(void *role, struct rpc_call *call, const void *request)
{
	const struct heartbeat_request *req = request;
	struct heartbeat_reply reply;
	struct term *t = role;

	if (!may_register(call))
		return;
	workers_heartbeat(&t->workers, req, &reply);
	heeder_reported(&t->heeder, req);
	replicator_reported(&t->replicator, &req->complete);
	if (req->added.n + req->complete.n >= WORKERS_MANY_FILES)
		expiry_wait(&t->expiry);
	reply.mounts = t->mount_changes;
	rpc_reply(call, &reply);
	if (!list_empty(&t->gathering.expiry.link) && !t->gathering.waiting &&
	    workers_have_reported(&t->workers))
		gather_end(t);
}

static void take_holds(struct reports *r, struct journal *j, uint64_t now_ms,
		       struct rpc_call *call, const void *request)
{
	struct holds_reply reply = { 0 };

	reports_expire(r, now_ms);
	reply.report = !reports_take(r, journal_namespace(j), request, now_ms);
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
	struct master *m = role;

	if (!may_register(call))
		return;
	if (m->term)
		lease_answer(&m->lease, call, request, take_holds_leading);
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
			.capacity = k->capacity,
			.used = k->used,
			.last_heartbeat_ms = k->seen_wall_ms,
			.live = k->live,
			.decommissioned = k->retired,
			.tiers = { k->tiers, k->n_tiers },
		};
		for (a = 0; a < k->n_addresses; a++)
			*s++ = str_of(k->addresses[a]);
	}
	return infos;
}

static void reply_workers(const struct term *t, struct rpc_call *call)
{
	struct workers_reply reply = { 0 };
	struct namespace_totals totals;
	struct worker_info *infos;
	schema_str *strings;
	size_t i;

	namespace_totals(journal_namespace(t->o.journal), &totals);
	infos = describe_workers(&t->workers, &strings);
	/* By this all place blocks. */
	for (i = 0; i < t->workers.n; i++)
		infos[i].capacity = workers_weight(t->workers.at[i]);
	reply.epoch = t->workers.epoch;
	reply.workers.at = infos;
	reply.workers.n = t->workers.n;
	reply.block_size = totals.block_size;
	rpc_reply(call, &reply);
	free(strings);
	free(infos);
}

/* A call that waits until the workers have come back. */
struct gatherer {
	struct list link;
	struct rpc_call *call;
	const void *request; /* of a command, as is `handler` */
	rpc_handler handler;
};

void serve_workers(void *role, struct rpc_call *call,
		   const void *request ATTR_UNUSED)
{
	struct term *t = role;
	struct gatherer *g;

	if (!t->gathering.waiting) {
		reply_workers(t, call);
		return;
	}
	g = mem_alloc(sizeof(*g));
	g->call = call;
	list_push_back(&t->gathering.calls, &g->link);
}

static void gather_tell_set(struct term *t)
{
	struct gatherer *g;
	struct list *link;

	t->gathering.waiting = false;
	durable_look(&t->retention.durable, 0);
	replicator_look(&t->replicator, 0);
	while ((link = list_pop_front(&t->gathering.calls))) {
		g = list_entry(link, struct gatherer, link);
		if (t->state != TERM_SERVES) /* they may not all be back */
			rpc_fail(g->call, ERR_NOT_LEADER, "%s",
				 err_text(ERR_NOT_LEADER));
		else
			reply_workers(t, g->call);
		free(g);
	}
}

bool gather_defers(struct term *t, struct rpc_call *call, const void *request,
		   rpc_handler handler)
{
	struct gatherer *g;

	if (list_empty(&t->gathering.expiry.link))
		return false;
	g = mem_alloc(sizeof(*g));
	g->call = call;
	g->request = request;
	g->handler = handler;
	list_push_back(&t->gathering.commands, &g->link);
	return true;
}

void gather_end(struct term *t)
{
	struct gatherer *g;
	struct list *link;

	loop_timer_stop(&t->gathering.expiry);
	gather_tell_set(t);
	if (t->state == TERM_SERVES)
		jobs_resume(&t->jobs);
	while ((link = list_pop_front(&t->gathering.commands))) {
		g = list_entry(link, struct gatherer, link);
		if (t->state != TERM_SERVES)
			rpc_fail(g->call, ERR_NOT_LEADER, "%s",
				 err_text(ERR_NOT_LEADER));
		else
			g->handler(t, g->call, g->request);
		free(g);
	}
}

static void on_gather_expired(struct timer *timer)
{
	gather_end(container_of(timer, struct term, gathering.expiry));
}

void gather_begin(struct term *t)
{
	struct namespace_totals totals;

	namespace_totals(journal_namespace(t->o.journal), &totals);
	list_init(&t->gathering.commands);
	t->gathering.known = totals.workers;
	t->gathering.waiting = totals.workers > 0;
	if (t->gathering.waiting)
		loop_timer_start(t->o.loop, &t->gathering.expiry, GATHER_MS,
				 on_gather_expired);
	else
		jobs_resume(&t->jobs);
}
