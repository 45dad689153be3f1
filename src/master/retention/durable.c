/*
 * Finds unpersisted files that have too few replicas (durable.h).
 *
 * The first scan walks the backlogs of unpersisted files.  Later walks visit
 * the files of one worker.  Both advance by one slice per loop iteration.
 *
 * Failures: if a worker does not reply to an audit, it is audited again.
 */
#include "master/retention/durable.h"

#include <stdlib.h>

#include "base/mem.h"
#include "master/workers/slot_set.h"

#define SLICE     1000 /* files per loop iteration */
#define CALL_COST 20   /* a call takes as long as this many files */
#define PRUNED    2    /* index entries that are checked for each new one */
#define JOINED_MS 100  /* for the registration reply to reach the worker */
#define RETRY_MS  2000
#define LATE_MS   60000 /* allowed from the sync of a draft to its commit */
#define CALL_TIMEOUT_MS 30000

/* The scan order.  A file that moves between backlogs in the other direction is
 * checked when it moves.  A record may change more files than it lists, so a
 * scan that takes more than one slice is repeated once. */
static const enum backlog stages[] = {
	BACKLOG_NONE,
	BACKLOG_HELD,
	BACKLOG_QUEUED,
	BACKLOG_CLAIMED,
};

/* A worker that has registered, or is listed for an unpersisted file. */
struct draft_holder {
	struct durable *d;
	uint32_t id;
	enum worker_standing standing; /* when it was last looked at */
	/* Its unpersisted files, and some that no longer are. */
	struct slot_set files;
	uint64_t pruned_at;

	struct list link; /* in durable.walks */
	uint64_t walk_at;
	bool audit_due;    /* its next walk audits it */
	bool audited;      /* its current walk does */
	struct timer late; /* second audit, for late commits */

	/* For a decommissioned worker. */
	bool counting, counted;
	uint64_t open_drafts;
};

struct draft_audit_call {
	struct rpc_pending pending;
	struct draft_holder *holder;
};

static const struct namespace *tree(const struct durable *d)
{
	return journal_namespace(d->repairs.journal);
}

static struct loop *loop_of(const struct durable *d)
{
	return d->repairs.workers->o.loop;
}

/* ---- the index ---- */

static struct draft_holder *holder_of(struct durable *d, uint32_t worker)
{
	struct draft_holder *h = map_get(&d->by_worker, worker);

	if (!h) {
		h = mem_alloc(sizeof(*h));
		h->d = d;
		h->id = worker;
		h->standing = UNREACHABLE;
		list_init(&h->link);
		list_init(&h->late.link);
		map_put(&d->by_worker, worker, h);
	}
	return h;
}

/* Iterates over the workers.  *at is 0 to start. */
static struct draft_holder *holder_next(const struct durable *d, size_t *at)
{
	const struct map_slot *slot = map_next(&d->by_worker, at);

	return slot ? slot->value : NULL;
}

/* Returns NULL unless the worker is live. */
static struct known_worker *holder_worker(const struct draft_holder *h)
{
	struct known_worker *k = workers_get(h->d->repairs.workers, h->id);

	return k && k->live ? k : NULL;
}

/* Gets the file in the slot if its draft is still on this worker.  Otherwise
 * removes it from the index. */
static bool holder_get_file(struct draft_holder *h, uint32_t slot,
			    struct inode_view *v)
{
	if (!namespace_get_slot(tree(h->d), slot, v) && v->staged.draft)
		for (size_t i = 0; i < v->staged.workers.n; i++)
			if (v->staged.workers.at[i] == h->id)
				return true;
	slot_set_remove(&h->files, slot);
	return false;
}

/* Files are persisted and removed without notice, so each new entry pays for
 * pruning some old ones. */
static void index_file(struct durable *d, const struct inode_view *v)
{
	struct inode_view old;
	struct draft_holder *h;
	uint32_t slot;

	for (size_t i = 0; v->staged.draft && i < v->staged.workers.n; i++) {
		h = holder_of(d, v->staged.workers.at[i]);
		if (!slot_set_add(&h->files, (uint32_t)v->id))
			continue;
		for (unsigned k = 0; k < PRUNED; k++)
			if (slot_set_next(&h->files, &h->pruned_at, &slot))
				holder_get_file(h, slot, &old);
			else
				h->pruned_at = 0;
	}
}

