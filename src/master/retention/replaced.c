/*
 * Keeps overwritten and removed file versions readable while they are open
 * (replaced.h).
 *
 * The workers that can know are polled for readers of these versions
 * (readers.h).  Most have none, and are forgotten after REPLACED_MS.  An open
 * version is loaded by the workers that hashing assigns to its blocks, and is
 * polled every second until it is closed.  A mountpoint reports an open version
 * to the workers as soon as it learns of the replacement, so the first poll
 * waits for the invalidations to arrive.
 *
 * Failures: while a worker does not reply, nothing is forgotten for up to 30 s.
 * A failed load is retried every second while the storage still has the
 * version.  A reader of a version that is gone gets ESTALE.
 */
#include "master/retention/replaced.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"

#define VERSIONS_MAX (1 << 18) /* further versions are not remembered */
#define POLL_SLICE   500       /* polls started per loop iteration */
#define READ_MS      1000      /* polling interval for an open version */
/* A silent worker may have a reader for this long. */
#define UNKNOWN_MS timeout_scaled(30000)
/* A load is given up after so many failures, or so many for lack of space. */
#define FAILURES_MAX 30
#define NO_SPACE_MAX 3
/* After so many failures, a further attempt does not count as progress. */
#define FAILURES_STALLED 2

/* The longest delay of a poll by a silent mountpoint. */
#define INVALIDATION_WAIT_MS 1500
/* When writers lack space, a draft waits this long for a reader's report. */
#define CROWDED_MS 6000

/* CERTAIN: a client has reported the version open after it was replaced. */
enum evidence { READERS_NONE, READERS_PERHAPS, READERS_CERTAIN };

enum load_state {
	LOAD_IDLE,
	LOAD_RUNNING,
	LOAD_FAILING, /* a call has failed, and others may still run */
	LOAD_GIVEN_UP,
	LOAD_NEEDLESS, /* it is cached, or the storage no longer has it */
};

struct old_version {
	struct list link;
	struct file_info *info;
	struct former_entry *entry;
	uint64_t ended_ms;
	uint64_t position; /* of its replacement, in the change log */
	uint64_t named_ms; /* when it was last known to be open, or ended_ms */
	uint64_t due_ms;   /* of the next poll */
	/* By awake_ms(), because readers must have had time to report. */
	uint64_t ended_awake_ms;
	uint64_t until_ms; /* it is remembered at least until then */
	struct reader_poll poll;
	enum evidence readers; /* the result of the last poll */
	bool holds[HOLDS];

	enum load_state load;
	struct list calls; /* struct replaced_call, in flight */
	unsigned failures, no_space;
};

/* A `load` call to one worker. */
struct replaced_call {
	struct list link;
	struct rpc_pending pending;
	struct replaced *r;
	struct known_worker *worker;
	struct old_version *version;
};

static uint64_t now_ms(const struct replaced *r)
{
	return loop_now_ms(r->workers->o.loop);
}

static uint64_t awake_ms(const struct replaced *r)
{
	return awake_clock_ms(r->workers->o.clock);
}

static const struct namespace *tree(const struct replaced *r)
{
	return r->workers->o.tree(r->workers->o.owner);
}

/* ---- holds on persist operations and drafts ---- */

static void adjust_count(struct map *counts, uint64_t key, int by)
{
	unsigned *n = map_get(counts, key);

	if (!n) {
		n = mem_alloc(sizeof(*n));
		map_put(counts, key, n);
	}
	*n += (unsigned)by;
	if (!*n)
		free(map_remove(counts, key));
}

/* FNV-1a.  A collision only delays a persist operation needlessly. */
static uint64_t key_with(uint64_t key, uint8_t byte)
{
	return (key ^ byte) * UINT64_C(0x100000001b3);
}

static uint64_t key_with_all(uint64_t key, const void *bytes, size_t len)
{
	for (size_t i = 0; i < len; i++)
		key = key_with(key, ((const uint8_t *)bytes)[i]);
	return key;
}

static uint64_t key_of(uint32_t mount, schema_bytes path, size_t len)
{
	return key_with_all(UINT64_C(0xcbf29ce484222325) +
				    ((uint64_t)mount << 32),
			    path.ptr, len);
}

/* Sets or clears the hold on the version's path and its ancestors.  `next_path`
 * is used if a directory move is already queued: holding that move would delay
 * it again for each further version below it. */
static void set_hold(struct replaced *r, struct old_version *v,
		     enum replaced_hold hold, bool holds)
{
	const schema_bytes path =
		v->info->next_path.len ? v->info->next_path : v->info->path;
	size_t len;

