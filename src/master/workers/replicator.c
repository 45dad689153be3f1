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

#define SLICE        2000 /* files scanned per loop iteration: about 1 ms */
#define SOON_MS      200  /* delay that lets related changes accumulate */
#define RETRY_MS     5000 /* delay after a failed copy */
#define RESCAN_MS    60000
#define PARALLEL     32 /* files */
#define HOLDERS_MAX  64
#define REPLICAS_MAX 16 /* the most replicas that a policy can require */
#define DROP_MS      5000

enum replica_need {
	NEED_NOTHING,
	NEED_MORE_REPLICAS,  /* a policy requires more replicas */
	NEED_EVACUATION,     /* only decommissioned workers have the file */
	NEED_MOVE_HOME,      /* rebalancing must move it to its home worker */
	NEED_FEWER_REPLICAS, /* a policy allows fewer replicas */
};

struct replica_task {
	uint64_t file, length;
	uint32_t replicas; /* number of replicas */
	enum replica_need need;
};

static void schedule_timer(struct replicator *r, uint64_t ms);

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
static unsigned required_replicas(const struct replicator *r, uint64_t file,
				  unsigned *max)
{
	const struct worker_set set = workers_set(r->o.workers);
	unsigned in_service = 0, i, min;
	struct rules rules;

	*max = 0;
	for (i = 0; i < set.n; i++)
		in_service += set.workers[i].weight > 0;
	if (namespace_rules(r->o.tree(r->o.owner), file, &rules))
		return 0;
	*max = rules.max;
	min = rules.min < REPLICAS_MAX ? rules.min : REPLICAS_MAX;
	return min < in_service ? min : in_service;
}

/* Block reports do not specify which blocks of a file a worker has.  So only
 * complete replicas satisfy a policy or a decommission.  Otherwise the workers
 * are asked to load their blocks, which costs nothing if they already have
 * them. */
static bool has_replica(const struct replicator *r, const struct inode_view *v,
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
		if (!has_replica(r, v, placement_home(&set, block)))
			return true;
	return false;
}

static enum replica_need find_need(const struct replicator *r,
				   const struct inode_view *v,
				   uint32_t *replicas)
{
	const struct worker_set set = workers_set(r->o.workers);
	const struct block_id first = { .file = v->id };
	unsigned max, wanted = required_replicas(r, v->id, &max);
	const uint32_t home = placement_home(&set, first);
	uint32_t at[HOLDERS_MAX];
	unsigned n = workers_holders(r->o.workers, v->id, at, HOLDERS_MAX), i;
	bool at_home = false, retired = false;
	unsigned whole = 0;

	*replicas = 0;
	for (i = 0; i < n; i++) {
		if (!has_replica(r, v, at[i]))
			continue;
		if (workers_get(r->o.workers, at[i])->retired) {
			retired = true;
			continue;
		}
		++*replicas;
		whole += holders_is_complete(&r->o.workers->o.reports->holders,
					     v->id, at[i]);
		at_home |= at[i] == home;
	}
	if (!home || !v->length || v->id != v->file_id)
		return NEED_NOTHING;
	if (whole < wanted)
		return NEED_MORE_REPLICAS;
	if (!whole && retired)
		return NEED_EVACUATION;
	/* If a single worker has only a part of the file, the rest was never
	 * read. */
	if (r->rebalancing.rate && *replicas &&
	    (!at_home || ((whole || *replicas > 1) && lacks_a_home(r, v))))
		return NEED_MOVE_HOME;
	return max && *replicas > max && v->length <= block_size(r)
		       ? NEED_FEWER_REPLICAS
		       : NEED_NOTHING;
}

static void update_totals(struct replicator *r, const struct replica_task *f,
			  bool more)
{
	struct replicator_state *s = &r->state;
	const uint64_t one = more ? 1 : UINT64_MAX;
	const uint64_t bytes = more ? f->length : 0 - f->length;

	switch (f->need) {
	case NEED_MORE_REPLICAS:
		s->rule_files += one;
		break;
	case NEED_EVACUATION:
		s->retire_files += one;
		s->retire_bytes += bytes;
		break;
	case NEED_MOVE_HOME:
		s->move_files += one;
		s->move_bytes += bytes;
		break;
	case NEED_FEWER_REPLICAS:
	case NEED_NOTHING:
		break;
	}
}

/* ---- copying ---- */

/* A file that is being replicated, with one call per target worker. */
struct replication {
	struct replicator *r;
	struct replica_task file;
	unsigned unanswered;
	bool failed;
	struct replica_call {
		struct replication *job;
		uint32_t worker;
		struct rpc_pending pending;
	} calls[];
};

static void copy_next(struct replicator *r);

