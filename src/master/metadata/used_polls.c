/*
 * Schedules the checks of mounts with acached.sync.interval=auto (used_dirs.h).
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
 * An open file keeps a lease, and workers keep shared pages.  Such directories
 * count as used while their mount is used.  When it is idle, the share ends.  A
 * directory with an open file is then *parked*: its holders are told that the
 * sync is late, so that they ask before they use anything.
 */
#include "master/metadata/used_dirs_private.h"

#include <sys/param.h>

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
};

static void mount_on_poll(struct timer *t);
static void dir_on_timer(struct timer *t);

/* ---- a directory ---- */

/* Also takes note of a listing that anybody has made. */
static int64_t dir_age_ms(struct used_dir *d, const struct inode_view *v)
{
	const struct loader *l = d->m->s->loader;
	const int64_t age_ms =
		(int64_t)(l->o.wall_ms(l->o.owner) - v->complete_ms);

	if (v->complete_ms && age_ms >= 0)
		d->checked_ms = MAX(d->checked_ms, since(d->m, age_ms));
	return since(d->m, d->checked_ms);
}

static void dir_rest(struct used_dir *d, int64_t ms)
{
	used_dir_set_state(d, DIR_RESTING);
	loop_timer_stop(&d->timer);
	loop_timer_start(loop_of(d->m), &d->timer, (uint64_t)MAX(ms, 0),
			 dir_on_timer);
}

static void dir_queue(struct used_dir *d)
{
	struct used_mount *m = d->m;
	unsigned class = 0;

	for (unsigned n = used_dir_names(d); n >= 4 && class < CLASSES - 2;
	     n /= 4)
		class ++;
	if (used_dir_cost(d) > SYNC_BURST)
		class = CLASSES - 1;
	dir_rest(d, INTERVAL_MS);
	used_dir_set_state(d, DIR_DUE);
	d->due_ms = now_ms(m);
	list_push_back(&m->due[class], &d->link);
	if (list_empty(&m->poll.link))
		loop_timer_start(loop_of(m), &m->poll, 100, mount_on_poll);
}

static bool dir_was_just_used(const struct used_dir *d)
{
	return since(d->m, d->used_ms) < RECENT_MS;
}

/* Returns whether it needs a check.  Otherwise it rests, or is freed. */
static bool dir_review(struct used_dir *d)
{
	struct inode_view v;
	const bool exists =
		d->m->on && !namespace_get(tree(d->m->s), d->id, &v);

	if (exists && dir_age_ms(d, &v) < DUE_MS)
		dir_rest(d, DUE_MS - since(d->m, d->checked_ms));
	else if (!exists || !(dir_was_just_used(d) || used_dir_is_held(d)))
		used_dir_free(d);
	else
		return true;
	return false;
}

static void dir_on_timer(struct timer *t)
{
	struct used_dir *d = container_of(t, struct used_dir, timer);

	if (!dir_review(d))
		return;
	if (d->state == DIR_RESTING)
		dir_queue(d);
	else
		loop_timer_start(loop_of(d->m), t, INTERVAL_MS, dir_on_timer);
}

/* Lookups leave no time in the journal, so the names of an incomplete directory
 * count as being as old as this term's knowledge of the mount. */
void used_polls_add(struct used_dir *d, const struct inode_view *v)
{
	if (!v->complete_ms)
		d->checked_ms =
			used_dir_names(d) ? d->m->began_ms : now_ms(d->m);
	dir_rest(d, DUE_MS - dir_age_ms(d, v));
}

/* A directory that is being moved, or forgotten, has to come again. */
bool used_polls_confirm(struct used_dir *d)
{
	const struct used_dirs *s = d->m->s;
	struct inode_view v;

	if (!namespace_get(tree(s), d->id, &v) &&
	    !persist_ops_hide_dir(tree(s), d->id) &&
	    !last_use_has(&s->loader->use, d->id, USE_FORGETTING))
		return true;
	dir_rest(d, RETRY_MS);
	return false;
}

void used_polls_checked(struct used_dir *d, int64_t began_ms, bool failed)
{
	if (failed) {
		d->after = 0;
		dir_rest(d, RETRY_MS);
	} else if (d->after) {
		dir_rest(d, 0);
	} else {
		d->checked_ms = began_ms;
		dir_rest(d, MAX(DUE_MS - since(d->m, began_ms), RETRY_MS));
	}
}

/* ---- polls ---- */

static struct used_dir *mount_oldest_due(const struct used_mount *m)
{
	struct used_dir *oldest = NULL, *d;

	for (unsigned i = 0; i < CLASSES; i++) {
		if (list_empty(&m->due[i]))
			continue;
		d = list_entry(m->due[i].next, struct used_dir, link);
		if (!oldest || d->due_ms <= oldest->due_ms)
			oldest = d;
	}
	return oldest;
}

static void mount_earn(struct used_mount *m)
{
	const struct used_dir *oldest = mount_oldest_due(m);

	sync_budget_earn(&m->budget, now_ms(m),
			 oldest ? used_dir_cost(oldest) : 0);
}

static bool dir_pay(struct used_dir *d)
{
	struct used_mount *m = d->m;

	if (!sync_budget_spend(&m->budget, used_dir_cost(d),
			       d == mount_oldest_due(m)))
		return false;
	loop_timer_stop(&d->timer);
	used_check_queue(d);
	return true;
}

