/* Schedules and runs the rounds that compare mounts with their storages. */

#include "master/metadata/sync.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"
#include "master/metadata/own_options.h"
#include "master/metadata/sweep_account.h"
#include "master/metadata/tree_walk.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	/* Concurrent listings per mount.  Sync repeats forever, so it has few
	 * unless the round is at risk of being late. */
	AHEAD = 4,
	AHEAD_HURRIED = 48,
	PAUSE_MS = 20, /* between batches of listings: 50 per second */
	/* Names visited per loop iteration, for each concurrent listing. */
	SLICE_EACH = 64,
	SLICE_MAX = 4096,
	NEXT_MS = 1,       /* delay before the next slice */
	MAX_FAILURES = 16, /* failed listings that abort a round */
	RETRY_MS = 10000,  /* first backoff after a round with failures */
	/* A directory is busy if so many of its children are in use, and one in
	 * SWEEP_SHARE. */
	SWEEP_MIN = 16,
	SWEEP_SHARE = 8,
};

struct mount_sync {
	struct syncer *s;
	struct list link;
	uint32_t mount;
	uint64_t interval_ms;
	struct timer timer; /* for the next slice, or the next round */
	struct tree_walk walk;
	uint64_t top; /* the directory at which the round has begun */
	uint64_t began_ms, took_ms; /* of the last round */
	uint64_t clean_round_ms; /* start of the last round without failures */
	bool had_clean_round;    /* there has been such a round */
	bool walking;            /* a round is in progress */
	unsigned failures;       /* failed listings in this round */
	unsigned failed_rounds;  /* consecutive rounds with failures */
	bool stopping;           /* to be freed once no listing is in flight */

	/* In a job, the uses of stale directories: */
	struct sweep_account account;
	uint64_t stale_ms; /* the last one */
	bool paid;         /* for the last sweep, which then skips nothing */
};

static struct namespace *tree(const struct syncer *s)
{
	return journal_namespace(s->loader->o.journal);
}

static uint64_t now_ms(const struct syncer *s)
{
	return loop_now_ms(s->loader->o.loop);
}

static void on_sync_timer(struct timer *t);

static void schedule_slice(struct mount_sync *m, uint64_t delay_ms)
{
	if (list_empty(&m->timer.link))
		loop_timer_start(m->s->loader->o.loop, &m->timer, delay_ms,
				 on_sync_timer);
}

static void on_listed(struct tree_walk *w)
{
	struct mount_sync *m = container_of(w, struct mount_sync, walk);

	schedule_slice(m, m->stopping ? 0 : PAUSE_MS);
}

/* ---- a round ---- */

static bool is_busy(const struct syncer *s, uint64_t dir)
{
	const size_t n = used_dirs_children(&s->used, dir);

	return n >= SWEEP_MIN &&
	       n * SWEEP_SHARE >= namespace_count_children(tree(s), dir);
}

/* Replaces *v with its parent.  Returns false at the root of its mount. */
static bool go_up(const struct syncer *s, struct inode_view *v)
{
	return !v->is_mount_point && v->parent != v->id &&
	       !namespace_get(tree(s), v->parent, v);
}

static bool may_enter(struct tree_walk *w, const struct inode_view *dir)
{
	const struct mount_sync *m = container_of(w, struct mount_sync, walk);
	const struct syncer *s = m->s;
	struct inode_view v = *dir;

	if (!s->used.is_job || m->paid || map_get(&s->used.dirs, v.id) ||
	    used_dirs_children(&s->used, v.id))
		return true;
	while (go_up(s, &v))
		if (is_busy(s, v.id))
			return true;
	return false;
}

static void begin_round(struct mount_sync *m, uint64_t top)
{
	m->top = top;
	m->walk = (struct tree_walk){ .loader = m->s->loader,
				      .refresh = true,
				      .recursive = true,
				      .known_of = m->mount,
				      .may_enter = may_enter,
				      .go_on = on_listed };
	tree_walk_start(&m->walk, top);
	m->walking = true;
	m->failures = 0;
	m->began_ms = now_ms(m->s);
	schedule_slice(m, 0);
}

static void count_found(void *syncer, const struct loader_found *found)
{
	struct syncer *s = syncer;

	loader_found_add(&s->numbers.found, found);
	metric_add(METRIC_sync_requests, found->pages);
	metric_add(METRIC_sync_new, found->new);
	metric_add(METRIC_sync_changed, found->changed);
	metric_add(METRIC_sync_gone, found->gone);
}

static void count_round(struct mount_sync *m)
{
	const struct loader_found *found = &m->walk.found;

	m->s->numbers.rounds += !m->failures;
	metric_add(METRIC_sync_rounds, !m->failures);
	count_found(m->s, found);
	log_debug("mount synced",
		  "mount=%" PRIu32 " ms=%" PRIu64 " requests=%" PRIu64
		  " new=%" PRIu64 " changed=%" PRIu64 " gone=%" PRIu64,
		  m->mount, m->took_ms, found->pages, found->new,
		  found->changed, found->gone);
}

