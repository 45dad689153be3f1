/*
 * Implements replica_queue.h.
 *
 * A file goes from `unchecked` into the backlog of its need, where it is
 * counted until the need is met, and into a lane.  Its need is determined again
 * when it leaves the lane, so lanes may hold outdated entries.
 *
 * Failures: the file stays in its backlog, and joins the next round of retries.
 */

#include "master/workers/replica_queue.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "master/workers/replica_surplus.h"

#define SLICE          1000 /* blocks per step of a loop iteration */
#define POSTPONE_MS    60000
#define DUE_POLL_MS    100
#define RETRY_FIRST_MS 5000
#define RETRY_MAX_MS   60000
#define RETRIES_PER_MS 10    /* more failed files make the backoff longer */
#define DROP_FILES     32768 /* per round of `drop` calls */

/* A file that the dispatcher has. */
struct replica_copy {
	struct file_load load;
	struct replica_lane *drain; /* NULL unless it is evacuated */
	struct replica_need need;
	uint64_t epoch;   /* of the workers, when it began */
	struct list link; /* in `moved` or `releasing` */
};

static void on_replica_slice(struct timer *t);
static void start_releases(struct replica_queue *q);

static void schedule_slice(struct replica_queue *q)
{
	if (!q->stopped && list_empty(&q->slice.link))
		loop_timer_start(q->loop, &q->slice, 0, on_replica_slice);
}

/* ---- backlogs and lanes ---- */

/* `length` is 0 if the file is gone.  It then counts as an average one. */
static void backlog_remove(struct need_backlog *b, uint32_t slot,
			   uint64_t length)
{
	if (!slot_set_remove(&b->files, slot))
		return;
	slot_set_remove(&b->failed, slot);
	if (!length)
		length = b->bytes / (b->files.n + 1);
	b->bytes = b->files.n && length < b->bytes ? b->bytes - length : 0;
}

static struct replica_lane *drain_of(struct replica_queue *q, uint32_t source)
{
	struct replica_lane *lane = map_get(&q->drain_by_source, source);

	if (!lane) {
		lane = mem_alloc(sizeof(*lane));
		lane->source = source;
		list_push_back(&q->drains, &lane->link);
		map_put(&q->drain_by_source, source, lane);
	}
	return lane;
}

static void drain_free(struct replica_queue *q, struct replica_lane *lane)
{
	list_remove(&lane->link);
	map_remove(&q->drain_by_source, lane->source);
	slot_set_clear(&lane->waiting);
	free(lane);
}

static struct replica_lane *lane_of(struct replica_queue *q,
				    const struct replica_need *need)
{
	switch (need->kind) {
	case NEED_MORE_REPLICAS:
		return &q->missing[need->replicas < REPLICA_URGENCY
					   ? need->replicas
					   : REPLICA_URGENCY - 1];
	case NEED_EVACUATION:
		return drain_of(q, need->source);
	case NEED_MOVE_HOME:
		return &q->moves;
	case NEED_FEWER_REPLICAS:
		return &q->surplus;
	case NEED_NOTHING:
		break;
	}
	return NULL;
}

/* Determines a file's need, and counts it in that backlog only.  Adds the work
 * done to *cost. */
static struct replica_need classify(struct replica_queue *q, uint32_t slot,
				    uint64_t *cost)
{
	const struct replica_need need = replica_need_of(&q->context, slot);

	q->checked++;
	*cost += need.blocks;
	for (unsigned kind = 0; kind < NEED_NOTHING; kind++)
		if (kind != need.kind)
			backlog_remove(&q->backlogs[kind], slot, need.length);
		else if (slot_set_add(&q->backlogs[kind].files, slot))
			q->backlogs[kind].bytes += need.length;
	return need;
}

/* A file that has failed is put into its lane only by a `retry`. */
static void check_file(struct replica_queue *q, uint32_t slot, bool retry,
		       uint64_t *cost)
{
	struct replica_need need;

	if (slot_set_has(&q->active, slot)) {
		slot_set_add(&q->changed, slot);
		++*cost;
		return;
	}
	need = classify(q, slot, cost);
	if (need.kind != NEED_NOTHING &&
	    (retry || !slot_set_has(&q->backlogs[need.kind].failed, slot)))
		slot_set_add(&lane_of(q, &need)->waiting, slot);
}

