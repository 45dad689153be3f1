/* The set of workers, as clients are told it by any worker that they reach: so
 * they find the others while there is no master. */

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "worker/state.h"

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
	};
}

void control_learned(void *worker, const struct workers_reply *reply)
{
	struct worker_info *infos =
		mem_array(reply->workers.n + 1, sizeof(*infos));
	struct worker *w = worker;
	struct known_set_reply *known = &w->control.known_set;
	const struct worker_set *live = &w->cluster.set.live;
	uint64_t capacity = 0;
	size_t i;

	for (i = 0; i < live->n; i++)
		capacity += live->workers[i].weight;
	store_set_cluster_capacity(w->store, capacity);
	if (reply->epoch != known->epoch) {
		log_info("workers changed", "epoch=%" PRIu64 " live=%u",
			 reply->epoch, w->cluster.set.live.n);
		pins_set_changed(w);
	}
	for (i = 0; i < reply->workers.n; i++)
		infos[i] = copy_info(&reply->workers.at[i]);
	known_set_free(known);
	*known = (struct known_set_reply){
		.epoch = reply->epoch,
		.workers = { infos, reply->workers.n },
		.block_size = w->control.block_size,
	};
	copies_set_changed(w);
}

void serve_known_set(void *role, struct rpc_call *call,
		     const void *request ATTR_UNUSED)
{
	const struct worker *w = role;

	if (w->control.known_set.epoch)
		rpc_reply(call, &w->control.known_set);
	else
		rpc_fail(call, ERR_NO_WORKER, "the workers are not known yet");
}
