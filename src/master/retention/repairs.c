/*
 * Repairs unpersisted file versions that have lost replicas (repairs.h).
 *
 * A repair runs in steps, and each step rereads the file from the namespace.  A
 * step either journals a `restage` record that removes the workers that have
 * lost the draft, or sends `draft_copy` to a new worker and then journals its
 * addition.
 *
 * Failures: a failed step is retried later; a failed copy, on the next worker.
 */
#include "master/retention/repairs.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"
#include "master/workers/draft_targets.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define SLICE     1000 /* files per loop iteration */
#define STEP_COST 10   /* a call or a record takes as long as so many files */
#define WORKERS_PER_COST \
	100             /* choosing among so many takes as long as a file */
#define RETRY_MS   2000 /* plus 1 ms per file under repair */
#define FAILED_MAX 4    /* targets that a repair remembers */

/* A worker with a hung disk stays live.  So a copy times out after COPY_MS plus
 * its length at this rate.  Each timeout adds as much again. */
#define COPY_MS           60000
#define COPY_BYTES_PER_MS 2000
#define HUNG_MS           300000 /* for which its target is then avoided */

/* A waiting repair is in the queue, among the failed ones, or at a limit. */
enum repair_state { REPAIR_WAITS, REPAIR_RUNS };

enum copy_role { AS_SOURCE, AS_TARGET, COPY_ROLES };

/* Limits the copies that one worker sends, or receives. */
struct repair_limit {
	unsigned used;
	struct list waiting; /* repairs; empty unless all permits are used */
};

struct repair {
	struct list link;
	struct repairs *all;
	uint64_t ino;
	uint64_t op; /* 0: it repairs the file's current version */
	enum repair_state state;

	/* Reports about version `id`: the workers in `lacking` do not have it,
	 * and `offered` may have it although it is not on the version's list.
	 */
	uint64_t id;
	uint32_t lacking[DURABLE_MAX], offered;
	unsigned n_lacking;

	unsigned failures; /* failed copies; selects the next target */
	uint32_t failed[FAILED_MAX]; /* the last of their targets */
	unsigned timeouts;
	/* This file's contribution to repairs.state. */
	struct {
		uint64_t files, bytes, failed;
	} counted;

	/* It holds a permit of each of these that is not NULL. */
	struct repair_limit *permits[COPY_ROLES];
	uint64_t copied_id;
	uint32_t target;
	struct rpc_pending pending;
	struct journal_req req;
};

static const struct namespace *tree(const struct repairs *all)
{
	return journal_namespace(all->journal);
}

static struct loop *loop_of(const struct repairs *all)
{
	return all->workers->o.loop;
}

static bool is_among(uint32_t worker, const uint32_t *all, size_t n)
{
	while (n > 0)
		if (all[--n] == worker)
			return true;
	return false;
}

static bool is_listed(const struct inode_view *v, uint32_t worker)
{
	return is_among(worker, v->staged.workers.at, v->staged.workers.n);
}

/* Describes the version that the operation uploads, unless it has no draft, or
 * shares it with the file's current version. */
static bool get_former_version(const struct repairs *all,
			       const struct persist_op_view *op,
			       struct inode_view *v)
{
	if (!op->staged.draft || (!namespace_get_ino(tree(all), op->ino, v) &&
				  v->staged.draft == op->staged.draft))
		return false;
	*v = (struct inode_view){ .id = op->id,
				  .ino = op->ino,
				  .length = op->length,
				  .staged = op->staged };
	return true;
}

/* Returns false if there is no draft to repair any more. */
static bool repair_get_version(const struct repair *r, struct inode_view *v)
{
	struct persist_op_view op;

	if (r->op)
		return persist_ops_get(tree(r->all), r->op, &op) &&
		       get_former_version(r->all, &op, v);
	return !namespace_get_ino(tree(r->all), r->ino, v) && v->staged.draft;
}

/* ---- counting replicas ---- */

static enum worker_standing standing_of_known(const struct known_worker *k)
{
	if (!k || !k->live)
		return UNREACHABLE;
	return draft_target_is_in_service(k) ? IN_SERVICE : LEAVING;
}

enum worker_standing repairs_standing(const struct repairs *all,
				      uint32_t worker)
{
	return standing_of_known(workers_get(all->workers, worker));
}

static unsigned count_replicas(const struct repairs *all,
			       const struct inode_view *v,
			       enum worker_standing standing)
{
	unsigned n = 0;
	size_t i;

