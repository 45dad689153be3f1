/* Implements uncompared.h. */

#include "core/namespace/tree/uncompared.h"

#include <sys/param.h>

#include "base/path.h"
#include "core/namespace/changes/file_access.h"
#include "core/namespace/links/link_ops.h"
#include "core/namespace/tree/index.h"
#include "core/namespace/tree/known_dirs.h"

enum { INDEX_ENTRY_SPACE = 32 }; /* more than an entry takes in an index */

uint32_t uncompared_count(const struct namespace *ns, uint32_t dir)
{
	const struct dir *u = uncompared_of(dir_of(ns, dir));

	return u ? u->n_children : 0;
}

uint32_t uncompared_child(const struct namespace *ns, uint32_t dir,
			  schema_bytes name)
{
	const struct dir *u = uncompared_of(dir_of(ns, dir));
	struct index_place p;

	return u && index_seek(ns, u, name.ptr, name.len, &p) ? index_at(ns, &p)
							      : 0;
}

static bool uncompared_has(const struct namespace *ns, uint32_t slot)
{
	return uncompared_child(ns, inode_at(ns, slot)->parent,
				inode_name(ns, slot)) == slot;
}

/* A modified directory is never marked, and neither are its ancestors. */
bool uncompared_covers(const struct namespace *ns, uint32_t slot)
{
	for (; slot != ROOT_SLOT && !own_dir_of(ns, slot);
	     slot = inode_at(ns, slot)->parent)
		if (uncompared_has(ns, slot))
			return true;
	return false;
}

/* ---- the index ---- */

/* Returns false if the name is taken. */
static bool uncompared_insert(struct namespace *ns, struct dir *u,
			      uint32_t slot)
{
	const schema_bytes name = inode_name(ns, slot);
	struct index_place p;

	assert(!own_dir_of(ns, slot) && !dirty_of(ns, slot));
	if (index_seek(ns, u, name.ptr, name.len, &p))
		return false;
	index_insert(ns, u, &p, slot);
	u->n_children++;
	return true;
}

static void uncompared_remove(struct namespace *ns, uint32_t slot)
{
	struct dir *u = uncompared_of(dir_of(ns, inode_at(ns, slot)->parent));
	const schema_bytes name = inode_name(ns, slot);
	struct index_place p;
	const bool found = index_seek(ns, u, name.ptr, name.len, &p);

	assert(found && u);
	index_remove(ns, u, &p);
	u->n_children--;
}

/* Frees an entry that is in no index. */
static void uncompared_free(struct namespace *ns, uint32_t slot)
{
	if (is_dir(ns, slot))
		cut_off(ns, dir_of(ns, slot));
	inode_free(ns, slot);
}

bool uncompared_drop(struct namespace *ns, uint32_t slot)
{
	if (!uncompared_has(ns, slot))
		return false;
	uncompared_remove(ns, slot);
	uncompared_free(ns, slot);
	return true;
}

/* Whether a listing may have passed over the object whose permissions are here.
 * `ops` are those of the directory. */
static bool uncompared_is_hidden(const struct namespace *ns, uint32_t held,
				 const struct persist_ops_above *ops)
{
	const schema_bytes path = inode_name(ns, held);
	schema_bytes name;
	size_t at = 0;
	uint32_t slot;

	name.ptr = path_component(path.ptr, path.len, &at, &name.len);
	if (ops->node && node_below(ns, ops->node, name))
		return true;
	if (ns->image->version < FORMAT_0_10)
		return false;
	slot = tree_child(ns, inode_at(ns, held)->parent, name.ptr, name.len);
	return ops->covered ||
	       (slot && (sums_of(ns, slot).kept ||
			 (is_dir(ns, slot) && name.len == path.len)));
}

/* Returns the first entry from `name` on that holds permissions, and whose
 * object is hidden or is not.  Returns 0 if there is none. */
static uint32_t uncompared_next_held(const struct namespace *ns, uint32_t dir,
				     schema_bytes name, bool hidden)
{
	const struct persist_ops_above ops = persist_ops_above_dir(ns, dir);
	struct index_place p;
	uint32_t slot;

	if (!own_of(ns, dir))
		return 0;
	index_seek(ns, uncompared_of(dir_of(ns, dir)), name.ptr, name.len, &p);
	while ((slot = index_at(ns, &p)) &&
	       (!own_of(ns, slot) ||
		uncompared_is_hidden(ns, slot, &ops) != hidden))
		index_step(&p);
	return slot;
}

void uncompared_drop_all(struct namespace *ns, uint32_t dir)
{
	schema_bytes name = { "", 0 };
	uint32_t slot;

	if (!uncompared_count(ns, dir))
		return;
	if (!uncompared_next_held(ns, dir, name, true)) {
		cut_off(ns, uncompared_of(dir_of(ns, dir)));
		reclaim(ns, RECLAIM_AT_ONCE);
		return;
	}
	for (unsigned n = 0;
	     ns->image->version >= FORMAT_0_10 && n < RECLAIM_AT_ONCE &&
	     (slot = uncompared_next_held(ns, dir, name, false));
	     n++) {
		uncompared_drop(ns, slot);
		name = inode_name(ns, slot); /* A removed inode still has it. */
	}
}

void uncompared_disown_all(struct namespace *ns, uint32_t dir)
{
	struct index_place p;
	uint32_t slot;

	if (!uncompared_count(ns, dir))
		return;
	index_seek(ns, uncompared_of(dir_of(ns, dir)), "", 0, &p);
	for (; (slot = index_at(ns, &p)); index_step(&p))
		if (own_of(ns, slot))
			inode_disown(ns, slot);
}

