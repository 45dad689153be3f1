/*
 * Turns changes of workers, policies and block reports into checks of the
 * affected files (replicator.h).
 *
 * Replicas on a restarting worker count as present, so a rolling restart copies
 * nothing.  A failed copy is retried with a backoff of 5 s to a minute.  An
 * evicted replica is restored within a minute, so that a full cache does not
 * copy without a pause.
 *
 * Required replicas go to the first workers in the block's placement order,
 * skipping zones that have one (`placement_spread()`).  The leader sends those
 * workers batches of files, as it does for a load job, and they fetch them from
 * a peer.  Block reports name files, not blocks, so for a file that is spread
 * over several workers, each is asked to load its own blocks.  A decommissioned
 * worker has no weight in placement, but still serves its peers.
 *
 * Rebalancing starts by itself when an old worker is half full, and 5 % of its
 * cache belongs on new workers.  It moves 100 MiB/s to each of them, or 1 GiB/s
 * while a load or a drain waits for room.
 */

#include "master/workers/replicator.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/policy/rules.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define SLICE          2000 /* files or inodes per walk and loop iteration */
#define POLICIES_SLICE 200
#define POLL_MS        200
#define REPORTS_MS     600000 /* a new leader waits so long for full reports */
/* The time within which a worker reports a change. */
#define REPORT_LAG_MS (3 * WORKERS_HEARTBEAT_MS)

/* Making room.  Bytes per second for each worker that can take blocks: while a
 * caller waits, and once nobody has waited for ROOM_WAIT_MS. */
#define ROOM_RATE    (UINT64_C(1) << 30)
#define REST_RATE    (UINT64_C(100) << 20)
#define ROOM_WAIT_MS 3000
#define UNEVEN       1.25 /* Hashing may give a worker this times its share. */
/* Parts of the cache space. */
#define WORKER_FULL  0.99
#define CLUSTER_FULL 0.95
#define START_GAP    0.1 /* between the fullest worker and a reliever */
#define END_GAP      0.02
/* Rebalancing starts when a worker uses START_USED, and the blocks of new
 * workers take START_MISPLACED.  Less is not worth a walk over all files. */
#define START_USED      0.5
#define START_MISPLACED 0.05

/* How a worker's replicas count. */
enum replica_standing {
	REPLICAS_ABSENT,
	REPLICAS_COUNT,
	REPLICAS_EXPECTED, /* for policies, but not for a drain */
	REPLICAS_LEAVE,
};

/* A worker, and the walk over its files after its standing has changed. */
struct worker_walk {
	struct list link;
	uint32_t worker;
	enum replica_standing standing;
	uint64_t at;
	/* The part of the fullest worker's space that this one's blocks took
	 * when it joined, by estimate. */
	double misplaced;
};

static struct holders *holders_of(const struct replicator *r)
{
	return &r->workers->o.reports->holders;
}

static const struct namespace *tree(const struct replicator *r)
{
	return r->workers->o.tree(r->workers->o.owner);
}

/* Whether a change of holders can create a need. */
static bool holders_matter(const struct replicator *r)
{
	return r->phase == REPLICATOR_RUNS && (r->has_policies || r->n_retired);
}

/* Apart from the walk of rebalancing. */
static bool has_walks(const struct replicator *r)
{
	return r->workers_changed || r->search.runs || !list_empty(&r->walks) ||
	       !subtree_queue_is_empty(&r->subtrees) ||
	       holders_need_sweep(holders_of(r));
}

static void on_replicator_slice(struct timer *t);

static void schedule_slice(struct replicator *r)
{
	if (r->phase == REPLICATOR_RUNS && (has_walks(r) || r->walks_all) &&
	    list_empty(&r->slice.link))
		loop_timer_start(r->workers->o.loop, &r->slice, 0,
				 on_replicator_slice);
}

/* ---- walks ---- */

static void search_begin(struct replicator *r, unsigned min)
{
	if (!r->search.runs || min < r->search.min)
		r->search.min = min;
	r->search.runs = true;
	r->search.at = 0;
}

