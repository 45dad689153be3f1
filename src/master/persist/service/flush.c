/*
 * Serves the call `flush_worker`: before a worker stops, persists the changes
 * that would be unavailable without it.
 *
 * A worker counts as stopping from its call until shortly after the reply.  A
 * file depends on a stopping worker if that worker has its draft and no other
 * running worker does.  Changes without data, such as renames and deletes, can
 * run on any worker.  They depend on it only if no other worker keeps running.
 * Another worker counts as running only if it replies to a probe that was sent
 * after the call (probes.c).
 *
 * One walk over the backlogs serves all stopping workers.  It counts the
 * changes that depend on each, schedules the queued ones for write-back at
 * once, and expedites their operations.  A call gets its reply after a walk
 * that found nothing pending, or after WAIT_MS.
 *
 * `stop --persist` promises that nothing is left, but a writer may still commit
 * a draft that the worker has.  So the worker is fenced before that reply: new
 * commits that depend on it are rejected.  Once the earlier commits are
 * applied, one more walk includes them.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/persist/service/service.h"
#include "master/persist/steps/steps.h"
#include "runtime/loop/timeout.h"

enum {
	WAIT_MS = 1000,
	DRAIN_MS = 10, /* poll interval for commits in flight */
	/* A worker counts as stopping this long after a reply. */
	STOPPING_MS = 3000,
	/* Limits the urgent operations per worker, because the queues do not
	 * limit the calls for urgent operations. */
	URGENT_MAX = 256,
	ENTRIES_PER_MS = 200, /* entries that delay the next walk by 1 ms */
	/* A retry that has advanced this recently may still succeed. */
	ADVANCING_MS = 3000,
	/* How long a stop waits for old versions to be cached for readers. */
	READERS_WAIT_MS = 2000,
};

/* The counts of one walk for one worker. */
struct flush_tally {
	uint64_t pending, viable; /* all changes; those that may succeed */
	uint64_t files, bytes;
	uint64_t undecided; /* changes that await the result of a probe */
	unsigned expedited;
	uint32_t failing_mount;
};

struct stopping_worker {
	uint32_t id;
	bool all;
	uint64_t since;
	uint64_t began_ms, progress_ms;
	struct probe_rounds rounds;
	bool undecided; /* the last reply awaited the result of a probe */
	struct rpc_call *call; /* NULL after the reply */
	/* The deadline for the reply.  Without a call: when this state
	 * expires. */
	uint64_t until_ms;
	bool counted; /* the running walk began after its call */
	/* Its reply is outstanding, or the last one had pending changes. */
	bool waits;
	bool drained; /* it is fenced, and `since` includes all its commits */
	struct flush_tally tally;
};

static struct stopping_worker *next_worker(const struct persister *p,
					   size_t *at)
{
	const struct map_slot *slot = map_next(&p->flushes.by_worker, at);

	return slot ? slot->value : NULL;
}

static enum presence presence_of(struct persister *p,
				 const struct stopping_worker *w,
				 uint32_t worker)
{
	struct known_worker *k = workers_get(p->o.workers, worker);

	if (!k || !k->live || k->fenced ||
	    map_get(&p->flushes.by_worker, worker))
		return PRESENCE_ABSENT;
	return probes_check(p, k, &w->rounds);
}

/* Whether any worker keeps running after `w` has stopped. */
static enum presence any_presence(struct persister *p,
				  const struct stopping_worker *w)
{
	const struct workers *all = p->o.workers;
	enum presence found = PRESENCE_ABSENT;
	unsigned i;

	for (i = 0; i < all->n_live && found == PRESENCE_ABSENT; i++)
		found = presence_of(p, w, all->live[i].id);
	return found;
}

/* Whether one of a draft's workers keeps running after `w` has stopped. */
static enum presence holder_presence(struct persister *p,
				     const struct stopping_worker *w,
				     const schema_u32_array *holders)
{
	enum presence found = PRESENCE_ABSENT;
	size_t i;

	for (i = 0; i < holders->n && found == PRESENCE_ABSENT; i++)
		found = presence_of(p, w, holders->at[i]);
	return found;
}

/* ---- the walk ---- */

/* Whether a change may still succeed without a fault being fixed first.  `s` is
 * NULL if the change is not claimed yet. */
static bool is_viable(const struct persister *p, const struct scheduled_op *s)
{
	if (!s)
		return !p->health.refusal;
	if (op_state(s) == OP_BLOCKED)
		return !s->storage->failing;
	if (!op_error(s) || op_clear_ms(s) > loop_clock_us(p->o.loop) / 1000)
		return true;
	return op_state(s) == OP_RUNNING &&
	       persister_now_ms(p) < op_progress_ms(s) + ADVANCING_MS;
}

