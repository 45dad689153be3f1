/* Serves `worker_work`, which names the worker's unfinished background work. */

#include <string.h>

#include "worker/state.h"

static uint64_t count_fills(const struct worker *w)
{
	const struct prefetch_queue *prefetch = &w->readahead.prefetch;

	/* Loads and prefetches may be between two fetches. */
	return w->fetcher.fetches.unfinished + w->loads.calls +
	       prefetch->fetching;
}

void serve_worker_work(void *role, struct rpc_call *call, const void *request)
{
	const struct worker_work_request *req = request;
	struct worker *w = role;
	const struct first_reads *reads = &w->loads.first_reads;
	const struct store_backlog store = store_backlog(w->env.store);

	if (req->heartbeat)
		heartbeat_flush(&w->heartbeat);
	const struct {
		const char *name;
		uint64_t amount;
		bool is_busy; /* even without an amount */
	} kinds[] = {
		{ "fills", count_fills(w), false },
		{ "local replicas", 0,
		  w->replicas.filling || !list_empty(&w->replicas.own_copies) ||
			  !list_empty(&w->replicas.checks) },
		{ "index writes", 0, store.writes_index },
		{ "moves between tiers", 0, store.moves },
		{ "block reports", 0,
		  store.has_changes ||
			  report_targets_are_behind(&w->heartbeat.targets) },
		{ "read reports", reads->n_queued, reads->calling },
		{ "heartbeat", 0, w->heartbeat.flush != FLUSH_NONE },
	};
	struct named_number busy[ARRAY_SIZE(kinds)];
	struct worker_work_reply reply = {
		.busy = { busy, 0 },
		.version = w->heartbeat.life + w->fetcher.fetches.started +
			   reads->calls + store.version,
	};

	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (kinds[i].amount || kinds[i].is_busy)
			busy[reply.busy.n++] = (struct named_number){
				{ kinds[i].name, strlen(kinds[i].name) },
				kinds[i].amount
			};
	rpc_reply(call, &reply);
}