static void search_policies(struct replicator *r)
{
	struct ruled_path policy;
	struct inode_view v;
	size_t rest;

	for (unsigned i = 0; r->search.runs && i < POLICIES_SLICE; i++) {
		if (!namespace_next_ruled(tree(r), &r->search.at, &policy)) {
			r->search.runs = r->search.at != 0;
			continue;
		}
		if ((!policy.min && !policy.max) || policy.min < r->search.min)
			continue;
		r->has_policies = true;
		if (!namespace_find(tree(r), policy.path, strlen(policy.path),
				    &v, &rest))
			subtree_queue_add(&r->subtrees, v.id);
	}
}

static void walk_subtrees(struct replicator *r)
{
	struct inode_view v;

	for (unsigned i = 0;
	     i < SLICE && subtree_queue_next(&r->subtrees, tree(r), &v); i++) {
		r->visited++;
		if (S_ISREG(v.mode))
			replica_queue_check(&r->queue, (uint32_t)v.file_id);
	}
}

/* Visits up to `max` files of a worker, or of all if it is 0.  Returns their
 * number. */
static unsigned walk_files(struct replicator *r, uint32_t worker, uint64_t *at,
			   unsigned max)
{
	uint64_t files[SLICE];
	const unsigned n = holders_files(holders_of(r), worker, at, files, max);

	r->visited += n;
	for (unsigned i = 0; i < n; i++)
		if (worker)
			replica_queue_check(&r->queue, (uint32_t)files[i]);
		else
			replica_queue_survey(&r->queue, (uint32_t)files[i]);
	return n;
}

/* The workers take turns, so that all their drains begin at once. */
static void walk_workers(struct replicator *r)
{
	struct worker_walk *w;
	struct list *link;

	for (unsigned n = 0; n < SLICE && (link = list_pop_front(&r->walks));) {
		w = list_entry(link, struct worker_walk, link);
		n += 1 + walk_files(r, w->worker, &w->at, SLICE - n);
		if (w->at)
			list_push_back(&r->walks, link);
	}
}

/* A new worker that has left again is no reason to rebalance. */
static void count_new_workers(struct replicator *r)
{
	const struct map_slot *slot;
	size_t at = 0;

	r->n_joined = 0;
	r->misplaced = 0;
	while ((slot = map_next(&r->by_worker, &at))) {
		const struct worker_walk *w = slot->value;

		if (w->standing == REPLICAS_ABSENT ||
		    w->standing == REPLICAS_LEAVE)
			continue;
		r->n_joined += w->worker > r->balanced_id && w->misplaced > 0;
		if (w->worker > r->surveyed_id)
			r->misplaced += w->misplaced;
	}
}

static void walk_all_begin(struct replicator *r)
{
	r->walks_all = r->queue.context.rebalancing;
	r->all_at = 0;
	r->is_surveyed = true;
	r->surveyed_id = r->last_id;
	r->misplaced = 0;
	schedule_slice(r);
}

/* ---- the workers' space ---- */

static double space_of(const struct known_worker *k)
{
	return k->capacity > k->withheld ? (double)(k->capacity - k->withheld)
					 : 1;
}

static double used_part(const struct known_worker *k)
{
	return (double)k->used / space_of(k);
}

/* Of the workers in service. */
struct cluster_space {
	double weight, bytes;
	double fullest; /* the highest used_part() */
};

static struct cluster_space cluster_space_of(const struct workers *w)
{
	const struct worker_set set = workers_set(w);
	struct cluster_space all = { 0 };

	for (unsigned i = 0; i < set.n; i++) {
		const struct known_worker *k =
			workers_get(w, set.workers[i].id);

		if (!set.workers[i].weight)
			continue;
		all.weight += (double)set.workers[i].weight;
		all.bytes += space_of(k);
		all.fullest = MAX(all.fullest, used_part(k));
	}
	return all;
}

/* ---- changes of the workers ---- */

static enum replica_standing standing_of(const struct replicator *r,
					 uint32_t worker)
{
	const struct known_worker *k = workers_get(r->workers, worker);

	if (k && k->live)
		return k->retired ? REPLICAS_LEAVE : REPLICAS_COUNT;
	return replicas_are_expected(r->workers, worker) ? REPLICAS_EXPECTED
							 : REPLICAS_ABSENT;
}