/* Whether no other live worker has the draft. */
static bool is_only_holder(const struct draft_holder *h,
			   const struct staged *staged)
{
	for (size_t i = 0; i < staged->workers.n; i++)
		if (staged->workers.at[i] != h->id &&
		    repairs_standing(&h->d->repairs, staged->workers.at[i]) !=
			    UNREACHABLE)
			return false;
	return true;
}

/* ---- audits ---- */

static void audit_call_worker(struct draft_holder *h,
			      const struct drafts_lacking_request *req,
			      rpc_done_fn done)
{
	struct draft_audit_call *c = mem_alloc(sizeof(*c));

	c->holder = h;
	c->pending.fd = -1;
	c->pending.deadline_ms = loop_now_ms(loop_of(h->d)) + CALL_TIMEOUT_MS;
	rpc_call(peer_rpc(&holder_worker(h)->peer),
		 RPC_WORKER_METHOD(drafts_lacking), &c->pending, req, done);
}

static void audit_call_end(struct rpc_pending *p, int code)
{
	struct draft_audit_call *c =
		container_of(p, struct draft_audit_call, pending);
	struct draft_holder *h = c->holder;

	if (!p->answered)
		peer_unreached(&workers_get(h->d->repairs.workers, h->id)->peer,
			       p, code);
	free(c);
}

/* A worker at a new place may be a clone, so it cannot declare a file lost. */
static void on_audited(struct rpc_pending *p, int code, const void *reply)
{
	struct draft_holder *h =
		container_of(p, struct draft_audit_call, pending)->holder;
	const struct drafts_lacking_reply *r = reply;
	struct durable *d = h->d;
	struct known_worker *k = holder_worker(h);
	struct inode_view v;
	bool clone = false;

	d->auditing--;
	for (size_t i = 0; !code && k && !clone && i < r->lacking.n; i++) {
		if (namespace_get(tree(d), r->lacking.at[i].id, &v) ||
		    !v.staged.draft)
			continue;
		clone = k->moved && is_only_holder(h, &v.staged);
		if (!clone)
			repairs_lacking(&d->repairs, &v, h->id);
	}
	audit_call_end(p, code);
	if (clone)
		workers_disown(k);
	if (code && holder_worker(h)) {
		h->audit_due = true;
		durable_schedule_scan(d, RETRY_MS);
	}
}

/* An error reply comes from a release without write support, which has no
 * drafts. */
static void on_counted(struct rpc_pending *p, int code, const void *reply)
{
	struct draft_holder *h =
		container_of(p, struct draft_audit_call, pending)->holder;
	const struct drafts_lacking_reply *r = reply;

	h->d->counting--;
	h->counting = false;
	h->counted = p->answered;
	h->open_drafts = code ? 0 : r->open;
	audit_call_end(p, code);
}

static bool is_draining(const struct draft_holder *h)
{
	const struct known_worker *k = holder_worker(h);

	return k && k->retired;
}

static void count_open_drafts(struct durable *d)
{
	const struct drafts_lacking_request req = { .count = true };
	struct draft_holder *h;
	size_t at = 0;

	while (!d->stopped && (h = holder_next(d, &at))) {
		h->counted &= is_draining(h);
		if (!is_draining(h) || h->counting)
			continue;
		h->counting = true;
		d->counting++;
		audit_call_worker(h, &req, on_counted);
	}
}

bool durable_is_settled(const struct durable *d)
{
	return d->begun && !d->auditing && list_empty(&d->scan.link) &&
	       list_empty(&d->slice.link);
}

/* Whether no file can have enough replicas now.  With `auto`, one is enough if
 * the cluster has only one host. */
static bool has_too_few_workers(const struct repairs *r)
{
	const struct known_worker *k, *first = NULL, *serving = NULL;
	bool several_hosts = false;
	unsigned n = 0;

	for (size_t i = 0; i < r->workers->n && n < r->copies; i++) {
		k = r->workers->at[i];
		if (k->retired || k->forgotten)
			continue;
		first = first ? first : k;
		several_hosts |= k->domain.host != first->domain.host;
		if (repairs_standing(r, k->id) != IN_SERVICE)
			continue;
		n += !r->automatic || !serving ||
		     k->domain.host != serving->domain.host;
		serving = k;
	}
	return n < r->copies && (r->automatic ? several_hosts : r->copies > 1);
}

