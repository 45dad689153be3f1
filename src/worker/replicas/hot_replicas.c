/*
 * Decides how many replicas each heavily read block needs, and where to place
 * them.  This runs on the home worker, which hashing assigns to the block.
 *
 * Once per second, while any block is in use, each hot block gets a plan.  For
 * each plan, core/policy/replicas.h computes the number of replicas from the
 * uses and the load at all workers that cache the block.  Those workers are
 * polled every time, along with a few others, to find the least busy.  A chosen
 * worker fetches the block from an existing replica, and is announced to
 * readers once it has all of it.
 *
 * Failures: if a worker fails to make a replica or loses it, the next decision
 * starts from one replica fewer.  Plans exist only in memory.  After a restart,
 * existing replicas are found again when they are needed.
 */

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/metrics.h"
#include "worker/replicas/plans.h"

#define LOG_MODULE "worker"
#include "runtime/log.h"

#define TICK_MS  1000
#define FRESH_MS 3500 /* how long a polled load stays valid */

/* A worker that had no free space gets no replica for this long. */
#define FULL_MS 60000

struct fresh_neighbours {
	const struct neighbour **at;
	unsigned n;
};

static void start_tick(struct replicas *replicas);

/* ---- plans ---- */

/* Returns whether we plan the block's replicas.  An outdated version needs
 * none. */
static bool is_ours(const struct replicas *replicas, struct block_id block)
{
	const struct peer_set *set = &replicas->cluster->set;

	return replicas->env->id && set->live.n > 1 &&
	       !store_is_replica(block.file) &&
	       !in_use_is_stale(replicas->fetcher, block.file) &&
	       peer_set_home(set, block) == replicas->env->id;
}

/* Creates plans for our blocks that are used enough.  Returns whether any block
 * has been used recently. */
static bool plan_hot(struct replicas *replicas, uint64_t now_ms)
{
	const struct warm_block *at = replicas->heat.at;
	const struct warm_block *end = at + (at ? HEAT_BLOCKS : 0);
	bool warm = false;
	unsigned uses;

	for (; at < end; at++) {
		uses = replicas_heat_now(&at->heat, now_ms);
		warm |= uses > 0;
		if (uses < REPLICAS_HOT / 2 || !is_ours(replicas, at->block) ||
		    plan_find(replicas, at->block) ||
		    !replicas_has_block(replicas, at->block))
			continue;
		plan_add(replicas, at->block, uses);
	}
	return warm;
}

/* ---- making replicas ---- */

struct copy_request_call {
	struct cluster_call call;
	struct replicas *replicas;
	struct block_id block;
	bool spare; /* The call only marks a replica as reclaimable. */
};

static void on_copy_reply(struct cluster_call *call, int code,
			  const void *reply)
{
	struct copy_request_call *m =
		container_of(call, struct copy_request_call, call);
	const struct copy_reply *r = reply;
	struct replicas *replicas = m->replicas;
	struct replica_plan *p = plan_find(replicas, m->block);
	struct planned_replica *at =
		p ? plan_find_replica(p, call->worker) : NULL;

	if (m->spare) {
		free(m);
		return;
	}
	if (!code && r->complete) {
		replicas->made++;
		metric_add(METRIC_copies_made, 1);
		replicas->made_bytes += r->fetched;
	} else if (!code) {
		neighbour_get(replicas, call->worker)->full_until_ms =
			loop_now_ms(replicas->loop) + FULL_MS;
	}
	if (at && !at->here) {
		if (!code && r->complete) {
			at->here = true;
			p->n_pending--;
		} else {
			plan_remove_replica(p, at);
		}
	}
	free(m);
}

static void send_copy(struct replicas *replicas, const struct replica_plan *p,
		      uint32_t worker, uint32_t from, bool spare)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.worker = worker,
		.once = true,
	};
	const struct copy_request req = {
		.id = p->block.file,
		.block = p->block.index,
		.from = from,
		.spare = spare,
	};
	struct copy_request_call *m = mem_alloc(sizeof(*m));

	m->replicas = replicas;
	m->block = p->block;
	m->spare = spare;
	cluster_send(replicas->cluster, &m->call, &how, RPC_WORKER_METHOD(copy),
		     &req, on_copy_reply);
}

/* Returns whether the master lists the worker as caching part of the file.  A
 * replica there may need no transfer. */
static bool has_some(const struct file *f, uint32_t worker)
{
	unsigned i;

	for (i = 0; i < f->n_holders; i++)
		if (f->holders[i].worker == worker)
			return true;
	return false;
}