static void add_worker(struct replicator *r, uint32_t worker)
{
	struct worker_walk *w;

	if (map_get(&r->by_worker, worker))
		return;
	w = mem_alloc(sizeof(*w));
	w->worker = worker;
	list_init(&w->link);
	map_put(&r->by_worker, worker, w);
}

static void walk_begin(struct replicator *r, struct worker_walk *w)
{
	w->at = 0;
	list_remove(&w->link);
	list_push_back(&r->walks, &w->link);
}

/* Returns whether the worker's standing has changed, other than by a restart.
 */
static bool update_standing(struct replicator *r, struct worker_walk *w)
{
	const enum replica_standing standing = standing_of(r, w->worker);
	const enum replica_standing before = w->standing;

	w->standing = standing;
	if (before == standing ||
	    (before == REPLICAS_EXPECTED && standing == REPLICAS_COUNT))
		return false;
	if (before == REPLICAS_COUNT && standing == REPLICAS_EXPECTED) {
		if (r->n_retired) {
			replica_queue_check_postponed(&r->queue);
			walk_begin(r, w);
		}
		return false;
	}
	/* The walk misses the files of an unfinished report, which the sweep
	 * finds, and new replicas that the worker has not reported. */
	if (standing == REPLICAS_ABSENT) {
		holders_end_report(holders_of(r), w->worker);
		replica_queue_check_postponed(&r->queue);
	}
	if (standing == REPLICAS_LEAVE || holders_matter(r))
		walk_begin(r, w);
	return true;
}

/* Estimates how much of the other workers' data belongs to new ones.  Those
 * have higher ids than all before, so no restart or failover adds to that. */
static void note_new_workers(struct replicator *r)
{
	const struct worker_set set = workers_set(r->workers);
	const uint32_t known = r->last_id;
	struct cluster_space all;

	r->last_id = r->workers->table.last_id;
	if (r->last_id == known || r->phase != REPLICATOR_RUNS || r->is_for_job)
		return;
	all = cluster_space_of(r->workers);
	for (unsigned i = 0; all.fullest >= START_GAP && i < set.n; i++) {
		struct worker_walk *w =
			map_get(&r->by_worker, set.workers[i].id);

		if (w->worker > known)
			w->misplaced = all.fullest *
				       (double)set.workers[i].weight /
				       all.weight;
	}
}

static void on_workers_poll(struct timer *t)
{
	replicator_workers_changed(container_of(t, struct replicator, poll));
}

static void update_workers(struct replicator *r)
{
	const struct worker_set homes = workers_homes(r->workers);
	const unsigned before = r->queue.context.in_service;
	const struct map_slot *slot;
	unsigned in_service = 0;
	bool changed = false;
	size_t at = 0;

	r->workers_changed = false;
	r->n_retired = 0;
	for (unsigned i = 0; i < homes.n; i++) {
		const struct known_worker *k =
			workers_get(r->workers, homes.workers[i].id);

		add_worker(r, homes.workers[i].id);
		in_service += k && k->live && workers_weight(k);
		r->n_retired += k && k->live && k->retired;
	}
	r->queue.context.in_service = in_service;
	note_new_workers(r);
	while ((slot = map_next(&r->by_worker, &at))) {
		struct worker_walk *w = slot->value;

		changed |= update_standing(r, w);
		/* Nothing tells when such a worker is no longer expected. */
		if (replicas_are_expected(r->workers, w->worker) &&
		    !workers_is_restarting(r->workers, w->worker) &&
		    list_empty(&r->poll.link))
			loop_timer_start(r->workers->o.loop, &r->poll, POLL_MS,
					 on_workers_poll);
	}
	/* Policies that required more replicas than there were workers. */
	if (r->has_policies && in_service > before && before < REPLICAS_MAX)
		search_begin(r, before + 1);
	if (changed || in_service > before)
		replica_queue_retry(&r->queue);
	count_new_workers(r);
	r->is_surveyed &= !changed;
	/* If workers keep changing, an automatic walk would never end. */
	if (changed && r->queue.context.rebalancing &&
	    !r->queue.context.is_automatic)
		walk_all_begin(r);
}

