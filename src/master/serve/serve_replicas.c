/* Serves the calls that decommission a worker, start a rebalance, and report
 * the progress of replication. */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/serve/serve.h"

struct decommission_op {
	struct term *term;
	struct rpc_call *call;
	struct journal_req journal;
};

static void on_decommissioned(struct journal_req *journal,
			      const struct namespace_result *res)
{
	struct decommission_op *op =
		container_of(journal, struct decommission_op, journal);
	const struct decommission_reply reply = { .done = true };

	if (res->code == -ENOENT)
		rpc_fail(op->call, res->code,
			 "no such worker has ever registered");
	else if (res->code)
		rpc_fail(op->call, res->code, "%s", err_text(res->code));
	else
		rpc_reply(op->call, &reply);
	free(op);
}

/* Whether another worker remains that accepts new blocks. */
static bool others_stay(const struct term *t, uint32_t worker)
{
	const struct worker_set set = workers_set(&t->workers);
	unsigned i;

	for (i = 0; i < set.n; i++)
		if (set.workers[i].id != worker && set.workers[i].weight)
			return true;
	return false;
}

void serve_decommission(void *role, struct rpc_call *call, const void *request)
{
	const struct decommission_request *req = request;
	struct journal_record r = {
		.type = JOURNAL_decommission,
		.stamp = { .client = req->origin.client,
			   .sequence = req->origin.sequence },
		.decommission = { .worker = req->worker, .back = req->back },
	};
	struct known_worker *k;
	struct decommission_op *op;
	struct term *t = role;

	if (wait_for_reports(role, call, request, serve_decommission))
		return;
	k = workers_get(&t->workers, req->worker);
	if (req->lost && k && k->live) {
		rpc_fail(call, -EBUSY,
			 "the worker is live: decommission it, and then stop "
			 "it");
		return;
	}
	if (!req->back && !req->lost && !others_stay(t, req->worker)) {
		rpc_fail(call, -EBUSY,
			 "cannot decommission worker %" PRIu32
			 ": there is no other "
			 "worker to take over its data",
			 req->worker);
		return;
	}
	if (k && (req->lost || req->back))
		k->removed = req->lost; /* takes effect once it is retired */
	op = mem_alloc(sizeof(*op));
	op->term = t;
	op->call = call;
	journal_submit(t->o.journal, &r, &op->journal, on_decommissioned);
}

void serve_replication(void *role, struct rpc_call *call, const void *request)
{
	const struct replication_request *req = request;
	struct term *t = role;

	if (wait_for_reports(role, call, request, serve_replication))
		return;
	if (req->rebalance)
		replicator_rebalance(&t->replicator, req->rate);
	const struct replicator_state s = replicator_state(&t->replicator);
	const struct durable_state unpersisted =
		durable_state(&t->retention.durable);
	const struct replication_reply reply = {
		.settled = s.settled && unpersisted.settled,
		.looked = s.counted && unpersisted.settled &&
			  workers_have_reported(&t->workers),
		.rule_files = s.rule_files,
		.retire_files = s.retire_files,
		.retire_bytes = s.retire_bytes,
		.move_files = s.move_files,
		.move_bytes = s.move_bytes,
		.failed = s.failed,
		.unpersisted_files = unpersisted.only.files,
		.unpersisted_bytes = unpersisted.only.bytes,
		.unpersisted_failed = unpersisted.only.failed,
		.open_drafts = unpersisted.open_drafts,
		.drain_waits = s.drain_waits,
	};
	rpc_reply(call, &reply);
}
