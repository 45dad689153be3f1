/*
 * The home of blocks plans their copies.
 *
 * Once a second, while anything is warm: blocks of ours that are used a lot
 * become planned ones; for each of those core/policy/replicas.h decides, by how
 * much it is used at all that have it, and by how busy these are.  Both are
 * asked of the other workers each time, of some who have no copy too, so that
 * it is known who is least busy.  A worker that shall have a copy fetches it
 * from one that has it; when it is there, readers are told.
 *
 * What can fail: a worker makes no copy, or has lost it; then there is one
 * less, and it is decided again.  Nothing of this outlives the process: after a
 * restart copies are found again where they are, when they are wanted.
 */

#include "worker/replicas/replicator.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/metrics.h"
#include "worker/replicas/plans.h"

#define LOG_MODULE "worker"
#include "runtime/log.h"

#define TICK_MS  1000
#define FRESH_MS 3500 /* what a neighbour has said */

#define NO_ROOM_MS 60000 /* who had none gets no copy for so long */

static void start_tick(struct replicator *replicator);

/* ---- what is planned ---- */

/* Nobody needs copies of a version that is no more. */
static bool is_ours(const struct replicator *replicator, struct block_id block)
{
	const struct worker_set *live = &replicator->cluster->set.live;

	return replicator->env->id && live->n > 1 &&
	       !in_use_is_stale(replicator->fetcher, block.file) &&
	       placement_home(live, block) == replicator->env->id;
}

/* Blocks of ours that are used enough to ask about others.  Whether any block
 * is warm at all. */
static bool plan_hot(struct replicator *replicator, uint64_t now_ms)
{
	const struct warm_block *at = replicator->heat.at;
	const struct warm_block *end = at + (at ? HEAT_BLOCKS : 0);
	bool warm = false;
	unsigned uses;

	for (; at < end; at++) {
		uses = replicas_heat_now(&at->heat, now_ms);
		warm |= uses > 0;
		if (uses < REPLICAS_HOT / 2 ||
		    !is_ours(replicator, at->block) ||
		    planned_find(replicator, at->block) ||
		    !copy_is_here(replicator, at->block))
			continue;
		planned_add(replicator, at->block, uses);
	}
	return warm;
}

/* ---- making copies ---- */

struct making {
	struct cluster_call call;
	struct replicator *replicator;
	struct block_id block;
	bool spare; /* nothing is made: it is only told */
};

static void on_made(struct cluster_call *call, int code, const void *reply)
{
	struct making *m = container_of(call, struct making, call);
	const struct copy_reply *r = reply;
	struct replicator *replicator = m->replicator;
	struct planned *p = planned_find(replicator, m->block);
	struct copy_at *at = p ? copy_find(p, call->worker) : NULL;

	if (m->spare) {
		free(m);
		return;
	}
	if (!code && r->complete) {
		replicator->made++;
		metric_add(METRIC_copies_made, 1);
		replicator->made_bytes += r->fetched;
	} else if (!code) {
		neighbour_get(replicator, call->worker)->no_room_ms =
			loop_now_ms(replicator->loop) + NO_ROOM_MS;
	}
	if (at && !at->here) {
		if (!code && r->complete) {
			at->here = true;
			p->coming--;
		} else {
			copy_remove(p, at);
		}
	}
	free(m);
}

