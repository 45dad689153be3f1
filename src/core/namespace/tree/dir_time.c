/*
 * Maintains the modification and change times of directories.
 *
 * A file system reports directory times, but an object store has none and
 * reports 0.  Such a directory (DIR_TIME_OURS) gets its time from its entries,
 * so that every cluster finds the same.  In the order of their keys:
 *
 * - If the first entry is a file, it is the time of the newest of the first
 *   DIR_TIME_FILES files that precede all subdirectories.
 * - If the first entry is a subdirectory, it is the time of that.
 * - Symbolic links are skipped, since their keys may have a suffix.  They count
 *   like files only if there is nothing else.
 * - An empty directory has the time of its marker.
 * - The root of a mount keeps the time at which it was mounted.
 *
 * So the time follows from listings of directories, and also from the first few
 * keys below the directory, a *sample* (master/metadata/dir_sample.h).  Until
 * either is known, the time is *pending*: it is that at which the directory was
 * first seen, and mountpoints do not show it.  Afterwards it never goes back.
 *
 * Before FORMAT_0_7, all files among the first counted_entries() count, and the
 * first subdirectory by name only if there is no such file.  Before FORMAT_0_5,
 * all files count.
 *
 * When a fully listed directory is found to have changed in the storage, it
 * always gets a later time than before.  Programs that cache directory contents
 * rely on this.  That is the time of the newest new file if possible, and else
 * that of the journal command that records the change.
 *
 * When a name is created or removed through acached, the directory gets the
 * time of that change, not the time at which it was persisted (OWN_TIME).
 *
 * The ctime of an unmodified directory equals its mtime.
 */

#include "core/namespace/tree/dir_time.h"

#include <string.h>

#include "base/time_ns.h"
#include "core/namespace/format.h"
#include "core/namespace/persist/written.h"
#include "core/namespace/tree/index.h"

#define MS (uint64_t)TIME_NS_MS

/* This is part of the format.  One page of a listing has 900 entries even if
 * some of its keys are markers or cannot be shown. */
static unsigned counted_entries(const struct namespace *ns)
{
	return namespace_has_format(ns, FORMAT_0_6) ? 900 : 10000;
}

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

static void set_time(struct namespace *ns, uint32_t slot, uint64_t time_ns)
{
	if (dir_time(ns, slot) != time_ns)
		note_attrs(ns, slot);
	inode_at(ns, slot)->mtime_ns = time_ns;
}

/* Whether the directory takes its time from its entries. */
static bool is_derived(const struct namespace *ns, uint32_t slot)
{
	return (dir_of(ns, slot)->flags & DIR_TIME_OURS) &&
	       !own_has(ns, slot, OWN_TIME) &&
	       !(tree_is_mount_point(ns, slot) &&
		 namespace_has_format(ns, FORMAT_0_5));
}

/* Whether the key of `later`, which follows the directory `dir` by name, sorts
 * before that directory's.  The key of a directory ends in a slash. */
static bool precedes_directory(const struct namespace *ns, uint32_t later,
			       uint32_t dir)
{
	const schema_bytes a = inode_name(ns, later), b = inode_name(ns, dir);

	return a.len > b.len && memcmp(a.ptr, b.ptr, b.len) == 0 &&
	       ((const unsigned char *)a.ptr)[b.len] < '/';
}

/* The entries that decide the time of a directory. */
struct first_entries {
	uint64_t newest_ns;    /* of the files that count; 0 without one */
	uint32_t subdirectory; /* the first entry, or 0 if that is none */
};

/* The newest of the first DIR_TIME_FILES times that were added. */
struct newest {
	uint64_t ns;
	unsigned n;
};

static void newest_add(struct newest *newest, uint64_t time_ns)
{
	if (newest->n < DIR_TIME_FILES &&
	    (!newest->n++ || is_later(time_ns, newest->ns)))
		newest->ns = time_ns;
}

/* The index is ordered by names, so `stop` is the subdirectory with the least
 * key so far. */
