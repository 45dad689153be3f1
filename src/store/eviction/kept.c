/*
 * Decides which files a partial pin keeps.  A pin is partial if it did not fit
 * into the cache when it was set.
 *
 * Each epoch reads all of a data set, so any part is as good as another, and
 * replacing a kept file would only cost a fetch.  So the files that are
 * cached first are kept, until all partial pins together have two thirds of a
 * cache directory's bytes or inodes, or a pin has this worker's share of its
 * quota.  The other files are cached like files without a pin.  The index
 * records which files are kept.
 *
 * A kept file is in no evictor, so no read or load displaces it.  It goes after
 * all other files for a draft, a pin that fits, or a disk that is short of
 * space (space.c).  It also leaves a tier that such a pin needs (mover.c).
 * That is no fault, and later reads take the space back.
 *
 * A file is kept whole or not at all, unless it exceeds 1/WHOLE_PART of the
 * limit.  A larger file stops growing at the limit, so that a data set of a few
 * huge files keeps its part too.
 */

#include <assert.h>

#include "store/disk.h"

#define WHOLE_PART 16

/* Files are admitted to this part below a limit, and released above it.  A fill
 * that takes a little more than estimated then releases nothing. */
#define SLACK_PART 256

static uint64_t dir_part_locked(const struct dir *d)
{
	return dir_limit_locked(d) / 3 * 2;
}

static bool fits(uint64_t bytes, uint64_t limit)
{
	return bytes <= limit - limit / SLACK_PART;
}

bool kept_has_room_locked(const struct dir *d, const struct quota_group *g,
			  uint64_t more)
{
	return fits(d->kept_bytes + more, dir_part_locked(d)) &&
	       (!g || fits(g->kept + more, rules_share_locked(d->store, g)));
}

bool kept_admits_locked(const struct dir *d, const struct quota_group *g,
			uint64_t bytes)
{
	return d->kept_files < d->entry_limit / 3 * 2 &&
	       kept_has_room_locked(d, g, bytes);
}

bool kept_is_whole_locked(const struct dir *d, const struct quota_group *g,
			  uint64_t size)
{
	return size <= dir_part_locked(d) / WHOLE_PART &&
	       (!g || size <= rules_share_locked(d->store, g) / WHOLE_PART);
}

bool kept_is_due_locked(const struct entry *e)
{
	const struct quota_group *g = e->member ? e->member->group : NULL;
	const struct dir *d = e->dir;
	uint64_t bytes = e->used;

	if (!e->partial || e->role != STORE_PRIMARY ||
	    e->requested_eviction != STORE_EVICTS_BY_POLICY ||
	    !tiers_allow(e->tiers, d->tier))
		return false;
	if (e->kept)
		return d->kept_bytes <= dir_part_locked(d) &&
		       (!g || g->kept <= rules_share_locked(d->store, g));
	if (bytes < e->size && kept_is_whole_locked(d, g, e->size))
		bytes = e->size;
	return e->n_present && !e->moving && kept_admits_locked(d, g, bytes);
}

void kept_charge_locked(const struct entry *e, uint64_t more)
{
	e->dir->kept_bytes += more;
	e->dir->store->totals.kept += more;
	if (e->member)
		e->member->group->kept += more;
}

void kept_release_locked(struct dir *d)
{
	assert(d->kept_files && !list_empty(&d->kept));
	rules_set_kept_locked(
		entry_of(list_entry(d->kept.prev, struct evict_node, link)),
		false);
}