/* Appends a worker to `out` if it has a replica or could take one. */
static void list_worker(const struct replicas *replicas, struct replica_plan *p,
			const struct neighbour *n, struct replicas_worker *out,
			unsigned *n_out)
{
	const struct peer *peer =
		peer_set_get_live(&replicas->cluster->set, n->id);
	const struct planned_replica *at = plan_find_replica(p, n->id);

	if (!peer || !peer->weight ||
	    (!at && loop_now_ms(replicas->loop) < n->full_until_ms))
		return;
	out[(*n_out)++] = (struct replicas_worker){
		.id = n->id,
		.waits = !at && has_some(p->file, n->id) ? 0 : n->waits,
		.heat = at ? at->uses : 0,
		.holds = at != NULL,
	};
}

static bool is_fresh(const struct replicas *replicas, const struct neighbour *n)
{
	return n->heard_ms &&
	       loop_now_ms(replicas->loop) < n->heard_ms + FRESH_MS;
}

/* Finds the workers whose load is known, once for all plans. */
static struct fresh_neighbours find_fresh(const struct replicas *replicas)
{
	const struct worker_set *live = &replicas->cluster->set.live;
	struct fresh_neighbours fresh = { 0 };
	const struct neighbour *n;

	if (list_empty(&replicas->plans))
		return fresh;
	fresh.at = mem_array(live->n + 1, sizeof(struct neighbour *));
	for (unsigned i = 0; i < live->n; i++) {
		n = map_get(&replicas->neighbours, live->workers[i].id);
		if (n && is_fresh(replicas, n))
			fresh.at[fresh.n++] = n;
	}
	return fresh;
}

/* Lists the workers that have a replica or could take one, and returns their
 * number.  Each block starts at a different worker, which spreads the replicas
 * when all workers are idle. */
static unsigned list_workers(struct replicas *replicas, struct replica_plan *p,
			     struct fresh_neighbours fresh,
			     struct replicas_worker *out)
{
	const uint64_t first = p->block.file + p->block.index;
	const struct neighbour *n;
	unsigned i, k = 0;

	for (i = 0; i < fresh.n; i++)
		list_worker(replicas, p, fresh.at[(first + i) % fresh.n], out,
			    &k);
	for (i = 0; i < p->n; i++) {
		n = neighbour_get(replicas, p->at[i].worker);
		if (!is_fresh(replicas, n))
			list_worker(replicas, p, n, out, &k);
	}
	return k;
}

static void add_replicas(struct replicas *replicas, struct replica_plan *p,
			 unsigned more, const struct replicas_worker *all,
			 unsigned n_all)
{
	const unsigned had = p->n;
	uint32_t ids[PLAN_REPLICAS_MAX], from;
	unsigned i, n;

	if (more > PLAN_REPLICAS_MAX - had)
		more = PLAN_REPLICAS_MAX - had;
	n = replicas_place(all, n_all, ids, more);
	for (i = 0; i < n; i++) {
		/* Spread the transfers over all existing replicas. */
		from = i % (had + 1) ? p->at[i % (had + 1) - 1].worker
				     : replicas->env->id;
		p->at[p->n++] = (struct planned_replica){ .worker = ids[i] };
		p->n_pending++;
		send_copy(replicas, p, ids[i], from, false);
	}
}

static void release_replicas(struct replicas *replicas, struct replica_plan *p,
			     unsigned fewer, struct replicas_worker *all,
			     unsigned n_all)
{
	uint32_t id;
	unsigned i;

	while (fewer-- && (id = replicas_reclaimable(all, n_all))) {
		for (i = 0; i < n_all; i++)
			all[i].holds &= all[i].id != id;
		plan_remove_replica(p, plan_find_replica(p, id));
		send_copy(replicas, p, id, 0, true);
		replicas->released++;
		metric_add(METRIC_copies_spared, 1);
	}
}

/* Removes the replicas of workers that have left or failed. */
static void forget_lost(const struct replicas *replicas, struct replica_plan *p)
{
	unsigned i;

	for (i = p->n; i-- > 0;)
		if (!peer_set_get_live(&replicas->cluster->set,
				       p->at[i].worker))
			plan_remove_replica(p, &p->at[i]);
}