static struct first_entries first_by_key(const struct namespace *ns,
					 uint32_t slot)
{
	struct newest files = { 0 }, links = { 0 };
	uint32_t child, stop = 0;
	struct index_place p;

	index_seek(ns, dir_of(ns, slot), "", 0, &p);
	for (unsigned n = 0;
	     n < counted_entries(ns) && files.n < DIR_TIME_FILES &&
	     (child = index_at(ns, &p)) &&
	     (!stop || precedes_directory(ns, child, stop));
	     n++, index_step(&p)) {
		if (is_dir(ns, child))
			stop = child;
		else
			newest_add(mode_is_link(mode_of(ns, child)) ? &links
								    : &files,
				   inode_at(ns, child)->mtime_ns);
	}
	if (stop && !files.n)
		return (struct first_entries){ .subdirectory = stop };
	return (struct first_entries){ .newest_ns =
					       files.n ? files.ns : links.ns };
}

/* Returns 0 unless the first entry is a directory. */
static uint32_t first_subdirectory(const struct namespace *ns, uint32_t slot)
{
	struct index_place p;
	uint32_t first;

	if (namespace_has_format(ns, FORMAT_0_7))
		return first_by_key(ns, slot).subdirectory;
	index_seek(ns, dir_of(ns, slot), "", 0, &p);
	first = index_at(ns, &p);
	return first && is_dir(ns, first) ? first : 0;
}

/* The time of the newest known file that counts, or 0. */
static uint64_t newest_file(const struct namespace *ns, uint32_t slot)
{
	uint64_t newest_ns = 0;
	struct index_place p;
	uint32_t child;

	if (namespace_has_format(ns, FORMAT_0_7))
		return first_by_key(ns, slot).newest_ns;
	index_seek(ns, dir_of(ns, slot), "", 0, &p);
	for (unsigned n = 0;
	     n < counted_entries(ns) && (child = index_at(ns, &p));
	     n++, index_step(&p)) {
		const uint64_t file_ns = inode_at(ns, child)->mtime_ns;

		if (!is_dir(ns, child) && file_ns &&
		    (!newest_ns || is_later(file_ns, newest_ns)))
			newest_ns = file_ns;
	}
	return newest_ns;
}

static bool knows_first_entries(const struct namespace *ns, uint32_t slot)
{
	const struct dir *d = dir_of(ns, slot);

	return d->complete_ms ||
	       ((d->flags & DIR_SWEEPING) && d->n_seen >= counted_entries(ns));
}

uint64_t dir_time_source(const struct namespace *ns, uint64_t id)
{
	uint32_t slot;

	if (inode_lookup(ns, id, &slot))
		return 0;
	slot = first_subdirectory(ns, slot);
	return slot ? inode_id(ns, slot) : 0;
}