/* Takes one entry from the lane, and returns whether that file is to be started
 * now.  It is then active until file_end(). */
static bool lane_take(struct replica_queue *q, struct replica_lane *lane,
		      enum need_kind kind, struct replica_need *need,
		      uint64_t *cost)
{
	struct replica_lane *right;
	uint32_t slot;

	++*cost;
	if (!slot_set_take(&lane->waiting, &slot) ||
	    !slot_set_has(&q->backlogs[kind].files, slot) ||
	    slot_set_has(&q->active, slot))
		return false;
	*need = classify(q, slot, cost);
	right = lane_of(q, need);
	if (right == lane)
		return slot_set_add(&q->active, slot);
	if (right) {
		slot_set_add(&right->waiting, slot);
		schedule_slice(q);
	}
	return false;
}

/* ---- retries ---- */

static uint64_t count_failed(const struct replica_queue *q)
{
	uint64_t n = 0;

	for (unsigned kind = 0; kind < NEED_NOTHING; kind++)
		n += q->backlogs[kind].failed.n;
	return n;
}

static void begin_retries(struct replica_queue *q)
{
	for (unsigned kind = 0; kind < NEED_NOTHING; kind++) {
		q->backlogs[kind].retrying = true;
		q->backlogs[kind].retry_at = 0;
	}
	schedule_slice(q);
}

static void on_retry(struct timer *t)
{
	struct replica_queue *q = container_of(t, struct replica_queue, retry);

	q->retries++;
	begin_retries(q);
}

void replica_queue_retry(struct replica_queue *q)
{
	loop_timer_stop(&q->retry);
	q->retries = 0;
	begin_retries(q);
}

static void file_end(struct need_backlog *b, uint32_t slot, uint64_t length,
		     bool failed)
{
	struct replica_queue *q = b->queue;
	const uint64_t n_failed = count_failed(q);

	slot_set_remove(&q->active, slot);
	if (slot_set_remove(&q->changed, slot))
		slot_set_add(&q->unchecked, slot);
	schedule_slice(q);
	if (!failed) {
		backlog_remove(b, slot, length);
		return;
	}
	slot_set_add(&b->failed, slot);
	if (!n_failed) {
		loop_timer_stop(&q->retry);
		q->retries = 0;
	}
	if (!q->stopped && list_empty(&q->retry.link))
		loop_timer_start(
			q->loop, &q->retry,
			backoff_ms(q->retries, RETRY_FIRST_MS, RETRY_MAX_MS) +
				n_failed / RETRIES_PER_MS,
			on_retry);
}

/* ---- copying ---- */

static unsigned requests_of(uint64_t length)
{
	const uint64_t n = (length - 1) / LOAD_REQUEST_BYTES + 1;

	return n < LOAD_REQUESTS_PER_FILE ? (unsigned)n
					  : LOAD_REQUESTS_PER_FILE;
}

static void copy_start(struct replica_queue *q, struct replica_lane *lane,
		       const struct replica_need *need)
{
	struct replica_copy *copy = mem_alloc(sizeof(*copy));

	copy->load.id = need->id;
	copy->load.length = need->length;
	copy->load.mount = need->mount;
	copy->load.copies = need->min ? (uint8_t)need->min : 1;
	copy->need = *need;
	copy->epoch = q->context.workers->epoch;
	if (lane->source) {
		copy->drain = lane;
		lane->requests += requests_of(need->length);
	}
	load_stream_submit(&q->backlogs[need->kind].stream, &copy->load);
}

static void on_copied(struct load_stream *s, struct file_load *load,
		      const struct load_outcome *outcome)
{
	struct need_backlog *b = container_of(s, struct need_backlog, stream);
	struct replica_copy *copy =
		container_of(load, struct replica_copy, load);
	const uint32_t slot = (uint32_t)load->id;
	const bool failed = outcome->code != -ESTALE &&
			    (outcome->code || !outcome->complete);

	if (copy->drain)
		copy->drain->requests -= requests_of(load->length);
	/* The worker may be lost before it reports the replica.  Reports cannot
	 * confirm a file of several blocks, which would be checked forever.
	 * So would a file whose duplicates stay. */
	if (!failed && copy->need.blocks == 1 && !copy->need.is_at_home)
		replica_queue_postpone(b->queue, slot);
	else if (!failed && copy->drain)
		slot_set_add(&b->queue->spread, slot);
	if (!failed && !outcome->code && copy->need.kind == NEED_MOVE_HOME) {
		list_push_back(&b->queue->moved, &copy->link);
		start_releases(b->queue);
		return;
	}
	file_end(b, slot, load->length, failed);
	free(copy);
}

