/*
 * Serves the `known_set` call: the list of workers as this worker last learned
 * it.  With it, clients find the other workers while no master is available.
 */

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/heartbeat/heartbeat.h"

#define LOG_MODULE "worker"
#include "runtime/log.h"

static schema_str copy_str(schema_str s)
{
	return (schema_str){ mem_strn(s.ptr, s.len), s.len };
}

static void free_str(schema_str s)
{
	free((char *)(uintptr_t)s.ptr);
}

void known_set_free(struct known_set_reply *known)
{
	const struct worker_info *info = known->workers.at;
	size_t i;

	for (; info < known->workers.at + known->workers.n; info++) {
		for (i = 0; i < info->addresses.n; i++)
			free_str(info->addresses.at[i]);
		free((schema_str *)(uintptr_t)info->addresses.at);
		free_str(info->host);
	}
	free((struct worker_info *)(uintptr_t)known->workers.at);
	*known = (struct known_set_reply){ 0 };
}

/* What is needed to reach a worker. */
static struct worker_info copy_info(const struct worker_info *from)
{
	schema_str *addresses =
		mem_array(from->addresses.n + 1, sizeof(*addresses));
	size_t i;

	for (i = 0; i < from->addresses.n; i++)
		addresses[i] = copy_str(from->addresses.at[i]);
	return (struct worker_info){
		.id = from->id,
		.addresses = { addresses, from->addresses.n },
		.host = copy_str(from->host),
		.capacity = from->capacity,
		.used = from->used,
		.last_heartbeat_ms = from->last_heartbeat_ms,
		.live = from->live,
		.node = from->node,
	};
}

bool known_set_update(struct heartbeat *hb, const struct workers_reply *reply)
{
	struct worker_info *infos =
		mem_array(reply->workers.n + 1, sizeof(*infos));
	struct known_set_reply *known = &hb->known_set;
	const struct worker_set *live = &hb->cluster->set.live;
	const bool is_new = reply->epoch != known->epoch;
	uint64_t capacity = 0;
	size_t i;

	for (i = 0; i < live->n; i++)
		capacity += live->workers[i].weight;
	store_set_cluster_capacity(hb->store, capacity);
	if (is_new)
		log_info("workers changed", "epoch=%" PRIu64 " live=%u",
			 reply->epoch, hb->cluster->set.live.n);
	for (i = 0; i < reply->workers.n; i++)
		infos[i] = copy_info(&reply->workers.at[i]);
	known_set_free(known);
	*known = (struct known_set_reply){
		.epoch = reply->epoch,
		.workers = { infos, reply->workers.n },
		.block_size = hb->env->block_size,
	};
	return is_new;
}

void serve_known_set(struct heartbeat *hb, struct rpc_call *call,
		     const struct known_set_request *req ATTR_UNUSED)
{
	if (hb->known_set.epoch)
		rpc_reply(call, &hb->known_set);
	else
		rpc_fail(
			call, ERR_NO_WORKER,
			"this worker has not received the list of workers yet");
}