	for (i = 0; i < v->staged.workers.n; i++)
		n += repairs_standing(all, v->staged.workers.at[i]) == standing;
	return n;
}

/* Whether the worker is in service, and adds a replica to those on the first
 * `n` listed workers. */
static bool adds_replica(const struct repairs *all, const struct inode_view *v,
			 size_t n, const struct known_worker *k)
{
	const struct known_worker *holder;

	if (!draft_target_is_in_service(k))
		return false;
	while (n > 0) {
		holder = workers_get(all->workers, v->staged.workers.at[--n]);
		if (holder == k ||
		    (all->automatic && draft_target_is_in_service(holder) &&
		     placement_overlap(holder->domain, k->domain) ==
			     COST_SAME_HOST))
			return false;
	}
	return true;
}

/* The goal is capped by the workers in service, but is at least one. */
static bool lacks_replicas(struct repairs *all, const struct inode_view *v)
{
	const schema_u32_array *listed = &v->staged.workers;
	unsigned have = 0;

	for (size_t i = 0; i < listed->n; i++)
		have += adds_replica(all, v, i,
				     workers_get(all->workers, listed->at[i]));
	if (!have || have >= all->copies)
		return !have;
	for (size_t i = 0; i < all->workers->n; i++)
		if (adds_replica(all, v, listed->n, all->workers->at[i]))
			return true;
	all->had_too_few_workers = true;
	return false;
}

/* Whether the file's next replica is optional (WRITE_PLAN). */
static bool is_optional(const struct repairs *all, const struct inode_view *v)
{
	return all->automatic && count_replicas(all, v, IN_SERVICE);
}

static bool has_source(const struct repairs *all, const struct inode_view *v)
{
	return count_replicas(all, v, UNREACHABLE) < v->staged.workers.n;
}

/* ---- one file ---- */

static void run_queued_repairs(struct timer *t);
static void schedule_op_scan(struct repairs *all, uint64_t delay_ms);

/* Whether a worker in service is listed, and is not known to lack the draft. */
static bool has_staying_replica(const struct repair *r,
				const struct inode_view *v)
{
	const schema_u32_array *listed = &v->staged.workers;

	for (size_t i = 0; i < listed->n; i++)
		if (repairs_standing(r->all, listed->at[i]) == IN_SERVICE &&
		    !is_among(listed->at[i], r->lacking, r->n_lacking))
			return true;
	return false;
}

/* Updates repairs.state for the file `v`; NULL removes its contribution. */
static void repair_count(struct repair *r, const struct inode_view *v)
{
	struct repairs_state *s = &r->all->state;
	const bool counts = v && !has_staying_replica(r, v) &&
			    count_replicas(r->all, v, LEAVING);

	s->files -= r->counted.files;
	s->bytes -= r->counted.bytes;
	s->failed -= r->counted.failed;
	r->counted.files = counts;
	r->counted.bytes = counts ? v->length : 0;
	r->counted.failed = counts && r->failures;
	s->files += r->counted.files;
	s->bytes += r->counted.bytes;
	s->failed += r->counted.failed;
}

static void repair_soon(struct repairs *all)
{
	if (!all->stopped && list_empty(&all->next.link))
		loop_timer_start(loop_of(all), &all->next, 0,
				 run_queued_repairs);
}

static void repair_queue(struct repair *r)
{
	r->state = REPAIR_WAITS;
	list_remove(&r->link);
	list_push_back(&r->all->queue, &r->link);
	repair_soon(r->all);
}

/* Passes the permit to the first repair that waits for it. */
static void permit_release(struct repair *r, enum copy_role role)
{
	struct repair_limit *limit = r->permits[role];
	struct list *link = limit ? list_pop_front(&limit->waiting) : NULL;

	r->permits[role] = NULL;
	if (link) {
		list_entry(link, struct repair, link)->permits[role] = limit;
		list_push_front(&r->all->queue, link);
		repair_soon(r->all);
	} else if (limit) {
		limit->used--;
	}
}

static void permits_release(struct repair *r)
{
	permit_release(r, AS_TARGET);
	permit_release(r, AS_SOURCE);
}

/* Returns false if the repair has to wait.  It takes the source's permit first,
 * and never waits for that while it holds a target's. */