static void on_stream_hungry(struct load_stream *s)
{
	schedule_slice(container_of(s, struct need_backlog, stream)->queue);
}

static bool lane_has_room(struct replica_queue *q, struct replica_lane *lane,
			  enum need_kind kind)
{
	return lane->waiting.n && lane->requests < DRAIN_WINDOW &&
	       load_stream_has_room(&q->backlogs[kind].stream);
}

static void start_missing(struct replica_queue *q, uint64_t *cost)
{
	struct replica_need need;

	for (struct replica_lane *lane = q->missing;
	     lane < q->missing + REPLICA_URGENCY; lane++)
		while (*cost < SLICE &&
		       lane_has_room(q, lane, NEED_MORE_REPLICAS))
			if (lane_take(q, lane, NEED_MORE_REPLICAS, &need, cost))
				copy_start(q, lane, &need);
}

/* The decommissioned workers take turns. */
static void start_drains(struct replica_queue *q, uint64_t *cost)
{
	struct replica_lane *lane;
	struct replica_need need;

	if (!q->drain_by_source.used || !q->may_drain(q))
		return;
	for (size_t n = q->drain_by_source.used; n > 0 && *cost < SLICE; n--) {
		lane = list_entry(list_pop_front(&q->drains),
				  struct replica_lane, link);
		list_push_back(&q->drains, &lane->link);
		while (*cost < SLICE && lane_has_room(q, lane, NEED_EVACUATION))
			if (lane_take(q, lane, NEED_EVACUATION, &need, cost))
				copy_start(q, lane, &need);
		if (!lane->waiting.n && !lane->requests)
			drain_free(q, lane);
	}
}

static void on_rate(struct timer *t)
{
	schedule_slice(container_of(t, struct replica_queue, rate));
}

/* An estimate is enough if the workers have limits too. */
static uint64_t move_charge(const struct replica_queue *q,
			    const struct replica_need *need)
{
	return q->context.is_automatic
		       ? replica_need_bytes_to_move(&q->context, need)
		       : need->length;
}

static void start_moves(struct replica_queue *q, uint64_t *cost)
{
	const uint64_t now_ms = loop_now_ms(q->loop);
	struct replica_need need;
	uint64_t delay_ms;

	if (!q->moves.waiting.n || !q->may_move(q))
		return;
	while (*cost < SLICE && list_empty(&q->rate.link) &&
	       lane_has_room(q, &q->moves, NEED_MOVE_HOME)) {
		delay_ms = rate_limiter_delay_ms(&q->rebalancing, now_ms);
		if (delay_ms) {
			loop_timer_start(q->loop, &q->rate, delay_ms, on_rate);
			return;
		}
		if (!lane_take(q, &q->moves, NEED_MOVE_HOME, &need, cost))
			continue;
		if (workers_is_restarting(q->context.workers, need.home)) {
			file_end(&q->backlogs[NEED_MOVE_HOME],
				 (uint32_t)need.id, need.length, true);
			continue;
		}
		if (!need.is_at_home)
			rate_limiter_charge(&q->rebalancing, now_ms,
					    move_charge(q, &need));
		copy_start(q, &q->moves, &need);
	}
}

/* ---- dropping ---- */

static bool next_surplus(struct drop_below *d, struct drop_choice *out)
{
	struct replica_queue *q = container_of(d, struct replica_queue, drop);
	struct replica_need need;
	uint64_t cost = 0;

	if (q->stopped || !q->surplus.waiting.n || q->dropping.n == DROP_FILES)
		return false;
	if (lane_take(q, &q->surplus, NEED_FEWER_REPLICAS, &need, &cost)) {
		slot_set_add(&q->dropping, (uint32_t)need.id);
		out->file = need.id;
		replica_surplus_choose(q->context.workers, need.blocks,
				       need.max, out);
	}
	return true;
}

