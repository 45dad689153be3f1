/*
 * Which directory a file lies in, and which it is to come up to.  What to
 * decide is core/policy/tiers.h's.
 *
 * Each cache directory belongs to a tier: memory, SSD or HDD.  `worker.dirs`
 * can name it; otherwise it is detected from the file system type (tmpfs) or
 * from `queue/rotational`.  If all directories are in one tier, no file ever
 * moves.
 *
 * - New files go to the fastest tier that has space for the whole file, not
 *   counting a reserve of one sixteenth.  Only complete files move, so a file
 *   over 4 MiB, which arrives in parts, is written to the slowest tier and
 *   promoted when it is complete.  A file of which this worker has only some
 *   blocks is never complete, and stays in the slowest tier.
 * - A file is never split across directories.  If it is too large for its own,
 *   it goes to one that is large enough, in the slowest tier that has one.
 * - Promotion moves a file into the reserve.  The coldest files are then
 *   demoted until the reserve is free again.  A file that no slower tier
 *   accepts is evicted.  Space for new files is made only in the slowest tier.
 * - Grants.  A granted descriptor keeps reading the old file, whose space stays
 *   in use.  Its holders are asked to release it.  Until all have done so, new
 *   readers get no grant.
 * - Memory.  A directory on a tmpfs counts as memory, whatever its tier is
 *   called.  It has its own metrics, and a capacity in percent refers to the
 *   tmpfs or to the memory limit, whichever is smaller.  A configuration that
 *   could exceed the memory of the machine or the cgroup is refused.  After a
 *   reboot the directory is empty, and hot files are promoted again.
 */

#include "core/policy/tiers.h"

#include "store/disk.h"
#include "store/tiers/placement.h"

static bool serves(const struct dir *d, enum tier t)
{
	return d->tier == t && d->service == IN_SERVICE && !d->draining;
}

enum tier tiers_last_locked(const struct store *s)
{
	enum tier last = TIER_AUTO;
	unsigned i;

	for (i = 0; i < s->n_dirs; i++)
		if (serves(&s->dirs[i], s->dirs[i].tier) &&
		    s->dirs[i].tier > last)
			last = s->dirs[i].tier;
	return last;
}

/* Whether `size` bytes of a file would fit if the directory had no other. */
static bool tiers_fits_locked(const struct dir *d, uint64_t size)
{
	if (!size)
		return true;
	const uint64_t own = dir_used_locked(d) - d->entry_bytes -
			     d->draft_bytes + DIR_SLACK;

	return own + dir_round_up(d, size) + entry_extents_share(size) +
		       INODE_SHARE <=
	       d->capacity;
}

/* By the file's id, in proportion to the capacities that `size` fits into. */
static struct dir *tiers_choose_locked(struct store *s, uint64_t file,
				       enum tier t, uint64_t size)
{
	struct dir *d, *end = s->dirs + s->n_dirs;
	uint64_t total = 0, at;

	for (d = s->dirs; d < end; d++)
		if (serves(d, t) && tiers_fits_locked(d, size))
			total += d->capacity / DISK_UNIT;
	if (!total)
		return NULL;
	at = (file * UINT64_C(0x9e3779b97f4a7c15) >> 20) % total;
	for (d = s->dirs; d < end; d++) {
		if (!serves(d, t) || !tiers_fits_locked(d, size))
			continue;
		if (at < d->capacity / DISK_UNIT)
			return d;
		at -= d->capacity / DISK_UNIT;
	}
	return NULL;
}

struct dir *tiers_home_locked(struct store *s, uint64_t file, enum tier t)
{
	return tiers_choose_locked(s, file, t, 0);
}

/* If no directory is large enough, this worker's blocks may still fit. */
static struct dir *tiers_fitting_home_locked(struct store *s, uint64_t file,
					     uint64_t size)
{
	const enum tier last = tiers_last_locked(s);
	struct dir *home =
		last == TIER_AUTO ? NULL : tiers_home_locked(s, file, last);

	if (!home || tiers_fits_locked(home, size) || store_is_replica(file))
		return home;
	for (enum tier t = last; t >= TIER_FASTEST; t--) {
		struct dir *d = tiers_choose_locked(s, file, t, size);

		if (d)
			return d;
	}
	return home;
}

