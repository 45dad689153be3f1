/* Asks other workers how busy they are, for those who plan copies. */

#include <stdlib.h>

#include "base/mem.h"
#include "worker/replicas/plans.h"
#include "worker/replicas/replicator.h"

#define OTHERS 8 /* that have no copy and are asked each time */
#define ASK_MS 2000

struct neighbour *neighbour_get(struct replicator *replicator, uint32_t id)
{
	struct neighbour *n = map_get(&replicator->neighbours, id);

	if (!n) {
		n = mem_alloc(sizeof(*n));
		n->id = id;
		map_put(&replicator->neighbours, id, n);
	}
	return n;
}

struct busy_ask {
	struct cluster_call call;
	struct replicator *replicator;
	uint64_t *ids;
	uint32_t *blocks;
	size_t n, room;
};

static void on_busy(struct cluster_call *call, int code, const void *reply)
{
	struct busy_ask *ask = container_of(call, struct busy_ask, call);
	struct replicator *replicator = ask->replicator;
	const struct busy_reply *r = reply;
	struct neighbour *n;
	struct copy_at *at;
	struct planned *p;
	size_t i;

	if (!code) {
		n = neighbour_get(replicator, call->worker);
		n->waits = r->waits;
		n->heard_ms = loop_now_ms(replicator->loop);
	}
	for (i = 0; !code && i < ask->n && i < r->uses.n; i++) {
		p = planned_find(
			replicator,
			(struct block_id){ ask->ids[i], ask->blocks[i] });
		at = p ? copy_find(p, call->worker) : NULL;
		if (!at || !at->here)
			continue;
		if (r->uses.at[i] == LOST_COPY)
			copy_remove(p, at);
		else
			at->uses = r->uses.at[i];
	}
	free(ask->ids);
	free(ask->blocks);
	free(ask);
}

/* The question for a worker, to which blocks are added until it is sent. */
static struct busy_ask *ask_for(struct replicator *replicator,
				struct neighbour *n)
{
	if (!n->ask) {
		n->ask = mem_alloc(sizeof(*n->ask));
		n->ask->replicator = replicator;
	}
	return n->ask;
}

static void ask_of_block(struct busy_ask *ask, struct block_id block)
{
	if (ask->n == ask->room) {
		ask->room = ask->room ? 2 * ask->room : 16;
		ask->ids = mem_resize(ask->ids, ask->room, sizeof(*ask->ids));
		ask->blocks = mem_resize(ask->blocks, ask->room,
					 sizeof(*ask->blocks));
	}
	ask->ids[ask->n] = block.file;
	ask->blocks[ask->n++] = block.index;
}

static void send_ask(struct replicator *replicator, struct neighbour *n)
{
	const struct cluster_how how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = n->id,
		.once = true,
		.answer_ms = ASK_MS,
	};
	struct busy_ask *ask = n->ask;
	const struct busy_request req = { { ask->ids, ask->n },
					  { ask->blocks, ask->n } };

	n->ask = NULL;
	cluster_ask(replicator->cluster, &ask->call, &how,
		    RPC_WORKER_METHOD(busy), &req, on_busy);
}

/* Those that have copies, and some others.  Each worker begins with others than
 * the rest do, or all would have the same few make their copies. */
void neighbours_ask(struct replicator *replicator)
{
	const struct worker_set *live = &replicator->cluster->set.live;
	const unsigned first =
		replicator->next_asked + replicator->env->id * OTHERS;
	const struct planned *p;
	struct neighbour *n;
	struct list *l;
	unsigned i;

	for (l = replicator->planned.next; l != &replicator->planned;
	     l = l->next) {
		p = list_entry(l, struct planned, link);
		for (i = 0; i < p->n; i++) {
			n = neighbour_get(replicator, p->at[i].worker);
			ask_of_block(ask_for(replicator, n), p->block);
		}
	}
	for (i = 0; i < live->n; i++) {
		n = neighbour_get(replicator,
				  live->workers[(first + i) % live->n].id);
		if (i < OTHERS && n->id != replicator->env->id)
			ask_for(replicator, n);
		if (n->ask)
			send_ask(replicator, n);
	}
	replicator->next_asked += OTHERS;
}
