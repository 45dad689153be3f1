/*
 * An index of the storage paths that persist operations refer to.  It shows
 * where the storage is out of date and must not be consulted.
 *
 * The index is a tree with a node for each such path and each of its ancestors.
 * A node exists from the creation of an operation until it is settled
 * (persist_ops.h).  Nodes are in a hash table keyed by parent and name.
 * Testing a path for overlap thus takes one lookup per component, however many
 * operations there are.
 */

#include <string.h>

#include "base/path.h"
#include "core/namespace/changes/target.h"
#include "core/namespace/persist/written.h"
#include "core/namespace/tree/known_dirs.h"

size_t node_bytes(size_t name_len)
{
	return offsetof(struct path_node, name) + name_len;
}

static uint32_t *node_bucket(const struct namespace *ns, uint32_t up,
			     schema_bytes name)
{
	const unsigned char *at = name.ptr;
	uint64_t h = up * UINT64_C(0x9e3779b97f4a7c15);

	for (size_t i = 0; i < name.len; i++)
		h = (h ^ at[i]) * 0x100000001b3;
	h *= 0x9e3779b97f4a7c15;
	return &writing_of(ns)->node_bucket[h >> 40 & (NODE_BUCKETS - 1)];
}

uint32_t node_below(const struct namespace *ns, uint32_t up, schema_bytes name)
{
	const struct path_node *n;
	uint32_t ref;

	for (ref = *node_bucket(ns, up, name); ref; ref = n->next) {
		n = node_of(ns, ref);
		if (n->up == up && n->name_len == name.len &&
		    memcmp(n->name, name.ptr, name.len) == 0)
			break;
	}
	return ref;
}

static uint32_t node_make(struct namespace *ns, uint32_t up, schema_bytes name)
{
	uint32_t ref = node_below(ns, up, name), *bucket;
	struct path_node *n;

	if (ref)
		return ref;
	ref = arena_alloc(&ns->arena, node_bytes(name.len));
	bucket = node_bucket(ns, up, name);
	n = node_of(ns, ref);
	n->up = up;
	n->name_len = (uint16_t)name.len;
	memcpy(n->name, name.ptr, name.len);
	n->next = *bucket;
	*bucket = ref;
	if (up)
		node_of(ns, up)->uses++;
	return ref;
}

uint32_t node_get(struct namespace *ns, uint32_t mount, schema_bytes path)
{
	schema_bytes name = { &mount, sizeof(mount) };
	uint32_t ref = node_make(ns, 0, name);

	for (size_t at = 0;
	     (name.ptr = path_component(path.ptr, path.len, &at, &name.len));
	     at += name.len)
		ref = node_make(ns, ref, name);
	node_of(ns, ref)->uses++;
	return ref;
}

/* Forces a new listing, unless the directory is not in the storage yet. */
static void dir_mark_incomplete(struct namespace *ns, uint32_t dir)
{
	struct own *o = own_of(ns, dir);

	if (own_has(ns, dir, OWN_NOT_STORED))
		return;
	if (o)
		o->flags |= OWN_LISTING_STALE;
	dir_of(ns, dir)->complete_ms = 0;
	note_new_name(ns, dir);
}

void node_put(struct namespace *ns, uint32_t ref)
{
	struct path_node *n;
	uint32_t *at, dir;

	while (ref && !--(n = node_of(ns, ref))->uses) {
		at = node_bucket(ns, n->up,
				 (schema_bytes){ n->name, n->name_len });
		while (*at != ref)
			at = &node_of(ns, *at)->next;
		*at = n->next;
		if (inode_lookup(ns, n->stale_dir, &dir) == 0) {
			dir_mark_incomplete(ns, dir);
			known_dirs_note_settled(ns, dir);
		}
		dir = n->up;
		arena_free(&ns->arena, ref, node_bytes(n->name_len));
		ref = dir;
	}
}

static uint64_t number_of(const struct namespace *ns, uint32_t op)
{
	return op ? ((const struct persist_op *)at_ref(ns, op))->number : 0;
}