static bool permit_take(struct repair *r, enum copy_role role, uint32_t worker)
{
	const uint64_t key = (uint64_t)role << 32 | worker;
	struct repair_limit *limit = map_get(&r->all->limits, key);

	if (!limit) {
		limit = mem_alloc(sizeof(*limit));
		list_init(&limit->waiting);
		map_put(&r->all->limits, key, limit);
	}
	if (r->permits[role] == limit)
		return true;
	permit_release(r, AS_TARGET);
	permit_release(r, role);
	if (limit->used ==
	    (role == AS_SOURCE ? REPAIRS_PER_SOURCE : REPAIRS_PER_TARGET)) {
		r->state = REPAIR_WAITS;
		list_push_back(&limit->waiting, &r->link);
		return false;
	}
	limit->used++;
	r->permits[role] = limit;
	return true;
}

/* Discards reports about an earlier version. */
static void repair_sync_version(struct repair *r, const struct inode_view *v)
{
	if (r->id && r->id != v->id) {
		r->n_lacking = r->offered = 0;
		schedule_op_scan(r->all, RETRY_MS);
	}
	r->id = v->id;
	repair_count(r, v);
}

static struct repair *repair_of(struct repairs *all, const struct inode_view *v,
				uint64_t op)
{
	struct map *index = op ? &all->by_op : &all->by_ino;
	struct repair *r = map_get(index, op ? op : v->ino);

	if (!r) {
		r = mem_alloc(sizeof(*r));
		r->all = all;
		r->ino = v->ino;
		r->op = op;
		list_init(&r->link);
		map_put(index, op ? op : v->ino, r);
	}
	repair_sync_version(r, v);
	if (r->state != REPAIR_RUNS)
		repair_queue(r);
	return r;
}

static void repair_end(struct repair *r)
{
	permits_release(r);
	repair_count(r, NULL);
	list_remove(&r->link);
	if (r->op)
		map_remove(&r->all->by_op, r->op);
	else
		map_remove(&r->all->by_ino, r->ino);
	free(r);
}

static void schedule_retry(struct repairs *all);

static void on_retry_slice(struct timer *t)
{
	struct repairs *all = container_of(t, struct repairs, retry);

	for (unsigned i = 0; i < SLICE && !list_empty(&all->retrying); i++)
		repair_queue(
			list_entry(all->retrying.next, struct repair, link));
	if (!list_empty(&all->retrying))
		loop_timer_start(loop_of(all), t, 0, on_retry_slice);
	else if (!list_empty(&all->failed))
		schedule_retry(all);
}

static void on_retry(struct timer *t)
{
	struct repairs *all = container_of(t, struct repairs, retry);

	list_take(&all->retrying, &all->failed);
	on_retry_slice(t);
}

static void schedule_retry(struct repairs *all)
{
	if (!all->stopped && list_empty(&all->retry.link))
		loop_timer_start(loop_of(all), &all->retry,
				 RETRY_MS + all->by_ino.used, on_retry);
}

static void repair_later(struct repair *r)
{
	struct repairs *all = r->all;

	permits_release(r);
	r->state = REPAIR_WAITS;
	list_push_back(&all->failed, &r->link);
	schedule_retry(all);
}

/* A failed step may have become unnecessary; the next step finds that out. */
static void repair_step_done(struct repair *r, int code)
{
	struct repairs *all = r->all;

	all->running--;
	permits_release(r);
	if (code)
		repair_later(r);
	else
		repair_queue(r);
	repair_soon(all);
}

static void on_restaged(struct journal_req *req,
			const struct namespace_result *res)
{
	repair_step_done(container_of(req, struct repair, req), res->code);
}

/* Journals the version's worker list without the workers that lack the draft,
 * and with `added` unless it is 0. */
static void repair_restage(struct repair *r, const struct inode_view *v,
			   uint32_t added)
{
	uint32_t workers[DURABLE_MAX], worker;
	struct journal_record record = {
		.type = JOURNAL_restage,
		.restage = { .id = v->id, .workers.at = workers, .op = r->op },
	};
	size_t *n = &record.restage.workers.n, i;
	unsigned standing;

	if (added)
		workers[(*n)++] = added;
	for (standing = 0; standing < STANDINGS; standing++)
		for (i = 0; i < v->staged.workers.n && *n < DURABLE_MAX; i++) {
			worker = v->staged.workers.at[i];
			if (repairs_standing(r->all, worker) == standing &&
			    worker != added &&
			    !is_among(worker, r->lacking, r->n_lacking))
				workers[(*n)++] = worker;
		}
	if (!*n)
		log_warn("a file is lost",
			 "file=%" PRIu64
			 " cause=\"no worker has its bytes\" fix=\"%s\"",
			 v->id,
			 "if worker.dirs has changed, list the former "
			 "directories again");
	journal_submit(r->all->journal, &record, &r->req, on_restaged);
}

