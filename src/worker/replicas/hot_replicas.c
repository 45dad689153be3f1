/*
 * Decides how many replicas each heavily read block needs, and where to place
 * them.  This runs on the home worker, which hashing assigns to the block.
 *
 * Once per second, while any block is in use, each hot block gets a plan.  For
 * each plan, core/policy/replicas.h computes the number of replicas from the
 * uses and the load at all workers that cache the block, which are polled every
 * time.  The next worker in the block's placement order fetches it from an
 * existing replica, and is announced to readers once it has all of it.
 *
 * Failures: if a worker fails to make a replica or loses it, the next decision
 * starts from one replica fewer.  Plans exist only in memory.  After a restart,
 * the placement order leads to the existing replicas again.
 */

#include <assert.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"
#include "worker/replicas/plans.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

#define TICK_MS 1000
#define POLL_MS timeout_scaled(2000)

/* How long a worker gets no replica after it had no space, or has failed. */
#define FULL_MS   60000
#define FAILED_MS 5000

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
	struct peer *peer = peer_set_get(&replicas->cluster->set, call->worker);

	if (m->spare) {
		free(m);
		return;
	}
	if (!code && r->complete) {
		replicas->made++;
		metric_add(METRIC_copies_made, 1);
		replicas->made_bytes += r->fetched;
	} else if (peer) {
		peer->avoided_until_ms = loop_now_ms(replicas->loop) +
					 (code ? FAILED_MS : FULL_MS);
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

struct replica_search {
	struct replicas *replicas;
	struct replica_plan *plan;
};

static unsigned replica_cost(const void *context,
			     const struct placement_worker *worker)
{
	const struct replica_search *s = context;
	const struct peer *peer =
		peer_set_get_live(&s->replicas->cluster->set, worker->id);

	if (!peer || peer->away || worker->id == s->replicas->env->id ||
	    loop_now_ms(s->replicas->loop) < peer->avoided_until_ms ||
	    plan_find_replica(s->plan, worker->id))
		return COST_EXCLUDED;
	return 0;
}

/* Returns false if no further worker can take a replica.  The `had` complete
 * replicas and the home share the transfers. */
static bool add_replica(struct replicas *replicas, struct replica_plan *p,
			unsigned had)
{
	const unsigned source = (p->n - had) % (had + 1);
	const struct placement_worker *to = placement_cheapest(
		&replicas->cluster->set.live, p->block, replica_cost,
		&(struct replica_search){ replicas, p });

	if (!to)
		return false;
	assert(p->n < PLAN_REPLICAS_MAX);
	p->at[p->n++] = (struct planned_replica){ .worker = to->id };
	p->n_pending++;
	send_copy(replicas, p, to->id,
		  source ? p->at[source - 1].worker : replicas->env->id, false);
	return true;
}

static void release_least_used(struct replicas *replicas,
			       struct replica_plan *p)
{
	struct planned_replica *least = p->at;

	for (unsigned i = 1; i < p->n; i++)
		if (p->at[i].uses <= least->uses)
			least = &p->at[i];
	send_copy(replicas, p, least->worker, 0, true);
	plan_remove_replica(p, least);
	replicas->released++;
	metric_add(METRIC_copies_spared, 1);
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
			 uint64_t now_ms)
{
	static const char *const reasons[] = {
		[REPLICAS_RULE] = "at the limit",
		[REPLICAS_WAITS] = "reads are queuing",
		[REPLICAS_HEAT] = "many readers",
		[REPLICAS_COOLED] = "demand has dropped",
	};
	const unsigned had = p->n, live = replicas->cluster->set.live.n;
	enum replicas_why why;
	unsigned wanted;

	p->state.copies = had + 1;
	p->state.max = p->file->rules.max_replicas;
	p->state.live =
		live <= PLAN_REPLICAS_MAX ? live : PLAN_REPLICAS_MAX + 1;
	p->state.heat = heat_uses(&replicas->heat, p->block, now_ms);
	p->state.waits = replicas->reads;
	for (unsigned i = 0; i < had; i++) {
		p->state.heat += p->at[i].uses;
		p->state.waits += p->at[i].waits;
	}
	wanted = replicas_wanted(&p->state, &why);
	while (p->n + 1 < wanted && add_replica(replicas, p, had))
		continue;
	while (p->n + 1 > wanted)
		release_least_used(replicas, p);
	if (p->n != had) {
		p->why = why;
		log_info("changing the number of replicas",
			 "file=%" PRIu64 " block=%" PRIu32
			 " from=%u to=%u uses=%u waits=%u why=\"%s\"",
			 p->block.file, p->block.index, had + 1, p->n + 1,
			 p->state.heat, p->state.waits, reasons[why]);
	}
	if (!p->n && p->state.heat < REPLICAS_HOT / 2)
		plan_remove(replicas, p);
}

static void decide(struct replicas *replicas, struct replica_plan *p,
		   uint64_t now_ms)
{
	forget_lost(replicas, p);
	if (!replicas_has_block(replicas, p->block))
		plan_remove(replicas, p); /* The block has been dropped. */
	else if (!p->file->has_info && list_empty(&p->info.link))
		plan_remove(replicas,
			    /* The lookup has failed; a new plan retries it. */
			    p);
	else if (!p->n_pending && p->file->has_info)
		decide_known(replicas, p, now_ms);
}

/* ---- polling ---- */

/* One `busy` call. */
struct holder_poll {
	struct cluster_call call;
	struct replicas *replicas;
	uint64_t *ids;
	uint32_t *blocks;
	size_t n, capacity;
};

static void on_busy(struct cluster_call *call, int code, const void *reply)
{
	struct holder_poll *poll = container_of(call, struct holder_poll, call);
	const struct busy_reply *r = reply;
	struct planned_replica *at;
	struct replica_plan *p;

	for (size_t i = 0; !code && i < poll->n && i < r->uses.n; i++) {
		p = plan_find(
			poll->replicas,
			(struct block_id){ poll->ids[i], poll->blocks[i] });
		at = p ? plan_find_replica(p, call->worker) : NULL;
		if (!at)
			continue;
		at->waits = r->waits;
		if (r->uses.at[i] != LOST_REPLICA)
			at->uses = r->uses.at[i];
		else if (at->here)
			plan_remove_replica(p, at);
	}
	free(poll->ids);
	free(poll->blocks);
	free(poll);
}

static void poll_add(struct map *polls, uint32_t worker, struct block_id block)
{
	struct holder_poll *poll = map_get(polls, worker);

	if (!poll) {
		poll = mem_alloc(sizeof(*poll));
		map_put(polls, worker, poll);
	}
	if (poll->n == poll->capacity) {
		poll->capacity = 2 * poll->capacity + 16;
		poll->ids = mem_resize(poll->ids, poll->capacity,
				       sizeof(*poll->ids));
		poll->blocks = mem_resize(poll->blocks, poll->capacity,
					  sizeof(*poll->blocks));
	}
	poll->ids[poll->n] = block.file;
	poll->blocks[poll->n++] = block.index;
}

/* Sends one call to each worker that has replicas of our blocks. */
static void poll_holders(struct replicas *replicas)
{
	struct cluster_call_options how = {
		.target = CLUSTER_WORKER_NOW,
		.once = true,
		.answer_ms = POLL_MS,
	};
	const struct replica_plan *p;
	const struct map_slot *slot;
	struct holder_poll *poll;
	struct map polls;
	size_t at = 0;

	map_init(&polls);
	for (struct list *l = replicas->plans.next; l != &replicas->plans;
	     l = l->next) {
		p = list_entry(l, struct replica_plan, link);
		for (unsigned i = 0; i < p->n; i++)
			poll_add(&polls, p->at[i].worker, p->block);
	}
	while ((slot = map_next(&polls, &at))) {
		poll = slot->value;
		poll->replicas = replicas;
		how.worker = (uint32_t)slot->key;
		cluster_send(
			replicas->cluster, &poll->call, &how,
			RPC_WORKER_METHOD(busy),
			&(struct busy_request){ { poll->ids, poll->n },
						{ poll->blocks, poll->n } },
			on_busy);
	}
	map_close(&polls);
}

/* ---- the timer ---- */

static void on_tick(struct timer *t)
{
	struct replicas *replicas = container_of(t, struct replicas, tick);
	const uint64_t now_ms = loop_now_ms(replicas->loop);
	struct list *l, *next;
	struct replica_plan *p;
	bool warm;

	replicas->ticking = false;
	if (replicas->env->stopping)
		return;
	for (l = replicas->plans.next; l != &replicas->plans; l = next) {
		next = l->next;
		p = list_entry(l, struct replica_plan, link);
		if (is_ours(replicas, p->block))
			decide(replicas, p, now_ms);
		else if (!p->n_pending)
			/* The block has another home now. */
			plan_remove(replicas, p);
	}
	warm = plan_hot(replicas, now_ms);
	poll_holders(replicas);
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