struct persist_ops_above persist_ops_above_path(const struct namespace *ns,
						uint32_t mount,
						schema_bytes path)
{
	schema_bytes name = { &mount, sizeof(mount) };
	struct persist_ops_above a = { 0 };
	const struct path_node *n;

	for (size_t at = 0; (a.node = node_below(ns, a.node, name));
	     at += name.len) {
		n = node_of(ns, a.node);
		a.covered |= n->covers != 0;
		a.covers += n->covers;
		a.moves_out |= n->moves_out != 0;
		if (number_of(ns, n->move_in) > number_of(ns, a.move_in))
			a.move_in = n->move_in;
		name.ptr = path_component(path.ptr, path.len, &at, &name.len);
		if (!name.ptr)
			break;
	}
	return a;
}

struct persist_ops_above persist_ops_above_dir(const struct namespace *ns,
					       uint32_t dir)
{
	const struct mount *m = mount_of(ns, dir);
	struct persist_ops_above a = { 0 };
	struct storage_path path;

	if (!m || !ns->image->writing)
		return a;
	/* A path that is too long has no operation, and cannot be listed. */
	if (writing_of(ns)->made > writing_of(ns)->settled &&
	    storage_path_of(ns, dir, &path))
		a = persist_ops_above_path(ns, m->id, path_bytes(&path));
	a.covered |= own_has(ns, dir, OWN_NEW);
	return a;
}

void dir_invalidate_on_settle(struct namespace *ns, uint32_t dir,
			      schema_bytes name)
{
	const uint32_t up = persist_ops_above_dir(ns, dir).node;
	const uint32_t node = up ? node_below(ns, up, name) : 0;

	if (node)
		node_of(ns, node)->stale_dir = inode_id(ns, dir);
}

void dir_invalidate(struct namespace *ns, uint32_t dir, schema_bytes name)
{
	dir_mark_incomplete(ns, dir);
	known_dirs_drop(ns, dir);
	dir_invalidate_on_settle(ns, dir, name);
}

static uint32_t dir_by_id(const struct namespace *ns, uint64_t id)
{
	uint32_t slot;

	if (!ns->image->writing || inode_lookup(ns, id, &slot))
		return 0;
	return is_dir(ns, slot) ? slot : 0;
}

bool persist_ops_dir_is_new(const struct namespace *ns, uint64_t dir)
{
	const uint32_t slot = dir_by_id(ns, dir);

	return slot && own_has(ns, slot, OWN_NEW) &&
	       !own_has(ns, slot, OWN_ASSUMED | OWN_MERGED);
}

bool persist_ops_may_be_stored(const struct namespace *ns, uint64_t id)
{
	uint32_t slot;

	return !inode_lookup(ns, id, &slot) && may_be_stored(ns, slot);
}

bool persist_ops_hide_dir(const struct namespace *ns, uint64_t dir)
{
	const uint32_t slot = dir_by_id(ns, dir);

	return slot && persist_ops_above_dir(ns, slot).covered;
}

bool persist_ops_touch_dir(const struct namespace *ns, uint64_t dir)
{
	const uint32_t slot = dir_by_id(ns, dir);
	struct persist_ops_above a;

	if (!slot)
		return false;
	a = persist_ops_above_dir(ns, slot);
	return a.covered || a.node;
}

bool persist_ops_touch_mounts(const struct namespace *ns, uint64_t dir)
{
	const uint32_t slot = dir_by_id(ns, dir);
	const struct mount *m;

	if (!slot || !tree_leads_to_mount(ns, slot))
		return false;
	for (uint32_t ref = ns->image->mounts; ref; ref = m->next) {
		m = at_ref(ns, ref);
		if (persist_ops_above_dir(ns, m->root).node &&
		    is_in_subtree(ns, m->root, slot))
			return true;
	}
	return false;
}

bool persist_ops_dir_waits(const struct namespace *ns, uint64_t dir)
{
	const uint32_t slot = dir_by_id(ns, dir);

	return slot && !dir_of(ns, slot)->complete_ms &&
	       !own_has(ns, slot, OWN_NEW) &&
	       persist_ops_above_dir(ns, slot).covered;
}

bool persist_ops_hide_name(const struct namespace *ns, uint64_t dir,
			   schema_bytes name)
{
	const uint32_t slot = dir_by_id(ns, dir);
	struct persist_ops_above a;
	uint32_t child;

	if (!slot || !name.len)
		return false;
	a = persist_ops_above_dir(ns, slot);
	if (a.covered || (a.node && node_below(ns, a.node, name)))
		return true;
	child = tree_child(ns, slot, name.ptr, name.len);
	return child && sums_of(ns, child).kept;
}
