/*
 * Remembers the files that were recently copied to a file of another id.
 *
 * In a full cache, the copy of a data set displaces the original.  The policy
 * does not know the order of copying, so about half of its victims would not be
 * copied yet, and would be fetched from the storage again.  So copied files are
 * evicted in place of a victim of the same mount.  The policy still decides
 * whether anything is evicted.
 */

#include <string.h>

#include "store/disk.h"

/* When a directory remembers so many files, it forgets the older half. */
#define REMEMBERED_MAX 8192

static void copied_push_locked(struct entry *e)
{
	const size_t half = REMEMBERED_MAX / 2 * sizeof(uint64_t);
	struct buffer *ids = &e->dir->copied;

	if (ids->len == 2 * half) {
		memcpy(ids->at, ids->at + half, half);
		ids->len = half;
	}
	*(uint64_t *)buffer_add(ids, sizeof(uint64_t)) = e->node.id;
}

void store_note_copied(struct store *s, uint64_t file, uint64_t bytes)
{
	struct entry *e;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (e) {
		if (e->n_copied >= e->n_present) /* Another copy begins. */
			e->n_copied = 0;
		e->n_copied +=
			(uint32_t)((bytes + STORE_PAGE - 1) / STORE_PAGE);
		if (e->n_copied >= e->n_present)
			copied_push_locked(e);
	}
	mutex_unlock(&s->mutex);
}

/* A file that is in use does not stand in for an idle one: both it and its copy
 * should then stay. */
static bool copied_may_replace(const struct entry *e,
			       const struct entry *victim, uint64_t now_ms)
{
	const uint64_t idle_ms = e->dir->store->idle_ms;

	return e->mount == victim->mount && !entry_stays(e) &&
	       (e->node.used_ms + idle_ms <= now_ms ||
		victim->node.used_ms + idle_ms > now_ms);
}

static bool copied_is_evictable(const struct entry *e)
{
	return e->eviction == STORE_EVICTS_BY_POLICY &&
	       !store_is_replica(e->node.id);
}

size_t copied_find_locked(const struct entry *victim, struct space need,
			  uint64_t except, struct entry *out[COPIED_SEARCHED])
{
	struct dir *d = victim->dir;
	const uint64_t now_ms = use_now_ms(d->store);
	uint64_t *ids = (uint64_t *)(void *)d->copied.at, bytes = 0;
	size_t at = d->copied.len / sizeof(*ids), n = 0, known;
	struct entry *e;

	if (!copied_is_evictable(victim))
		return 0;
	for (unsigned i = 0; at > 0 && i < COPIED_SEARCHED; i++) {
		e = map_get(&d->store->files, ids[--at]);
		for (known = 0; known < n && out[known] != e; known++)
			;
		if (!e || known < n || e->dir != d || !copied_is_evictable(e) ||
		    !e->n_copied || e->n_copied < e->n_present) {
			d->copied.len -= sizeof(*ids);
			ids[at] = ids[d->copied.len / sizeof(*ids)];
		} else if (e->node.id != except &&
			   copied_may_replace(e, victim, now_ms)) {
			out[n++] = e;
			bytes += e->used;
			if (bytes >= need.bytes && n >= need.files)
				return n;
		}
	}
	return 0;
}
