/* Implements scratch.h. */

#include "core/namespace/changes/scratch.h"

#include "core/namespace/changes/target.h"
#include "core/namespace/tree/subtree.h"

bool scratch_is_enabled(const struct namespace *ns)
{
	const struct mount *m;

	for (uint32_t ref = ns->image->mounts; ref; ref = m->next) {
		m = at_ref(ns, ref);
		if (m->has_scratch)
			return true;
	}
	return false;
}

static bool scratch_surrounds(const struct namespace *ns, uint32_t slot)
{
	const struct mount *m = mount_around(ns, slot);

	return m && m->has_scratch;
}

static void totals_add(struct backlog_totals *all, struct sums_below s,
		       int sign)
{
	all->entries += (uint64_t)sign * s.entries;
	all->files += (uint64_t)sign * s.files;
	all->bytes += (uint64_t)sign * s.bytes;
	all->unstored += (uint64_t)sign * s.kept;
}

/* The sums of a directory include those of the mounts below it.  So they are
 * corrected at each mount that differs from the one around it. */
struct backlog_totals backlog_without_scratch(const struct namespace *ns,
					      uint64_t ino)
{
	struct backlog_totals all = { 0 };
	const struct mount *m;
	uint32_t top;

	if (inode_lookup_ino(ns, ino, &top) || !sums_of(ns, top).kept)
		return all;
	totals_add(&all, sums_of(ns, top), !scratch_surrounds(ns, top));
	if (!is_dir(ns, top) || !dir_of(ns, top)->mounts_below)
		return all;
	for (uint32_t ref = ns->image->mounts; ref; ref = m->next) {
		m = at_ref(ns, ref);
		if (m->root != top && is_in_subtree(ns, m->root, top))
			totals_add(&all, sums_of(ns, m->root),
				   scratch_surrounds(
					   ns, inode_at(ns, m->root)->parent) -
					   m->has_scratch);
	}
	return all;
}

struct scratch_totals scratch_count(const struct namespace *ns)
{
	struct scratch_totals all = {
		.bytes = backlog_below(ns, NAMESPACE_ROOT).bytes -
			 backlog_without_scratch(ns, NAMESPACE_ROOT).bytes
	};
	struct subtree walk = { 0 };
	struct inode_view v;

	subtree_start(&walk, NAMESPACE_ROOT);
	while (subtree_next(&walk, ns, &v))
		if (!mode_is_dir(v.mode))
			all.files += flags_are_scratch(v.flags);
		else if (!sums_of(ns, (uint32_t)v.id).kept)
			subtree_skip(&walk);
	subtree_end(&walk);
	return all;
}
