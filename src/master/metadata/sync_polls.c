/*
 * Schedules the checks of mounts with acached.sync.interval=auto (sync.h).
 *
 * Each mount earns one request, or 100 stat calls of file://, a second, and
 * keeps up to a minute's worth.  Small directories go first.  A quarter of the
 * budget, and all that overflows, is saved for the directory that has waited
 * longest.  So even one that costs more than a burst gets its turn.  A use
 * waits for a check only while the budget lasts.
 *
 * While a mount has due directories, it runs a *poll* every few seconds.  A
 * poll first pays for those that the last one has recalled and that are still
 * in use, and then recalls the next ones.
 *
 * A job may be done with a directory before a poll asks, and come back in its
 * next pass.  So a directory that is used without its check joins a *backlog*.
 * A poll spends the rest of the budget on that, the oldest listings first,
 * until the mount is idle.
 *
 * An open file keeps a lease, and workers keep shared pages.  Such directories
 * count as used while their mount is used.  When it is idle, the share ends.  A
 * directory with an open file is then *parked*: its holders are told that the
 * sync is late, so that they ask before they use anything.
 */
#include "master/metadata/sync_private.h"

#include <assert.h>
#include <sys/param.h>

#include "core/namespace/changes/forget_ids.h"
#include "core/namespace/persist/persist_ops.h"

enum {
	INTERVAL_MS = 60000,
	POLL_MS = 3000, /* long enough for the answers to a recall */
	DUE_MS = INTERVAL_MS - 3 * POLL_MS - 1000,
	RECENT_MS = 10000, /* a use that needs no confirmation */
	IDLE_MS = 30000,   /* of a mount */
	/* A client does not offer a lease twice within 5 s. */
	RECALL_GAP_MS = 2 * POLL_MS,
	SCAN_MAX = 4 * LEASE_BATCH,
	BACKLOG_MAX = 256, /* Later uses fill it up again. */
};

static void mount_on_poll(struct timer *t);
static void dir_on_timer(struct timer *t);

/* ---- a directory ---- */

static struct sync_dir *dir_of(struct list *link)
{
	return list_entry(link, struct sync_dir, link);
}

/* Also takes note of a listing that anybody has made. */
static int64_t dir_age_ms(struct sync_dir *d, const struct inode_view *v)
{
	const struct loader *l = d->m->s->loader;
	const int64_t age_ms =
		(int64_t)(l->o.wall_ms(l->o.owner) - v->complete_ms);

	if (v->complete_ms && age_ms >= 0)
		d->checked_ms = MAX(d->checked_ms, since(d->m, age_ms));
	return since(d->m, d->checked_ms);
}

static void dir_rest(struct sync_dir *d, int64_t ms)
{
	sync_dir_set_state(d, DIR_RESTING);
	loop_timer_stop(&d->timer);
	loop_timer_start(loop_of(d->m), &d->timer, (uint64_t)MAX(ms, 0),
			 dir_on_timer);
}

static void dir_queue(struct sync_dir *d)
{
	struct sync_mount *m = d->m;
	unsigned class = 0;

	sync_check_plan(d);
	for (unsigned n = namespace_count_children(tree(m->s), d->id);
	     n >= 4 && class < CLASSES - 2; n /= 4)
		class++;
	if (d->plan.is_large)
		class = CLASSES - 1;
	dir_rest(d, INTERVAL_MS);
	sync_dir_set_state(d, DIR_DUE);
	d->due_ms = now_ms(m);
	if (!d->after)
		d->first_due_ms = d->due_ms;
	list_push_back(&m->due[class], &d->link);
	if (list_empty(&m->poll.link))
		loop_timer_start(loop_of(m), &m->poll, 100, mount_on_poll);
}

static void dir_add_to_backlog(struct sync_dir *d)
{
	struct sync_mount *m = d->m;
	struct list *next = &m->backlog;

	assert(d->state == DIR_DUE);
	while (next->prev != &m->backlog &&
	       dir_of(next->prev)->checked_ms > d->checked_ms)
		next = next->prev;
	if (next == &m->backlog && m->n_backlogged == BACKLOG_MAX)
		return;
	loop_timer_stop(&d->timer);
	sync_dir_set_state(d, DIR_BACKLOGGED);
	list_push_back(next, &d->link);
	if (m->n_backlogged > BACKLOG_MAX)
		dir_queue(dir_of(m->backlog.prev));
}

