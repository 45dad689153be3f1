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
 * A failed load is retried a few times while the storage still has the version.
 * A reader of a version that is gone gets ESTALE.
 */
#include "master/retention/replaced.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/subtree.h"
#include "runtime/timeout.h"

#define VERSIONS_MAX (1 << 18) /* further versions are not remembered */
#define POLL_SLICE   500       /* polls started per loop iteration */
#define READ_MS      1000      /* polling interval for an open version */
/* A silent worker may have a reader for this long. */
#define UNKNOWN_MS timeout_scaled(30000)
#define LOADS_MAX  3 /* attempts per version */

/* The longest delay of a poll by a silent mountpoint.  The rest of
 * REPLACED_HURRIED_MS is left for the load. */
#define INVALIDATION_WAIT_MS 1500

/* A version up to this size is loaded if it may be open.  A larger one is
 * loaded only if a client has reported it open after it was replaced. */
#define SMALL_BYTES (UINT64_C(256) << 20)

enum evidence { READERS_NONE, READERS_PERHAPS, READERS_CERTAIN };

struct old_version {
	struct list link;
	struct file_info *info;
	struct former_entry *entry;
	uint64_t ended_ms;
	uint64_t position; /* of its replacement, in the change log */
	uint64_t named_ms; /* when it was last known to be open, or ended_ms */
	uint64_t due_ms;   /* of the next poll */
	uint64_t until_ms; /* it is remembered at least until then */
	struct reader_poll poll;
	enum evidence readers; /* the result of the last poll */
	bool holds[HOLDS];

	unsigned tries;   /* attempts to load it */
	unsigned loading; /* calls of the last attempt still in flight */
	bool loaded;      /* none of those calls has failed */
};

/* A `load` call to one worker. */
struct replaced_call {
	struct rpc_pending pending;
	struct replaced *r;
	struct known_worker *worker;
	struct old_version *version;
};