	if (v->holds[hold] == holds)
		return;
	v->holds[hold] = holds;
	for (len = 1; len <= path.len; len++)
		if (len == path.len || ((const char *)path.ptr)[len] == '/')
			adjust_count(&r->paths[hold],
				     key_of(v->info->mount, path, len),
				     holds ? 1 : -1);
}

static bool is_crowded(const struct replaced *r)
{
	return now_ms(r) < r->crowded_until_ms;
}

/* An unpersisted hard link has neither a draft nor an object.  If it held its
 * path, a job that keeps replacing it would never get that path stored. */
static bool version_is_only_stored(const struct old_version *v)
{
	return !v->info->staged.draft && !v->entry->is_unpersisted;
}

/* A version that does not fit into the cache is still read from the storage for
 * a while, unless a client waits for the change.  A held operation keeps drafts
 * in the cache, so no hold is unlimited while writers need the space. */
static void update_holds(struct replaced *r, struct old_version *v)
{
	const uint64_t age_ms = now_ms(r) - v->ended_ms;
	const bool overdue = age_ms >= REPLACED_PATIENT_MS;
	const bool at_risk = version_is_only_stored(v) &&
			     v->load != LOAD_NEEDLESS &&
			     !(overdue && is_crowded(r));
	const bool may_be_open =
		v->readers || (v->poll.blind && age_ms < READERS_MS);

	set_hold(r, v, HOLD_AWAITED,
		 at_risk && may_be_open && v->load != LOAD_GIVEN_UP &&
			 !v->no_space);
	set_hold(r, v, HOLD_PATIENT,
		 at_risk && (v->load != LOAD_GIVEN_UP ||
			     (v->holds[HOLD_PATIENT] && !overdue &&
			      !is_crowded(r))));
	set_hold(r, v, HOLD_LOADING,
		 at_risk && v->load == LOAD_RUNNING &&
			 v->failures < FAILURES_STALLED);
}

bool replaced_holds(const struct replaced *r, const struct persist_op_view *op,
		    enum replaced_hold hold)
{
	const struct map *paths = &r->paths[hold];
	const bool is_dir = S_ISDIR(op->mode);

	if (!paths->used || (is_dir && op->kind != PERSIST_OP_MOVE &&
			     op->kind != PERSIST_OP_DELETE_TREE))
		return false;
	return map_get(paths, key_of(op->mount, op->path, op->path.len)) ||
	       (!is_dir && op->kind == PERSIST_OP_MOVE &&
		map_get(paths, key_of(op->mount, op->to, op->to.len)));
}

bool replaced_is_in(const struct replaced *r, uint64_t draft)
{
	return !r->releases_drafts && map_get(&r->drafts, draft) != NULL;
}

void replaced_release_drafts(struct replaced *r)
{
	r->releases_drafts = true;
	if (r->drafts.used)
		reclaimable_notify_all(r->reclaimable);
}

const struct file_info *replaced_get(const struct replaced *r, uint64_t id)
{
	const struct old_version *v = map_get(&r->by_id, id);

	return v ? v->info : NULL;
}

static bool is_recent(const struct replaced *r, const struct ended_note *note)
{
	const struct workers_options *o = &r->workers->o;

	return note->time_ms + ENDED_RECENT_MS > o->wall_ms(o->owner);
}

const struct former_entry *replaced_entry(const struct replaced *r, uint64_t id)
{
	const struct old_version *v = map_get(&r->by_id, id);
	const struct ended_note *note = v ? NULL : ended_log_get(r->log, id);

	if (note && is_recent(r, note))
		return note->entry;
	return v ? v->entry : NULL;
}

static uint64_t moving_key(const struct file_info *info)
{
	return key_of(info->mount, info->path, info->path.len);
}

static void version_forget(struct replaced *r, struct old_version *v)
{
	const struct staged *staged = &v->info->staged;

	assert(list_empty(&v->calls));
	for (unsigned hold = 0; hold < HOLDS; hold++)
		set_hold(r, v, hold, false);
	if (map_get(&r->moving, moving_key(v->info)) == v)
		map_remove(&r->moving, moving_key(v->info));
	if (staged->draft) {
		adjust_count(&r->drafts, staged->draft, -1);
		r->draft_bytes -= v->info->length;
		if (!r->stopped && !replaced_is_in(r, staged->draft))
			reclaimable_notify(r->reclaimable, staged);
	}
	list_remove(&v->link);
	map_remove(&r->by_id, v->info->id);
	reader_poll_close(&v->poll);
	free(v->info);
	free(v->entry);
	free(v);
}

/* ---- moves that were under way when a version was replaced ---- */

