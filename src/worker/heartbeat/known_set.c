/*
 * Serves the `known_set` call: the set of workers as this worker last learned
 * it.  Clients get their updates here after a refusal of their epoch, and a new
 * leader learns the set of its predecessor.
 */

#include <inttypes.h>
#include <stdlib.h>

#include "worker/heartbeat/heartbeat.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

bool known_set_update(struct heartbeat *hb, const struct workers_reply *reply)
{
	const struct peer_set *set = &hb->cluster->set;
	uint64_t capacity = 0;

	if (reply->epoch != hb->known_set.epoch)
		log_info("workers changed", "epoch=%" PRIu64 " live=%u",
			 reply->epoch, set->live.n);
	worker_table_learn(&hb->known_set, reply);
	if (hb->homes_version == set->homes_version)
		return false;
	hb->homes_version = set->homes_version;
	for (unsigned i = 0; i < set->homes.n; i++)
		capacity += set->homes.workers[i].weight;
	store_set_cluster_capacity(hb->store, capacity);
	return true;
}

void serve_known_set(struct heartbeat *hb, struct rpc_call *call,
		     const struct known_set_request *req)
{
	const struct workers_request wanted = {
		.epoch = req->epoch,
		.deltas = req->deltas,
		.digest = req->digest,
	};
	struct workers_reply set;
	struct worker_info *infos;

	if (!hb->known_set.epoch) {
		rpc_fail(
			call, ERR_NO_WORKER,
			"this worker has not received the list of workers yet");
		return;
	}
	infos = worker_table_answer(&hb->known_set, &wanted, &set);
	set.block_size = hb->env->block_size;
	rpc_reply(call, &KNOWN_SET_AS(known_set_reply, &set));
	free(infos);
}