static void count_pending(const struct persister *p, struct flush_tally *t,
			  uint64_t *progress_ms, uint32_t mount,
			  const struct scheduled_op *s)
{
	const struct persist_storage *st =
		s ? s->storage : persist_storage_find(p, mount);

	t->pending++;
	t->viable += is_viable(p, s);
	if (st && st->advanced_ms > *progress_ms)
		*progress_ms = st->advanced_ms;
	if (st && st->failing)
		t->failing_mount = mount;
}

/* Unpersisted data matters more than the readers of an old version. */
static void limit_wait_for_readers(const struct stopping_worker *w,
				   struct scheduled_op *s)
{
	op_limit_readers(s, w->began_ms + READERS_WAIT_MS);
}

static void expedite_entry(struct persister *p, struct stopping_worker *w,
			   const struct backlog_view *b, struct scheduled_op *s)
{
	if (s)
		limit_wait_for_readers(w, s);
	if (s && s->storage->failing) {
		op_await(s, false);
		return;
	}
	if (w->tally.expedited++ >= URGENT_MAX)
		return;
	steps_await_entry(p, b->ino, true);
	if (!s) {
		number_add(&p->flushes.claims, b->ino);
		s = steps_cause_of_entry(p, b->ino);
	}
	if (!s)
		return;
	op_await(s, true);
	limit_wait_for_readers(w, steps_cause(s));
}

/* The context of one slice of the walk. */
struct flush_slice {
	struct persister *p;
	/* The stopping worker that waits for all changes without data, unless
	 * another worker keeps running.  May be NULL. */
	struct stopping_worker *last;
	enum presence others;
};

/* `others` tells whether another worker could persist the entry. */
static void count_entry(const struct flush_slice *slice,
			struct stopping_worker *w, enum presence others,
			const struct backlog_view *b,
			const struct inode_view *v)
{
	struct persister *p = slice->p;
	struct scheduled_op *s = map_get(&p->by_ino, b->ino);
	const bool refused =
		b->backlog == BACKLOG_HELD && b->hold_reason == HELD_REFUSED;

	w->tally.undecided += others == PRESENCE_UNKNOWN;
	if (others != PRESENCE_ABSENT)
		return;
	w->tally.files += v->staged.draft != 0;
	w->tally.bytes += v->staged.draft ? v->length : 0;
	/* Waiting will not persist it, but a peer can take its draft. */
	if (!w->all && (refused || steps_stranding_entry(p, b->ino))) {
		w->tally.pending += slice->others != PRESENCE_ABSENT;
		return;
	}
	if (b->since > w->since ||
	    (b->backlog == BACKLOG_HELD &&
	     !(w->all && b->hold_reason == HELD_MUST_CACHE)))
		return;
	count_pending(p, &w->tally, &w->progress_ms, v->mount,
		      s ? s : steps_cause_of_entry(p, b->ino));
	expedite_entry(p, w, b, s);
}

/* Returns the draft with the entry's data.  For a hard link, that is the draft
 * of the primary. */
static struct staged draft_of(const struct persister *p,
			      const struct inode_view *v)
{
	struct inode_view primary;

	if (v->id == v->file_id ||
	    namespace_get(persister_tree(p), v->file_id, &primary))
		return v->staged;
	return primary.staged;
}

static void visit_entry(void *owner, const struct backlog_view *b,
			const struct inode_view *v)
{
	const struct flush_slice *slice = owner;
	struct persister *p = slice->p;
	const struct staged staged = draft_of(p, v);
	const schema_u32_array *holders = &staged.workers;
	struct stopping_worker *w;
	size_t i;

	if (!staged.draft) {
		if (slice->last)
			count_entry(slice, slice->last, slice->others, b, v);
		return;
	}
	for (i = 0; i < holders->n; i++) {
		w = map_get(&p->flushes.by_worker, holders->at[i]);
		if (w && w->counted)
			count_entry(slice, w, holder_presence(p, w, holders), b,
				    v);
	}
}