static bool dir_was_just_used(const struct sync_dir *d)
{
	return since(d->m, d->used_ms) < RECENT_MS;
}

/* Returns whether it needs a check.  Otherwise it rests, or is freed. */
static bool dir_review(struct sync_dir *d)
{
	struct inode_view v;
	const bool exists = !namespace_get(tree(d->m->s), d->id, &v);

	if (exists && dir_age_ms(d, &v) < DUE_MS)
		dir_rest(d, DUE_MS - since(d->m, d->checked_ms));
	else if (!exists || !(d->state == DIR_BACKLOGGED ||
			      dir_was_just_used(d) || sync_dir_is_held(d)))
		sync_dir_free(d);
	else
		return true;
	return false;
}

static void dir_on_timer(struct timer *t)
{
	struct sync_dir *d = container_of(t, struct sync_dir, timer);

	if (!dir_review(d))
		return;
	if (d->state == DIR_RESTING)
		dir_queue(d);
	else
		loop_timer_start(loop_of(d->m), t, INTERVAL_MS, dir_on_timer);
}

/* Lookups leave no time in the journal, so the names of an incomplete directory
 * count as being as old as the mount, or as overdue after a failover. */
void sync_polls_add(struct sync_dir *d, const struct inode_view *v)
{
	if (!v->complete_ms)
		d->checked_ms = namespace_count_children(tree(d->m->s), d->id)
					? d->m->created_ms
					: now_ms(d->m);
	dir_rest(d, DUE_MS - dir_age_ms(d, v));
}

/* A directory that is being moved, or forgotten, has to come again. */
bool sync_polls_confirm(struct sync_dir *d)
{
	const struct syncer *s = d->m->s;
	struct inode_view v;

	if (!d->after)
		d->began_ms = now_ms(d->m);
	if (!namespace_get(tree(s), d->id, &v) &&
	    !persist_ops_hide_dir(tree(s), d->id) &&
	    !last_use_has(&s->loader->use, d->id, USE_FORGETTING))
		return true;
	d->is_awaited = false;
	dir_rest(d, RETRY_MS);
	return false;
}

void sync_polls_checked(struct sync_dir *d, bool failed)
{
	d->is_awaited = false;
	if (failed) {
		d->after = 0;
		dir_rest(d, RETRY_MS);
	} else if (d->after) {
		dir_rest(d, 0);
	} else {
		d->checked_ms = d->began_ms;
		dir_rest(d, MAX(DUE_MS - since(d->m, d->began_ms), RETRY_MS));
	}
}

/* ---- polls ---- */

static struct sync_dir *mount_oldest_due(const struct sync_mount *m)
{
	struct sync_dir *oldest =
		m->n_backlogged ? dir_of(m->backlog.next) : NULL;
	struct sync_dir *d;

	for (unsigned i = 0; i < CLASSES; i++) {
		if (list_empty(&m->due[i]))
			continue;
		d = dir_of(m->due[i].next);
		if (!oldest || d->due_ms <= oldest->due_ms)
			oldest = d;
	}
	return oldest;
}

static void mount_earn(struct sync_mount *m)
{
	const struct sync_dir *oldest = mount_oldest_due(m);

	sync_budget_earn(&m->budget, now_ms(m), oldest ? oldest->plan.cost : 0);
}

static bool dir_pay(struct sync_dir *d)
{
	struct sync_mount *m = d->m;

	sync_check_plan(d);
	if (!sync_budget_spend(&m->budget, d->plan.cost,
			       d == mount_oldest_due(m)))
		return false;
	loop_timer_stop(&d->timer);
	sync_check_queue(d);
	return true;
}

/* Acts on the answers to its recall.  Returns whether it is in use. */
static bool dir_settle(struct sync_dir *d)
{
	struct sync_mount *m = d->m;
	const struct lease_holders *h = &m->s->holders;
	const bool is_shared = h->is_shared(h->owner, d->id);

	if (dir_was_just_used(d) ||
	    ((is_shared || d->is_open) && since(m, m->used_ms) < IDLE_MS)) {
		dir_pay(d);
		return true;
	}
	if (is_shared)
		h->unshare(h->owner, d->id);
	dir_rest(d, POLL_MS);
	if (d->is_open) {
		sync_dir_set_state(d, DIR_PARKED);
		list_push_back(&m->parked, &d->link);
	}
	return false;
}