static void on_copied(struct rpc_pending *p, int code, const void *)
{
	struct repair *r = container_of(p, struct repair, pending);
	struct repairs *all = r->all;
	struct peer *target = &workers_get(all->workers, r->target)->peer;
	struct inode_view v;

	if (!p->answered && loop_now_ms(loop_of(all)) >= p->deadline_ms) {
		target->avoided_until_ms = p->deadline_ms + HUNG_MS;
		r->timeouts++;
	} else if (!p->answered) {
		peer_unreached(target, p, code);
	}
	if (all->stopped || !repair_get_version(r, &v) ||
	    v.id != r->copied_id) {
		repair_step_done(r, 0);
	} else if (code) {
		r->failed[r->failures % FAILED_MAX] = r->target;
		if (!r->failures++)
			log_warn("cannot replicate a draft",
				 "file=%" PRIu64 " worker=%" PRIu32
				 " error=\"%s\"",
				 v.id, r->target, p->err.msg);
		repair_count(r, &v);
		repair_step_done(r, code);
	} else {
		repair_restage(r, &v, r->target);
	}
}

/* Returns false if the repair has to wait for a permit. */
static bool repair_copy(struct repair *r, const struct inode_view *v,
			uint32_t target)
{
	uint32_t from[DURABLE_MAX + 1];
	struct draft_copy_request req = {
		.ino = v->ino,
		.from = { v->staged.draft, v->staged.mark, { from, 0 } },
		.space_wait = is_optional(r->all, v) ? SPACE_WAIT_NONE
						     : SPACE_WAIT_LONG,
	};
	size_t i;

	for (i = 0; i < v->staged.workers.n && i < DURABLE_MAX; i++)
		if (repairs_standing(r->all, v->staged.workers.at[i]) !=
		    UNREACHABLE)
			from[req.from.workers.n++] = v->staged.workers.at[i];
	if (!req.from.workers.n)
		from[req.from.workers.n++] = target;
	if (!permit_take(r, AS_SOURCE, from[0]) ||
	    !permit_take(r, AS_TARGET, target))
		return false;
	r->offered = 0;
	r->copied_id = v->id;
	r->target = target;
	r->pending = (struct rpc_pending){
		.fd = -1,
		.deadline_ms = loop_now_ms(loop_of(r->all)) +
			       (COPY_MS + v->length / COPY_BYTES_PER_MS) *
				       (1 + r->timeouts),
	};
	rpc_call(peer_rpc(&workers_get(r->all->workers, target)->peer),
		 RPC_WORKER_METHOD(draft_copy), &r->pending, &req, on_copied);
	return true;
}

/* Follows the placement order of the first block, so that its home worker gets
 * a replica.  Returns 0 if no worker is left. */
static uint32_t choose_target(const struct repair *r,
			      const struct inode_view *v)
{
	const struct draft_target target = {
		.key = { v->id, r->failures },
		.length = v->length,
		.holders = v->staged.workers,
		.failed = { r->failed, FAILED_MAX },
		.optional = is_optional(r->all, v),
	};

	return draft_target_choose(r->all->workers, &target);
}

/* Returns true if a step was started.  Otherwise `r` waits for a permit or a
 * retry, or has been freed. */
static bool repair_step(struct repair *r)
{
	struct repairs *all = r->all;
	struct inode_view v;
	uint32_t target;
	unsigned i;

	if (!repair_get_version(r, &v)) {
		schedule_op_scan(all, RETRY_MS); /* Its upload may remain. */
		repair_end(r);
		return false;
	}
	repair_sync_version(r, &v);
	r->state = REPAIR_RUNS;
	for (i = 0; i < r->n_lacking; i++)
		if (is_listed(&v, r->lacking[i])) {
			repair_restage(r, &v, 0);
			return true;
		}
	r->n_lacking = 0;
	target = r->offered;
	if (is_listed(&v, target) ||
	    repairs_standing(all, target) == UNREACHABLE)
		target = r->offered = 0;
	if (!lacks_replicas(all, &v) || (!target && !has_source(all, &v))) {
		repair_end(r);
		return false;
	}
	if (!target)
		target = choose_target(r, &v);
	if (target)
		return repair_copy(r, &v, target);
	r->failures++;
	repair_count(r, &v);
	repair_later(r);
	return false;
}

