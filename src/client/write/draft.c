/*
 * Sends a file writer's edits (writes, truncations and hole punches) to
 * workers, which store them as a draft, and tracks when they are durable.
 *
 * Workers are chosen when the first edits must be sent, preferring the one on
 * this host.  Each worker receives the same edits, with several calls in
 * flight.  The last call before a commit also syncs the draft to disk, so a
 * small file takes a single call.
 *
 * A worker that fails or is unreachable is dropped if the draft has another
 * one.  The last worker is replaced, by starting a new draft, if all
 * uncommitted edits are still in memory.  Otherwise the draft is copied from a
 * worker whose disk is full or failing, and waits for an unreachable one.  If
 * it has too few workers when it is synced, it is copied to more workers.
 *
 * An optional replica (WRITE_PLAN) is given up if its worker has no room, or
 * falls far behind the other.
 *
 * The base is the file version that the edits apply to.  If it no longer
 * exists, writes still succeed, but its unmodified bytes cannot be read.  The
 * draft restarts without a base, and the commit merges its edits into the
 * current version (merge.h).
 *
 * If the write type waits for the storage anyway, the last remaining worker may
 * spill a draft that does not fit, that is, upload it while it is written.  The
 * next commit is then the writer's last.
 */
#include "client/write/draft_private.h"

#include <errno.h>

#include "client/internal.h"

/* After a commit, a draft is replaced by a new one if its edits exceed twice
 * the file's length by this much. */
#define GARBAGE_BYTES (UINT64_C(64) << 20)

/* The worker's replies move the state forward.  Only a new draft resets it. */
static const unsigned spill_transitions[] = {
	[SPILL_NONE] = TO(SPILL_NONE) | TO(SPILL_OPEN),
	[SPILL_OPEN] = TO(SPILL_NONE) | TO(SPILL_COMPLETE),
	[SPILL_COMPLETE] = TO(SPILL_NONE) | TO(SPILL_COMPLETE),
};

void draft_set_spill(struct draft *d, enum draft_spill to)
{
	ASSERT_TRANSITION(spill_transitions, d->spill, to);
	d->spill = to;
}

uint64_t writers_min_capacity(struct client *c)
{
	const struct worker_set *live = &c->cluster.set.live;
	uint64_t least = 0, one;

	if (!live->n)
		cluster_refresh(&c->cluster);
	for (unsigned i = 0; i < live->n; i++) {
		one = live->workers[i].weight;
		if (one && (!least || one < least))
			least = one;
	}
	return least;
}

struct writer_state draft_first_state(const struct attr *attr,
				      const struct write_plan *plan)
{
	struct writer_state s = {
		.ino = attr->ino ? attr->ino : attr->id,
		.quota = plan->quota,
		.type = plan->type,
		.durable = plan->durable < 1             ? 1
			   : plan->durable > DURABLE_MAX ? DURABLE_MAX
							 : plan->durable,
		.wanted = plan->wanted > 1 ? AUTO_REPLICAS : 0,
		.is_scratch = flags_are_scratch(attr->flags),
		.version = attr->id,
		.version_place = location_from_wire(&plan->staged),
		.committed_length = attr->length,
		.length = attr->length,
	};

	state_init(&s, FIRST_COMMIT_DONE);
	return s;
}

void draft_init(struct draft *d, struct client *c, struct writer_memory *m,
		const struct writer_state *s,
		void (*on_progress)(struct draft *d))
{
	*d = (struct draft){
		.client = c,
		.memory = m,
		.s = *s,
		.on_progress = on_progress,
		.frozen = s->last,
		.resumed = s->last > 0,
		.set_wait.done = draft_on_worker_set,
	};
	for (unsigned i = 0; i < s->place.n_workers; i++)
		d->feeds[i].sent = d->feeds[i].acked =
			s->released > s->before_draft ? s->released
						      : s->before_draft;
	if (s->last > s->committed)
		d->span = writer_memory_load_span(m);
	list_init(&d->calls);
	list_init(&d->set_wait.link);
	list_init(&d->watch.link);
	c->refs++;
	open_drafts_add(c, d);
	draft_save(d);
}

void draft_close(struct draft *d)
{
	d->moving = false;
	if (d->copy_target)
		draft_drop_copy_target(d);
	draft_reset(d);
	list_remove(&d->link);
	list_remove(&d->set_wait.link);
	loop_timer_stop(&d->watch);
	client_put(d->client);
}

