/*
 * Gives staged versions their copies again.
 *
 * When all goes well: the repair of a file goes in steps, each of which begins
 * with the tree as it is.  The record `restage` takes out who has lost the
 * draft; or a worker answers `draft_copy`, and `restage` puts it in.
 *
 * What can fail: a step, which is tried again later; a copy on the next worker.
 */
#include "master/retention/repairs.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"

#define LOG_MODULE "master"
#include "runtime/log.h"

#define SLICE     1000 /* files looked at in a turn */
#define PARALLEL  16
#define AGAIN_MS  2000 /* and a millisecond for each file that waits */
#define ORDER_MAX 16

enum repair_state { REPAIR_QUEUED, REPAIR_RUNS, REPAIR_FAILED };

struct repair {
	struct list link;
	struct repairs *all;
	uint64_t ino;
	enum repair_state state;

	/* What workers have said of the version `id`: these do not have it, and
	 * that one may, though it is not on its list. */
	uint64_t id;
	uint32_t lacking[DURABLE_MAX], offered;
	unsigned n_lacking;

	unsigned failures; /* of copies; each time another worker is asked */
	/* What it adds to repairs.state. */
	struct {
		uint64_t files, bytes, failed;
	} counted;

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

/* ---- what a version lacks ---- */

/* Of a worker, the best first. */
enum standing { STAYS, LEAVES, IS_AWAY, STANDINGS };

static enum standing standing_of(const struct repairs *all, uint32_t worker)
{
	const struct known_worker *k = workers_get(all->workers, worker);

	if (!k || !k->live)
		return IS_AWAY;
	return workers_weight(k) ? STAYS : LEAVES;
}

static unsigned count_copies(const struct repairs *all,
			     const struct inode_view *v, enum standing standing)
{
	unsigned n = 0;
	size_t i;

	for (i = 0; i < v->staged.workers.n; i++)
		n += standing_of(all, v->staged.workers.at[i]) == standing;
	return n;
}

/* One at least, though no worker may be there to take it. */
static bool lacks_copies(const struct repairs *all, const struct inode_view *v)
{
	const struct worker_set set = workers_set(all->workers);
	const unsigned have = count_copies(all, v, STAYS);
	unsigned staying = 0, i;

	if (have >= all->copies)
		return false;
	for (i = 0; i < set.n; i++)
		staying += set.workers[i].weight > 0;
	return !have || have < staying;
}

static bool has_source(const struct repairs *all, const struct inode_view *v)
{
	return count_copies(all, v, IS_AWAY) < v->staged.workers.n;
}

/* ---- one file ---- */

static void on_next(struct timer *t);

/* `v`: its file, or NULL if it is to count no more. */
static void repair_count(struct repair *r, const struct inode_view *v)
{
	struct repairs_state *s = &r->all->state;
	const bool counts = v && !count_copies(r->all, v, STAYS) &&
			    count_copies(r->all, v, LEAVES);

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
		loop_timer_start(loop_of(all), &all->next, 0, on_next);
}

static void repair_queue(struct repair *r)
{
	r->state = REPAIR_QUEUED;
	list_remove(&r->link);
	list_push_back(&r->all->queue, &r->link);
	repair_soon(r->all);
}

/* What was said of an earlier version is void. */
static void repair_follow(struct repair *r, const struct inode_view *v)
{
	if (r->id != v->id)
		r->n_lacking = r->offered = 0;
	r->id = v->id;
	repair_count(r, v);
}

static struct repair *repair_of(struct repairs *all, const struct inode_view *v)
{
	struct repair *r = map_get(&all->by_ino, v->ino);