/* An operation has given the object at `key` another version string. */
static void version_follow(struct replaced *r, enum persist_op_kind kind,
			   uint64_t key, schema_bytes was, schema_bytes version)
{
	struct old_version *v = map_get(&r->moving, key);
	struct file_info info, *old;

	if (!v || !was.len || was.len != v->info->version.len ||
	    memcmp(was.ptr, v->info->version.ptr, was.len) != 0)
		return;
	old = v->info;
	info = *old;
	info.version = version;
	/* A change of attributes may precede the move. */
	info.changing = info.next_path.len && kind != PERSIST_OP_MOVE;
	if (!info.changing) {
		map_remove(&r->moving, key);
		if (info.next_path.len)
			info.path = info.next_path;
	}
	v->info = file_info_copy(&info);
	free(old);
}

static void directory_moved(struct replaced *r, const struct moved_record *m)
{
	struct persist_op_view op;
	uint64_t dir;

	if (!persist_ops_get(tree(r), m->step, &op) ||
	    m->were.n != m->paths.n || m->versions.n != m->paths.n)
		return;
	dir = key_with(key_of(op.mount, op.path, op.path.len), '/');
	for (size_t i = 0; i < m->paths.n; i++)
		version_follow(r, op.kind,
			       key_with_all(dir, m->paths.at[i].ptr,
					    m->paths.at[i].len),
			       m->were.at[i], m->versions.at[i]);
}

void replaced_applying(struct replaced *r, const struct journal_record *record)
{
	const schema_persist_op_end_array *ends = &record->persist.ends;
	struct persist_op_view op;

	if (!r->moving.used)
		return;
	if (record->type == JOURNAL_moved)
		directory_moved(r, &record->moved);
	for (size_t i = 0; record->type == JOURNAL_persist && i < ends->n; i++)
		if (ends->at[i].result == PERSIST_OP_DONE &&
		    persist_ops_get(tree(r), ends->at[i].step, &op))
			version_follow(r, op.kind,
				       key_of(op.mount, op.path, op.path.len),
				       ends->at[i].was, ends->at[i].version);
}

/* ---- loading ---- */

static void load_ended(struct old_version *v)
{
	if (v->load != LOAD_FAILING)
		v->load = LOAD_NEEDLESS;
	else if (++v->failures < FAILURES_MAX && v->no_space < NO_SPACE_MAX)
		v->load = LOAD_IDLE;
	else
		v->load = LOAD_GIVEN_UP;
}

static void on_loaded(struct rpc_pending *p, int code, const void *reply)
{
	struct replaced_call *c =
		container_of(p, struct replaced_call, pending);
	const struct load_reply *loaded = reply;
	struct old_version *v = c->version;
	struct replaced *r = c->r;

	if (!p->answered && code != -ECANCELED)
		peer_unreached(&c->worker->peer, p, code);
	if (p->answered && code == -ESTALE)
		v->load = LOAD_NEEDLESS;
	else if (v->load == LOAD_RUNNING && (code || !loaded->complete))
		v->load = LOAD_FAILING;
	v->no_space += !code && loaded->full;
	list_remove(&c->link);
	free(c);
	r->loads--;
	if (list_empty(&v->calls))
		load_ended(v);
	update_holds(r, v);
}

static void load_call(struct replaced *r, struct old_version *v,
		      uint32_t worker)
{
	const struct load_request req = { .id = v->info->id,
					  .epoch = r->workers->epoch };
	struct replaced_call *c = mem_alloc(sizeof(*c));

	c->pending.fd = -1;
	c->r = r;
	c->worker = workers_get(r->workers, worker);
	c->version = v;
	list_push_back(&v->calls, &c->link);
	v->load = LOAD_RUNNING;
	r->loads++;
	rpc_call(peer_rpc(&c->worker->peer), RPC_WORKER_METHOD(load),
		 &c->pending, &req, on_loaded);
}

static void version_load(struct replaced *r, struct old_version *v)
{
	const struct worker_set set = workers_set(r->workers);
	uint32_t *homes = mem_array(set.n + 1, sizeof(*homes));
	struct block_id block = { .file = v->info->id };
	struct namespace_totals totals;
	unsigned i, n = 0;

	namespace_totals(tree(r), &totals);
	do {
		homes[n] = placement_home(&set, block);
		for (i = 0; homes[i] != homes[n]; i++)
			;
		if (i == n && homes[n])
			load_call(r, v, homes[n++]);
	} while (totals.block_size && n < set.n &&
		 ++block.index * totals.block_size < v->info->length);
	free(homes);
	if (!n) { /* Every live worker is decommissioned. */
		v->load = LOAD_FAILING;
		load_ended(v);
	}
}