/* Acts on the answers to its recall.  Returns whether it is in use. */
static bool dir_settle(struct used_dir *d)
{
	struct used_mount *m = d->m;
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
		used_dir_set_state(d, DIR_PARKED);
		list_push_back(&m->parked, &d->link);
		if (m->s->parked == 1)
			m->s->parked_ms = d->recalled_ms;
	}
	return false;
}

static void mount_settle(struct used_mount *m)
{
	bool any_in_use = false;
	struct used_dir *d;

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

/* Returns false if it is too soon. */
static bool dir_recall(struct used_dir *d, int64_t gap_ms)
{
	struct used_mount *m = d->m;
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
static void mount_recall(struct used_mount *m)
{
	struct used_dir *d = mount_oldest_due(m);
	int64_t room = MAX(m->budget.credit + POLL_MS, 0) * m->reach;
	unsigned scanned = 0;

	if (!d)
		return;
	dir_recall(d, m->budget.saved >= used_dir_cost(d) ? RECALL_GAP_MS
							  : IDLE_MS);
	for (unsigned i = 0; i < CLASSES - 1 && room >= 0; i++) {
		for (struct list *link = m->due[i].next;
		     link != &m->due[i] && room >= 0 && scanned++ < SCAN_MAX;
		     link = link->next) {
			d = list_entry(link, struct used_dir, link);
			if (used_dir_cost(d) > SYNC_BURST)
				continue; /* It has grown. */
			if (used_dir_cost(d) > room ||
			    dir_recall(d, RECALL_GAP_MS))
				room -= used_dir_cost(d);
		}
	}
	d = map_get(&m->s->dirs, m->witness);
	if (d && d->m == m && since(m, m->used_ms) >= IDLE_MS - POLL_MS)
		dir_recall(d, RECALL_GAP_MS);
}

static void mount_on_poll(struct timer *t)
{
	struct used_mount *m = container_of(t, struct used_mount, poll);

	mount_earn(m);
	mount_settle(m);
	mount_recall(m);
	if (mount_oldest_due(m) && list_empty(&t->link))
		loop_timer_start(loop_of(m), t, POLL_MS, mount_on_poll);
}

/* ---- uses ---- */

static void mount_wake(struct used_mount *m)
{
	m->used_ms = now_ms(m);
	if (!list_empty(&m->parked))
		mount_earn(m);
	while (!list_empty(&m->parked)) {
		struct used_dir *d =
			list_entry(m->parked.next, struct used_dir, link);

		if (!dir_pay(d))
			dir_queue(d);
	}
}

bool used_dirs_has_parked(const struct used_dirs *s, uint64_t kept_ms)
{
	return s->parked && kept_ms && (int64_t)kept_ms >= s->parked_ms;
}

void used_dirs_wake(struct used_dirs *s)
{
	const struct map_slot *slot;

	for (size_t at = 0; s->parked && (slot = map_next(&s->mounts, &at));) {
		struct used_mount *m = slot->value;

		if (!list_empty(&m->parked))
			mount_wake(m);
	}
}

void used_polls_note_use(struct used_dir *d)
{
	d->used_ms = now_ms(d->m);
	mount_wake(d->m);
}

/* Nothing waits for a storage that has just failed to answer. */
static bool mount_answers(const struct used_mount *m)
{
	return !m->silent_checks && since(m, m->failed_ms) >= INTERVAL_MS &&
	       !outage_is_active(m->s->loader, m->id);
}

bool used_dirs_use(struct used_dirs *s, uint64_t dir)
{
	const struct used_mount *m;
	struct used_dir *d;
	struct inode_view v;

	if (!s->mounts.used || namespace_get(tree(s), dir, &v))
		return false;
	m = map_get(&s->mounts, v.mount);
	d = m && !m->interval_ms ? used_dir_find_or_add(s, dir) : NULL;
	if (!d)
		return false;
	used_polls_note_use(d);
	if (dir_age_ms(d, &v) < INTERVAL_MS || !mount_answers(d->m) ||
	    (!v.complete_ms && used_dir_lookups(d) < used_dir_names(d)))
		return false;
	mount_earn(d->m);
	/* One that the saved quarter has paid for is beyond the budget. */
	if (d->state == DIR_CHECKING || d->state == DIR_QUEUED) {
		if (!sync_budget_lasts(&d->m->budget, 0) ||
		    used_dir_cost(d) > SYNC_BURST)
			return used_check_has_waiters(d);
	} else if (!sync_budget_lasts(&d->m->budget, used_dir_cost(d)) ||
		   persist_ops_hide_dir(tree(s), dir) || !dir_pay(d)) {
		return false;
	}
	if (!d->check)
		used_check_start(d);
	return d->check != NULL;
}

uint64_t used_dirs_late_ms(const struct used_dirs *s, uint32_t *mount)
{
	const struct map_slot *slot;
	int64_t most = 0;

	for (size_t at = 0; (slot = map_next(&s->mounts, &at));) {
		const struct used_mount *m = slot->value;
		const struct used_dir *d = mount_oldest_due(m);
		const int64_t ms =
			d ? since(m, d->due_ms) - (INTERVAL_MS - DUE_MS) : 0;

		if (ms > most) {
			most = ms;
			*mount = m->id;
		}
	}
	return (uint64_t)most;
}