static void on_replicator_slice(struct timer *t)
{
	struct replicator *r = container_of(t, struct replicator, slice);

	if (r->workers_changed)
		update_workers(r);
	holders_sweep(holders_of(r));
	search_policies(r);
	walk_subtrees(r);
	walk_workers(r);
	if (r->walks_all) {
		walk_files(r, 0, &r->all_at, SLICE);
		r->walks_all = r->all_at != 0;
	}
	schedule_slice(r);
}

static void on_swept(void *owner, uint32_t slot)
{
	struct replicator *r = owner;

	if (holders_matter(r))
		replica_queue_check(&r->queue, slot);
}

/* Before all workers have reported, replicas would seem to be missing. */
static void on_reports_poll(struct timer *t)
{
	struct replicator *r = container_of(t, struct replicator, poll);
	struct loop *loop = r->workers->o.loop;

	if (!workers_have_reported(r->workers) &&
	    loop_now_ms(loop) < r->await_until_ms) {
		loop_timer_start(loop, t, POLL_MS, on_reports_poll);
		return;
	}
	/* The search covers the files of the workers in service. */
	update_workers(r);
	search_begin(r, 0);
	r->phase = REPLICATOR_RUNS;
	holders_of(r)->swept = on_swept;
	holders_of(r)->owner = r;
	schedule_slice(r);
}

void replicator_workers_changed(struct replicator *r)
{
	struct loop *loop = r->workers->o.loop;

	if (r->phase == REPLICATOR_NEW) {
		r->phase = REPLICATOR_AWAITS_REPORTS;
		r->await_until_ms = loop_now_ms(loop) + REPORTS_MS;
		loop_timer_start(loop, &r->poll, 0, on_reports_poll);
	}
	r->workers_changed = true;
	schedule_slice(r);
}

/* ---- other events ---- */

void replicator_policy_changed(struct replicator *r, uint64_t id)
{
	r->has_policies = true;
	r->new_policy_until_ms =
		loop_now_ms(r->workers->o.loop) + REPORT_LAG_MS;
	replicator_moved(r, id);
	replica_queue_retry(&r->queue);
}

void replicator_moved(struct replicator *r, uint64_t id)
{
	if (!id || !r->has_policies || r->phase != REPLICATOR_RUNS)
		return;
	subtree_queue_add(&r->subtrees, id);
	schedule_slice(r);
}

static bool is_counted(const struct replicator *r)
{
	return r->phase == REPLICATOR_RUNS && !has_walks(r) &&
	       replica_queue_has_checked(&r->queue);
}

static bool surveys(const struct replicator *r)
{
	return r->walks_all || r->queue.unsurveyed.n;
}

static void check_each(struct replicator *r, const schema_u64_array *files,
		       void (*check)(struct replica_queue *q, uint32_t slot))
{
	r->visited += files->n;
	for (size_t i = 0; i < files->n; i++)
		check(&r->queue, (uint32_t)files->at[i]);
}

static void steer_rebalancing(struct replicator *r,
			      const struct known_worker *k);

void replicator_reported(struct replicator *r,
			 const struct heartbeat_request *req)
{
	const struct known_worker *k = workers_get(r->workers, req->worker);

	steer_rebalancing(r, k);
	if (r->drain_waits || r->queue.context.is_automatic)
		replica_queue_resume(&r->queue);
	schedule_slice(r);
	if (!k || !holders_matter(r))
		return;
	/* Without policies, only a decommissioned worker can gain a need. */
	if (r->has_policies || k->retired) {
		check_each(r, &req->complete, replica_queue_check);
		check_each(r, &req->added,
			   k->retired ? replica_queue_check
				      : replica_queue_postpone);
	}
	/* The walk for a new policy may have counted these replicas. */
	check_each(r, &req->removed,
		   loop_now_ms(r->workers->o.loop) < r->new_policy_until_ms
			   ? replica_queue_check
			   : replica_queue_postpone);
}

void replicator_retry(struct replicator *r)
{
	replica_queue_check_postponed(&r->queue);
	replica_queue_retry(&r->queue);
}

/* ---- rebalancing ---- */

