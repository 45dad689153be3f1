/*
 * Maintains the modification and change times of directories.
 *
 * A file system reports directory times, but an object store has none and
 * reports 0.  Such a directory (DIR_TIME_OURS) gets the time at which it was
 * first seen.  Its first listing then sets the time to that of its newest file.
 *
 * When a fully listed directory is found to have changed in the storage, it
 * gets the time of the journal command that records the change, and always a
 * later time than before.  Programs that cache directory contents rely on this.
 *
 * When a name is created or removed through acached, the directory gets the
 * time of that change, not the time at which it was persisted (OWN_TIME).
 *
 * The ctime of an unmodified directory equals its mtime, except that the first
 * listing does not change it; otherwise tar would report a change while
 * reading.  The checkpoint format has no field for the time before that
 * listing, so it is stored in a direct-mapped cache that is not checkpointed.
 * After a restart or a cache collision, the ctime falls back to the mtime.
 */

#include "base/time_ns.h"
#include "core/namespace/persist/written.h"

#define MS (uint64_t) TIME_NS_MS

/* An element of `first_times` is a time in ms, followed by TAG_BITS of tag. */
enum { TAG_BITS = 20, TAG_MASK = (1 << TAG_BITS) - 1 };

/* Times before 1970 are negative. */
static bool is_later(uint64_t a, uint64_t b)
{
	return (int64_t)a > (int64_t)b;
}

uint64_t dir_time(const struct namespace *ns, uint32_t slot)
{
	const struct inode *i = inode_at(ns, slot);
	uint32_t mount = attrs_of(ns, i)->mount;

	if (i->mtime_ns || own_has(ns, slot, OWN_TIME))
		return i->mtime_ns;
	/* It was loaded by a release that stored no directory times. */
	if (dir_of(ns, slot)->complete_ms)
		return dir_of(ns, slot)->complete_ms * MS;
	if (!mount)
		mount = ns->image->mounts;
	if (!mount)
		return 0;
	return inode_at(ns, ((struct mount *)at_ref(ns, mount))->root)
		->mtime_ns;
}

static uint64_t *first_time_of(const struct namespace *ns, uint32_t slot)
{
	return &ns->first_times[slot % ns->n_first_times];
}

static uint64_t tag_of(const struct namespace *ns, uint32_t slot)
{
	return (slot / ns->n_first_times) & TAG_MASK;
}

uint64_t dir_ctime(const struct namespace *ns, uint32_t slot)
{
	const uint64_t entry = *first_time_of(ns, slot);

	if (!(dir_of(ns, slot)->flags & DIR_TIME_LISTED) ||
	    (entry & TAG_MASK) != tag_of(ns, slot))
		return 0;
	return (entry >> TAG_BITS) * MS;
}

static void keep_first_time(struct namespace *ns, uint32_t slot)
{
	*first_time_of(ns, slot) =
		(dir_time(ns, slot) / MS) << TAG_BITS | tag_of(ns, slot);
}

static void store_time(struct namespace *ns, uint32_t slot, uint64_t time_ns)
{
	if (dir_time(ns, slot) != time_ns)
		note_attrs(ns, slot);
	inode_at(ns, slot)->mtime_ns = time_ns;
}

/* Sets the mtime, and resets the ctime to it. */
static void set_time(struct namespace *ns, uint32_t slot, uint64_t time_ns)
{
	if (dir_ctime(ns, slot))
		*first_time_of(ns, slot) = 0;
	store_time(ns, slot, time_ns);
}

void dir_time_found(struct namespace *ns, uint32_t slot, uint64_t found_ns)
{
	struct inode *i = inode_at(ns, slot);
	struct dir *d = dir_of(ns, slot);

	if (found_ns) {
		if (!own_has(ns, slot, OWN_TIME))
			set_time(ns, slot, found_ns);
		d->flags &= (uint8_t)~DIR_TIME_OURS;
		return;
	}
	i->mtime_ns = dir_time(ns, slot);
	d->flags |= DIR_TIME_OURS;
}

void dir_time_listed(struct namespace *ns, uint32_t slot, uint64_t file_ns)
{
	struct inode *i = inode_at(ns, slot);
	struct dir *d = dir_of(ns, slot);

	if (!(d->flags & DIR_TIME_OURS) || d->complete_ms || !file_ns ||
	    own_has(ns, slot, OWN_TIME))
		return;
	if (!(d->flags & DIR_TIME_LISTED))
		keep_first_time(ns, slot);
	if (!(d->flags & DIR_TIME_LISTED) || is_later(file_ns, i->mtime_ns))
		store_time(ns, slot, file_ns);
	d->flags |= DIR_TIME_LISTED;
}

void dir_time_changed(struct namespace *ns, uint32_t slot, uint64_t time_ms)
{
	const uint64_t was = dir_time(ns, slot), now = time_ms * MS;
	struct own *o = own_of(ns, slot);

	set_time(ns, slot, is_later(now, was) ? now : was + MS);
	if (o && o->ctime_ns)
		o->ctime_ns = time_after(ns, o->ctime_ns);
}

uint64_t time_after(const struct namespace *ns, uint64_t was)
{
	const uint64_t now = ns->now_ms * MS;

	return was - now < MS ? was + 1 : now;
}

struct own *entry_changed(struct namespace *ns, uint32_t slot)
{
	struct own *o = inode_own(ns, slot);

	o->ctime_ns = time_after(ns, o->ctime_ns);
	o->flags &= ~OWN_CTIME_IS_MTIME;
	note_attrs(ns, slot);
	return o;
}

void dir_written(struct namespace *ns, uint32_t slot)
{
	if (!ns->image->writing) {
		dir_time_changed(ns, slot, ns->now_ms);
		return;
	}
	dir_of(ns, slot)->flags &= (uint8_t)~DIR_RENAMED;
	set_time(ns, slot, time_after(ns, dir_time(ns, slot)));
	entry_changed(ns, slot)->flags |= OWN_TIME;
}