	if (!r) {
		r = mem_alloc(sizeof(*r));
		r->all = all;
		r->ino = v->ino;
		list_init(&r->link);
		map_put(&all->by_ino, v->ino, r);
	}
	repair_follow(r, v);
	if (r->state != REPAIR_RUNS)
		repair_queue(r);
	return r;
}

static void repair_end(struct repair *r)
{
	repair_count(r, NULL);
	list_remove(&r->link);
	map_remove(&r->all->by_ino, r->ino);
	free(r);
}

static void on_retry(struct timer *t)
{
	struct repairs *all = container_of(t, struct repairs, retry);

	while (!list_empty(&all->failed))
		repair_queue(list_entry(all->failed.next, struct repair, link));
}

static void repair_later(struct repair *r)
{
	struct repairs *all = r->all;

	r->state = REPAIR_FAILED;
	list_push_back(&all->failed, &r->link);
	if (!all->stopped && list_empty(&all->retry.link))
		loop_timer_start(loop_of(all), &all->retry,
				 AGAIN_MS + all->by_ino.used, on_retry);
}

/* A step that has failed may be of no use any more: the next finds out. */
static void repair_step_over(struct repair *r, int code)
{
	struct repairs *all = r->all;

	all->running--;
	if (code)
		repair_later(r);
	else
		repair_queue(r);
	repair_soon(all);
}

static void on_restaged(struct journal_req *req,
			const struct namespace_result *res)
{
	repair_step_over(container_of(req, struct repair, req), res->code);
}

/* Journals its list without those that lack it, and with `added` unless 0. */
static void repair_restage(struct repair *r, const struct inode_view *v,
			   uint32_t added)
{
	uint32_t workers[DURABLE_MAX], worker;
	struct journal_record record = {
		.type = JOURNAL_restage,
		.restage = { .id = v->id, .workers.at = workers },
	};
	size_t *n = &record.restage.workers.n, i;
	unsigned standing;

	if (added)
		workers[(*n)++] = added;
	for (standing = 0; standing < STANDINGS; standing++)
		for (i = 0; i < v->staged.workers.n && *n < DURABLE_MAX; i++) {
			worker = v->staged.workers.at[i];
			if (standing_of(r->all, worker) == standing &&
			    worker != added &&
			    !is_among(worker, r->lacking, r->n_lacking))
				workers[(*n)++] = worker;
		}
	if (!*n)
		log_warn("a file is lost",
			 "file=%" PRIu64 " cause=\"no worker has its bytes\"",
			 v->id);
	journal_submit(r->all->journal, &record, &r->req, on_restaged);
}

static void on_copied(struct rpc_pending *p, int code,
		      const void *reply ATTR_UNUSED)
{
	struct repair *r = container_of(p, struct repair, pending);
	struct repairs *all = r->all;
	struct inode_view v;

	if (!p->answered)
		peer_unreached(&workers_get(all->workers, r->target)->peer, p,
			       code);
	if (all->stopped || namespace_get(tree(all), r->copied_id, &v) ||
	    !v.staged.draft) {
		repair_step_over(r, 0);
	} else if (code) {
		if (!r->failures++)
			log_warn("draft not copied",
				 "file=%" PRIu64 " worker=%" PRIu32
				 " error=\"%s\"",
				 v.id, r->target, p->err.msg);
		repair_count(r, &v);
		repair_step_over(r, code);
	} else {
		repair_restage(r, &v, r->target);
	}
}

static void repair_copy(struct repair *r, const struct inode_view *v,
			uint32_t target)
{
	uint32_t from[DURABLE_MAX + 1];
	struct draft_copy_request req = {
		.ino = v->ino,
		.from = { v->staged.draft, v->staged.mark, { from, 0 } },
	};
	size_t i;

	for (i = 0; i < v->staged.workers.n && i < DURABLE_MAX; i++)
		if (standing_of(r->all, v->staged.workers.at[i]) != IS_AWAY)
			from[req.from.workers.n++] = v->staged.workers.at[i];
	if (!req.from.workers.n)
		from[req.from.workers.n++] = target;
	r->copied_id = v->id;
	r->target = target;
	/* The call ends when its worker is lost. */
	r->pending = (struct rpc_pending){ .fd = -1 };
	rpc_call(peer_rpc(&workers_get(r->all->workers, target)->peer),
		 RPC_WORKER_METHOD(draft_copy), &r->pending, &req, on_copied);
}

/* By the order of its first block, so that its home has it; 0: nobody. */
static uint32_t choose_target(const struct repair *r,
			      const struct inode_view *v)
{
	const struct worker_set set = workers_set(r->all->workers);
	uint32_t order[ORDER_MAX];
	const unsigned n = placement_order(
		&set, (struct block_id){ .file = v->id }, order, ORDER_MAX);
	unsigned i, others = 0;

	for (i = 0; i < n; i++)
		if (!is_listed(v, order[i]))
			order[others++] = order[i];
	return others ? order[r->failures % others] : 0;
}

/* Whether a step is under way now; else `r` waits, or is no more. */
static bool repair_step(struct repair *r)
{
	struct repairs *all = r->all;
	struct inode_view v;
	uint32_t target;
	unsigned i;

	if (namespace_get_ino(tree(all), r->ino, &v) || !v.staged.draft) {
		repair_end(r);
		return false;
	}
	repair_follow(r, &v);
	r->state = REPAIR_RUNS;
	for (i = 0; i < r->n_lacking; i++)
		if (is_listed(&v, r->lacking[i])) {
			repair_restage(r, &v, 0);
			return true;
		}
	r->n_lacking = 0;
	target = r->offered;
	r->offered = 0;
	if (is_listed(&v, target) || standing_of(all, target) == IS_AWAY)
		target = 0;
	if (!lacks_copies(all, &v) || (!target && !has_source(all, &v))) {
		repair_end(r);
		return false;
	}
	if (!target)
		target = choose_target(r, &v);
	if (target) {
		repair_copy(r, &v, target);
		return true;
	}
	r->failures++;
	repair_count(r, &v);
	repair_later(r);
	return false;
}

static void on_next(struct timer *t)
{
	struct repairs *all = container_of(t, struct repairs, next);
	struct list *link;
	unsigned i;

	for (i = 0; i < SLICE && all->running < PARALLEL; i++) {
		link = list_pop_front(&all->queue);
		if (!link)
			return;
		if (repair_step(list_entry(link, struct repair, link)))
			all->running++;
	}
	if (i == SLICE)
		repair_soon(all);
}

/* ---- what is found out ---- */

void repairs_check(struct repairs *all, const struct inode_view *v)
{
	if (v->staged.draft && lacks_copies(all, v) && has_source(all, v))
		repair_of(all, v);
}

void repairs_lacking(struct repairs *all, const struct inode_view *v,
		     uint32_t worker)
{
	struct repair *r = repair_of(all, v);

	if (r->n_lacking < DURABLE_MAX &&
	    !is_among(worker, r->lacking, r->n_lacking))
		r->lacking[r->n_lacking++] = worker;
}

void repairs_told(struct repairs *all, const struct inode_view *v,
		  uint32_t worker, const struct draft_info *draft)
{
	if (is_listed(v, worker)) {
		if (draft->damaged)
			repairs_lacking(all, v, worker);
	} else if (!draft->damaged && draft->mark >= v->staged.mark &&
		   lacks_copies(all, v)) {
		repair_of(all, v)->offered = worker;
	}
}

/* ---- the ends ---- */

void repairs_init(struct repairs *all, struct journal *journal,
		  struct workers *workers, unsigned copies)
{
	*all = (struct repairs){
		.journal = journal,
		.workers = workers,
		.copies = copies ? copies : 1,
	};
	list_init(&all->next.link);
	list_init(&all->retry.link);
	list_init(&all->queue);
	list_init(&all->failed);
}

void repairs_stop(struct repairs *all)
{
	all->stopped = true;
	loop_timer_stop(&all->next);
	loop_timer_stop(&all->retry);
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
}
