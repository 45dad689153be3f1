/*
 * Polls other workers for their load, so that replicas of hot blocks can be
 * placed on the least busy ones.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "runtime/timeout.h"
#include "worker/replicas/plans.h"
#include "worker/replicas/replicas.h"

#define OTHERS          8 /* workers without a replica that each round polls */
#define POLL_TIMEOUT_MS timeout_scaled(2000)

struct neighbour *neighbour_get(struct replicas *replicas, uint32_t id)
{
	struct neighbour *n = map_get(&replicas->neighbours, id);

	if (!n) {
		n = mem_alloc(sizeof(*n));
		n->id = id;
		map_put(&replicas->neighbours, id, n);
	}
	return n;
}

struct load_poll {
	struct cluster_call call;
	struct replicas *replicas;
	uint64_t *ids;
	uint32_t *blocks;
	size_t n, capacity;
};

static void on_busy(struct cluster_call *call, int code, const void *reply)
{
	struct load_poll *ask = container_of(call, struct load_poll, call);
	struct replicas *replicas = ask->replicas;
	const struct busy_reply *r = reply;
	struct neighbour *n;
	struct planned_replica *at;
	struct replica_plan *p;
	size_t i;

	if (!code) {
		n = neighbour_get(replicas, call->worker);
		n->waits = r->waits;
		n->heard_ms = loop_now_ms(replicas->loop);
	}
	for (i = 0; !code && i < ask->n && i < r->uses.n; i++) {
		p = plan_find(replicas,
			      (struct block_id){ ask->ids[i], ask->blocks[i] });
		at = p ? plan_find_replica(p, call->worker) : NULL;
		if (!at || !at->here)
			continue;
		if (r->uses.at[i] == LOST_REPLICA)
			plan_remove_replica(p, at);
		else
			at->uses = r->uses.at[i];
	}
	free(ask->ids);
	free(ask->blocks);
	free(ask);
}

/* Returns the request for a worker.  Blocks are added to it until it is
 * sent. */
static struct load_poll *poll_for(struct replicas *replicas,
				  struct neighbour *n)
{
	if (!n->ask) {
		n->ask = mem_alloc(sizeof(*n->ask));
		n->ask->replicas = replicas;
	}
	return n->ask;
}

static void poll_add_block(struct load_poll *ask, struct block_id block)
{
	if (ask->n == ask->capacity) {
		ask->capacity = ask->capacity ? 2 * ask->capacity : 16;
		ask->ids =
			mem_resize(ask->ids, ask->capacity, sizeof(*ask->ids));
		ask->blocks = mem_resize(ask->blocks, ask->capacity,
					 sizeof(*ask->blocks));
	}
	ask->ids[ask->n] = block.file;
	ask->blocks[ask->n++] = block.index;
}

static void poll_send(struct replicas *replicas, struct neighbour *n)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = n->id,
		.once = true,
		.answer_ms = POLL_TIMEOUT_MS,
	};
	struct load_poll *ask = n->ask;
	const struct busy_request req = { { ask->ids, ask->n },
					  { ask->blocks, ask->n } };

	n->ask = NULL;
	cluster_send(replicas->cluster, &ask->call, &how,
		     RPC_WORKER_METHOD(busy), &req, on_busy);
}

/* Each worker starts at a different position in the set.  Otherwise all would
 * place their replicas on the same few workers. */
void neighbours_poll(struct replicas *replicas)
{
	const struct worker_set *live = &replicas->cluster->set.live;
	const unsigned first =
		replicas->next_asked + replicas->env->id * OTHERS;
	const struct replica_plan *p;
	struct neighbour *n;
	struct list *l;
	unsigned i;

	for (l = replicas->plans.next; l != &replicas->plans; l = l->next) {
		p = list_entry(l, struct replica_plan, link);
		for (i = 0; i < p->n; i++) {
			n = neighbour_get(replicas, p->at[i].worker);
			poll_add_block(poll_for(replicas, n), p->block);
		}
	}
	for (i = 0; i < live->n; i++) {
		n = neighbour_get(replicas,
				  live->workers[(first + i) % live->n].id);
		if (i < OTHERS && n->id != replicas->env->id)
			poll_for(replicas, n);
		if (n->ask)
			poll_send(replicas, n);
	}
	replicas->next_asked += OTHERS;
}
