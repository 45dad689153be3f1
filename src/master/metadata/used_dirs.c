/* The tables of the directories in use, and of their mounts (used_dirs.h). */
#include "master/metadata/used_dirs_private.h"

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/metadata/own_options.h"

size_t used_dirs_children(const struct used_dirs *s, uint64_t parent)
{
	return (uintptr_t)map_get(&s->children, parent);
}

static void set_children(struct used_dirs *s, uint64_t parent, uintptr_t n)
{
	map_remove(&s->children, parent);
	if (n) /* NOLINTNEXTLINE(performance-no-int-to-ptr) */
		map_put(&s->children, parent, (void *)n);
}

/* It leaves its list; the caller adds it to the next. */
void used_dir_set_state(struct used_dir *d, enum used_dir_state state)
{
	d->m->s->parked -= d->state == DIR_PARKED;
	d->m->s->parked += state == DIR_PARKED;
	d->state = state;
	list_remove(&d->link);
}

void used_dir_free(struct used_dir *d)
{
	struct used_dirs *s = d->m->s;

	assert(!d->check);
	used_dir_set_state(d, DIR_RESTING);
	loop_timer_stop(&d->timer);
	map_remove(&s->dirs, d->id);
	set_children(s, d->parent, used_dirs_children(s, d->parent) - 1);
	s->late -= d->is_late;
	d->m->n_dirs--;
	free(d);
}

bool used_dir_is_held(const struct used_dir *d)
{
	const struct lease_holders *h = &d->m->s->holders;

	return h->exist(h->owner, d->id);
}

struct used_dir *used_dir_find_or_add(struct used_dirs *s, uint64_t id)
{
	struct used_dir *d = map_get(&s->dirs, id);
	struct used_mount *m;
	struct inode_view v;

	if (d && (d->m->on || d->check))
		return d->m->on ? d : NULL;
	if (d)
		used_dir_free(d);
	if (!s->mounts.used || namespace_get(tree(s), id, &v))
		return NULL;
	m = map_get(&s->mounts, v.mount);
	if (!m)
		return NULL;
	d = mem_alloc(sizeof(*d));
	d->m = m;
	d->id = id;
	d->parent = v.parent;
	d->checked_ms = d->used_ms = d->recalled_ms = LONG_AGO;
	list_init(&d->link);
	list_init(&d->timer.link);
	map_put(&s->dirs, id, d);
	set_children(s, v.parent, used_dirs_children(s, v.parent) + 1);
	m->n_dirs++;
	if (m->interval_ms)
		used_deadlines_add(d, &v);
	else
		used_polls_add(d, &v);
	return d;
}

void used_dirs_note_lease(struct used_dirs *s, uint64_t dir, bool is_use)
{
	struct used_dir *d;

	s->leased_ms = (int64_t)loop_now_ms(s->loader->o.loop);
	d = used_dir_find_or_add(s, dir);
	if (d && is_use && !d->m->interval_ms)
		used_polls_note_use(d);
}

void used_dirs_note_offer(struct used_dirs *s, uint64_t dir, bool is_open)
{
	struct used_dir *d = map_get(&s->dirs, dir);

	if (!d)
		return;
	d->holders -= d->holders != 0;
	d->is_open |= is_open;
}

bool used_dirs_are_failing(const struct used_dirs *s, uint32_t mount)
{
	const struct used_mount *m = map_get(&s->mounts, mount);

	return m && m->failed_ms != LONG_AGO;
}

/* ---- mounts ---- */

/* Returns -1 for a mount that is not ours, and 0 for one with a budget. */
static int64_t interval_of(const struct used_dirs *s, uint32_t mount)
{
	const struct own_options o = own_options_of(tree(s), mount);

	if (o.sync_is_auto)
		return 0;
	return s->is_job && o.sync_interval_ms &&
			       o.sync_interval_ms <= INT64_MAX / 4
		       ? (int64_t)o.sync_interval_ms
		       : -1;
}

static struct used_mount *mount_new(struct used_dirs *s,
				    const struct mount_view *v)
{
	struct used_mount *m = mem_alloc(sizeof(*m));

	m->s = s;
	m->id = v->id;
	m->on = true;
	m->interval_ms = interval_of(s, v->id);
	m->began_ms = now_ms(m);
	m->used_ms = m->failed_ms = LONG_AGO;
	m->reach = 1;
	sync_budget_init(&m->budget, now_ms(m), freshness_uri_is_local(v->uri));
	for (unsigned i = 0; i < CLASSES; i++)
		list_init(&m->due[i]);
	list_init(&m->queued);
	list_init(&m->parked);
	list_init(&m->poll.link);
	list_init(&m->pump.link);
	return m;
}

/* Its directories go when their timers fire. */
static void mount_turn_off(struct used_mount *m)
{
	m->on = false;
	list_push_back(&m->s->ended, &m->link);
	loop_timer_stop(&m->poll);
	loop_timer_stop(&m->pump);
	while (!list_empty(&m->queued))
		used_dir_free(
			list_entry(m->queued.next, struct used_dir, link));
	while (!list_empty(&m->parked))
		used_dir_free(
			list_entry(m->parked.next, struct used_dir, link));
}

static void used_dirs_end_mounts(struct used_dirs *s, bool all)
{
	const struct map_slot *slot;
	struct list ended, *link;

	for (size_t at = 0; (slot = map_next(&s->mounts, &at));) {
		struct used_mount *m = slot->value;

		if (all || interval_of(s, m->id) != m->interval_ms)
			mount_turn_off(m);
	}
	list_init(&ended);
	while ((link = list_pop_front(&s->ended)))
		list_push_back(&ended, link);
	while ((link = list_pop_front(&ended))) {
		struct used_mount *m =
			list_entry(link, struct used_mount, link);

		if (map_get(&s->mounts, m->id) == m)
			map_remove(&s->mounts, m->id);
		if (m->n_dirs)
			list_push_back(&s->ended, link);
		else
			free(m);
	}
}

void used_dirs_update(struct used_dirs *s)
{
	struct mount_view v = { 0 };

	used_dirs_end_mounts(s, false);
	while (namespace_next_mount(tree(s), v.id, &v) == 0)
		if (interval_of(s, v.id) >= 0 && !map_get(&s->mounts, v.id))
			map_put(&s->mounts, v.id, mount_new(s, &v));
}

void used_dirs_init(struct used_dirs *s)
{
	map_init(&s->mounts);
	map_init(&s->dirs);
	map_init(&s->children);
	list_init(&s->ended);
}

void used_dirs_stop(struct used_dirs *s)
{
	const struct map_slot *slot;
	struct list all, *link;

	used_dirs_end_mounts(s, true);
	list_init(&all);
	for (size_t at = 0; (slot = map_next(&s->dirs, &at));) {
		struct used_dir *d = slot->value;

		list_remove(&d->link);
		loop_timer_stop(&d->timer);
		if (!d->check)
			list_push_back(&all, &d->link);
	}
	while ((link = list_pop_front(&all)))
		used_dir_free(list_entry(link, struct used_dir, link));
}

void used_dirs_close(struct used_dirs *s)
{
	assert(!s->dirs.used && !s->checks && !s->parked && !s->late);
	used_dirs_end_mounts(s, true);
	map_close(&s->mounts);
	map_close(&s->dirs);
	map_close(&s->children);
}
