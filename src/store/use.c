/* Tells the eviction policy how files are used, and answers questions on it. */

#include "store/disk.h"

void store_touch(struct store *s, uint64_t file)
{
	mutex_lock(&s->mutex);
	tiers_touched_locked(s, file, map_get(&s->files, file));
	mutex_unlock(&s->mutex);
}

void store_note_read(struct store *s, uint64_t file,
		     uint64_t offset ATTR_UNUSED, uint64_t len ATTR_UNUSED)
{
	store_note_still_open(s, file);
}

void store_note_still_open(struct store *s, uint64_t file)
{
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e)
		rules_touched_locked(e);
	mutex_unlock(&s->mutex);
}

uint64_t store_idle_ms(const struct store *s)
{
	return s->idle_ms;
}

uint64_t store_preload_room(struct store *s, const struct store_rules *rules)
{
	const struct quota_group *g;
	struct tier_space space;
	uint64_t room = 0, over;

	mutex_lock(&s->mutex);
	for (struct dir *d = s->dirs; d < s->dirs + s->n_dirs; d++) {
		space = space_of_locked(d);
		if (d->service == IN_SERVICE && space.used < space.capacity)
			room += space.capacity - space.used;
	}
	g = rules_group_locked(s, rules);
	over = g ? rules_over_locked(s, g, room) : 0;
	mutex_unlock(&s->mutex);
	return rules->never || over > room ? 0 : room - over;
}
