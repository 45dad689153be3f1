/* Serves `leader_work`, which names the leader's unfinished background work. */

#include <stdlib.h>

#include "base/mem.h"
#include "master/serve/serve.h"

static bool has_drops(const struct workers *w)
{
	for (size_t i = 0; i < w->n; i++)
		if (w->at[i]->live && w->at[i]->n_drops)
			return true;
	return false;
}

static bool has_unpersisted_data(const struct term *t)
{
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct persist_op_view op;

	return backlog_below(ns, NAMESPACE_ROOT).files ||
	       persist_ops_next(ns, 0, &op);
}

void serve_leader_work(void *role, struct rpc_call *call, const void *)
{
	const struct term *t = role;
	const struct worker_set live = workers_set(&t->workers);
	const struct replicator_state replicas =
		replicator_state(&t->replicator);
	const struct durable *durable = &t->retention.durable;
	const struct {
		const char *name;
		uint64_t amount;
		bool is_busy; /* even without an amount */
	} kinds[] = {
		{ "block reports", 0,
		  t->worker_wait.registering ||
			  !workers_have_reported(&t->workers) },
		{ "jobs", t->jobs.n_running, false },
		{ "preloads", t->preloader.n_working, false },
		{ "replica repairs",
		  replicas.rule_files + replicas.retire_files +
			  replicas.move_files,
		  live.n && (!replicas.settled || replicas.surveys) },
		{ "replica repairs that await a worker's restart", 0,
		  replicator_awaits_worker(&t->replicator) },
		{ "repairs of unpersisted files",
		  durable->repairs.by_ino.used + durable->repairs.by_op.used,
		  !durable_is_settled(durable) && has_unpersisted_data(t) },
		{ "drops of old versions", 0, has_drops(&t->workers) },
	};
	struct named_number busy[ARRAY_SIZE(kinds)];
	uint32_t *ids = mem_array(live.n + 1, sizeof(*ids));
	struct leader_work_reply reply = {
		.busy = { busy, 0 },
		.version = t->workers.epoch + t->workers.revocations +
			   t->dispatcher.submitted + durable->repairs.steps,
		.live_workers = { ids, live.n },
	};

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (kinds[i].amount || kinds[i].is_busy)
			busy[reply.busy.n++] =
				(struct named_number){ str_of(kinds[i].name),
						       kinds[i].amount };
	for (unsigned i = 0; i < live.n; i++)
		ids[i] = live.workers[i].id;
	rpc_reply(call, &reply);
	free(ids);
}