uint64_t durable_under_replicated(const struct durable *d)
{
	if (has_too_few_workers(&d->repairs))
		return backlog_below(tree(d), NAMESPACE_ROOT).files;
	return d->repairs.by_ino.used + d->repairs.by_op.used;
}

struct durable_state durable_state(struct durable *d)
{
	struct durable_state state = {
		.settled = durable_is_settled(d),
		.only = d->repairs.state,
	};
	const struct draft_holder *h;
	size_t at = 0;

	while ((h = holder_next(d, &at)))
		if (is_draining(h)) {
			state.settled &= h->counted;
			state.open_drafts += h->open_drafts;
		}
	count_open_drafts(d);
	return state;
}

/* ---- walks ---- */

static void scan_backlogs(struct durable *d)
{
	struct backlog_view now;
	struct inode_view v;

	/* The cursor's file may have moved to the end of its backlog meanwhile.
	 */
	if (d->at.ino && (!backlog_get(tree(d), d->at.ino, &now) ||
			  now.since_ms != d->at.since_ms))
		d->at.ino = 0;
	for (unsigned i = 0; i < SLICE && d->stage; i++) {
		if (!backlog_next(tree(d), stages[d->stage], d->at.ino,
				  &d->at)) {
			d->stage = (d->stage + 1) % ARRAY_SIZE(stages);
			d->at.ino = 0;
		} else if (!namespace_get_ino(tree(d), d->at.ino, &v)) {
			d->visited++;
			index_file(d, &v);
			repairs_check(&d->repairs, &v);
		}
	}
}

/* Checks the worker's next files, and returns the work done. */
static unsigned holder_walk(struct draft_holder *h)
{
	struct draft_info batch[SLICE];
	struct drafts_lacking_request req = { .drafts.at = batch };
	struct durable *d = h->d;
	struct inode_view v;
	uint32_t slot;
	unsigned i;

	for (i = 0; i < SLICE && slot_set_next(&h->files, &h->walk_at, &slot);
	     i++) {
		if (!holder_get_file(h, slot, &v))
			continue;
		repairs_check(&d->repairs, &v);
		batch[req.drafts.n++] = (struct draft_info){
			.draft = v.staged.draft,
			.id = v.id,
			.mark = v.staged.mark,
		};
	}
	d->visited += i;
	if (i == SLICE)
		list_push_back(&d->walks, &h->link);
	else
		h->walk_at = 0;
	if (h->audited && req.drafts.n && holder_worker(h)) {
		d->auditing++;
		audit_call_worker(h, &req, on_audited);
	}
	h->audited &= i == SLICE;
	return i + CALL_COST;
}

static void on_durable_slice(struct timer *t)
{
	struct durable *d = container_of(t, struct durable, slice);
	struct list *link;

	scan_backlogs(d);
	for (unsigned cost = 0;
	     !d->stage && cost < SLICE && (link = list_pop_front(&d->walks));)
		cost += holder_walk(
			list_entry(link, struct draft_holder, link));
	if (d->stage || !list_empty(&d->walks)) {
		loop_timer_start(loop_of(d), t, 1, on_durable_slice);
		return;
	}
	repairs_check_ops(&d->repairs);
	count_open_drafts(d);
}

static void on_second_scan(struct timer *t)
{
	struct durable *d = container_of(t, struct durable, second_scan);

	if (d->stage) {
		loop_timer_start(loop_of(d), t, LATE_MS, on_second_scan);
		return;
	}
	d->stage = 1;
	loop_timer_stop(&d->slice);
	on_durable_slice(&d->slice);
}

/* Starts a walk for each worker that has changed. */
static void on_durable_scan(struct timer *t)
{
	struct durable *d = container_of(t, struct durable, scan);
	const bool had_too_few = d->repairs.had_too_few_workers;
	enum worker_standing standing;
	struct draft_holder *h;
	size_t at = 0;

	d->repairs.had_too_few_workers = false;
	while ((h = holder_next(d, &at))) {
		standing = repairs_standing(&d->repairs, h->id);
		if (standing == h->standing && !h->audit_due && !had_too_few)
			continue;
		h->standing = standing;
		h->audited |= h->audit_due;
		h->audit_due = false;
		h->walk_at = 0;
		list_remove(&h->link);
		list_push_back(&d->walks, &h->link);
	}
	if (!d->indexed)
		d->stage = 1;
	loop_timer_stop(&d->slice);
	on_durable_slice(&d->slice);
	if (!d->indexed && d->stage)
		loop_timer_start(loop_of(d), &d->second_scan, LATE_MS,
				 on_second_scan);
	d->indexed = true;
}