static void mount_settle(struct sync_mount *m)
{
	bool any_in_use = false;
	struct sync_dir *d;

	for (unsigned i = 0; i < m->n_recalled; i++) {
		d = map_get(&m->s->dirs, m->recalled[i]);
		if (d && d->m == m && d->holders) {
			d->used_ms = m->used_ms = now_ms(m);
			m->witness = d->id;
		}
	}
	for (unsigned i = 0; i < m->n_recalled; i++) {
		d = map_get(&m->s->dirs, m->recalled[i]);
		if (d && d->m == m && d->state == DIR_DUE && dir_review(d))
			any_in_use |= dir_settle(d);
	}
	m->reach =
		any_in_use || !m->n_recalled ? 1 : MIN(8 * m->reach, SCAN_MAX);
	m->n_recalled = 0;
}

static void mount_work_off_backlog(struct sync_mount *m)
{
	for (struct list *link = m->backlog.next; link != &m->backlog;) {
		struct sync_dir *d = dir_of(link);

		link = link->next;
		if (since(m, m->used_ms) >= IDLE_MS)
			dir_rest(d, 0);
		else if (dir_review(d) &&
			 d->plan.cost <=
				 MAX(m->budget.credit, 0) + m->budget.saved)
			dir_pay(d);
	}
}

/* Returns false if it is too soon. */
static bool dir_recall(struct sync_dir *d, int64_t gap_ms)
{
	struct sync_mount *m = d->m;
	const struct lease_holders *h = &m->s->holders;

	if (m->n_recalled == LEASE_BATCH || since(m, d->recalled_ms) < gap_ms)
		return false;
	d->recalled_ms = now_ms(m);
	d->is_open = false;
	d->holders = h->recall(h->owner, d->id);
	m->recalled[m->n_recalled++] = d->id;
	return true;
}

/* Recalls as many as the next poll can pay for.  A recall costs clients their
 * cached names, so the others are left alone. */
static void mount_recall(struct sync_mount *m)
{
	struct sync_dir *d = mount_oldest_due(m);
	int64_t room = MAX(m->budget.credit + POLL_MS, 0) * m->reach;
	unsigned scanned = 0;

	if (!d)
		return;
	if (d->state == DIR_DUE)
		dir_recall(d, m->budget.saved >= d->plan.cost ? RECALL_GAP_MS
							      : IDLE_MS);
	for (unsigned i = 0; i < CLASSES - 1 && room >= 0; i++) {
		for (struct list *link = m->due[i].next;
		     link != &m->due[i] && room >= 0 && scanned++ < SCAN_MAX;
		     link = link->next) {
			d = dir_of(link);
			if (d->plan.cost > room || dir_recall(d, RECALL_GAP_MS))
				room -= d->plan.cost;
		}
	}
	d = map_get(&m->s->dirs, m->witness);
	if (d && d->m == m && since(m, m->used_ms) >= IDLE_MS - POLL_MS)
		dir_recall(d, RECALL_GAP_MS);
}

void syncer_note_offer(struct syncer *s, uint64_t dir, struct sync_kept *kept)
{
	struct sync_dir *d = map_get(&s->dirs, dir);

	if (!d)
		return;
	d->holders -= d->holders != 0;
	if (!kept)
		return;
	d->is_open = true;
	kept->ms[d->m->id % SYNC_GROUPS] = (uint64_t)now_ms(d->m);
}

static void mount_on_poll(struct timer *t)
{
	struct sync_mount *m = container_of(t, struct sync_mount, poll);

	mount_earn(m);
	mount_settle(m);
	mount_work_off_backlog(m);
	mount_recall(m);
	if (mount_oldest_due(m) && list_empty(&t->link))
		loop_timer_start(loop_of(m), t, POLL_MS, mount_on_poll);
}

/* ---- uses ---- */

static void mount_wake(struct sync_mount *m)
{
	m->used_ms = now_ms(m);
	if (!list_empty(&m->parked))
		mount_earn(m);
	while (!list_empty(&m->parked)) {
		struct sync_dir *d = dir_of(m->parked.next);

		if (!dir_pay(d))
			dir_queue(d);
	}
}

static bool group_has_parked(const struct syncer *s, uint32_t group,
			     const struct sync_kept *kept)
{
	return s->parked_in[group].dirs && kept->ms[group] &&
	       (int64_t)kept->ms[group] >= s->parked_in[group].since_ms;
}

