/*
 * Scan-resistant retention, the default: keeps the data that is in use.
 *
 * An epoch reads every file once.  If the data set is larger than the cache,
 * keeping the same files gives as many hits as any policy can, and replacing
 * them loses hits.  So a file that finds no free space displaces only the files
 * of the first few ranks (enum rank), and is refused if there are none.
 *
 * That is wrong for data that is needed again soon, and then no more.  When the
 * policy measures such misses, it opens a window (window.h), and admits every
 * file *on trial*.  Such a file is replaced when it leaves the window, so the
 * rest of the cache stays as it is.  The largest window gives the order of LRU.
 *
 * The victims, in order:
 * 1. Idle data (trees.h).  Preloads and local replicas take nothing else.
 * 2. Written files that were never read, oldest first.  They are idle after the
 *    same time.
 * 3. Preloaded files that were never read, so that a job on a part of a
 *    directory keeps its files.
 * 4. Files that reused data has overtaken.  A file that is read again displaces
 *    files that are unused since its data set came into use (passes.h).  So a
 *    new data set is admitted in its second epoch.  It also displaces files
 *    that went unused throughout its last three reads.  That takes an epoch
 *    longer, and serves hot files.  Within one directory, only speed tells a
 *    new job from an old one.  A file whose first two reads are a time *t*
 *    apart displaces files that were already unused for 4*t*, if most new files
 *    there are read again as quickly.
 * 5. Files that have left the window, if it is open.
 *
 * The window does not replace the rules for idle and overtaken data.  It only
 * measures recency, which cannot tell a finished data set from one whose epoch
 * is longer than the cache.
 *
 * An operation takes constant amortized time.  The history takes 50 to 100
 * bytes for each small file, or at most for each MiB of a large one, that fits
 * in the cache.  It is not saved: after a restart, only each file's last use
 * and directory are known.
 *
 * Other policies gave ideas, but are not enough:
 * - LIRS compares a candidate's reuse distance with a victim's age.  In
 *   shuffled epochs, many files pass that test by chance.
 * - W-TinyLFU refuses a candidate unless it beats the victim.  A finished job
 *   keeps its counts, which age by accesses, and a few shards hardly age a
 *   million pictures.
 * - S3-FIFO keeps ghosts, since one read proves nothing.  In epochs every file
 *   returns, so ghost hits replace files that are just as useful.
 * - LHD judges classes of files, here trees.  It needs many samples, and a job
 *   on ten shards gives ten in an epoch.
 *
 * `tests/bench/traces` compares `retain` with `lru` and Belady's optimum, in
 * five directory layouts.  It also generates mixes of up to four random jobs.
 * `test_traces.py` replays ten of them on a real cluster.
 */

#include "core/policy/evictor.h"

#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "core/policy/trees.h"
#include "core/policy/window.h"

enum { TRIM_FILES = 64 };

/* Why a file yields to a need, in the order of eviction. */
enum rank {
	RANK_IDLE, /* see trees.h */
	RANK_EXPIRED,
	RANK_WRITTEN,
	RANK_PRELOADED,
	RANK_OVERTAKEN, /* see retain_overtaken_before() */
	RANK_TRIED,     /* on trial, and has left the window */
	RANK_OLD,       /* any other file outside the window */
	RANK_KEPT,      /* does not yield */
};

enum queue {
	EXPIRED, /* written, and unread for the idle time */
	WRITTEN,
	READ,
	N_QUEUES
};

struct retain {
	struct evictor evictor;
	struct list queues[N_QUEUES]; /* the least recently used first */
	uint64_t bytes[N_QUEUES];
	/* Parts of the queue READ, in the same order, by `trial_link`. */
	struct list preloaded, on_trial;
	uint64_t trial_bytes;
	uint64_t now;
	struct reuse reuse;
	struct trees trees;
	struct window window;
};

static struct retain *to_retain(struct evictor *e)
{
	return container_of(e, struct retain, evictor);
}

static struct evictor *retain_create(uint64_t idle_ms)
{
	struct retain *r = mem_alloc(sizeof(*r));
	enum queue q;

	r->evictor.ops = &evictor_retain;
	for (q = 0; q < N_QUEUES; q++)
		list_init(&r->queues[q]);
	list_init(&r->preloaded);
	list_init(&r->on_trial);
	window_init(&r->window);
	reuse_init(&r->reuse);
	trees_init(&r->trees, idle_ms);
	return &r->evictor;
}

static void retain_destroy(struct evictor *e)
{
	struct retain *r = to_retain(e);

	window_close(&r->window);
	trees_close(&r->trees);
	reuse_close(&r->reuse);
	free(r);
}

static enum queue queue_of(const struct evict_node *n)
{
	if (!n->written)
		return READ;
	return n->expired ? EXPIRED : WRITTEN;
}

static struct evict_node *retain_oldest(struct retain *r, enum queue q)
{
	if (list_empty(&r->queues[q]))
		return NULL;
	return list_entry(r->queues[q].next, struct evict_node, link);
}