/* Visits renames and removals, any of which may block a pending file. */
static void visit_ops(const struct flush_slice *slice)
{
	struct persister *p = slice->p;
	struct stopping_worker *last =
		slice->others == PRESENCE_ABSENT ? slice->last : NULL;
	struct scheduled_op *s;
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&p->ops, &at))) {
		s = slot->value;
		if (s->kind == PERSIST_OP_PUT || s->kind == PERSIST_OP_ATTRS)
			continue;
		if (slice->others == PRESENCE_UNKNOWN)
			slice->last->tally.undecided++;
		if (last ||
		    (!s->order.blocked && order_blocks_others(&s->order)))
			op_await(s, false);
		if (last)
			limit_wait_for_readers(last, s);
		if (last && s->since <= last->since &&
		    (last->all || !steps_stranding_op(s)))
			count_pending(p, &last->tally, &last->progress_ms,
				      s->storage->mount, s);
	}
}

/* ---- replies ---- */

static uint64_t pending_of(const struct stopping_worker *w)
{
	return w->tally.pending + w->tally.undecided;
}

static const char *cause_of(const struct persister *p,
			    const struct stopping_worker *w)
{
	const struct persist_storage *st =
		persist_storage_find(p, w->tally.failing_mount);

	if (!w->tally.pending)
		return "";
	if (st && st->why)
		return st->why;
	return p->health.refusal ? "the journal rejects new records" : "";
}

/* Whether a worker that takes drafts may keep running after `w` has stopped. */
static bool has_successor(struct persister *p, const struct stopping_worker *w)
{
	const struct workers *all = p->o.workers;

	for (unsigned i = 0; i < all->n_live; i++)
		if (all->live[i].weight &&
		    presence_of(p, w, all->live[i].id) != PRESENCE_ABSENT)
			return true;
	return false;
}

static void send_reply(struct persister *p, struct stopping_worker *w)
{
	const struct backlog_totals all =
		backlog_below(persister_tree(p), NAMESPACE_ROOT);
	const char *why = cause_of(p, w);
	const struct flush_worker_reply reply = {
		.since = w->since,
		.pending = pending_of(w),
		.files = w->tally.files,
		.bytes = w->tally.bytes,
		.cluster_files = all.files,
		.cluster_bytes = all.bytes,
		.idle_ms = persister_now_ms(p) - w->progress_ms,
		.failing = w->tally.pending && !w->tally.viable,
		.why = { why, strlen(why) },
		.others = workers_get(p->o.workers, w->id)->evacuating &&
			  has_successor(p, w),
	};

	rpc_reply(w->call, &reply);
	w->call = NULL;
	w->waits = reply.pending;
	w->undecided = w->tally.undecided != 0;
	w->until_ms = persister_now_ms(p) + timeout_scaled(STOPPING_MS);
}

static void forget_expired(struct persister *p)
{
	struct stopping_worker *w;
	size_t at = 0;

	while ((w = next_worker(p, &at))) {
		if (w->call || persister_now_ms(p) < w->until_ms)
			continue;
		free(map_remove(&p->flushes.by_worker, w->id));
		at = 0;
	}
}

static void note_drained(const struct persister *p, struct stopping_worker *w)
{
	const struct known_worker *k = workers_get(p->o.workers, w->id);
	struct namespace_totals totals;

	if (w->drained && k->fenced)
		return;
	w->drained = k->fenced && !k->commits;
	namespace_totals(persister_tree(p), &totals);
	if (w->drained)
		w->since = totals.applied;
}

/* Returns true if the reply "nothing is left" must wait for one more walk. */
static bool fence_before_reply(struct persister *p, struct stopping_worker *w)
{
	struct known_worker *k = workers_get(p->o.workers, w->id);

	if (!w->all || w->drained || pending_of(w) || w->tally.files)
		return false;
	k->fenced = true;
	p->flushes.next_walk_ms =
		persister_now_ms(p) + (k->commits ? DRAIN_MS : 0);
	persister_wake_at(p, p->flushes.next_walk_ms);
	return true;
}

/* Returns false if no call is waiting. */
static bool begin_walk(struct persister *p)
{
	struct stopping_worker *w;
	bool any = false;
	size_t at = 0;

	p->flushes.claims.n = 0;
	while ((w = next_worker(p, &at))) {
		w->tally = (struct flush_tally){ 0 };
		w->counted = w->call != NULL;
		any |= w->counted;
		if (w->counted)
			note_drained(p, w);
	}
	return any;
}

static struct stopping_worker *last_worker(const struct persister *p)
{
	struct stopping_worker *w, *last = NULL;
	size_t at = 0;

	while ((w = next_worker(p, &at)))
		if (w->counted && (!last || w->id < last->id))
			last = w;
	return last;
}

/* Schedules a walk before the call's deadline.  A worker that gets a late reply
 * assumes that there is no master, and stops waiting. */
