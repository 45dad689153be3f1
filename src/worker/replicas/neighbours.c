/* Asks other workers how busy they are, for those who plan copies. */

#include <stdlib.h>

#include "base/mem.h"
#include "worker/replicas/plans.h"
#include "worker/state.h"

#define OTHERS 8 /* that have no copy and are asked each time */
#define ASK_MS 2000

struct neighbour *neighbour_get(struct worker *w, uint32_t id)
{
	struct neighbour *n = map_get(&w->copies.neighbours, id);

	if (!n) {
		n = mem_alloc(sizeof(*n));
		n->id = id;
		map_put(&w->copies.neighbours, id, n);
	}
	return n;
}

struct busy_ask {
	struct cluster_call call;
	struct worker *w;
	uint64_t *ids;
	uint32_t *blocks;
	size_t n, room;
};

static void on_busy(struct cluster_call *call, int code, const void *reply)
{
	struct busy_ask *ask = container_of(call, struct busy_ask, call);
	struct worker *w = ask->w;
	const struct busy_reply *r = reply;
	struct neighbour *n;
	struct copy_at *at;
	struct planned *p;
	size_t i;

	if (!code) {
		n = neighbour_get(w, call->worker);
		n->waits = r->waits;
		n->heard_ms = loop_now_ms(w->loop);
	}
	for (i = 0; !code && i < ask->n && i < r->uses.n; i++) {
		p = planned_find(
			w, (struct block_id){ ask->ids[i], ask->blocks[i] });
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
static struct busy_ask *ask_for(struct worker *w, struct neighbour *n)
{
	if (!n->ask) {
		n->ask = mem_alloc(sizeof(*n->ask));
		n->ask->w = w;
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

static void send_ask(struct worker *w, struct neighbour *n)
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
	cluster_ask(&w->cluster, &ask->call, &how, RPC_WORKER_METHOD(busy),
		    &req, on_busy);
}

/* Those that have copies, and some others.  Each worker begins with others than
 * the rest do, or all would have the same few make their copies. */
void neighbours_ask(struct worker *w)
{
	const struct worker_set *live = &w->cluster.set.live;
	struct copies *c = &w->copies;
	const unsigned first = c->next_asked + w->control.id * OTHERS;
	const struct planned *p;
	struct neighbour *n;
	struct list *l;
	unsigned i;

	for (l = c->planned.next; l != &c->planned; l = l->next) {
		p = list_entry(l, struct planned, link);
		for (i = 0; i < p->n; i++) {
			n = neighbour_get(w, p->at[i].worker);
			ask_of_block(ask_for(w, n), p->block);
		}
	}
	for (i = 0; i < live->n; i++) {
		n = neighbour_get(w, live->workers[(first + i) % live->n].id);
		if (i < OTHERS && n->id != w->control.id)
			ask_for(w, n);
		if (n->ask)
			send_ask(w, n);
	}
	c->next_asked += OTHERS;
}