struct dir *tiers_place_locked(struct store *s, const struct store_req *fill,
			       bool in_parts)
{
	const enum tier last = tiers_last_locked(s);
	struct tier_space room;
	struct dir *d;
	enum tier t;

	in_parts |= store_is_replica(fill->file);
	for (t = TIER_FASTEST; t < last && !in_parts; t++) {
		d = tiers_allow(fill->rules.tiers, t)
			    ? tiers_home_locked(s, fill->file, t)
			    : NULL;
		if (!d)
			continue;
		room = space_of_locked(d);
		if (tier_has_space(&room, fill->file_size))
			return d;
	}
	return tiers_fitting_home_locked(s, fill->file, fill->file_size);
}

bool store_find_place(struct store *s, uint64_t file, uint64_t size,
		      uint64_t share, struct store_place *out)
{
	mutex_lock(&s->mutex);
	const struct entry *e = map_get(&s->files, file);
	const struct dir *d =
		e ? e->dir : tiers_fitting_home_locked(s, file, size);
	if (d)
		*out = (struct store_place){
			.path = d->path,
			.capacity = d->capacity,
			.withheld = d->withheld,
			.pinned = d->pinned_bytes + d->kept_bytes,
			.fits = tiers_fits_locked(d, share),
			.is_only = s->n_dirs == 1,
			.takes_fills =
				d->service == IN_SERVICE && !d->disk_full,
			.lacks_inodes = d->n_entries >= d->entry_limit,
		};
	for (unsigned i = 0; d && i < s->n_dirs; i++)
		out->fits_any |= serves(&s->dirs[i], s->dirs[i].tier) &&
				 tiers_fits_locked(&s->dirs[i], share);
	mutex_unlock(&s->mutex);
	return d;
}

static bool may_come_up(const struct entry *e)
{
	return entry_complete(e) && !e->pinned && !e->kept && !e->nominated &&
	       !e->moving && !store_is_replica(e->node.id);
}

/* The space that the file would take in `d`.  In memory its holes count too. */
static uint64_t size_in(const struct entry *e, const struct dir *d)
{
	return d->in_memory && e->size > e->used ? e->size : e->used;
}

/* With what is on its way. */
static struct tier_space room_ahead_locked(const struct dir *d)
{
	struct tier_space room = space_of_locked(d);

	room.used += mover_wanted_locked(d);
	return room;
}

static void nominate_locked(struct dir *d, struct entry *e)
{
	mover_want_locked(d, e);
	mover_kick_locked(d);
}

void tiers_read_locked(struct store *s, struct entry *e,
		       const struct evict_read *read)
{
	const enum tier below = e ? e->dir->tier : N_TIERS;
	const struct evict_need need = { .id = read->id,
					 .place = read->place,
					 .now_ms = read->now_ms };
	struct tier_space room;
	struct dir *d;

	for (enum tier t = TIER_FASTEST; t < below; t++) {
		d = tiers_home_locked(s, read->id, t);
		if (!d)
			continue;
		evictor_read(d->evictor, NULL, read);
		if (!e || !may_come_up(e))
			continue;
		room = room_ahead_locked(d);
		if (tier_promotes(d->evictor, &room, &need, size_in(e, d)))
			nominate_locked(d, e);
	}
}

void tiers_completed_locked(struct entry *e)
{
	struct store *s = e->dir->store;
	struct tier_space room;
	struct dir *d;
	enum tier t;

	if (e->pinned) {
		tiers_pinned_locked(e);
		return;
	}
	for (t = TIER_FASTEST; t < e->dir->tier && may_come_up(e); t++) {
		d = tiers_home_locked(s, e->node.id, t);
		if (!d)
			continue;
		room = room_ahead_locked(d);
		if (tier_has_space(&room, size_in(e, d)))
			nominate_locked(d, e);
	}
}

void tiers_pinned_locked(struct entry *e)
{
	struct dir *d;
	enum tier t;

	if (!e->pinned || tiers_allow(e->tiers, e->dir->tier) ||
	    !entry_complete(e) || e->moving || !list_empty(&e->node.link))
		return;
	for (t = TIER_FASTEST; t < N_TIERS; t++) {
		d = tiers_allow(e->tiers, t)
			    ? tiers_home_locked(e->dir->store, e->node.id, t)
			    : NULL;
		if (!d)
			continue;
		list_push_back(&d->to_come, &e->node.link);
		mover_kick_locked(d);
		return;
	}
}
