/* The tables of the synced mounts, and of their directories in use (sync.h). */
#include "master/metadata/sync_private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/metadata/own_options.h"
#include "runtime/report/metrics.h"

/* ---- directories ---- */

size_t sync_used_children(const struct syncer *s, uint64_t parent)
{
	return (uintptr_t)map_get(&s->children, parent);
}

static void set_used_children(struct syncer *s, uint64_t parent, uintptr_t n)
{
	map_remove(&s->children, parent);
	if (n) /* NOLINTNEXTLINE(performance-no-int-to-ptr) */
		map_put(&s->children, parent, (void *)n);
}

static struct sync_dir *sync_dir_new(struct sync_mount *m,
				     const struct inode_view *v)
{
	struct sync_dir *d = mem_alloc(sizeof(*d));

	d->m = m;
	d->id = v->id;
	d->parent = v->parent;
	d->checked_ms = d->used_ms = d->recalled_ms = LONG_AGO;
	list_init(&d->link);
	list_init(&d->timer.link);
	map_put(&m->s->dirs, d->id, d);
	set_used_children(m->s, d->parent,
			  sync_used_children(m->s, d->parent) + 1);
	return d;
}

void sync_dir_set_state(struct sync_dir *d, enum sync_dir_state state)
{
	struct syncer *s = d->m->s;
	struct sync_parked *group = &s->parked_in[d->m->id % SYNC_GROUPS];

	if (d->state == DIR_PARKED) {
		s->parked--;
		group->dirs--;
	}
	if (state == DIR_PARKED) {
		s->parked++;
		if (!group->dirs++)
			group->since_ms = d->recalled_ms;
	}
	d->m->n_backlogged -= d->state == DIR_BACKLOGGED;
	d->m->n_backlogged += state == DIR_BACKLOGGED;
	d->state = state;
	list_remove(&d->link);
}

void sync_dir_free(struct sync_dir *d)
{
	struct syncer *s = d->m->s;

	assert(d->state != DIR_CHECKING || d->m->is_stopped);
	sync_dir_set_state(d, DIR_RESTING);
	loop_timer_stop(&d->timer);
	map_remove(&s->dirs, d->id);
	set_used_children(s, d->parent, sync_used_children(s, d->parent) - 1);
	s->late -= d->is_late;
	free(d);
}

bool sync_dir_is_held(const struct sync_dir *d)
{
	const struct lease_holders *h = &d->m->s->holders;

	return h->exist(h->owner, d->id);
}

struct sync_dir *sync_dir_find_or_add(struct syncer *s, uint64_t id)
{
	struct sync_dir *d = map_get(&s->dirs, id);
	struct sync_mount *m;
	struct inode_view v;

	if (d || !s->mounts.used || namespace_get(tree(s), id, &v))
		return d;
	m = map_get(&s->mounts, v.mount);
	if (!m || m->root)
		return NULL;
	d = sync_dir_new(m, &v);
	if (m->interval_ms)
		sync_deadlines_add(d, &v);
	else
		sync_polls_add(d, &v);
	return d;
}

void syncer_note_lease(struct syncer *s, uint64_t dir, bool is_use)
{
	struct sync_dir *d;

	s->leased_ms = (int64_t)loop_now_ms(s->loader->o.loop);
	d = sync_dir_find_or_add(s, dir);
	if (d && is_use && !d->m->interval_ms)
		sync_polls_note_use(d);
}

/* ---- mounts ---- */

/* Returns 0 for a mount with a budget, and -1 for one without sync. */
static int64_t interval_of(const struct syncer *s, uint32_t mount)
{
	const struct own_options o = own_options_of(tree(s), mount);

	if (o.sync_is_auto)
		return 0;
	return o.sync_interval_ms && o.sync_interval_ms <= INT64_MAX / 4
		       ? (int64_t)o.sync_interval_ms
		       : -1;
}

static void sync_mount_start(struct syncer *s, const struct mount_view *v)
{
	struct sync_mount *m = mem_alloc(sizeof(*m));
	struct inode_view root;

	m->s = s;
	m->id = v->id;
	m->interval_ms = interval_of(s, v->id);
	m->created_ms = s->has_started ? now_ms(m) : LONG_AGO;
	m->used_ms = LONG_AGO;
	m->reach = 1;
	sync_budget_init(&m->budget, now_ms(m), sync_pricing_of(tree(s), v));
	for (unsigned i = 0; i < CLASSES; i++)
		list_init(&m->due[i]);
	list_init(&m->queued);
	list_init(&m->parked);
	list_init(&m->backlog);
	list_init(&m->poll.link);
	list_init(&m->pump.link);
	list_init(&m->sweep.slice.link);
	map_put(&s->mounts, m->id, m);
	if (m->interval_ms && !s->is_job &&
	    !namespace_get(tree(s), v->root, &root)) {
		m->root = sync_dir_new(m, &root);
		sync_deadlines_add(m->root, &root);
	}
}