static uint64_t now_ms(const struct replaced *r)
{
	return loop_now_ms(r->workers->o.loop);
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

static uint64_t key_of(uint32_t mount, schema_bytes path, size_t len)
{
	uint64_t key = UINT64_C(0xcbf29ce484222325) + ((uint64_t)mount << 32);
	size_t i;

	for (i = 0; i < len; i++)
		key = key_with(key, ((const uint8_t *)path.ptr)[i]);
	return key;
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

bool replaced_holds(const struct replaced *r, const struct persist_op_view *op,
		    bool hurried)
{
	const struct map *paths =
		&r->paths[hurried ? HOLD_HURRIED : HOLD_PATIENT];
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
	return map_get(&r->drafts, draft) != NULL;
}

const struct file_info *replaced_get(const struct replaced *r, uint64_t id)
{
	const struct old_version *v = map_get(&r->by_id, id);

	return v ? v->info : NULL;
}

const struct former_entry *replaced_entry(const struct replaced *r, uint64_t id)
{
	const struct old_version *v = map_get(&r->by_id, id);

	return v ? v->entry : NULL;
}

static void version_forget(struct replaced *r, struct old_version *v)
{
	const struct staged *staged = &v->info->staged;

	set_hold(r, v, HOLD_HURRIED, false);
	set_hold(r, v, HOLD_PATIENT, false);
	if (staged->draft) {
		adjust_count(&r->drafts, staged->draft, -1);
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

/* ---- loading ---- */

static struct replaced_call *call_new(struct replaced *r, uint32_t worker,
				      struct old_version *v)
{
	struct replaced_call *c = mem_alloc(sizeof(*c));

	c->pending.fd = -1;
	c->r = r;
	c->worker = workers_get(r->workers, worker);
	c->version = v;
	return c;
}

static void on_loaded(struct rpc_pending *p, int code, const void *reply)
{
	struct replaced_call *c =
		container_of(p, struct replaced_call, pending);
	const struct load_reply *loaded = reply;
	struct old_version *v = c->version;
	struct replaced *r = c->r;
	const bool lost = p->answered && code == -ESTALE;

	if (!p->answered)
		peer_unreached(&c->worker->peer, p, code);
	free(c);
	r->loads--;
	v->loaded &= !code && loaded->complete;
	if (lost) /* the storage already has another version */
		set_hold(r, v, HOLD_PATIENT, false);
	if (--v->loading)
		return;
	set_hold(r, v, HOLD_HURRIED, false);
	if (v->loaded)
		set_hold(r, v, HOLD_PATIENT, false);
}

static void version_load(struct replaced *r, struct old_version *v)
{
	const struct worker_set set = workers_set(r->workers);
	const struct load_request req = { .id = v->info->id };
	uint32_t *homes = mem_array(set.n + 1, sizeof(*homes));
	struct block_id block = { .file = v->info->id };
	struct namespace_totals totals;
	struct replaced_call *c;
	unsigned i;

	namespace_totals(tree(r), &totals);
	v->tries++;
	do {
		homes[v->loading] = placement_home(&set, block);
		for (i = 0; homes[i] != homes[v->loading]; i++)
			;
		if (i < v->loading || !homes[i])
			continue;
		v->loading++;
		r->loads++;
		c = call_new(r, homes[i], v);
		c->pending.deadline_ms = now_ms(r) + REPLACED_PATIENT_MS;
		rpc_call(peer_rpc(&c->worker->peer), RPC_WORKER_METHOD(load),
			 &c->pending, &req, on_loaded);
	} while (totals.block_size && v->loading < set.n &&
		 ++block.index * totals.block_size < v->info->length);
	v->loaded = v->loading > 0;
	free(homes);
}

static bool wants_load(const struct old_version *v)
{
	if (v->loading || v->loaded || v->tries == LOADS_MAX)
		return false;
	return v->readers == READERS_CERTAIN ||
	       (v->readers == READERS_PERHAPS && v->holds[HOLD_HURRIED] &&
		v->info->length <= SMALL_BYTES);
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
	if (age_ms >= REPLACED_MS && !v->loading &&
	    !namespace_get(tree(r), v->info->id, &there)) {
		version_forget(r, v);
		return;
	}
	if (wants_load(v))
		version_load(r, v);
	if (!v->loading || age_ms >= REPLACED_HURRIED_MS)
		set_hold(r, v, HOLD_HURRIED, false);
	if (age_ms >= REPLACED_PATIENT_MS ||
	    (v->tries == LOADS_MAX && !v->loading &&
	     now_ms(r) < r->crowded_until_ms))
		set_hold(r, v, HOLD_PATIENT, false);
	if (v->readers == READERS_CERTAIN)
		v->named_ms = now_ms(r);
	/* A restarted worker needs time to learn of its readers again. */
	if (v->readers == READERS_CERTAIN || unknown)
		v->until_ms = now_ms(r) + REPLACED_MS;

	if (v->readers || v->loading || unknown)
		version_queue(r, v, QUEUE_READ);
	else if (now_ms(r) >= v->until_ms && !unreported)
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
	return now_ms(r) < v->ended_ms + INVALIDATION_WAIT_MS &&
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
	v->until_ms = v->ended_ms + REPLACED_MS;
	v->position = r->invalidations.position(r->invalidations.owner);
	reader_poll_init(&v->poll, &r->readers, ended->id);
	map_put(&r->by_id, ended->id, v);
	if (ended->staged.draft) {
		adjust_count(&r->drafts, ended->staged.draft, 1);
		version_queue(r, v, QUEUE_UNREAD);
	} else {
		set_hold(r, v, HOLD_HURRIED, true);
		set_hold(r, v, HOLD_PATIENT, true);
		version_queue(r, v, QUEUE_NEW);
	}
	schedule_polls(r);
}

void replaced_resume(struct replaced *r, const struct ended_log *log)
{
	const struct workers_options *o = &r->workers->o;
	const struct ended_note *note;
	const struct list *l;

	for (l = log->all.next; l != &log->all; l = l->next) {
		note = list_entry(l, struct ended_note, link);
		if (note->time_ms + ENDED_LOG_MS > o->wall_ms(o->owner))
			replaced_add(r, note->info, note->entry);
	}
}

void replaced_add_tree(struct replaced *r, uint64_t root)
{
	const struct namespace *ns = tree(r);
	char path[FORMER_PATH_BYTES];
	struct former_entry entry;
	struct file_strings strings;
	struct subtree walk = { 0 };
	struct file_info info;
	struct inode_view v;
	unsigned i;

	subtree_start(&walk, root);
	for (i = 0; i < REPLACED_TREE_MAX && subtree_next(&walk, ns, &v); i++) {
		if (!S_ISREG(v.mode) || !v.length ||
		    namespace_locate(ns, &v, &info, &strings))
			continue;
		entry = former_entry_of(ns, &v, path);
		replaced_add(r, &info, &entry);
	}
	subtree_end(&walk);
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
	map_close(&r->by_id);
}
