/*
 * Scans the cached files for missing or surplus replicas, and sends `load` and
 * `drop` calls to workers.
 */

#include "master/workers/replicator.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/rules.h"

#define LOG_MODULE "master"
#include "runtime/log.h"

#define SLICE       2000 /* files scanned per loop iteration: about 1 ms */
#define SOON_MS     200  /* delay that lets related changes accumulate */
#define AGAIN_MS    5000 /* delay after a failed copy */
#define OFTEN_MS    60000
#define PARALLEL    32 /* files */
#define HOLDERS_MAX 64
#define COPIES_MAX  16 /* the most replicas that a policy can require */
#define DROP_MS     5000

enum lacks {
	LACKS_NOTHING,
	LACKS_COPIES,  /* a policy requires more replicas */
	LACKS_STAYING, /* only decommissioned workers have the file */
	LACKS_HOME,    /* rebalancing must move it to its home worker */
	LACKS_LIMIT,   /* a policy allows fewer replicas */
};

struct lacking {
	uint64_t file, length;
	uint32_t have; /* number of replicas */
	enum lacks lacks;
};

static void look_later(struct replicator *r, uint64_t ms);

/* ---- what a file needs ---- */

static uint64_t block_size(const struct replicator *r)
{
	struct namespace_totals t;

	namespace_totals(r->o.tree(r->o.owner), &t);
	return t.block_size;
}

static bool has_rules(const struct replicator *r)
{
	return namespace_ruled_ms(r->o.tree(r->o.owner)) > 0;
}

static bool has_retired(const struct replicator *r)
{
	const struct worker_set set = workers_set(r->o.workers);
	unsigned i;

	for (i = 0; i < set.n; i++)
		if (!set.workers[i].weight)
			return true;
	return false;
}

/* Returns the number of replicas that policies require of a file, capped at the
 * number of workers in service.  Sets `*max` to the number that they allow, or
 * 0 for no limit. */
static unsigned copies_wanted_of(const struct replicator *r, uint64_t file,
				 unsigned *max)
{
	const struct worker_set set = workers_set(r->o.workers);
	unsigned staying = 0, i, min;
	struct rules rules;

	*max = 0;
	for (i = 0; i < set.n; i++)
		staying += set.workers[i].weight > 0;
	if (namespace_rules(r->o.tree(r->o.owner), file, &rules))
		return 0;
	*max = rules.max;
	min = rules.min < COPIES_MAX ? rules.min : COPIES_MAX;
	return min < staying ? min : staying;
}

/* Block reports do not say which blocks of a file a worker has.  So only
 * complete replicas satisfy a policy or a decommission.  Otherwise the workers
 * are asked to load their blocks, which costs nothing if they already have
 * them. */
static bool has_it(const struct replicator *r, const struct inode_view *v,
		   uint32_t worker)
{
	const struct holders *h = &r->o.workers->o.reports->holders;

	return v->length > block_size(r)
		       ? holders_has(h, v->id, worker)
		       : holders_is_complete(h, v->id, worker);
}

/* Whether the home worker of any block but the first has no part of the
 * file. */
static bool lacks_a_home(const struct replicator *r, const struct inode_view *v)
{
	const struct worker_set set = workers_set(r->o.workers);
	const uint64_t size = block_size(r);
	struct block_id block = { .file = v->id, .index = 1 };

	for (; size && block.index * size < v->length; block.index++)
		if (!has_it(r, v, placement_home(&set, block)))
			return true;
	return false;
}