static void sync_mount_free_if_done(struct sync_mount *m)
{
	if (!m->is_stopped || m->checks || m->sweep.is_running)
		return;
	sweep_account_clear(&m->sweep.account);
	free(m);
}

void sync_mount_note_end(struct sync_mount *m, const struct loader_found *found)
{
	m->s->running--;
	loader_found_add(&m->s->numbers.found, found);
	metric_add(METRIC_sync_requests, found->pages);
	metric_add(METRIC_sync_new, found->new);
	metric_add(METRIC_sync_changed, found->changed);
	metric_add(METRIC_sync_gone, found->gone);
	sync_mount_free_if_done(m);
}

/* Stops the mounts whose interval has changed, or all.  Their directories come
 * back with the next leases, since a change of a mount invalidates all replies.
 */
static void syncer_stop_mounts(struct syncer *s, bool all)
{
	struct sync_mount **stopped = NULL;
	const struct map_slot *slot;
	struct list dirs, *link;
	size_t n = 0;

	for (size_t at = 0; (slot = map_next(&s->mounts, &at));) {
		struct sync_mount *m = slot->value;

		m->is_stopped = all || interval_of(s, m->id) != m->interval_ms;
		if (!m->is_stopped)
			continue;
		stopped = mem_resize(stopped, n + 1, sizeof(*stopped));
		stopped[n++] = m;
	}
	list_init(&dirs);
	for (size_t at = 0; n && (slot = map_next(&s->dirs, &at));) {
		struct sync_dir *d = slot->value;

		if (!d->m->is_stopped)
			continue;
		list_remove(&d->link);
		list_push_back(&dirs, &d->link);
	}
	while ((link = list_pop_front(&dirs)))
		sync_dir_free(list_entry(link, struct sync_dir, link));
	while (n--) {
		loop_timer_stop(&stopped[n]->poll);
		loop_timer_stop(&stopped[n]->pump);
		sync_mount_free_if_done(map_remove(&s->mounts, stopped[n]->id));
	}
	free(stopped);
}

/* ---- lifecycle ---- */

void syncer_init(struct syncer *s, struct loader *loader,
		 const struct lease_holders *holders, bool is_job)
{
	*s = (struct syncer){ .loader = loader,
			      .holders = *holders,
			      .is_job = is_job };
	map_init(&s->mounts);
	map_init(&s->dirs);
	map_init(&s->children);
}

void syncer_update(struct syncer *s)
{
	struct mount_view v = { 0 };

	syncer_stop_mounts(s, false);
	while (namespace_next_mount(tree(s), v.id, &v) == 0) {
		struct sync_mount *m = map_get(&s->mounts, v.id);

		if (m)
			m->budget.pricing = sync_pricing_of(tree(s), &v);
		else if (interval_of(s, v.id) >= 0)
			sync_mount_start(s, &v);
	}
	s->has_started = true;
}

void syncer_stop(struct syncer *s)
{
	syncer_stop_mounts(s, true);
}

bool syncer_idle(const struct syncer *s)
{
	return !s->running;
}

void syncer_close(struct syncer *s)
{
	assert(!s->mounts.used && !s->dirs.used && !s->running);
	assert(!s->parked && !s->late);
	map_close(&s->mounts);
	map_close(&s->dirs);
	map_close(&s->children);
}

bool syncer_is_late(const struct syncer *s)
{
	return s->late != 0;
}

struct sync_numbers syncer_numbers(const struct syncer *s)
{
	struct sync_numbers n = s->numbers;
	const struct map_slot *slot;

	n.mounts = s->mounts.used;
	for (size_t at = 0; (slot = map_next(&s->mounts, &at));) {
		const struct sync_mount *m = slot->value;

		if (m->sweep.took_ms > m->interval_ms)
			n.slow_mount = m->id;
		if (sync_polls_late_ms(m) > n.late_ms) {
			n.late_ms = sync_polls_late_ms(m);
			n.late_mount = m->id;
		}
	}
	return n;
}