/* The last edit that all workers have acknowledged, or have synced. */
static uint64_t reached_by_all(const struct draft *d, bool synced)
{
	uint64_t least = d->s.place.draft ? d->s.last : d->s.before_draft, one;

	for (unsigned i = 0; i < d->s.place.n_workers; i++) {
		one = synced ? d->feeds[i].synced : d->feeds[i].acked;
		least = one < least ? one : least;
	}
	return least;
}

/* Returns the pending error and clears it.  A loss of data is never cleared. */
static int take_failure(struct draft *d)
{
	const int code = d->failed;

	if (d->s.lost == -ESPIPE)
		return err_set(&d->err, -ESPIPE,
			       "the file is larger than the cache and was not "
			       "written sequentially, so it keeps its old "
			       "content: write it from start to end, or give "
			       "the worker more cache space");
	if (d->s.lost)
		return err_set(&d->err, d->s.lost,
			       "the data written since the last fsync or close "
			       "is lost: its worker no longer has it");
	if (code)
		d->failed = d->n_excluded = d->restarts = 0;
	return code;
}

/* Calls borrow their data from the writer's memory.  One that is being retried
 * may outlast the acknowledgement of later edits. */
static void draft_release(struct draft *d, uint64_t edit)
{
	struct draft_call *c;

	for (struct list *l = d->calls.next; l != &d->calls; l = l->next) {
		c = list_entry(l, struct draft_call, link);
		if (c->first <= edit)
			cluster_stop_borrowing(&c->call);
	}
	writer_memory_release(d->memory, &d->s, edit);
}

bool draft_is_congested(struct draft *d)
{
	if (writer_memory_has_space(d->memory, &d->s) || d->failed || d->s.lost)
		return false;
	draft_release(d, reached_by_all(d, false));
	draft_send(d);
	return !writer_memory_has_space(d->memory, &d->s) && !d->failed;
}

int draft_reach_space(struct draft *d)
{
	return draft_is_congested(d) ? -EINPROGRESS : take_failure(d);
}

/* Whether the operation would start a draft from a persisted version that fits
 * on no worker.  The worker would reject it too, but only in a later call. */
static bool is_base_too_large(const struct draft *d,
			      const struct edit *operation)
{
	const struct worker_set *live = &d->client->cluster.set.live;
	const struct writer_state *s = &d->s;
	bool known = false;

	if (s->last > s->before_draft || s->baseless ||
	    s->version_place.draft ||
	    (operation->kind == EDIT_RESIZE && !operation->offset))
		return false;
	for (unsigned i = 0; i < live->n; i++) {
		if (live->workers[i].weight >= s->committed_length)
			return false;
		known |= live->workers[i].weight != 0;
	}
	return known;
}

int draft_check_edit(struct draft *d, const struct edit *operation)
{
	if (d->spill == SPILL_COMPLETE)
		return err_set(&d->err, -EFBIG,
			       "the file is larger than the cache, and fsync "
			       "or close has completed its upload: it cannot "
			       "be written to any more");
	if (is_base_too_large(d, operation))
		return err_set(&d->err, -ENOSPC,
			       "the file is larger than the cache of every "
			       "worker, so it cannot be modified in place: "
			       "rewrite the whole file");
	if (d->spill == SPILL_NONE || d->resumed ||
	    operation->offset >= d->written_end)
		return 0;
	d->s.lost = -ESPIPE;
	draft_save(d);
	return take_failure(d);
}

/* `before` was the last edit until the operation was added. */
static void draft_extend_span(struct draft *d, const struct edit *operation,
			      uint64_t before)
{
	const uint64_t start = operation->offset;
	const uint64_t end = start + operation->bytes.len;
	struct draft_span *span = &d->span;

	if (before == d->s.committed)
		*span = (struct draft_span){ before, before, start, start };
	if (span->last != before || operation->kind != EDIT_WRITE ||
	    start > span->end || end < span->start)
		return;
	span->last = d->s.last;
	span->start = start < span->start ? start : span->start;
	span->end = end > span->end ? end : span->end;
}