static void decide_known(struct replicas *replicas, struct replica_plan *p,
			 struct fresh_neighbours fresh, uint64_t now_ms)
{
	static const char *const reasons[] = {
		[REPLICAS_RULE] = "at the limit",
		[REPLICAS_WAITS] = "reads are queuing",
		[REPLICAS_HEAT] = "many readers",
		[REPLICAS_COOLED] = "demand has dropped",
	};
	struct replicas_worker *all;
	enum replicas_why why;
	unsigned i, n, wanted;

	all = mem_array(fresh.n + p->n + 1, sizeof(*all));
	n = list_workers(replicas, p, fresh, all);
	p->state.copies = p->n + 1;
	p->state.max = p->file->rules.max_replicas;
	p->state.live = n < PLAN_REPLICAS_MAX ? n + 1 : PLAN_REPLICAS_MAX + 1;
	p->state.heat = heat_uses(&replicas->heat, p->block, now_ms);
	p->state.waits = replicas->reads;
	for (i = 0; i < n; i++) {
		p->state.heat += all[i].heat;
		p->state.waits += all[i].holds ? all[i].waits : 0;
	}
	wanted = replicas_wanted(&p->state, &why);
	if (wanted != p->state.copies) {
		p->why = why;
		log_info("changing the number of replicas",
			 "file=%" PRIu64 " block=%" PRIu32
			 " from=%u to=%u uses=%u waits=%u why=\"%s\"",
			 p->block.file, p->block.index, p->state.copies, wanted,
			 p->state.heat, p->state.waits, reasons[why]);
	}
	if (wanted > p->state.copies)
		add_replicas(replicas, p, wanted - p->state.copies, all, n);
	else
		release_replicas(replicas, p, p->state.copies - wanted, all, n);
	free(all);
	if (!p->n && p->state.heat < REPLICAS_HOT / 2)
		plan_remove(replicas, p);
}

static void decide(struct replicas *replicas, struct replica_plan *p,
		   struct fresh_neighbours fresh, uint64_t now_ms)
{
	forget_lost(replicas, p);
	if (!replicas_has_block(replicas, p->block))
		plan_remove(replicas, p); /* The block has been dropped. */
	else if (!p->file->has_info && list_empty(&p->info.link))
		plan_remove(replicas,
			    /* The lookup has failed; a new plan retries it. */
			    p);
	else if (!p->n_pending && p->file->has_info)
		decide_known(replicas, p, fresh, now_ms);
}

/* ---- the timer ---- */

static void on_tick(struct timer *t)
{
	struct replicas *replicas = container_of(t, struct replicas, tick);
	const uint64_t now_ms = loop_now_ms(replicas->loop);
	struct fresh_neighbours fresh;
	struct list *l, *next;
	struct replica_plan *p;
	bool warm;

	replicas->ticking = false;
	if (replicas->env->stopping)
		return;
	fresh = find_fresh(replicas);
	for (l = replicas->plans.next; l != &replicas->plans; l = next) {
		next = l->next;
		p = list_entry(l, struct replica_plan, link);
		if (is_ours(replicas, p->block))
			decide(replicas, p, fresh, now_ms);
		else if (!p->n_pending)
			/* The block has another home now. */
			plan_remove(replicas, p);
	}
	free(fresh.at);
	warm = plan_hot(replicas, now_ms);
	if (!list_empty(&replicas->plans))
		neighbours_poll(replicas);
	if (warm || !list_empty(&replicas->plans))
		start_tick(replicas);
}

static void start_tick(struct replicas *replicas)
{
	if (replicas->ticking || replicas->env->stopping)
		return;
	replicas->ticking = true;
	loop_timer_start(replicas->loop, &replicas->tick, TICK_MS, on_tick);
}

void hot_replicas_note_open(struct replicas *replicas, uint64_t file)
{
	heat_opened(&replicas->heat, file, loop_now_ms(replicas->loop));
	start_tick(replicas);
}

void hot_replicas_note_read(struct replicas *replicas, struct block_id block,
			    const struct rpc_call *call)
{
	replicas->reads++;
	heat_read(&replicas->heat, block, call, loop_now_ms(replicas->loop));
	start_tick(replicas);
}

void hot_replicas_note_read_end(struct replicas *replicas)
{
	replicas->reads--;
}

void hot_replicas_stop(struct replicas *replicas)
{
	loop_timer_stop(&replicas->tick);
}

void hot_replicas_forget(struct replicas *replicas)
{
	while (!list_empty(&replicas->plans))
		plan_remove(replicas, list_entry(replicas->plans.next,
						 struct replica_plan, link));
	heat_close(&replicas->heat);
}