/* ---- marking ---- */

/* Gives the directory its second index, and returns the first. */
static struct dir *uncompared_make_index(struct namespace *ns, uint32_t dir)
{
	const struct dir *d = dir_of(ns, dir);
	struct inode *i = inode_at(ns, dir);

	assert(ns->image->version >= FORMAT_0_6 && mount_of(ns, dir));
	if (!d->has_uncompared) {
		const uint32_t old = i->dir;

		i->dir = arena_alloc(&ns->arena, 2 * sizeof(*d));
		*dir_of(ns, dir) = *d;
		dir_of(ns, dir)->has_uncompared = true;
		arena_free(&ns->arena, old, sizeof(*d));
	}
	return dir_of(ns, dir);
}

/* The same, but also makes it incomplete and ends a listing in progress. */
static struct dir *uncompared_prepare(struct namespace *ns, uint32_t dir)
{
	struct dir *d = dir_of(ns, dir);

	inode_at(ns, dir)->mtime_ns = dir_time(ns, dir);
	d->complete_ms = 0;
	known_dirs_drop(ns, dir);
	d->flags &= (uint8_t)~DIR_SWEEPING;
	return uncompared_make_index(ns, dir);
}

/* Adds an entry that is in no index, in place of an older one of its name. */
static void uncompared_add(struct namespace *ns, uint32_t dir, uint32_t slot)
{
	while (!uncompared_insert(ns, uncompared_of(dir_of(ns, dir)), slot))
		uncompared_drop(
			ns, uncompared_child(ns, dir, inode_name(ns, slot)));
}

void uncompared_add_new(struct namespace *ns, uint32_t slot)
{
	const uint32_t dir = inode_at(ns, slot)->parent;

	uncompared_make_index(ns, dir);
	uncompared_add(ns, dir, slot);
}

/* Only the entries of the smaller index move, so this mostly takes no time. */
static void uncompared_merge(struct namespace *ns, uint32_t dir)
{
	struct dir *d = dir_of(ns, dir), *u = d + 1;
	const uint64_t moves = MIN(d->n_children, u->n_children);
	uint32_t slot;

	if (!tree_has_space(ns, moves * INDEX_ENTRY_SPACE, moves))
		cut_off(ns, u);
	if (d->n_children < u->n_children) {
		while ((slot = index_pop(ns, d)))
			uncompared_add(ns, dir, slot);
		return;
	}
	while ((slot = index_pop(ns, u)))
		if (!uncompared_insert(ns, d, slot))
			uncompared_free(ns, slot);
	u->index = d->index;
	u->n_children = d->n_children;
	d->index = d->n_children = 0;
}

/* Puts back the children of `dir` that lead to mounts. */
static void uncompared_spare_mounts(struct namespace *ns, uint32_t dir)
{
	const struct mount *m;

	for (uint32_t ref = ns->image->mounts; ref; ref = m->next) {
		uint32_t slot;

		m = at_ref(ns, ref);
		slot = m->root;
		while (slot != ROOT_SLOT && inode_at(ns, slot)->parent != dir)
			slot = inode_at(ns, slot)->parent;
		if (uncompared_has(ns, slot)) {
			uncompared_remove(ns, slot);
			tree_link(ns, slot);
		}
	}
}

void uncompared_mark_all(struct namespace *ns, uint32_t dir)
{
	const struct dir *d = uncompared_prepare(ns, dir);

	uncompared_merge(ns, dir);
	if (d->mounts_below)
		uncompared_spare_mounts(ns, dir);
}

void uncompared_mark(struct namespace *ns, uint32_t dir, schema_bytes name)
{
	uint32_t slot = tree_child(ns, dir, name.ptr, name.len);
	struct file_access access;
	bool passes, overrides;

	uncompared_prepare(ns, dir);
	note_new_name(ns, dir);
	if (slot && is_dir(ns, slot))
		note_gone(ns, slot); /* Clients must look it up again. */
	if (!slot || is_dir(ns, slot) || sums_of(ns, slot).kept)
		return;
	passes = file_access_get(ns, slot, &access);
	overrides = own_has(ns, slot, OWN_OWNER | OWN_LINKED);
	slot = links_split(ns, slot);
	tree_unlink(ns, slot);
	inode_disown(ns, slot);
	uncompared_add(ns, dir, slot);
	if (!passes)
		return;
	file_access_set(ns, slot, &access);
	/* The storage may report this version again, with new permissions. */
	if (!overrides)
		own_of(ns, slot)->flags &= ~(uint32_t)OWN_OWNER;
}

uint32_t uncompared_take(struct namespace *ns, uint32_t dir, schema_bytes name,
			 const struct content *c)
{
	const uint32_t slot = uncompared_child(ns, dir, name);

	if (!slot || ((mode_of(ns, slot) ^ c->mode) & MODE_TYPE))
		return 0;
	uncompared_remove(ns, slot);
	inode_set_seen(ns, slot, 0);
	tree_link(ns, slot);
	if (is_dir(ns, slot)) {
		uncompared_mark_all(ns, slot);
		tree_drop_rival(ns, dir_of(ns, slot));
		dir_of(ns, slot)->flags = 0;
		inode_set_attrs(ns, slot, c);
	}
	return slot;
}