static enum lacks what_lacks(const struct replicator *r,
			     const struct inode_view *v, uint32_t *have)
{
	const struct worker_set set = workers_set(r->o.workers);
	const struct block_id first = { .file = v->id };
	unsigned max, wanted = copies_wanted_of(r, v->id, &max);
	const uint32_t home = placement_home(&set, first);
	uint32_t at[HOLDERS_MAX];
	unsigned n = workers_holders(r->o.workers, v->id, at, HOLDERS_MAX), i;
	bool at_home = false, retired = false;
	unsigned whole = 0;

	*have = 0;
	for (i = 0; i < n; i++) {
		if (!has_it(r, v, at[i]))
			continue;
		if (workers_get(r->o.workers, at[i])->retired) {
			retired = true;
			continue;
		}
		++*have;
		whole += holders_is_complete(&r->o.workers->o.reports->holders,
					     v->id, at[i]);
		at_home |= at[i] == home;
	}
	if (!home || !v->length || v->id != v->file_id)
		return LACKS_NOTHING;
	if (whole < wanted)
		return LACKS_COPIES;
	if (!whole && retired)
		return LACKS_STAYING;
	/* If a single worker has only a part of the file, the rest was never
	 * read. */
	if (r->rebalancing.rate && *have &&
	    (!at_home || ((whole || *have > 1) && lacks_a_home(r, v))))
		return LACKS_HOME;
	return max && *have > max && v->length <= block_size(r) ? LACKS_LIMIT
								: LACKS_NOTHING;
}

static void count(struct replicator *r, const struct lacking *f, bool more)
{
	struct replicator_state *s = &r->state;
	const uint64_t one = more ? 1 : UINT64_MAX;
	const uint64_t bytes = more ? f->length : 0 - f->length;

	switch (f->lacks) {
	case LACKS_COPIES:
		s->rule_files += one;
		break;
	case LACKS_STAYING:
		s->retire_files += one;
		s->retire_bytes += bytes;
		break;
	case LACKS_HOME:
		s->move_files += one;
		s->move_bytes += bytes;
		break;
	case LACKS_LIMIT:
	case LACKS_NOTHING:
		break;
	}
}

/* ---- copying ---- */

/* A file that is being replicated, with one call per target worker. */
struct replication {
	struct replicator *r;
	struct lacking file;
	unsigned unanswered;
	bool failed;
	struct load_ask {
		struct replication *of;
		uint32_t worker;
		struct rpc_pending pending;
	} asks[];
};

static void copy_next(struct replicator *r);

static void on_loaded(struct rpc_pending *pending, int code, const void *reply)
{
	struct load_ask *ask = container_of(pending, struct load_ask, pending);
	struct replication *of = ask->of;
	const struct load_reply *loaded = reply;
	struct replicator *r = of->r;

	if (!pending->answered)
		peer_unreached(&workers_get(r->o.workers, ask->worker)->peer,
			       pending, code);
	of->failed |= code || !loaded->complete;
	if (--of->unanswered > 0)
		return;
	if (of->failed)
		r->state.failed++;
	else
		count(r, &of->file, false);
	free(of);
	r->under_way--;
	copy_next(r);
}

/* Lists the workers that are among the first `copies` in the placement order of
 * any block.  Returns their number. */
static unsigned list_targets(const struct replicator *r,
			     const struct lacking *f, unsigned copies,
			     uint32_t *out)
{
	const struct worker_set set = workers_set(r->o.workers);
	const uint64_t size = block_size(r);
	struct block_id block = { .file = f->file };
	uint32_t order[COPIES_MAX];
	unsigned n = 0, i, k, k_max;
	uint64_t at = 0;

	do {
		k_max = placement_order(&set, block, order, copies);
		for (k = 0; k < k_max; k++) {
			for (i = 0; i < n && out[i] != order[k]; i++)
				;
			if (i == n)
				out[n++] = order[k];
		}
		block.index++;
		at += size;
	} while (size && at < f->length && n < set.n);
	return n;
}

static void copy_file(struct replicator *r, const struct lacking *f)
{
	unsigned max, wanted = copies_wanted_of(r, f->file, &max);
	const struct load_request req = {
		.id = f->file,
		.epoch = r->o.workers->epoch,
		.copies = wanted ? wanted : 1,
	};
	uint32_t *to = mem_array(r->o.workers->n + 1, sizeof(*to));
	const unsigned n = list_targets(r, f, req.copies, to);
	struct replication *of;
	unsigned i;

	if (n) {
		of = mem_alloc(sizeof(*of) + n * sizeof(of->asks[0]));
		of->r = r;
		of->file = *f;
		of->unanswered = n;
		r->under_way++;
		for (i = 0; i < n; i++) {
			of->asks[i] = (struct load_ask){
				.of = of,
				.worker = to[i],
				.pending = { .fd = -1 },
			};
			rpc_call(peer_rpc(&workers_get(r->o.workers, to[i])
						   ->peer),
				 RPC_WORKER_METHOD(load), &of->asks[i].pending,
				 &req, on_loaded);
		}
	}
	free(to);
}

