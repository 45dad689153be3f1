/* Implements access_bound.h. */

#include "core/namespace/changes/access_bound.h"

#include "base/acl_limits.h"
#include "core/namespace/format.h"
#include "core/namespace/tree/index.h"

static_assert(OWN_LINKS_BELOW < 1 << BOUND_SHIFT &&
		      BOUND_CLOSED <= UINT32_MAX >> BOUND_SHIFT,
	      "a bound must fit above the other flags");

uint32_t bound_of_access(const struct mount *m, uint32_t mode, uint32_t uid,
			 uint32_t gid)
{
	const uint32_t owner = uid == m->uid ? BOUND_OWNER : 0;
	uint32_t rights = acl_limited_mode(mode) & 077;

	if (gid != m->gid)
		rights = mode_common_rights(rights);
	if (mode_is_file(mode))
		return owner | BOUND_DIRS | rights;
	if (!mode_is_dir(mode))
		return BOUND_ALL;
	if (mode & MODE_STICKY)
		rights &= ~022U;
	/* A directory that is created in its place would not shield its files.
	 */
	return owner | rights << 6 | (rights & 011) * 7;
}

uint32_t bound_get(const struct namespace *ns, uint32_t slot)
{
	const struct own *o = own_of(ns, slot);

	return o ? o->flags >> BOUND_SHIFT : BOUND_ALL;
}

void bound_set(struct namespace *ns, uint32_t slot, uint32_t bound)
{
	struct own *o = own_of(ns, slot);

	assert(namespace_has_format(ns, FORMAT_0_10));
	o->flags =
		(o->flags & ((1U << BOUND_SHIFT) - 1)) | bound << BOUND_SHIFT;
}

static bool has_bounds(const struct namespace *ns, uint32_t slot)
{
	return namespace_has_format(ns, FORMAT_0_10) && mount_of(ns, slot);
}

/* Returns 0 for the root of a mount. */
static uint32_t parent_in_mount(const struct namespace *ns, uint32_t slot)
{
	return tree_is_mount_point(ns, slot) ? 0 : inode_at(ns, slot)->parent;
}

uint32_t bound_in_force(const struct namespace *ns, uint32_t dir)
{
	uint32_t bound = BOUND_ALL;

	if (!has_bounds(ns, dir))
		return bound;
	for (; dir; dir = parent_in_mount(ns, dir))
		if (bound_get(ns, dir) & BOUND_CLOSED)
			bound = bound_meet(bound, bound_get(ns, dir));
	return bound;
}

void bound_narrow(struct namespace *ns, uint32_t dir, uint32_t bound)
{
	while (dir && !own_of(ns, dir))
		dir = parent_in_mount(ns, dir);
	/* A bound is never wider than those below it. */
	for (; dir; dir = parent_in_mount(ns, dir), bound &= BOUND_ALL) {
		const uint32_t was = bound_get(ns, dir);

		if (bound_meet(was, bound) == was)
			return;
		bound_set(ns, dir, bound_meet(was, bound));
	}
}

void bound_note(struct namespace *ns, uint32_t slot)
{
	const struct attrs *a = attrs_of(ns, inode_at(ns, slot));
	schema_bytes acl;
	uint32_t bound;

	if (!has_bounds(ns, slot) || !own_of(ns, slot) ||
	    tree_is_mount_point(ns, slot))
		return;
	acl = xattrs_access_acl(ns, slot);
	bound = bound_of_access(
		mount_of(ns, slot),
		a->mode | (acl.len ? acl_limits_of_posix(acl.ptr, acl.len) : 0),
		a->uid, a->gid);
	if (is_dir(ns, slot))
		bound &= bound_get(ns, slot);
	bound_narrow(ns, inode_at(ns, slot)->parent, bound);
}

/* The caller has checked the space for a struct own_dir. */
void bound_close(struct namespace *ns, uint32_t dir, uint32_t bound)
{
	if (!(bound & BOUND_CLOSED))
		return;
	inode_own(ns, dir);
	bound_narrow(ns, dir, bound);
}

/* A listing passes over the names of operations, and of files that the storage
 * lacks.  Their objects may still come back. */
void bound_dir_listed(struct namespace *ns, uint32_t dir)
{
	const uint32_t bound = bound_get(ns, dir);
	struct persist_ops_above ops;
	struct index_place p;
	uint32_t slot;

	if (!(bound & BOUND_CLOSED))
		return;
	ops = persist_ops_above_dir(ns, dir);
	if (ops.node || ops.covered)
		return;
	index_seek(ns, dir_of(ns, dir), "", 0, &p);
	for (; (slot = index_at(ns, &p)); index_step(&p)) {
		if (!is_dir(ns, slot) && sums_of(ns, slot).kept)
			return;
		if (!is_dir(ns, slot) || tree_is_mount_point(ns, slot) ||
		    !mount_of(ns, slot))
			continue;
		if (!tree_has_space(ns, CHANGE_SPACE, 0))
			return;
		bound_close(ns, slot, bound);
	}
	bound_set(ns, dir, bound & BOUND_ALL);
}