void durable_index(struct durable *d, uint64_t ino)
{
	struct inode_view v;

	if (!namespace_get_ino(tree(d), ino, &v))
		index_file(d, &v);
}

void durable_check(struct durable *d, uint64_t ino)
{
	struct inode_view v;

	if (namespace_get_ino(tree(d), ino, &v))
		return;
	index_file(d, &v);
	if (d->begun)
		repairs_check(&d->repairs, &v);
}

void durable_changed(struct durable *d, const struct namespace_result *res)
{
	struct inode_view v;

	for (size_t i = 0; d->stage && i < res->n_changes; i++)
		if (!namespace_get(tree(d), res->changes[i].id, &v))
			durable_check(d, v.ino);
}

void durable_schedule_scan(struct durable *d, uint64_t delay_ms)
{
	if (delay_ms < JOINED_MS)
		delay_ms = JOINED_MS;
	d->begun = true;
	if (d->stopped || (!list_empty(&d->scan.link) &&
			   d->scan.at_ms <= loop_now_ms(loop_of(d)) + delay_ms))
		return;
	loop_timer_stop(&d->scan);
	loop_timer_start(loop_of(d), &d->scan, delay_ms, on_durable_scan);
}

static void on_late(struct timer *t)
{
	struct draft_holder *h = container_of(t, struct draft_holder, late);

	h->audit_due = true;
	durable_schedule_scan(h->d, 0);
}

void durable_registered(struct durable *d, uint32_t worker)
{
	struct draft_holder *h = holder_of(d, worker);

	h->audit_due = true;
	h->counted = false;
	loop_timer_stop(&h->late);
	if (!d->stopped)
		loop_timer_start(loop_of(d), &h->late, LATE_MS, on_late);
	if (d->begun)
		durable_schedule_scan(d, 0);
}

/* The record before this one may have had the opposite effect, so that the
 * worker's standing is the same as at the last scan. */
void durable_decommissioned(struct durable *d, uint32_t worker)
{
	struct draft_holder *h = holder_of(d, worker);

	h->standing = STANDINGS;
	h->counted = false;
	durable_schedule_scan(d, 0);
}

bool durable_depends_on(struct durable *d, uint32_t worker, uint64_t *cursor)
{
	struct draft_holder *h = map_get(&d->by_worker, worker);
	uint64_t next = *cursor;
	struct inode_view v;
	uint32_t slot;

	if (!d->indexed || d->stage || !list_empty(&d->second_scan.link))
		return true;
	for (unsigned i = 0; i < SLICE; i++, *cursor = next) {
		if (!h || !slot_set_next(&h->files, &next, &slot))
			return false;
		if (holder_get_file(h, slot, &v) &&
		    is_only_holder(h, &v.staged))
			break;
	}
	return true;
}

/* ---- lifecycle ---- */

void durable_init(struct durable *d, struct journal *journal,
		  struct workers *workers, unsigned copies)
{
	*d = (struct durable){ 0 };
	repairs_init(&d->repairs, journal, workers, copies);
	list_init(&d->scan.link);
	list_init(&d->slice.link);
	list_init(&d->second_scan.link);
	list_init(&d->walks);
}

void durable_stop(struct durable *d)
{
	struct draft_holder *h;
	size_t at = 0;

	d->stopped = true;
	loop_timer_stop(&d->scan);
	loop_timer_stop(&d->slice);
	loop_timer_stop(&d->second_scan);
	while ((h = holder_next(d, &at)))
		loop_timer_stop(&h->late);
	repairs_stop(&d->repairs);
}

bool durable_idle(const struct durable *d)
{
	return !d->auditing && !d->counting && repairs_idle(&d->repairs);
}

void durable_close(struct durable *d)
{
	struct draft_holder *h;
	size_t at = 0;

	repairs_close(&d->repairs);
	while ((h = holder_next(d, &at))) {
		slot_set_clear(&h->files);
		free(h);
	}
	map_close(&d->by_worker);
}