static void on_dropped(struct rpc_pending *pending, int code,
		       const void *reply ATTR_UNUSED)
{
	struct load_ask *ask = container_of(pending, struct load_ask, pending);
	struct replicator *r = ask->of->r;

	r->state.failed += code != 0;
	free(ask->of);
	r->under_way--;
	copy_next(r);
}

static void ask_drop(struct replicator *r, const struct lacking *f,
		     uint32_t worker)
{
	const struct drop_request req = { .ids = { &f->file, 1 } };
	struct replication *of = mem_alloc(sizeof(*of) + sizeof(of->asks[0]));

	of->r = r;
	of->asks[0] = (struct load_ask){
		.of = of,
		.worker = worker,
		.pending = { .deadline_ms = loop_now_ms(r->o.loop) + DROP_MS,
			     .fd = -1 },
	};
	r->under_way++;
	rpc_call(peer_rpc(&workers_get(r->o.workers, worker)->peer),
		 RPC_WORKER_METHOD(drop), &of->asks[0].pending, &req,
		 on_dropped);
}

/* Keeps the replicas that come first in the placement order, because clients
 * ask those workers first. */
static void drop_surplus(struct replicator *r, const struct lacking *f)
{
	const struct worker_set set = workers_set(r->o.workers);
	const struct holders *h = &r->o.workers->o.reports->holders;
	uint32_t order[COPIES_MAX];
	unsigned n, i, kept = 0, max;

	copies_wanted_of(r, f->file, &max);
	n = placement_order(&set, (struct block_id){ .file = f->file }, order,
			    COPIES_MAX);
	for (i = 0; i < n; i++)
		if (holders_is_complete(h, f->file, order[i]) && ++kept > max)
			ask_drop(r, f, order[i]);
}

/* Whether the next file must wait for the rate limit of rebalancing. */
static bool is_early(struct replicator *r, const struct lacking *f)
{
	const uint64_t now_ms = loop_now_ms(r->o.loop);
	const uint64_t delay_ms =
		rate_limiter_delay_ms(&r->rebalancing, now_ms);

	if (f->lacks != LACKS_HOME || !r->rebalancing.rate)
		return false;
	if (delay_ms) {
		look_later(r, delay_ms);
		return true;
	}
	rate_limiter_charge(&r->rebalancing, now_ms, f->length);
	return false;
}

static void settle(struct replicator *r)
{
	r->state.settled = true;
	r->rebalancing.rate = 0;
	if (has_rules(r)) /* replicas may get evicted */
		look_later(r, OFTEN_MS);
}

static void copy_next(struct replicator *r)
{
	struct inode_view v;
	struct lacking f;

	if (r->overtaken && !r->looking)
		r->n = 0; /* other files may be more urgent now */
	while (!r->stopped && !r->looking && r->n && r->under_way < PARALLEL) {
		f = r->files[r->n - 1];
		if (is_early(r, &f))
			return;
		r->n--;
		/* The file may be gone by now, or may no longer need this. */
		if (namespace_get(r->o.tree(r->o.owner), f.file, &v) ||
		    what_lacks(r, &v, &f.have) != f.lacks)
			count(r, &f, false);
		else if (f.lacks == LACKS_LIMIT)
			drop_surplus(r, &f);
		else
			copy_file(r, &f);
	}
	if (r->stopped || r->looking || r->n || r->under_way)
		return;
	/* Remaining work must not wait for the next periodic scan. */
	if ((r->changed || r->state.failed) &&
	    r->turn.at_ms > loop_now_ms(r->o.loop) + AGAIN_MS)
		loop_timer_stop(&r->turn);
	if (r->changed)
		look_later(r, SOON_MS);
	else if (r->state.failed)
		look_later(r, AGAIN_MS);
	else
		settle(r);
}