static void on_surplus_dropped(struct drop_below *d)
{
	struct replica_queue *q = container_of(d, struct replica_queue, drop);
	uint64_t at = 0;
	uint32_t slot;

	while (slot_set_next(&q->dropping, &at, &slot))
		file_end(&q->backlogs[NEED_FEWER_REPLICAS], slot, 0,
			 d->code != 0);
	slot_set_clear(&q->dropping);
	q->drop_runs = false;
	schedule_slice(q);
}

static void start_drops(struct replica_queue *q)
{
	if (q->drop_runs || !q->surplus.waiting.n)
		return;
	q->drop_runs = true;
	q->drop = (struct drop_below){
		.loop = q->loop,
		.workers = q->context.workers,
		.cause = DROP_SURPLUS,
		.choose = next_surplus,
		.done = on_surplus_dropped,
	};
	drop_below_start(&q->drop, 0);
}

/* A file whose homes may have changed during its move is checked again. */
static bool next_moved(struct drop_below *d, struct drop_choice *out)
{
	struct replica_queue *q =
		container_of(d, struct replica_queue, release);
	struct list *link = list_pop_front(&q->moved);
	const struct replica_copy *copy;

	if (!link)
		return false;
	list_push_back(&q->releasing, link);
	copy = list_entry(link, struct replica_copy, link);
	out->file = copy->need.id;
	if (copy->epoch != d->moved_epoch)
		slot_set_add(&q->changed, (uint32_t)copy->need.id);
	else if (!q->stopped)
		out->n = replica_need_former_homes(&q->context, &copy->need,
						   out->workers);
	return true;
}

static void on_released(struct drop_below *d)
{
	struct replica_queue *q =
		container_of(d, struct replica_queue, release);

	for (struct list *link; (link = list_pop_front(&q->releasing));) {
		struct replica_copy *copy =
			list_entry(link, struct replica_copy, link);

		file_end(&q->backlogs[NEED_MOVE_HOME], (uint32_t)copy->need.id,
			 copy->need.length, d->code != 0);
		free(copy);
	}
	q->release_runs = false;
	start_releases(q);
}

static void start_releases(struct replica_queue *q)
{
	if (q->release_runs || list_empty(&q->moved))
		return;
	q->release_runs = true;
	q->release = (struct drop_below){
		.loop = q->loop,
		.workers = q->context.workers,
		.moved_epoch = q->context.workers->epoch,
		.choose = next_moved,
		.done = on_released,
	};
	drop_below_start(&q->release, 0);
}

/* ---- slices ---- */

static void check_files(struct replica_queue *q, uint64_t *cost)
{
	uint32_t slot;

	while (*cost < SLICE && slot_set_take(&q->unchecked, &slot))
		check_file(q, slot, false, cost);
	for (unsigned kind = 0; kind < NEED_NOTHING; kind++) {
		struct need_backlog *b = &q->backlogs[kind];

		while (*cost < SLICE && b->retrying) {
			b->retrying =
				slot_set_next(&b->failed, &b->retry_at, &slot);
			if (b->retrying)
				check_file(q, slot, true, cost);
		}
	}
	while (*cost < SLICE && slot_set_take(&q->due, &slot))
		check_file(q, slot, false, cost);
	while (*cost < SLICE && slot_set_take(&q->unsurveyed, &slot))
		check_file(q, slot, false, cost);
}

static void on_replica_slice(struct timer *t)
{
	static void (*const steps[])(struct replica_queue *q,
				     uint64_t *cost) = {
		check_files,
		start_missing,
		start_drains,
		start_moves,
	};
	struct replica_queue *q = container_of(t, struct replica_queue, slice);

	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		uint64_t cost = 0;

		steps[i](q, &cost);
		if (cost >= SLICE)
			schedule_slice(q);
	}
	start_drops(q);
}

void replica_queue_check(struct replica_queue *q, uint32_t slot)
{
	slot_set_add(&q->unchecked, slot);
	schedule_slice(q);
}

void replica_queue_survey(struct replica_queue *q, uint32_t slot)
{
	slot_set_add(&q->unsurveyed, slot);
	schedule_slice(q);
}