static void rebalancing_end(struct replicator *r)
{
	replica_queue_rebalance(&r->queue, 0, 0);
	r->walks_all = false;
	r->balanced_id = r->surveyed_id;
	count_new_workers(r);
	r->wanted_until_ms = r->wanted_rate = 0;
}

/* Starts rebalancing, or changes its rates; see replica_queue_rebalance(). */
static void rebalancing_run(struct replicator *r, uint64_t rate,
			    uint64_t worker_rate)
{
	const struct need_context before = r->queue.context;

	replica_queue_rebalance(&r->queue, rate, worker_rate);
	if (before.rebalancing &&
	    before.is_automatic == r->queue.context.is_automatic)
		return;
	if (worker_rate)
		log_info("rebalancing to make room", "rate=%" PRIu64, rate);
	walk_all_begin(r);
	replicator_workers_changed(r);
}

void replicator_rebalance(struct replicator *r, uint64_t rate)
{
	if (rate) {
		rebalancing_run(r, rate, 0);
		return;
	}
	/* The present workers are no reason to start again. */
	walk_all_begin(r);
	rebalancing_end(r);
	replicator_workers_changed(r);
}

static bool room_is_wanted(const struct replicator *r)
{
	return loop_now_ms(r->workers->o.loop) < r->wanted_until_ms;
}

/* Each sender and each receiver has about REST_RATE.  A load's lower limit
 * stays after its wait. */
static void rebalancing_run_modestly(struct replicator *r)
{
	const unsigned in_service = r->queue.context.in_service;
	const unsigned joined = MIN(r->n_joined, in_service);
	const unsigned pairs = MIN(joined, in_service - joined);
	const uint64_t rate =
		r->wanted_rate ? MIN(r->wanted_rate, REST_RATE) : REST_RATE;

	rebalancing_run(r, MAX(1, pairs) * rate, rate);
}

/* Failed moves are retried only for an operator. */
static bool has_moved_all(const struct replicator *r)
{
	const struct need_backlog *moves = &r->queue.backlogs[NEED_MOVE_HOME];

	return is_counted(r) && !surveys(r) &&
	       moves->files.n ==
		       (r->queue.context.is_automatic ? moves->failed.n : 0);
}

/* Runs for each heartbeat, so it must be cheap.  `k` has sent that, and may be
 * NULL. */
static void steer_rebalancing(struct replicator *r,
			      const struct known_worker *k)
{
	const struct need_context *c = &r->queue.context;
	const bool is_due = r->misplaced >= START_MISPLACED && k && k->live &&
			    !k->retired && used_part(k) >= START_USED;

	if (!c->rebalancing) {
		if (is_due)
			rebalancing_run_modestly(r);
	} else if (is_due) {
		walk_all_begin(r);
	} else if (has_moved_all(r)) {
		rebalancing_end(r);
	} else if (c->is_automatic && !room_is_wanted(r)) {
		rebalancing_run_modestly(r);
	}
}

/* Stand-ins would fetch the blocks of a restarting worker from the storage. */
static bool may_move(struct replica_queue *q)
{
	const struct replicator *r = container_of(q, struct replicator, queue);

	return !q->context.is_automatic || room_is_wanted(r) ||
	       (!r->workers->n_restarting && workers_have_reported(r->workers));
}

/* Returns 0 unless some worker lacks room for its share of `bytes`, while the
 * cluster has it.  Otherwise counts the *relievers*, which are emptier than the
 * fullest worker by `gap`.  All their data may be duplicates. */
static unsigned count_relievers(const struct workers *w, uint64_t bytes,
				double gap)
{
	const struct worker_set set = workers_set(w);
	const struct cluster_space all = cluster_space_of(w);
	double needed = (double)bytes;
	bool lacks_room = false;
	unsigned n = 0;

	for (unsigned i = 0; i < set.n; i++) {
		const struct known_worker *k =
			workers_get(w, set.workers[i].id);
		const double used = (double)k->used;
		double share;

		if (!set.workers[i].weight)
			continue;
		share = (double)bytes * (double)set.workers[i].weight /
			all.weight;
		lacks_room |= used + share * UNEVEN > space_of(k) * WORKER_FULL;
		if (used_part(k) < all.fullest - gap)
			n++;
		else
			needed += used;
	}
	return lacks_room && needed <= all.bytes * CLUSTER_FULL ? n : 0;
}