static void ask_copy(struct replicator *replicator, const struct planned *p,
		     uint32_t worker, uint32_t from, bool spare)
{
	const struct cluster_how how = {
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
	struct making *m = mem_alloc(sizeof(*m));

	m->replicator = replicator;
	m->block = p->block;
	m->spare = spare;
	cluster_ask(replicator->cluster, &m->call, &how,
		    RPC_WORKER_METHOD(copy), &req, on_made);
}

/* As the master has told: nothing has to be sent there, perhaps. */
static bool has_some(const struct file *f, uint32_t worker)
{
	unsigned i;

	for (i = 0; i < f->n_holders; i++)
		if (f->holders[i].worker == worker)
			return true;
	return false;
}

/* What is known of the workers that could have a copy; how many.  Each block
 * begins with another one: where none is busy, copies go to all of them. */
static unsigned list_workers(struct replicator *replicator, struct planned *p,
			     struct replicas_worker *out)
{
	const uint64_t now_ms = loop_now_ms(replicator->loop);
	const struct worker_set *live = &replicator->cluster->set.live;
	const unsigned first =
		(unsigned)((p->block.file + p->block.index) % live->n);
	const struct placement_worker *other;
	const struct neighbour *n;
	const struct copy_at *at;
	unsigned i, k = 0;

	for (i = 0; i < live->n; i++) {
		other = &live->workers[(first + i) % live->n];
		if (other->id == replicator->env->id || !other->weight)
			continue;
		n = neighbour_get(replicator, other->id);
		at = copy_find(p, n->id);
		if (at || (n->heard_ms && now_ms < n->heard_ms + FRESH_MS &&
			   now_ms >= n->no_room_ms))
			out[k++] = (struct replicas_worker){
				.id = n->id,
				.waits = !at && has_some(p->file, n->id)
						 ? 0
						 : n->waits,
				.heat = at ? at->uses : 0,
				.holds = at != NULL,
			};
	}
	return k;
}

static void make_copies(struct replicator *replicator, struct planned *p,
			unsigned more, const struct replicas_worker *all,
			unsigned n_all)
{
	const unsigned had = p->n;
	uint32_t ids[COPIES_MAX], from;
	unsigned i, n;

	if (more > COPIES_MAX - had)
		more = COPIES_MAX - had;
	n = replicas_place(all, n_all, ids, more);
	for (i = 0; i < n; i++) {
		/* Each that has one sends one. */
		from = i % (had + 1) ? p->at[i % (had + 1) - 1].worker
				     : replicator->env->id;
		p->at[p->n++] = (struct copy_at){ .worker = ids[i] };
		p->coming++;
		ask_copy(replicator, p, ids[i], from, false);
	}
}

static void spare_copies(struct replicator *replicator, struct planned *p,
			 unsigned fewer, struct replicas_worker *all,
			 unsigned n_all)
{
	uint32_t id;
	unsigned i;

	while (fewer-- && (id = replicas_reclaimable(all, n_all))) {
		for (i = 0; i < n_all; i++)
			all[i].holds &= all[i].id != id;
		copy_remove(p, copy_find(p, id));
		ask_copy(replicator, p, id, 0, true);
		replicator->cooled++;
		metric_add(METRIC_copies_spared, 1);
	}
}

/* Who has left, or was lost, has no copy any more, and will make none. */
static void forget_lost(const struct replicator *replicator, struct planned *p)
{
	unsigned i;

	for (i = p->n; i-- > 0;)
		if (!peer_set_get_live(&replicator->cluster->set,
				       p->at[i].worker))
			copy_remove(p, &p->at[i]);
}

static void decide_known(struct replicator *replicator, struct planned *p,
			 uint64_t now_ms)
{
	struct replicas_worker *all;
	enum replicas_why why;
	unsigned i, n, wanted;

	all = mem_array(replicator->cluster->set.live.n + 1, sizeof(*all));
	n = list_workers(replicator, p, all);
	p->state.copies = p->n + 1;
	p->state.live = n < COPIES_MAX ? n + 1 : COPIES_MAX + 1;
	p->state.heat = heat_uses(&replicator->heat, p->block, now_ms);
	p->state.waits = replicator->reads;
	for (i = 0; i < n; i++) {
		p->state.heat += all[i].heat;
		p->state.waits += all[i].holds ? all[i].waits : 0;
	}
	wanted = replicas_wanted(&p->state, &why);
	if (wanted != p->state.copies) {
		p->why = why;
		log_info("copies",
			 "file=%" PRIu64 " block=%" PRIu32
			 " from=%u to=%u uses=%u waits=%u why=\"%s\"",
			 p->block.file, p->block.index, p->state.copies, wanted,
			 p->state.heat, p->state.waits, copies_reason(why));
	}
	if (wanted > p->state.copies)
		make_copies(replicator, p, wanted - p->state.copies, all, n);
	else
		spare_copies(replicator, p, p->state.copies - wanted, all, n);
	free(all);
	if (!p->n && p->state.heat < REPLICAS_HOT / 2)
		planned_forget(replicator, p);
}

static void decide(struct replicator *replicator, struct planned *p,
		   uint64_t now_ms)
{
	forget_lost(replicator, p);
	if (!copy_is_here(replicator, p->block))
		planned_forget(replicator, p); /* it was dropped */
	else if (!p->file->has_info && list_empty(&p->info.link))
		planned_forget(replicator,
			       p); /* nobody could say: it is asked again */
	else if (!p->coming && p->file->has_info)
		decide_known(replicator, p, now_ms);
}

/* ---- when ---- */

static void on_tick(struct timer *t)
{
	struct replicator *replicator =
		container_of(t, struct replicator, tick);
	const uint64_t now_ms = loop_now_ms(replicator->loop);
	struct list *l, *next;
	struct planned *p;
	bool warm;

	replicator->ticking = false;
	if (replicator->env->stopping)
		return;
	for (l = replicator->planned.next; l != &replicator->planned;
	     l = next) {
		next = l->next;
		p = list_entry(l, struct planned, link);
		if (is_ours(replicator, p->block))
			decide(replicator, p, now_ms);
		else if (!p->coming)
			planned_forget(replicator, p); /* it is another's now */
	}
	warm = plan_hot(replicator, now_ms);
	if (!list_empty(&replicator->planned))
		neighbours_ask(replicator);
	if (warm || !list_empty(&replicator->planned))
		start_tick(replicator);
}

static void start_tick(struct replicator *replicator)
{
	if (replicator->ticking || replicator->env->stopping)
		return;
	replicator->ticking = true;
	loop_timer_start(replicator->loop, &replicator->tick, TICK_MS, on_tick);
}

void copies_note_open(struct replicator *replicator, uint64_t file)
{
	heat_opened(&replicator->heat, file, loop_now_ms(replicator->loop));
	start_tick(replicator);
}

void copies_note_read(struct replicator *replicator, struct block_id block,
		      const struct rpc_call *call)
{
	replicator->reads++;
	heat_read(&replicator->heat, block, call,
		  loop_now_ms(replicator->loop));
	start_tick(replicator);
}

void copies_note_read_end(struct replicator *replicator)
{
	replicator->reads--;
}

void copies_start(struct replicator *replicator, struct worker_env *env,
		  struct fetcher *fetcher, struct loads *loads)
{
	replicator->env = env;
	replicator->loop = env->loop;
	replicator->store = env->store;
	replicator->cluster = env->cluster;
	replicator->fetcher = fetcher;
	replicator->loads = loads;
	list_init(&replicator->planned);
	list_init(&replicator->tick.link);
	map_init(&replicator->by_block);
	map_init(&replicator->kept);
	map_init(&replicator->neighbours);
}

void copies_stop(struct replicator *replicator)
{
	loop_timer_stop(&replicator->tick);
}

void copies_forget(struct replicator *replicator)
{
	while (!list_empty(&replicator->planned))
		planned_forget(replicator, list_entry(replicator->planned.next,
						      struct planned, link));
	map_close(&replicator->kept);
	map_init(&replicator->kept);
	heat_close(&replicator->heat);
}

void copies_close(struct replicator *replicator)
{
	struct map_slot *slot;
	size_t at = 0;

	copies_forget(replicator);
	map_close(&replicator->by_block);
	while ((slot = map_next(&replicator->neighbours, &at)))
		free(slot->value);
	map_close(&replicator->neighbours);
	pins_close(replicator);
	passing_close(replicator);
}