static void run_queued_repairs(struct timer *t)
{
	struct repairs *all = container_of(t, struct repairs, next);
	/* This bounds the journal records in flight. */
	const unsigned limit = REPAIRS_PER_TARGET * (all->workers->n_live + 1);
	struct list *link;
	unsigned cost = 0;

	for (; cost < SLICE && all->running < limit; cost++) {
		link = list_pop_front(&all->queue);
		if (!link)
			return;
		cost += all->workers->n_live / WORKERS_PER_COST;
		if (repair_step(list_entry(link, struct repair, link))) {
			all->running++;
			all->steps++;
			cost += STEP_COST;
		}
	}
	if (cost >= SLICE)
		repair_soon(all);
}

/* ---- removed and replaced versions ---- */

static void on_op_scan(struct timer *t)
{
	struct repairs *all = container_of(t, struct repairs, op_scan);
	struct persist_op_view op;
	struct inode_view v;

	for (unsigned i = 0; i < SLICE; i++) {
		if (!persist_ops_next(tree(all), all->op_cursor, &op)) {
			all->op_cursor = 0;
			if (all->op_scan_again)
				schedule_op_scan(all, RETRY_MS);
			return;
		}
		all->op_cursor = op.number;
		if (get_former_version(all, &op, &v) &&
		    lacks_replicas(all, &v) && has_source(all, &v))
			repair_of(all, &v, op.number);
	}
	loop_timer_start(loop_of(all), t, 1, on_op_scan);
}

static void schedule_op_scan(struct repairs *all, uint64_t delay_ms)
{
	all->op_scan_again = all->op_cursor != 0;
	if (!all->stopped && list_empty(&all->op_scan.link))
		loop_timer_start(loop_of(all), &all->op_scan, delay_ms,
				 on_op_scan);
}

void repairs_check_ops(struct repairs *all)
{
	loop_timer_stop(&all->op_scan);
	schedule_op_scan(all, 0);
}

/* ---- reports ---- */

void repairs_check(struct repairs *all, const struct inode_view *v)
{
	/* A repair that has become unnecessary ends at its next step. */
	if (map_get(&all->by_ino, v->ino) ||
	    (v->staged.draft && lacks_replicas(all, v) && has_source(all, v)))
		repair_of(all, v, 0);
}

void repairs_lacking(struct repairs *all, const struct inode_view *v,
		     uint32_t worker)
{
	struct repair *r = repair_of(all, v, 0);

	if (r->n_lacking < DURABLE_MAX &&
	    !is_among(worker, r->lacking, r->n_lacking))
		r->lacking[r->n_lacking++] = worker;
	repair_count(r, v);
}

void repairs_reported(struct repairs *all, const struct inode_view *v,
		      uint32_t worker, const struct draft_info *draft)
{
	if (is_listed(v, worker)) {
		if (draft->damaged)
			repairs_lacking(all, v, worker);
	} else if (!draft->damaged && draft->mark >= v->staged.mark &&
		   lacks_replicas(all, v)) {
		repair_of(all, v, 0)->offered = worker;
	}
}

/* ---- lifecycle ---- */

void repairs_init(struct repairs *all, struct journal *journal,
		  struct workers *workers, unsigned copies)
{
	*all = (struct repairs){
		.journal = journal,
		.workers = workers,
		.automatic = copies == DURABLE_AUTO,
		.copies = copies == DURABLE_AUTO ? AUTO_REPLICAS
			  : copies               ? copies
						 : 1,
	};
	list_init(&all->next.link);
	list_init(&all->retry.link);
	list_init(&all->op_scan.link);
	list_init(&all->queue);
	list_init(&all->failed);
	list_init(&all->retrying);
}

void repairs_stop(struct repairs *all)
{
	all->stopped = true;
	loop_timer_stop(&all->next);
	loop_timer_stop(&all->retry);
	loop_timer_stop(&all->op_scan);
}

bool repairs_idle(const struct repairs *all)
{
	return !all->running;
}

void repairs_close(struct repairs *all)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&all->by_ino, &at)))
		free(slot->value);
	map_close(&all->by_ino);
	for (at = 0; (slot = map_next(&all->by_op, &at));)
		free(slot->value);
	map_close(&all->by_op);
	for (at = 0; (slot = map_next(&all->limits, &at));)
		free(slot->value);
	map_close(&all->limits);
}
