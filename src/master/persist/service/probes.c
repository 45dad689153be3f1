/*
 * Checks whether a worker is running now, on behalf of the stopping workers
 * that would leave their data to it (flush.c).
 *
 * A worker that has crashed stays live until its heartbeats have been missing
 * for WORKERS_DEAD_MS.  So the leader sends it a call that has no effect, and
 * relies on it only if it replies.  One probe serves all the requests that
 * arrived before it was sent.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "master/persist/attempts/calls.h"
#include "master/persist/service/service.h"

/* Well below the time for which a stopping worker waits without progress. */
#define PROBE_TIMEOUT_MS 3000

struct worker_probe {
	struct persister *p;
	struct known_worker *worker;
	struct rpc_pending pending;
	bool calling;
	uint64_t sent_round;  /* the round in which the last call was sent */
	uint64_t ended_round; /* the same for the last call that has ended */
	bool answered;        /* the result of that call */
};

uint64_t probes_new_round(struct persister *p)
{
	return ++p->probes.round;
}

/* An error reply also shows that the worker is running. */
static void on_probed(struct rpc_pending *pending, int code, const void *)
{
	struct worker_probe *probe =
		container_of(pending, struct worker_probe, pending);
	struct persister *p = probe->p;

	p->calls--;
	probe->calling = false;
	probe->ended_round = probe->sent_round;
	probe->answered = pending->answered;
	if (!pending->answered && !p->stopped) {
		peer_unreached(&probe->worker->peer, pending, code);
		calls_avoid(p, probe->worker->id);
	}
	persister_wake(p);
}

static void probe_send(struct worker_probe *probe)
{
	const struct drafts_lacking_request no_drafts = { 0 };
	struct persister *p = probe->p;

	p->calls++;
	probe->calling = true;
	probe->sent_round = p->probes.round;
	probe->pending = (struct rpc_pending){
		.deadline_ms = persister_now_ms(p) + PROBE_TIMEOUT_MS,
		.fd = -1,
	};
	rpc_call(peer_rpc(&probe->worker->peer),
		 RPC_WORKER_METHOD(drafts_lacking), &probe->pending, &no_drafts,
		 on_probed);
}

enum presence probes_check(struct persister *p, struct known_worker *k,
			   const struct probe_rounds *from)
{
	struct worker_probe *probe = map_get(&p->probes.by_worker, k->id);

	if (!probe) {
		probe = mem_alloc(sizeof(*probe));
		probe->p = p;
		probe->worker = k;
		map_put(&p->probes.by_worker, k->id, probe);
	}
	if (probe->ended_round >=
	    (probe->answered ? from->answered : from->failed))
		return probe->answered ? PRESENCE_RUNNING : PRESENCE_ABSENT;
	if (!probe->calling)
		probe_send(probe);
	return PRESENCE_UNKNOWN;
}

void probes_cancel_all(struct persister *p)
{
	struct worker_probe *probe;
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&p->probes.by_worker, &at))) {
		probe = slot->value;
		if (probe->calling)
			rpc_cancel(&probe->pending);
	}
}

void probes_close(struct persister *p)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&p->probes.by_worker, &at)))
		free(slot->value);
	map_close(&p->probes.by_worker);
}