/* A load has no time limit.  It ends with its last reader, or its worker. */
static void version_update_load(struct replaced *r, struct old_version *v)
{
	struct replaced_call *c;

	for (struct list *l = v->calls.next; l != &v->calls; l = l->next) {
		c = list_entry(l, struct replaced_call, link);
		if (!c->worker->live || (!v->readers && !v->poll.failed))
			rpc_cancel(&c->pending);
	}
	if (v->load == LOAD_IDLE &&
	    (v->info->staged.draft ? v->readers == READERS_CERTAIN
				   : v->readers != READERS_NONE))
		version_load(r, v);
}

/* ---- polling for readers ---- */

static void on_polls_due(struct timer *t);

static void schedule_polls(struct replaced *r)
{
	const struct old_version *first;
	uint64_t at_ms = UINT64_MAX;
	unsigned q;

	for (q = 0; q < QUEUES; q++) {
		if (list_empty(&r->queues[q]))
			continue;
		first = list_entry(r->queues[q].next, struct old_version, link);
		if (first->due_ms < at_ms)
			at_ms = first->due_ms;
	}
	if (r->stopped || readers_are_busy(&r->readers) ||
	    at_ms == UINT64_MAX ||
	    (!list_empty(&r->timer.link) && r->timer.at_ms <= at_ms))
		return;
	loop_timer_stop(&r->timer);
	loop_timer_start(r->workers->o.loop, &r->timer,
			 at_ms > now_ms(r) ? at_ms - now_ms(r) : 0,
			 on_polls_due);
}

static void version_queue(struct replaced *r, struct old_version *v,
			  enum replaced_queue queue)
{
	static const uint64_t waits_ms[QUEUES] = {
		[QUEUE_UNREAD] = REPLACED_MS,
		[QUEUE_READ] = READ_MS,
	};

	v->due_ms = now_ms(r) + waits_ms[queue];
	list_push_back(&r->queues[queue], &v->link);
}

/* Decides what to do with a version after a poll. */
static void version_answered(struct replaced *r, struct old_version *v)
{
	const uint64_t age_ms = now_ms(r) - v->ended_ms;
	const bool unknown =
		v->poll.failed && now_ms(r) < v->named_ms + UNKNOWN_MS;
	/* In a large cluster, workers may come and go without a break. */
	const bool unreported = now_ms(r) < r->keep_until_ms &&
				now_ms(r) < v->named_ms + UNKNOWN_MS;
	struct inode_view there;

	/* It was in a tree whose removal failed. */
	if (list_empty(&v->calls) &&
	    !namespace_get(tree(r), v->info->id, &there)) {
		version_forget(r, v);
		return;
	}
	if (v->readers == READERS_PERHAPS && v->info->staged.draft &&
	    age_ms >= CROWDED_MS && is_crowded(r))
		v->readers = READERS_NONE;
	version_update_load(r, v);
	update_holds(r, v);
	if (v->readers == READERS_CERTAIN)
		v->named_ms = now_ms(r);
	/* A restarted worker needs time to learn of its readers again. */
	if (v->readers == READERS_CERTAIN || unknown)
		v->until_ms = awake_ms(r) + REPLACED_MS;

	if (v->readers || !list_empty(&v->calls) || unknown)
		version_queue(r, v, QUEUE_READ);
	else if (awake_ms(r) >= v->until_ms && !unreported)
		version_forget(r, v);
	else
		version_queue(r, v,
			      age_ms < READ_MS ? QUEUE_UNREAD : QUEUE_READ);
}

static void on_polled(struct readers *readers, struct reader_poll *poll)
{
	struct replaced *r = container_of(readers, struct replaced, readers);
	struct old_version *v = container_of(poll, struct old_version, poll);

	v->readers = poll->reported_ms > v->ended_ms ? READERS_CERTAIN
		     : poll->open                    ? READERS_PERHAPS
						     : READERS_NONE;
	list_remove(&v->link);
	version_answered(r, v);
	schedule_polls(r);
}

static bool is_too_early(const struct replaced *r, const struct old_version *v)
{
	return awake_ms(r) < v->ended_awake_ms + INVALIDATION_WAIT_MS &&
	       !r->invalidations.has_received(r->invalidations.owner,
					      v->position);
}

/* Returns the first version of the queue if its poll is due, or NULL. */
static struct old_version *next_due(struct replaced *r, struct list *queue)
{
	struct old_version *v;

	if (list_empty(queue))
		return NULL;
	v = list_entry(queue->next, struct old_version, link);
	if (v->due_ms <= now_ms(r) && is_too_early(r, v))
		v->due_ms = now_ms(r) + 1;
	return v->due_ms <= now_ms(r) ? v : NULL;
}

