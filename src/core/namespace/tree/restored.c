/* Implements restored.h. */

#include "core/namespace/tree/restored.h"

#include "core/namespace/persist/written.h"
#include "core/namespace/tree/index.h"

/* The time of a backup's listings, so that no rule takes them for recent. */
enum { RESTORED_COMPLETE_MS = 1 };

static void restored_mark(struct namespace *ns, uint32_t slot)
{
	struct dir *d = dir_of(ns, slot);

	if (!mount_of(ns, slot) || (!d->complete_ms && !d->n_children))
		return;
	d->is_from_backup = true;
	/* A listing must not resume behind the pages that the backup has. */
	d->flags = (uint8_t)((d->flags & ~DIR_SWEEPING) | DIR_RESTORED);
	if (!d->complete_ms)
		return;
	inode_at(ns, slot)->mtime_ns = dir_time(ns, slot);
	d->complete_ms = RESTORED_COMPLETE_MS;
}

/* Returns the first subdirectory after the child `after`, which may be 0. */
static uint32_t restored_next_dir(const struct namespace *ns, uint32_t dir,
				  uint32_t after)
{
	const schema_bytes name =
		after ? inode_name(ns, after) : (schema_bytes){ "", 0 };
	struct index_place p;
	uint32_t slot;

	if (index_seek(ns, dir_of(ns, dir), name.ptr, name.len, &p))
		index_step(&p);
	while ((slot = index_at(ns, &p)) && !is_dir(ns, slot))
		index_step(&p);
	return slot;
}

void restored_mark_all(struct namespace *ns)
{
	uint32_t dir = ROOT_SLOT, done = 0;

	while (done != ROOT_SLOT) {
		const uint32_t next = restored_next_dir(ns, dir, done);

		if (next) {
			dir = next;
			done = 0;
			continue;
		}
		restored_mark(ns, dir);
		done = dir;
		dir = inode_at(ns, dir)->parent;
	}
}

static bool restored_is_marked(const struct namespace *ns, uint32_t slot)
{
	return is_dir(ns, slot) && (dir_of(ns, slot)->flags & DIR_RESTORED) &&
	       dir_of(ns, slot)->complete_ms <= RESTORED_COMPLETE_MS;
}

static bool restored_has_slot(const struct namespace *ns, uint32_t slot)
{
	return restored_is_marked(ns, slot) && may_be_stored(ns, slot);
}

bool restored_has(const struct namespace *ns, uint64_t dir)
{
	uint32_t slot;

	return !inode_lookup(ns, dir, &slot) && restored_has_slot(ns, slot);
}

bool restored_has_above(const struct namespace *ns, uint64_t id)
{
	uint32_t slot;

	if (inode_lookup(ns, id, &slot))
		return false;
	while (slot != ROOT_SLOT && !restored_has_slot(ns, slot))
		slot = inode_at(ns, slot)->parent;
	return restored_has_slot(ns, slot);
}

bool restored_awaits_check(const struct namespace *ns, uint64_t dir)
{
	const struct dirty_state *dirty;
	uint32_t slot;

	if (inode_lookup(ns, dir, &slot) || !restored_is_marked(ns, slot))
		return false;
	dirty = dirty_of(ns, slot);
	return may_be_stored(ns, slot) ||
	       (dirty && dirty->type != WRITE_MUST_CACHE);
}

bool restored_may_have_below(const struct namespace *ns, uint64_t id)
{
	uint32_t slot;

	return !inode_lookup(ns, id, &slot) && is_dir(ns, slot) &&
	       dir_of(ns, slot)->is_from_backup;
}

void restored_end(struct namespace *ns, uint32_t dir)
{
	if (ns->image->version >= FORMAT_0_10)
		dir_of(ns, dir)->flags &= (uint8_t)~DIR_RESTORED;
}