/* The time from the start of one round to the start of the next. */
static uint64_t period_ms(const struct mount_sync *m)
{
	const uint64_t most = m->interval_ms - m->interval_ms / 10;
	const uint64_t took = m->took_ms + m->took_ms / 4;
	const uint64_t in_time =
		m->interval_ms > took ? m->interval_ms - took : 0;
	const uint64_t period = in_time < most ? in_time : most;
	const uint64_t soon =
		m->took_ms + backoff_ms(m->failed_rounds, RETRY_MS, period);

	return m->failed_rounds && soon < period ? soon : period;
}

static void end_round(struct mount_sync *m)
{
	uint64_t period;

	m->took_ms = now_ms(m->s) - m->began_ms;
	count_round(m);
	tree_walk_close(&m->walk);
	m->walking = false;
	if (!m->failures) {
		m->failed_rounds = 0;
		m->had_clean_round = true;
		m->clean_round_ms = m->began_ms;
	} else if (m->failed_rounds < 16) {
		m->failed_rounds++;
	}
	if (m->s->used.is_job)
		return;
	period = period_ms(m);
	schedule_slice(m, period > m->took_ms ? period - m->took_ms : PAUSE_MS);
}

static bool is_aborted(const struct mount_sync *m)
{
	return m->stopping || m->failures >= MAX_FAILURES;
}

static unsigned concurrent_listings(const struct mount_sync *m)
{
	return now_ms(m->s) - m->began_ms > m->interval_ms / 4 ? AHEAD_HURRIED
							       : AHEAD;
}

/* Runs one slice of the round.  Returns true if the round is over. */
static bool run_slice(struct mount_sync *m)
{
	struct inode_view v;
	unsigned i;
	int rv;

	m->walk.ahead = concurrent_listings(m);
	for (i = 0; i < SLICE_EACH * m->walk.ahead && i < SLICE_MAX; i++) {
		rv = tree_walk_next(&m->walk, &v);
		if (rv == 0 || rv == -EAGAIN)
			return rv == 0;
		if (rv == 1 || !loader_is_away(rv))
			continue;
		if (!m->failures++)
			log_warn("cannot sync directory", "error=\"%s\"",
				 tree_walk_error(&m->walk));
		if (is_aborted(m))
			return !tree_walk_busy(&m->walk);
	}
	schedule_slice(m, NEXT_MS);
	return false;
}

static void on_sync_timer(struct timer *t)
{
	struct mount_sync *m = container_of(t, struct mount_sync, timer);
	struct mount_view v;

	if (m->walking && is_aborted(m) && tree_walk_busy(&m->walk))
		return; /* on_listed() will resume it */
	if (m->stopping) {
		if (m->walking)
			tree_walk_close(&m->walk);
		sweep_account_clear(&m->account);
		list_remove(&m->link);
		free(m);
	} else if (!m->walking) {
		/* If it is unmounted, syncer_update() will clean up. */
		if (!m->s->used.is_job &&
		    !namespace_mount(tree(m->s), m->mount, &v))
			begin_round(m, v.root);
	} else if (is_aborted(m) || run_slice(m)) {
		end_round(m);
	}
}

/* ---- mounts ---- */

static void end_mount(struct mount_sync *m)
{
	m->stopping = true;
	loop_timer_stop(&m->timer);
	schedule_slice(m, 0);
}

static struct mount_sync *find_mount(const struct syncer *s, uint32_t mount)
{
	const struct list *link;
	struct mount_sync *m;

	for (link = s->mounts.next; link != &s->mounts; link = link->next) {
		m = list_entry(link, struct mount_sync, link);
		if (m->mount == mount && !m->stopping)
			return m;
	}
	return NULL;
}

/* Starts, restarts or stops the mount's sync to match its current interval. */
static void update_mount(struct syncer *s, uint32_t mount)
{
	const uint64_t interval_ms =
		own_options_of(tree(s), mount).sync_interval_ms;
	struct mount_sync *m = find_mount(s, mount);

	if (m && m->interval_ms == interval_ms)
		return;
	if (m)
		end_mount(m);
	if (!interval_ms || interval_ms == SYNC_NEVER)
		return;
	m = mem_alloc(sizeof(*m));
	m->s = s;
	m->mount = mount;
	m->interval_ms = interval_ms;
	list_init(&m->timer.link);
	list_push_back(&s->mounts, &m->link);
	schedule_slice(m, 0);
}

void syncer_update(struct syncer *s)
{
	struct mount_view v = { 0 };
	struct mount_sync *m;
	struct list *link;

	for (link = s->mounts.next; link != &s->mounts; link = link->next) {
		m = list_entry(link, struct mount_sync, link);
		if (!m->stopping && namespace_mount(tree(s), m->mount, &v))
			end_mount(m);
	}
	v.id = 0;
	while (namespace_next_mount(tree(s), v.id, &v) == 0)
		update_mount(s, v.id);
	used_dirs_update(&s->used);
}

/* ---- the cluster of a job ---- */

static bool sweep(struct syncer *s, const struct inode_view *top)
{
	struct mount_sync *m = find_mount(s, top->mount);

	if (!m || m->walking || used_dirs_are_failing(&s->used, top->mount))
		return false;
	m->paid = false;
	begin_round(m, top->id);
	return true;
}