static void on_polls_due(struct timer *t)
{
	struct replaced *r = container_of(t, struct replaced, timer);
	struct old_version *v;
	unsigned n = 0;

	for (unsigned q = 0; q < QUEUES; q++)
		for (; n < POLL_SLICE && !readers_are_busy(&r->readers) &&
		       (v = next_due(r, &r->queues[q]));
		     n++) {
			list_remove(&v->link);
			list_push_back(&r->asked, &v->link);
			readers_poll(&r->readers, &v->poll);
		}
	schedule_polls(r);
}

/* ---- entry points and lifecycle ---- */

void replaced_add(struct replaced *r, const struct file_info *ended,
		  const struct former_entry *entry)
{
	struct old_version *v;

	if (r->stopped || map_get(&r->by_id, ended->id))
		return;
	if (!ended->length || r->by_id.used == VERSIONS_MAX) {
		reclaimable_notify(r->reclaimable, &ended->staged);
		return;
	}
	v = mem_alloc(sizeof(*v));
	v->info = file_info_copy(ended);
	v->entry = former_entry_copy(entry);
	v->info->rules =
		(struct rules){ 0 }; /* no quota may prevent its load */
	v->ended_ms = v->named_ms = now_ms(r);
	v->ended_awake_ms = awake_ms(r);
	v->until_ms = v->ended_awake_ms + REPLACED_MS;
	v->position = r->invalidations.position(r->invalidations.owner);
	list_init(&v->calls);
	reader_poll_init(&v->poll, &r->readers, ended->id);
	map_put(&r->by_id, ended->id, v);
	if (ended->staged.draft) {
		adjust_count(&r->drafts, ended->staged.draft, 1);
		r->draft_bytes += ended->length;
		version_queue(r, v, QUEUE_UNREAD);
	} else {
		if (ended->changing)
			map_put(&r->moving, moving_key(ended), v);
		set_hold(r, v, HOLD_AWAITED, version_is_only_stored(v));
		set_hold(r, v, HOLD_PATIENT, version_is_only_stored(v));
		version_queue(r, v, QUEUE_NEW);
	}
	schedule_polls(r);
}

/* The load of an older version may still have been holding an operation. */
void replaced_add_notes(struct replaced *r, const struct list *from)
{
	struct persist_op_view op;
	const bool pending = persist_ops_next(tree(r), 0, &op);
	const struct ended_note *note;

	for (; from != &r->log->all; from = from->next) {
		note = list_entry((struct list *)(uintptr_t)from,
				  struct ended_note, link);
		if (is_recent(r, note) ||
		    (pending && !note->info->staged.draft))
			replaced_add(r, note->info, note->entry);
	}
}

void replaced_resume(struct replaced *r, const struct ended_log *log)
{
	r->log = log;
	replaced_add_notes(r, log->all.next);
}

void replaced_workers_changed(struct replaced *r)
{
	r->keep_until_ms = now_ms(r) + REPLACED_MS;
	readers_workers_changed(&r->readers);
}

void replaced_crowded(struct replaced *r)
{
	r->crowded_until_ms = now_ms(r) + 2 * (uint64_t)READ_MS;
}

void replaced_init(struct replaced *r, struct workers *workers,
		   struct reclaimable *reclaimable,
		   struct invalidation_progress invalidations)
{
	unsigned i;

	*r = (struct replaced){ .workers = workers,
				.reclaimable = reclaimable,
				.invalidations = invalidations };
	for (i = 0; i < QUEUES; i++)
		list_init(&r->queues[i]);
	list_init(&r->asked);
	list_init(&r->timer.link);
	readers_init(&r->readers, workers, on_polled);
}

void replaced_stop(struct replaced *r)
{
	r->stopped = true;
	loop_timer_stop(&r->timer);
	readers_stop(&r->readers);
}

bool replaced_idle(const struct replaced *r)
{
	return readers_idle(&r->readers) && !r->loads;
}

static void forget_all(struct replaced *r, struct list *versions)
{
	struct list *link;

	while ((link = list_pop_front(versions)))
		version_forget(r, list_entry(link, struct old_version, link));
}

void replaced_close(struct replaced *r)
{
	unsigned i;

	forget_all(r, &r->asked);
	for (i = 0; i < QUEUES; i++)
		forget_all(r, &r->queues[i]);
	for (i = 0; i < HOLDS; i++)
		map_close(&r->paths[i]);
	readers_close(&r->readers);
	map_close(&r->drafts);
	map_close(&r->moving);
	map_close(&r->by_id);
}