bool replicator_makes_room(struct replicator *r, uint64_t bytes,
			   uint64_t bandwidth)
{
	const struct need_backlog *moves = &r->queue.backlogs[NEED_MOVE_HOME];
	const uint64_t rate = bandwidth ? MIN(bandwidth, ROOM_RATE) : ROOM_RATE;
	const bool runs = r->queue.context.rebalancing;
	unsigned relievers;

	if (r->phase != REPLICATOR_RUNS)
		return false;
	if (r->is_surveyed && !r->workers_changed &&
	    (!runs || (is_counted(r) && !surveys(r) &&
		       moves->files.n == moves->failed.n)))
		return false;
	relievers =
		count_relievers(r->workers, bytes, runs ? END_GAP : START_GAP);
	if (!relievers)
		return false;
	if (runs && !r->is_surveyed)
		walk_all_begin(r);
	/* An operator's rate stays, and so does that of a faster caller. */
	if ((runs && !r->queue.context.is_automatic) ||
	    (room_is_wanted(r) && rate < r->wanted_rate))
		return true;
	r->wanted_until_ms = loop_now_ms(r->workers->o.loop) + ROOM_WAIT_MS;
	r->wanted_rate = rate;
	rebalancing_run(r, relievers * rate, rate);
	return true;
}

static bool may_drain(struct replica_queue *q)
{
	struct replicator *r = container_of(q, struct replicator, queue);
	const uint64_t bytes = q->backlogs[NEED_EVACUATION].bytes;

	r->drain_waits = bytes && replicator_makes_room(r, bytes, 0);
	return !r->drain_waits;
}

struct replicator_state replicator_state(const struct replicator *r)
{
	const struct need_backlog *b = r->queue.backlogs;
	struct replicator_state s = {
		.surveys = surveys(r),
		.counted = is_counted(r) &&
			   (r->queue.context.is_automatic || !surveys(r)),
		.rule_files = b[NEED_MORE_REPLICAS].files.n,
		.retire_files = b[NEED_EVACUATION].files.n,
		.retire_bytes = b[NEED_EVACUATION].bytes,
		.move_files = b[NEED_MOVE_HOME].files.n,
		.move_bytes = b[NEED_MOVE_HOME].bytes,
		.drain_waits = r->drain_waits,
	};

	s.settled = s.counted && workers_have_reported(r->workers);
	for (unsigned kind = 0; kind < NEED_NOTHING; kind++) {
		if (kind == NEED_MOVE_HOME && r->queue.context.is_automatic)
			continue;
		s.failed += b[kind].failed.n;
		s.settled &= !b[kind].files.n;
	}
	return s;
}

bool replicator_awaits_worker(const struct replicator *r)
{
	const struct map_slot *slot;
	size_t at = 0;

	while (holders_matter(r) && (slot = map_next(&r->by_worker, &at))) {
		const struct worker_walk *w = slot->value;

		if (w->standing == REPLICAS_EXPECTED)
			return true;
	}
	return false;
}

/* ---- lifecycle ---- */

void replicator_init(struct replicator *r, struct workers *workers,
		     struct load_dispatcher *dispatcher)
{
	*r = (struct replicator){ .workers = workers };
	replica_queue_init(&r->queue, workers, dispatcher);
	r->queue.may_drain = may_drain;
	r->queue.may_move = may_move;
	list_init(&r->walks);
	list_init(&r->slice.link);
	list_init(&r->poll.link);
}

void replicator_stop(struct replicator *r)
{
	if (r->phase == REPLICATOR_RUNS)
		holders_of(r)->swept = NULL;
	r->phase = REPLICATOR_STOPPED;
	loop_timer_stop(&r->slice);
	loop_timer_stop(&r->poll);
	replica_queue_stop(&r->queue);
}

bool replicator_idle(const struct replicator *r)
{
	return replica_queue_idle(&r->queue);
}

void replicator_close(struct replicator *r)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&r->by_worker, &at)))
		free(slot->value);
	map_close(&r->by_worker);
	subtree_queue_clear(&r->subtrees);
	replica_queue_close(&r->queue);
}