static bool is_swept(void *syncer, uint64_t dir)
{
	const struct mount_sync *m;
	struct inode_view v;

	if (namespace_get(tree(syncer), dir, &v))
		return false;
	m = find_mount(syncer, v.mount);
	if (!m || !m->walking)
		return false;
	while (v.id != m->top)
		if (!go_up(syncer, &v))
			return false;
	return true;
}

static void sweep_busy_parent(struct syncer *s, const struct inode_view *dir)
{
	struct inode_view v = *dir;

	if (go_up(s, &v) && is_busy(s, v.id))
		sweep(s, &v);
}

static bool lists_recursively(const struct syncer *s, uint32_t mount)
{
	const struct storage_bulk *b =
		mounts_bulk(s->loader->o.mounts, tree(s), mount);

	return b && b->recursive && now_ms(s) >= b->recursive_from_ms;
}

/* A job that waits for each directory has too few in use to make a tree busy.
 */
static void sweep_if_paid(struct mount_sync *m, uint64_t dir)
{
	struct syncer *s = m->s;
	struct inode_view top;

	if (now_ms(s) - m->stale_ms > m->interval_ms)
		sweep_account_clear(&m->account);
	m->stale_ms = now_ms(s);
	if (sweep_account_add(&m->account, tree(s), dir,
			      lists_recursively(s, m->mount)) &&
	    !namespace_get(tree(s), m->account.top, &top) && sweep(s, &top)) {
		m->paid = true;
		sweep_account_clear(&m->account);
	}
}

void syncer_note_stale(struct syncer *s, const struct inode_view *dir)
{
	struct mount_sync *m = find_mount(s, dir->mount);

	if (!m || !s->used.is_job)
		return;
	/* Clients that wait for the same listing count once. */
	if (!is_swept(s, dir->id) && !map_get(&s->loader->listings, dir->id))
		sweep_if_paid(m, dir->id);
	sweep_busy_parent(s, dir);
}

static void on_stale(void *syncer, const struct inode_view *dir)
{
	syncer_note_stale(syncer, dir);
}

/* Sweeps the highest tree around `dir` that has several children in use, unless
 * that was done lately.  Its directories are then due together. */
static void sweep_around(struct syncer *s, const struct inode_view *dir)
{
	struct loader *l = s->loader;
	struct inode_view v = *dir, top = { 0 };

	do {
		if (used_dirs_children(&s->used, v.id) > 1)
			top = v;
		else if (v.id != dir->id && !used_dirs_children(&s->used, v.id))
			break;
	} while (go_up(s, &v));
	if (top.id && l->o.wall_ms(l->o.owner) - top.complete_ms >=
			      freshness_interval(l, top.mount) / 2)
		sweep(s, &top);
}

static void on_due(void *syncer, const struct inode_view *dir, bool is_new)
{
	if (!is_new)
		sweep_around(syncer, dir);
	sweep_busy_parent(syncer, dir);
}

/* ---- lifecycle ---- */

void syncer_init(struct syncer *s, struct loader *loader,
		 const struct lease_holders *holders, bool is_job)
{
	*s = (struct syncer){ .loader = loader };
	list_init(&s->mounts);
	s->used = (struct used_dirs){ .loader = loader,
				      .holders = *holders,
				      .is_job = is_job,
				      .due = on_due,
				      .stale = on_stale,
				      .is_swept = is_swept,
				      .checked = count_found,
				      .owner = s };
	used_dirs_init(&s->used);
}

void syncer_stop(struct syncer *s)
{
	struct list *link;

	for (link = s->mounts.next; link != &s->mounts; link = link->next)
		end_mount(list_entry(link, struct mount_sync, link));
	used_dirs_stop(&s->used);
}

bool syncer_idle(const struct syncer *s)
{
	return list_empty(&s->mounts) && !s->used.checks;
}

void syncer_close(struct syncer *s)
{
	used_dirs_close(&s->used);
}

bool syncer_is_late(const struct syncer *s)
{
	const struct mount_sync *m;
	const struct list *link;

	if (s->used.is_job)
		return s->used.late;
	for (link = s->mounts.next; link != &s->mounts; link = link->next) {
		m = list_entry(link, struct mount_sync, link);
		if (!m->stopping &&
		    (!m->had_clean_round ||
		     now_ms(s) - m->clean_round_ms >= m->interval_ms))
			return true;
	}
	return false;
}

struct sync_numbers syncer_numbers(const struct syncer *s)
{
	struct sync_numbers n = s->numbers;
	const struct mount_sync *m;
	const struct list *link;

	for (link = s->mounts.next; link != &s->mounts; link = link->next) {
		m = list_entry(link, struct mount_sync, link);
		n.mounts += !m->stopping;
		if (!m->stopping && m->took_ms > m->interval_ms)
			n.slow_mount = m->mount;
	}
	for (struct mount_view v = { 0 };
	     !namespace_next_mount(tree(s), v.id, &v);)
		n.mounts += own_options_of(tree(s), v.id).sync_is_auto;
	n.late_ms = used_dirs_late_ms(&s->used, &n.late_mount);
	return n;
}