bool syncer_has_parked(const struct syncer *s, const struct sync_kept *kept)
{
	for (uint32_t i = 0; s->parked && i < SYNC_GROUPS; i++)
		if (group_has_parked(s, i, kept))
			return true;
	return false;
}

void syncer_wake(struct syncer *s, const struct sync_kept *kept)
{
	const struct map_slot *slot;

	if (!syncer_has_parked(s, kept))
		return;
	for (size_t at = 0; (slot = map_next(&s->mounts, &at));) {
		struct sync_mount *m = slot->value;

		if (!list_empty(&m->parked) &&
		    group_has_parked(s, m->id % SYNC_GROUPS, kept))
			mount_wake(m);
	}
}

void sync_polls_note_use(struct sync_dir *d)
{
	d->used_ms = now_ms(d->m);
	mount_wake(d->m);
}

/* Starts the check of an overdue directory, if the budget lasts.  Returns
 * whether programs wait for it.  They do not if savings have paid for it. */
static bool dir_check_now(struct sync_dir *d)
{
	struct sync_budget *b = &d->m->budget;

	if (d->state == DIR_RESTING)
		dir_queue(d);
	if (d->state == DIR_DUE || d->state == DIR_BACKLOGGED)
		d->is_awaited = !d->plan.is_large &&
				sync_budget_lasts(b, d->plan.cost) &&
				dir_pay(d);
	else
		d->is_awaited |= !d->plan.is_large && sync_budget_lasts(b, 0);
	if (d->is_awaited && d->state == DIR_QUEUED)
		sync_check_start(d);
	return d->is_awaited;
}

/* A lookup that is under way costs nothing more. */
static bool entry_pay(struct sync_mount *m, const struct inode_view *v)
{
	const int64_t cost = sync_check_entry_cost(m, v);

	if (!cost)
		return false;
	if (map_get(&m->s->loader->stats,
		    negative_hash(v->parent, v->name.ptr, v->name.len)))
		return true;
	return sync_budget_lasts(&m->budget, cost) &&
	       sync_budget_spend(&m->budget, cost, false);
}

bool syncer_use(struct syncer *s, uint64_t dir, const struct inode_view *entry)
{
	const struct sync_mount *m;
	struct sync_dir *d;
	struct inode_view v;
	bool is_checking, is_paid;

	if (!s->mounts.used || namespace_get(tree(s), dir, &v))
		return false;
	m = map_get(&s->mounts, v.mount);
	if (!m || m->interval_ms || (entry && entry->is_mount_point))
		return false;
	d = sync_dir_find_or_add(s, dir);
	sync_polls_note_use(d);
	if (dir_age_ms(d, &v) < INTERVAL_MS ||
	    (entry && freshness_age_ms(s->loader, entry) < INTERVAL_MS) ||
	    !freshness_may_query(s->loader, m->id) ||
	    outage_is_active(s->loader, m->id) ||
	    persist_ops_hide_dir(tree(s), dir))
		return false;
	mount_earn(d->m);
	is_checking = dir_check_now(d);
	is_paid = d->plan.lists ? is_checking : entry && entry_pay(d->m, entry);
	if (!is_paid && d->state == DIR_DUE)
		dir_add_to_backlog(d);
	return is_paid;
}

void syncer_revalidate(struct syncer *s, const struct inode_view *entry,
		       struct revalidation *w,
		       void (*done)(struct revalidation *w))
{
	const struct sync_dir *d = map_get(&s->dirs, entry->parent);
	struct inode_view dir;

	if (d && d->is_awaited && d->plan.lists &&
	    !freshness_is_stale(s->loader, entry) &&
	    !namespace_get(tree(s), d->id, &dir))
		freshness_revalidate_listing(s->loader, &dir, w, done);
	else
		freshness_revalidate(s->loader, entry, w, done);
}

uint64_t sync_polls_late_ms(const struct sync_mount *m)
{
	int64_t most = 0;

	if (m->n_backlogged) {
		const struct sync_dir *d = dir_of(m->backlog.next);

		most = d->checked_ms == LONG_AGO
			       ? since(m, d->first_due_ms)
			       : MAX(since(m, d->checked_ms) - INTERVAL_MS, 0);
	}
	for (unsigned i = 0; i < CLASSES; i++) {
		const struct sync_dir *d;

		if (list_empty(&m->due[i]))
			continue;
		d = dir_of(m->due[i].next);
		most = MAX(most,
			   since(m, d->first_due_ms) - (INTERVAL_MS - DUE_MS));
	}
	return (uint64_t)most;
}