static void on_postponed(struct timer *t)
{
	struct replica_queue *q =
		container_of(t, struct replica_queue, postpone);

	if (q->due.n) {
		loop_timer_start(q->loop, t, DUE_POLL_MS, on_postponed);
		return;
	}
	q->hurries = false;
	slot_set_clear(&q->due);
	q->due = q->postponed;
	q->postponed = (struct slot_set){ 0 };
	schedule_slice(q);
}

void replica_queue_postpone(struct replica_queue *q, uint32_t slot)
{
	slot_set_add(&q->postponed, slot);
	if (!q->stopped && list_empty(&q->postpone.link))
		loop_timer_start(q->loop, &q->postpone, POSTPONE_MS,
				 on_postponed);
}

void replica_queue_check_postponed(struct replica_queue *q)
{
	uint32_t slot;

	if (q->stopped)
		return;
	while (slot_set_take(&q->spread, &slot))
		slot_set_add(&q->postponed, slot);
	q->hurries = true;
	loop_timer_stop(&q->postpone);
	on_postponed(&q->postpone);
}

void replica_queue_resume(struct replica_queue *q)
{
	schedule_slice(q);
}

void replica_queue_rebalance(struct replica_queue *q, uint64_t rate,
			     uint64_t worker_rate)
{
	struct load_stream *moves = &q->backlogs[NEED_MOVE_HOME].stream;

	assert(rate || !worker_rate);
	if (rate == q->rebalancing.rate && worker_rate == moves->bandwidth)
		return;
	moves->bandwidth = worker_rate;
	q->context.is_automatic = worker_rate > 0;
	q->rebalancing = (struct rate_limiter){ .rate = rate };
	q->context.rebalancing = rate > 0;
	if (!rate)
		slot_set_clear(&q->unsurveyed);
	loop_timer_stop(&q->rate);
	replica_queue_retry(q);
}

bool replica_queue_has_checked(const struct replica_queue *q)
{
	return !q->unchecked.n && !q->due.n && !q->hurries;
}

/* ---- lifecycle ---- */

void replica_queue_init(struct replica_queue *q, struct workers *workers,
			struct load_dispatcher *dispatcher)
{
	*q = (struct replica_queue){ .context.workers = workers,
				     .loop = workers->o.loop };
	for (unsigned kind = 0; kind < NEED_NOTHING; kind++) {
		q->backlogs[kind].queue = q;
		q->backlogs[kind].stream.done = on_copied;
		q->backlogs[kind].stream.hungry = on_stream_hungry;
		load_stream_open(&q->backlogs[kind].stream, dispatcher);
	}
	list_init(&q->drains);
	list_init(&q->moved);
	list_init(&q->releasing);
	list_init(&q->slice.link);
	list_init(&q->rate.link);
	list_init(&q->retry.link);
	list_init(&q->postpone.link);
}

void replica_queue_stop(struct replica_queue *q)
{
	q->stopped = true;
	loop_timer_stop(&q->slice);
	loop_timer_stop(&q->rate);
	loop_timer_stop(&q->retry);
	loop_timer_stop(&q->postpone);
	for (unsigned kind = 0; kind < NEED_NOTHING; kind++)
		load_stream_cancel(&q->backlogs[kind].stream);
}

bool replica_queue_idle(const struct replica_queue *q)
{
	return !q->active.n && !q->drop_runs;
}

void replica_queue_close(struct replica_queue *q)
{
	struct slot_set *const sets[] = {
		&q->unchecked,       &q->postponed, &q->due,
		&q->active,          &q->changed,   &q->moves.waiting,
		&q->surplus.waiting, &q->spread,    &q->unsurveyed,
	};

	for (size_t i = 0; i < ARRAY_SIZE(sets); i++)
		slot_set_clear(sets[i]);
	for (unsigned i = 0; i < REPLICA_URGENCY; i++)
		slot_set_clear(&q->missing[i].waiting);
	for (unsigned kind = 0; kind < NEED_NOTHING; kind++) {
		slot_set_clear(&q->backlogs[kind].files);
		slot_set_clear(&q->backlogs[kind].failed);
		load_stream_close(&q->backlogs[kind].stream);
	}
	for (struct list *link; (link = list_pop_front(&q->drains));)
		drain_free(q, list_entry(link, struct replica_lane, link));
	map_close(&q->drain_by_source);
}