static void retain_enqueue(struct retain *r, struct evict_node *n)
{
	const enum queue q = queue_of(n);
	const struct evict_node *oldest = retain_oldest(r, q);

	if (oldest && n->used_ms < oldest->used_ms)
		list_push_front(&r->queues[q], &n->link);
	else
		list_push_back(&r->queues[q], &n->link);
	r->bytes[q] += n->size;
}

static void retain_dequeue(struct retain *r, struct evict_node *n)
{
	assert(r->bytes[queue_of(n)] >= n->size);
	r->bytes[queue_of(n)] -= n->size;
	list_remove(&n->link);
}

static uint64_t retain_bytes(const struct retain *r)
{
	return r->bytes[EXPIRED] + r->bytes[WRITTEN] + r->bytes[READ];
}

/* ---- files on trial ---- */

static bool is_on_trial(const struct evict_node *n)
{
	return !n->preloaded && !list_empty(&n->trial_link);
}

static void retain_begin_trial(struct retain *r, struct evict_node *n)
{
	list_push_back(n->preloaded ? &r->preloaded : &r->on_trial,
		       &n->trial_link);
	if (is_on_trial(n))
		r->trial_bytes += n->size;
}

static void retain_end_trial(struct retain *r, struct evict_node *n)
{
	if (is_on_trial(n)) {
		assert(r->trial_bytes >= n->size);
		r->trial_bytes -= n->size;
	}
	list_remove(&n->trial_link);
}

/* Files that exceed the window have found space outside it, and stay.  A window
 * that has shrunk may leave millions, so each call takes only a few. */
static void retain_trim_trials(struct retain *r)
{
	for (unsigned i = 0; i < TRIM_FILES && !list_empty(&r->on_trial); i++) {
		struct evict_node *n = list_entry(
			r->on_trial.next, struct evict_node, trial_link);

		if (r->trial_bytes - n->size < window_bytes(&r->window))
			break;
		retain_end_trial(r, n);
	}
}

/* ---- reports ---- */

static void retain_insert(struct evictor *e, struct evict_node *n,
			  const struct evict_place *place)
{
	struct retain *r = to_retain(e);

	assert(!n->written || !n->preloaded);
	r->now = MAX(r->now, n->used_ms);
	n->expired = false;
	list_init(&n->trial_link);
	if (n->preloaded || (r->window.size && !n->written))
		retain_begin_trial(r, n);
	retain_enqueue(r, n);
	trees_insert(&r->trees, n, place);
}

static void retain_remove(struct evictor *e, struct evict_node *n)
{
	retain_end_trial(to_retain(e), n);
	retain_dequeue(to_retain(e), n);
	trees_remove(&to_retain(e)->trees, n);
}

static void retain_resize(struct evictor *e, struct evict_node *n,
			  uint64_t size)
{
	struct retain *r = to_retain(e);

	r->bytes[queue_of(n)] += size - n->size;
	if (is_on_trial(n))
		r->trial_bytes += size - n->size;
	trees_resize(&r->trees, n, size);
}

static void retain_use(struct retain *r, struct evict_node *n,
		       const struct evict_read *read, const struct visit *visit)
{
	const bool on_trial = is_on_trial(n);

	retain_end_trial(r, n);
	retain_dequeue(r, n);
	n->preloaded &= read->outcome == EVICT_FILL;
	trees_read(&r->trees, n, read, visit);
	retain_enqueue(r, n);
	if (on_trial || n->preloaded)
		retain_begin_trial(r, n);
}

static void retain_read(struct evictor *e, struct evict_node *n,
			const struct evict_read *reported)
{
	struct retain *r = to_retain(e);
	struct evict_read read = *reported;
	struct visit visit;

	read.now_ms = r->now = MAX(r->now, read.now_ms);
	if (!e->no_window)
		window_record(&r->window, &read, retain_bytes(r));
	retain_trim_trials(r);
	/* A fill only keeps a file that it extends from being idle. */
	if (read.outcome == EVICT_FILL) {
		if (!n->size)
			return;
		read.len = 0;
	}
	reuse_record(&r->reuse, &read, retain_bytes(r), e->spare_memory);
	if (!n && !read.place)
		return;
	visit = reuse_take(&r->reuse, read.id, r->now);
	if (n)
		retain_use(r, n, &read, &visit);
	else
		trees_read(&r->trees, NULL, &read, &visit);
}

/* ---- victims ---- */

static void retain_find_idle(struct retain *r, uint64_t now)
{
	struct evict_node *n;

	r->now = MAX(r->now, now);
	trees_find_idle(&r->trees, r->now,
			window_expected_since(&r->window, r->now));
	while ((n = retain_oldest(r, WRITTEN)) &&
	       r->now - n->used_ms >= r->trees.idle_ms) {
		retain_dequeue(r, n);
		n->expired = true;
		retain_enqueue(r, n);
	}
}

/*
 * A file that is being read again (reuse.h) displaces files that the same
 * epochs would have read by now.  Returns the time since which those are
 * unused.
 *
 * Missing two visits is no proof, since epochs are shuffled.  A victim must
 * have missed three, or be unused since the file's data set came into use.
 */