/* ---- scanning ---- */

/* Sorts the most urgent files last, because they are taken from the end. */
static int by_rarity(const void *a, const void *b)
{
	const struct lacking *x = a, *y = b;

	if (x->lacks != y->lacks)
		return x->lacks < y->lacks ? 1 : -1;
	if (x->have != y->have)
		return x->have < y->have ? 1 : -1;
	return (x->file < y->file) - (x->file > y->file);
}

static void look_at(struct replicator *r, uint64_t file)
{
	struct lacking f = { .file = file };
	struct inode_view v;

	if (namespace_get(r->o.tree(r->o.owner), file, &v) || !S_ISREG(v.mode))
		return;
	f.length = v.length;
	f.lacks = what_lacks(r, &v, &f.have);
	if (f.lacks == LACKS_NOTHING)
		return;
	if (r->n == r->room) {
		r->room = r->room ? 2 * r->room : 256;
		r->files = mem_resize(r->files, r->room, sizeof(*r->files));
	}
	r->files[r->n++] = f;
	count(r, &f, true);
}

static void on_turn(struct timer *t)
{
	struct replicator *r = container_of(t, struct replicator, turn);
	uint64_t files[SLICE];
	unsigned i, n;

	if (!r->looking && (r->under_way || (r->n && !r->overtaken))) {
		copy_next(r); /* resume after the rate limit's delay */
		return;
	}
	if (!r->looking) {
		r->looking = true;
		r->changed = !workers_have_reported(r->o.workers);
		r->overtaken = false;
		r->at = r->n = 0;
		r->state = (struct replicator_state){ 0 };
	}
	n = holders_files(&r->o.workers->o.reports->holders, 0, &r->at, files,
			  SLICE);
	for (i = 0; i < n; i++)
		look_at(r, files[i]);
	if (r->at) {
		look_later(r, 1);
		return;
	}
	r->looking = false;
	if (r->n) {
		qsort(r->files, r->n, sizeof(*r->files), by_rarity);
		log_info("replicas are missing",
			 "files=%zu below_minimum=%" PRIu64
			 " on_retired_workers=%" PRIu64 " not_at_home=%" PRIu64,
			 r->n, r->state.rule_files, r->state.retire_files,
			 r->state.move_files);
	}
	copy_next(r);
}

static void look_later(struct replicator *r, uint64_t ms)
{
	if (!r->stopped && list_empty(&r->turn.link))
		loop_timer_start(r->o.loop, &r->turn, ms, on_turn);
}

static void look_again(struct replicator *r, uint64_t delay_ms)
{
	r->changed = true;
	r->state.settled = false;
	if (r->looking || r->under_way)
		return;
	loop_timer_stop(&r->turn); /* it may have a longer delay */
	look_later(r, delay_ms);
}

void replicator_look(struct replicator *r, uint64_t delay_ms)
{
	r->begun = r->overtaken = true;
	look_again(r, delay_ms);
}

void replicator_reported(struct replicator *r, const schema_u64_array *files)
{
	size_t i;

	if (r->stopped || !r->begun || (!has_rules(r) && !has_retired(r)))
		return;
	if (files->n > SLICE) {
		look_again(r, SOON_MS);
		return;
	}
	for (i = 0; i < files->n; i++)
		look_at(r, files->at[i]);
	copy_next(r);
}

void replicator_rebalance(struct replicator *r, uint64_t rate)
{
	r->rebalancing = (struct rate_limiter){ .rate = rate };
	replicator_look(r, 0);
}

/* ---- lifecycle ---- */

void replicator_init(struct replicator *r, const struct replicator_options *o)
{
	*r = (struct replicator){ .o = *o };
	list_init(&r->turn.link);
}

void replicator_stop(struct replicator *r)
{
	r->stopped = true;
	loop_timer_stop(&r->turn);
}

bool replicator_idle(const struct replicator *r)
{
	return !r->under_way;
}

void replicator_close(struct replicator *r)
{
	free(r->files);
}