static void schedule_walk(struct persister *p, const struct stopping_worker *w)
{
	if (w->until_ms < p->flushes.next_walk_ms)
		p->flushes.next_walk_ms = w->until_ms;
	persister_wake_at(p, w->counted ? w->until_ms : persister_now_ms(p));
}

void flushes_update(struct persister *p)
{
	struct flushes *f = &p->flushes;
	const uint64_t now_ms = persister_now_ms(p);
	struct flush_slice slice = { .p = p };
	struct stopping_worker *w;
	size_t at = 0;

	forget_expired(p);
	if (!f->walk.stage && now_ms < f->next_walk_ms) {
		persister_wake_at(p, f->next_walk_ms);
		return;
	}
	if (!f->walk.stage && !begin_walk(p))
		return;
	slice.last = last_worker(p);
	slice.others =
		slice.last ? any_presence(p, slice.last) : PRESENCE_ABSENT;
	if (!backlog_walk(&f->walk, persister_tree(p), visit_entry, &slice)) {
		persister_wake(p);
		return;
	}
	visit_ops(&slice);
	f->next_walk_ms =
		now_ms + (f->walk.visited + p->ops.used) / ENTRIES_PER_MS;
	while ((w = next_worker(p, &at))) {
		if (w->counted && fence_before_reply(p, w))
			continue;
		if (w->counted && (!pending_of(w) || now_ms >= w->until_ms))
			send_reply(p, w);
		else if (w->call)
			schedule_walk(p, w);
	}
}

void flushes_collect_claims(struct persister *p, struct round_claims *r)
{
	struct number_list *claims = &p->flushes.claims;
	struct backlog_view b;

	for (; claims->n && r->n_claimed + r->n_wanted < PERSIST_BATCH;
	     claims->n--) {
		if (!backlog_get(persister_tree(p), claims->at[claims->n - 1],
				 &b))
			continue;
		if (b.backlog == BACKLOG_HELD &&
		    b.hold_reason == HELD_MUST_CACHE)
			r->wanted[r->n_wanted++] = b.ino;
		else if (steps_bypass(p, b.ino))
			r->claimed[r->n_claimed++] = b.ino;
	}
}

void persister_flush(struct persister *p, struct rpc_call *call,
		     const struct flush_worker_request *req)
{
	const struct known_worker *k = workers_get(p->o.workers, req->worker);
	struct stopping_worker *w = map_get(&p->flushes.by_worker, req->worker);
	struct namespace_totals totals;

	if (p->stopped || !k || !k->live) {
		rpc_fail(call, p->stopped ? ERR_NOT_LEADER : -ENXIO,
			 "the worker is not registered with the leader");
		return;
	}
	if (!w) {
		w = mem_alloc(sizeof(*w));
		w->id = req->worker;
		w->began_ms = persister_now_ms(p);
		map_put(&p->flushes.by_worker, w->id, w);
	}
	if (w->call)
		rpc_fail(w->call, -ECANCELED,
			 "superseded by a newer call from the worker");
	if (!req->since || !w->progress_ms)
		w->progress_ms = persister_now_ms(p);
	/* A slow probe outlasts the call that caused it. */
	if (!req->since || !w->undecided)
		w->rounds.answered = probes_new_round(p);
	if (!req->since || !w->rounds.failed)
		w->rounds.failed = w->rounds.answered;
	namespace_totals(persister_tree(p), &totals);
	w->all = req->all;
	w->since = req->since ? req->since : totals.applied;
	w->call = call;
	w->counted = false;
	w->waits = true;
	w->until_ms = persister_now_ms(p) + WAIT_MS;
	schedule_walk(p, w);
	persister_wake(p);
}

bool persister_is_flushing(const struct persister *p)
{
	const struct stopping_worker *w;
	size_t at = 0;

	while ((w = next_worker(p, &at)))
		if (w->call || (w->waits && persister_now_ms(p) < w->until_ms &&
				workers_get(p->o.workers, w->id)->live))
			return true;
	return false;
}

void flushes_stop(struct persister *p)
{
	struct stopping_worker *w;
	size_t at = 0;

	while ((w = next_worker(p, &at))) {
		if (w->call)
			rpc_fail(w->call, ERR_NOT_LEADER, "%s",
				 err_text(ERR_NOT_LEADER));
		free(w);
	}
	map_close(&p->flushes.by_worker);
	free(p->flushes.claims.at);
	p->flushes = (struct flushes){ 0 };
}