uint32_t dir_time_pending(const struct namespace *ns, uint32_t slot)
{
	const struct dir *d = dir_of(ns, slot);

	/* The storage may lack a directory that was made for a mount. */
	if (!is_derived(ns, slot) || (d->flags & DIR_MADE) ||
	    !mount_of(ns, slot) || tree_is_mount_point(ns, slot))
		return 0;
	if ((d->flags & DIR_TIME_LISTED) &&
	    namespace_has_format(ns, FORMAT_0_7))
		return 0;
	if (!knows_first_entries(ns, slot))
		return ATTR_TIME_UNLISTED;
	if (!(d->flags & DIR_TIME_LISTED) && first_subdirectory(ns, slot) &&
	    namespace_has_format(ns, FORMAT_0_5))
		return ATTR_TIME_NESTED;
	return 0;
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

static void count_file(struct namespace *ns, uint32_t slot, uint64_t file_ns)
{
	struct dir *d = dir_of(ns, slot);

	if (!is_derived(ns, slot) || !file_ns)
		return;
	if (!(d->flags & DIR_TIME_LISTED) ||
	    is_later(file_ns, inode_at(ns, slot)->mtime_ns))
		set_time(ns, slot, file_ns);
	d->flags |= DIR_TIME_LISTED;
}

void dir_time_listed(struct namespace *ns, uint32_t slot, uint64_t file_ns)
{
	const struct dir *d = dir_of(ns, slot);

	if (d->complete_ms ||
	    (d->n_children && namespace_has_format(ns, FORMAT_0_7)))
		return;
	if (d->n_seen <= counted_entries(ns) ||
	    !namespace_has_format(ns, FORMAT_0_5))
		count_file(ns, slot, file_ns);
}

void dir_time_derive(struct namespace *ns, uint32_t slot)
{
	if (namespace_has_format(ns, FORMAT_0_5))
		count_file(ns, slot, newest_file(ns, slot));
}

void dir_time_swept(struct namespace *ns, uint32_t slot, bool last)
{
	if (namespace_has_format(ns, FORMAT_0_7) &&
	    !dir_of(ns, slot)->complete_ms &&
	    (last || knows_first_entries(ns, slot)))
		dir_time_derive(ns, slot);
}

void dir_time_sampled(struct namespace *ns, uint32_t slot, uint64_t sampled_ns)
{
	const uint32_t pending = dir_time_pending(ns, slot);

	if (!pending && dir_of(ns, slot)->complete_ms)
		return;
	count_file(ns, slot, sampled_ns);
	dir_time_learned(ns, slot, pending);
}

bool dir_time_is_own(const struct namespace *ns, uint64_t id)
{
	uint32_t slot, source;
	uint64_t derived;

	if (inode_lookup(ns, id, &slot) || tree_is_mount_point(ns, slot))
		return false;
	if (!is_derived(ns, slot) || dir_time_pending(ns, slot) ||
	    !knows_first_entries(ns, slot))
		return own_has(ns, slot, OWN_TIME);
	derived = newest_file(ns, slot);
	source = first_subdirectory(ns, slot);
	if (!derived && source && !dir_time_pending(ns, source))
		derived = dir_time(ns, source);
	return derived && derived != dir_time(ns, slot);
}

/* Returns whether the directory has taken the time of its subdirectory. */
static bool inherit_time(struct namespace *ns, uint32_t slot)
{
	uint32_t source;

	if (dir_time_pending(ns, slot) != ATTR_TIME_NESTED)
		return false;
	source = first_subdirectory(ns, slot);
	if (dir_time_pending(ns, source))
		return false;
	note_attrs(ns, slot);
	inode_at(ns, slot)->mtime_ns = dir_time(ns, source);
	dir_of(ns, slot)->flags |= DIR_TIME_LISTED;
	return true;
}

void dir_time_learned(struct namespace *ns, uint32_t slot, uint32_t pending)
{
	if (!namespace_has_format(ns, FORMAT_0_5))
		return;
	if (!inherit_time(ns, slot) && dir_time_pending(ns, slot) != pending)
		note_attrs(ns, slot);
	do
		slot = inode_at(ns, slot)->parent;
	while (inherit_time(ns, slot));
}

void dir_time_differs(struct namespace *ns, uint32_t slot, uint64_t file_ns,
		      uint64_t time_ms)
{
	struct dir *d = dir_of(ns, slot);

	if (file_ns && (d->flags & DIR_TIME_OURS) &&
	    namespace_has_format(ns, FORMAT_0_5)) {
		d->flags |= DIR_TIME_LISTED;
		if (is_later(file_ns, dir_time(ns, slot)))
			time_ms = (file_ns + MS - 1) / MS;
	}
	dir_time_changed(ns, slot, time_ms);
}

void dir_time_changed(struct namespace *ns, uint32_t slot, uint64_t time_ms)
{
	const uint64_t was = dir_time(ns, slot), now = time_ms * MS;
	struct own *o = own_of(ns, slot);

	if (dir_of(ns, slot)->flags & DIR_RESETTING)
		return; /* No program has seen its time. */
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