uint64_t draft_first_edits(const struct draft *d, struct edit *as_one)
{
	const struct draft_span *span = &d->span;

	if (span->after != d->s.committed || span->last == span->after)
		return 0;
	*as_one = (struct edit){ .kind = EDIT_WRITE,
				 .offset = span->start,
				 .len = span->end - span->start };
	return span->last;
}

void draft_add(struct draft *d, const struct edit *operation)
{
	const uint64_t before = d->s.last;
	const uint64_t end = operation->offset + operation->bytes.len;

	if (operation->kind == EDIT_RESIZE
		    ? end < d->written_end
		    : operation->kind == EDIT_WRITE && end > d->written_end)
		d->written_end = end;
	d->resumed = false;
	if (d->copy_target && !d->copy_replaces)
		draft_drop_copy_target(d);
	d->want = WANT_NOTHING;
	writer_memory_add(d->memory, &d->s, operation, d->frozen);
	draft_extend_span(d, operation, before);
	writer_memory_save_span(d->memory, &d->span);
	draft_send(d);
}

static int reach_goal(struct draft *d, bool synced)
{
	int rv;

	d->want = synced ? WANT_SYNCED : WANT_ACKED;
	draft_send(d);
	rv = take_failure(d);
	if (rv)
		return rv;
	return reached_by_all(d, synced) < d->s.last ? -EINPROGRESS : 0;
}

int draft_reach_acked(struct draft *d)
{
	return reach_goal(d, false);
}

int draft_reach_released(struct draft *d)
{
	const int rv = reach_goal(d, false);

	if (!rv)
		draft_release(d, d->s.last);
	return rv;
}

int draft_reach_synced(struct draft *d)
{
	const uint64_t now_ms = loop_now_ms(d->client->loop);
	struct draft_feed *f;
	int rv;

	for (f = d->feeds; f < d->feeds + d->s.place.n_workers; f++)
		if (!f->calls && now_ms - f->synced_ms > DRAFT_SYNC_MS)
			f->sync_sent = f->synced = 0;
	rv = reach_goal(d, true);
	if (rv)
		return rv;
	d->restarts = 0;
	return draft_add_replica(d) ? -EINPROGRESS : 0;
}

struct draft_location draft_location_now(const struct draft *d)
{
	struct draft_location p = d->s.place;

	p.seq = d->s.last - d->s.before_draft;
	return p;
}

bool draft_is_spilled(const struct draft *d)
{
	return d->spill != SPILL_NONE;
}

void draft_fill_commit(const struct draft *d, struct commit_request *req)
{
	if (!d->spilled.path.len || req->staged.draft != d->s.place.draft)
		return;
	req->staged = (struct staged){ 0 };
	req->spilled = d->spilled;
}

struct cluster_call_options draft_any_worker(const struct draft *d)
{
	const struct draft_location *p = &d->s.place;
	struct cluster_call_options how = { CLUSTER_WORKER,
					    .worker = p->workers[0] };

	for (unsigned i = 1; i < p->n_workers; i++) {
		how.fallbacks[i - 1] = p->workers[i];
		if (draft_worker_is_up(d, how.worker))
			continue;
		how.fallbacks[i - 1] = how.worker;
		how.worker = p->workers[i];
	}
	return how;
}

void draft_read(struct draft *d, struct cluster_call *call, uint64_t offset,
		void *buf, size_t len, bool once, cluster_done_fn done)
{
	const struct draft_location p = draft_location_now(d);
	const struct draft_read_request req = { p.draft, p.seq, offset,
						(uint32_t)len };
	struct cluster_call_options how = draft_any_worker(d);

	how.data = buf;
	how.data_len = len;
	how.once = how.yields = once;
	cluster_send(&d->client->cluster, call, &how,
		     RPC_WORKER_METHOD(draft_read), &req, done);
}

void draft_committed(struct draft *d)
{
	struct writer_state *s = &d->s;

	if (d->spill == SPILL_COMPLETE) {
		/* The uploaded object must still be renamed to the file's name.
		 */
		s->owes_storage = true;
		s->version_place = (struct draft_location){ 0 };
		draft_leave_workers(d);
	} else if (s->place.draft != s->version_place.draft ||
		   !s->place.draft || d->n_excluded ||
		   s->draft_bytes > 2 * s->length + GARBAGE_BYTES)
		draft_reset(d);
	d->n_excluded = 0;
	d->awaits_space = false;
	d->want = WANT_NOTHING;
	draft_release(d, s->last);
}