static uint64_t retain_overtaken_before(const struct retain *r, uint64_t id,
					const struct evict_place *place)
{
	const struct visit v = reuse_latest(&r->reuse, id, r->now);
	const uint64_t began =
		v.previous ? trees_horizon(&r->trees, place, &v) : 0;

	return MAX(v.before_previous, MIN(v.previous, began));
}

/* For each rank, the time before which a file must have been used last. */
struct limits {
	uint64_t before[RANK_KEPT];
};

static struct limits retain_limits(const struct retain *r,
				   const struct evict_need *need)
{
	struct limits l = { { [RANK_IDLE] = UINT64_MAX,
			      [RANK_EXPIRED] = UINT64_MAX } };
	uint64_t *before = l.before;

	if (need->kind == EVICT_SPECULATIVE)
		return l;
	before[RANK_WRITTEN] = UINT64_MAX;
	/* A load may want the preloaded files too. */
	before[RANK_PRELOADED] = need->load ? 0 : UINT64_MAX;
	if (need->kind == EVICT_FORCED ||
	    (r->window.size == WINDOW_STEPS && !need->load)) {
		before[RANK_OLD] = UINT64_MAX;
		return l;
	}
	before[RANK_OVERTAKEN] =
		retain_overtaken_before(r, need->id, need->place);
	if (need->load)
		before[RANK_OVERTAKEN] =
			MAX(before[RANK_OVERTAKEN], need->load);
	else if (r->window.size)
		before[RANK_TRIED] = before[RANK_OLD] =
			window_horizon(&r->window);
	return l;
}

static enum rank retain_rank(const struct retain *r, const struct evict_node *n,
			     const struct limits *l)
{
	if (n->written)
		return n->expired ? RANK_EXPIRED : RANK_WRITTEN;
	if (trees_is_idle(&r->trees, n))
		return RANK_IDLE;
	if (n->preloaded && l->before[RANK_PRELOADED])
		return RANK_PRELOADED;
	if (n->used_ms < l->before[RANK_OVERTAKEN])
		return RANK_OVERTAKEN;
	if (is_on_trial(n) && n->used_ms < l->before[RANK_TRIED])
		return RANK_TRIED;
	return RANK_OLD;
}

static struct evict_node *queue_next(struct list *head, struct evict_node *n)
{
	struct list *next = n ? n->link.next : head->next;

	return next == head ? NULL : list_entry(next, struct evict_node, link);
}

static struct evict_node *trial_next(struct list *head, struct evict_node *n)
{
	struct list *next = n ? n->trial_link.next : head->next;

	return next == head ? NULL
			    : list_entry(next, struct evict_node, trial_link);
}

/* Walks over the list that has the files of a rank, among others. */
static struct evict_node *retain_next(struct retain *r, enum rank rank,
				      struct evict_node *n)
{
	switch (rank) {
	case RANK_IDLE:
		return trees_next_idle(&r->trees, n);
	case RANK_EXPIRED:
		return queue_next(&r->queues[EXPIRED], n);
	case RANK_WRITTEN:
		return queue_next(&r->queues[WRITTEN], n);
	case RANK_PRELOADED:
		return trial_next(&r->preloaded, n);
	case RANK_TRIED:
		return trial_next(&r->on_trial, n);
	default:
		return queue_next(&r->queues[READ], n);
	}
}

static struct evict_node *retain_victim(struct evictor *e,
					const struct evict_need *need,
					struct evict_node *after)
{
	struct retain *r = to_retain(e);
	struct evict_node *n = after;
	struct limits l;

	if (!after && need->kind != EVICT_FORCED)
		window_note_full(&r->window, retain_bytes(r));
	if (!after)
		retain_find_idle(r, need->now_ms);
	l = retain_limits(r, need);
	for (enum rank rank = n ? retain_rank(r, n, &l) : RANK_IDLE;
	     rank < RANK_KEPT; rank++, n = NULL)
		while ((n = retain_next(r, rank, n)) &&
		       n->used_ms < l.before[rank])
			if (retain_rank(r, n, &l) == rank &&
			    (!need->id || n->id != need->id))
				return n;
	return NULL;
}

static uint64_t retain_idle_bytes(struct evictor *e, uint64_t now_ms)
{
	struct retain *r = to_retain(e);

	retain_find_idle(r, now_ms);
	return r->trees.idle_bytes + r->bytes[EXPIRED];
}

/* Reading each file once moves nothing, even if idle data would yield. */
static bool retain_promotes(struct evictor *e, uint64_t id)
{
	const struct retain *r = to_retain(e);

	return reuse_latest(&r->reuse, id, r->now).previous != 0;
}

static struct evict_place retain_place(struct evictor *e,
				       const struct evict_node *n)
{
	return trees_place(&to_retain(e)->trees, n);
}

const struct evictor_ops evictor_retain = {
	.name = "retain",
	.create = retain_create,
	.destroy = retain_destroy,
	.insert = retain_insert,
	.remove = retain_remove,
	.resize = retain_resize,
	.read = retain_read,
	.victim = retain_victim,
	.idle_bytes = retain_idle_bytes,
	.promotes = retain_promotes,
	.place = retain_place,
};