static void on_loaded(struct rpc_pending *pending, int code, const void *reply)
{
	struct replica_call *call =
		container_of(pending, struct replica_call, pending);
	struct replication *job = call->job;
	const struct load_reply *loaded = reply;
	struct replicator *r = job->r;

	if (!pending->answered)
		peer_unreached(&workers_get(r->o.workers, call->worker)->peer,
			       pending, code);
	job->failed |= code || !loaded->complete;
	if (--job->unanswered > 0)
		return;
	if (job->failed)
		r->state.failed++;
	else
		update_totals(r, &job->file, false);
	free(job);
	r->in_flight--;
	copy_next(r);
}

/* Lists the workers that are among the first `copies` in the placement order of
 * any block.  Returns their number. */
static unsigned list_targets(const struct replicator *r,
			     const struct replica_task *f, unsigned copies,
			     uint32_t *out)
{
	const struct worker_set set = workers_set(r->o.workers);
	const uint64_t size = block_size(r);
	struct block_id block = { .file = f->file };
	uint32_t order[REPLICAS_MAX];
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

static void copy_file(struct replicator *r, const struct replica_task *f)
{
	unsigned max, wanted = required_replicas(r, f->file, &max);
	const struct load_request req = {
		.id = f->file,
		.epoch = r->o.workers->epoch,
		.copies = wanted ? wanted : 1,
	};
	uint32_t *to = mem_array(r->o.workers->n + 1, sizeof(*to));
	const unsigned n = list_targets(r, f, req.copies, to);
	struct replication *job;
	unsigned i;

	if (n) {
		job = mem_alloc(sizeof(*job) + n * sizeof(job->calls[0]));
		job->r = r;
		job->file = *f;
		job->unanswered = n;
		r->in_flight++;
		for (i = 0; i < n; i++) {
			job->calls[i] = (struct replica_call){
				.job = job,
				.worker = to[i],
				.pending = { .fd = -1 },
			};
			rpc_call(peer_rpc(&workers_get(r->o.workers, to[i])
						   ->peer),
				 RPC_WORKER_METHOD(load),
				 &job->calls[i].pending, &req, on_loaded);
		}
	}
	free(to);
}

static void on_dropped(struct rpc_pending *pending, int code,
		       const void *reply ATTR_UNUSED)
{
	struct replica_call *call =
		container_of(pending, struct replica_call, pending);
	struct replicator *r = call->job->r;

	r->state.failed += code != 0;
	free(call->job);
	r->in_flight--;
	copy_next(r);
}

static void send_drop(struct replicator *r, const struct replica_task *f,
		      uint32_t worker)
{
	const struct drop_request req = { .ids = { &f->file, 1 } };
	struct replication *job =
		mem_alloc(sizeof(*job) + sizeof(job->calls[0]));

	job->r = r;
	job->calls[0] = (struct replica_call){
		.job = job,
		.worker = worker,
		.pending = { .deadline_ms = loop_now_ms(r->o.loop) + DROP_MS,
			     .fd = -1 },
	};
	r->in_flight++;
	rpc_call(peer_rpc(&workers_get(r->o.workers, worker)->peer),
		 RPC_WORKER_METHOD(drop), &job->calls[0].pending, &req,
		 on_dropped);
}

/* Keeps the replicas that come first in the placement order, because clients
 * ask those workers first. */
static void drop_surplus(struct replicator *r, const struct replica_task *f)
{
	const struct worker_set set = workers_set(r->o.workers);
	const struct holders *h = &r->o.workers->o.reports->holders;
	uint32_t order[REPLICAS_MAX];
	unsigned n, i, kept = 0, max;

	required_replicas(r, f->file, &max);
	n = placement_order(&set, (struct block_id){ .file = f->file }, order,
			    REPLICAS_MAX);
	for (i = 0; i < n; i++)
		if (holders_is_complete(h, f->file, order[i]) && ++kept > max)
			send_drop(r, f, order[i]);
}

/* Whether the next file must wait for the rate limit of rebalancing. */
static bool is_rate_limited(struct replicator *r, const struct replica_task *f)
{
	const uint64_t now_ms = loop_now_ms(r->o.loop);
	const uint64_t delay_ms =
		rate_limiter_delay_ms(&r->rebalancing, now_ms);

	if (f->need != NEED_MOVE_HOME || !r->rebalancing.rate)
		return false;
	if (delay_ms) {
		schedule_timer(r, delay_ms);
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
		schedule_timer(r, RESCAN_MS);
}

static void copy_next(struct replicator *r)
{
	struct inode_view v;
	struct replica_task f;

	if (r->outdated && !r->scanning)
		r->n = 0; /* other files may be more urgent now */
	while (!r->stopped && !r->scanning && r->n && r->in_flight < PARALLEL) {
		f = r->files[r->n - 1];
		if (is_rate_limited(r, &f))
			return;
		r->n--;
		/* The file may be gone by now, or may no longer need this. */
		if (namespace_get(r->o.tree(r->o.owner), f.file, &v) ||
		    find_need(r, &v, &f.replicas) != f.need)
			update_totals(r, &f, false);
		else if (f.need == NEED_FEWER_REPLICAS)
			drop_surplus(r, &f);
		else
			copy_file(r, &f);
	}
	if (r->stopped || r->scanning || r->n || r->in_flight)
		return;
	/* Remaining work must not wait for the next periodic scan. */
	if ((r->changed || r->state.failed) &&
	    r->timer.at_ms > loop_now_ms(r->o.loop) + RETRY_MS)
		loop_timer_stop(&r->timer);
	if (r->changed)
		schedule_timer(r, SOON_MS);
	else if (r->state.failed)
		schedule_timer(r, RETRY_MS);
	else
		settle(r);
}

/* ---- scanning ---- */

/* Sorts the most urgent files last, because they are taken from the end. */
static int by_urgency(const void *a, const void *b)
{
	const struct replica_task *x = a, *y = b;

	if (x->need != y->need)
		return x->need < y->need ? 1 : -1;
	if (x->replicas != y->replicas)
		return x->replicas < y->replicas ? 1 : -1;
	return (x->file < y->file) - (x->file > y->file);
}

static void check_file(struct replicator *r, uint64_t file)
{
	struct replica_task f = { .file = file };
	struct inode_view v;

	if (namespace_get(r->o.tree(r->o.owner), file, &v) || !S_ISREG(v.mode))
		return;
	f.length = v.length;
	f.need = find_need(r, &v, &f.replicas);
	if (f.need == NEED_NOTHING)
		return;
	if (r->n == r->capacity) {
		r->capacity = r->capacity ? 2 * r->capacity : 256;
		r->files = mem_resize(r->files, r->capacity, sizeof(*r->files));
	}
	r->files[r->n++] = f;
	update_totals(r, &f, true);
}

static void on_scan_timer(struct timer *t)
{
	struct replicator *r = container_of(t, struct replicator, timer);
	uint64_t files[SLICE];
	unsigned i, n;

	if (!r->scanning && (r->in_flight || (r->n && !r->outdated))) {
		copy_next(r); /* resume after the rate limit's delay */
		return;
	}
	if (!r->scanning) {
		r->scanning = true;
		r->changed = !workers_have_reported(r->o.workers);
		r->outdated = false;
		r->at = r->n = 0;
		r->state = (struct replicator_state){ 0 };
	}
	n = holders_files(&r->o.workers->o.reports->holders, 0, &r->at, files,
			  SLICE);
	for (i = 0; i < n; i++)
		check_file(r, files[i]);
	if (r->at) {
		schedule_timer(r, 1);
		return;
	}
	r->scanning = false;
	if (r->n) {
		qsort(r->files, r->n, sizeof(*r->files), by_urgency);
		log_info("replicas are missing",
			 "files=%zu below_minimum=%" PRIu64
			 " on_retired_workers=%" PRIu64 " not_at_home=%" PRIu64,
			 r->n, r->state.rule_files, r->state.retire_files,
			 r->state.move_files);
	}
	copy_next(r);
}

static void schedule_timer(struct replicator *r, uint64_t ms)
{
	if (!r->stopped && list_empty(&r->timer.link))
		loop_timer_start(r->o.loop, &r->timer, ms, on_scan_timer);
}

static void schedule_rescan(struct replicator *r, uint64_t delay_ms)
{
	r->changed = true;
	r->state.settled = false;
	if (r->scanning || r->in_flight)
		return;
	loop_timer_stop(&r->timer); /* it may have a longer delay */
	schedule_timer(r, delay_ms);
}

void replicator_schedule_scan(struct replicator *r, uint64_t delay_ms)
{
	r->begun = r->outdated = true;
	schedule_rescan(r, delay_ms);
}

void replicator_reported(struct replicator *r, const schema_u64_array *files)
{
	size_t i;

	if (r->stopped || !r->begun || (!has_rules(r) && !has_retired(r)))
		return;
	if (files->n > SLICE) {
		schedule_rescan(r, SOON_MS);
		return;
	}
	for (i = 0; i < files->n; i++)
		check_file(r, files->at[i]);
	copy_next(r);
}

void replicator_rebalance(struct replicator *r, uint64_t rate)
{
	r->rebalancing = (struct rate_limiter){ .rate = rate };
	replicator_schedule_scan(r, 0);
}

/* ---- lifecycle ---- */

void replicator_init(struct replicator *r, const struct replicator_options *o)
{
	*r = (struct replicator){ .o = *o };
	list_init(&r->timer.link);
}

void replicator_stop(struct replicator *r)
{
	r->stopped = true;
	loop_timer_stop(&r->timer);
}

bool replicator_idle(const struct replicator *r)
{
	return !r->in_flight;
}

void replicator_close(struct replicator *r)
{
	free(r->files);
}
