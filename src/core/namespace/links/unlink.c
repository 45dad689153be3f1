/*
 * Removes one name of a hard-linked file from its link group.  links.h explains
 * the terms *primary* and *secondary*.
 *
 * A secondary simply leaves the group.  The primary first swaps places with a
 * secondary, its *heir*, which then leaves under the primary's old name.
 *
 * Usually the storage state (version, dirty state and persist operations) stays
 * with the name.  That needs no storage request, so a temporary file that is
 * linked and unlinked is uploaded only once.  But if only the primary has an
 * object so far, that object is renamed in the storage to the heir's name.
 */

#include <errno.h>

#include "core/namespace/changes/target.h"
#include "core/namespace/conditions/condition.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/links/link_ops.h"
#include "core/namespace/server_times.h"
#include "core/namespace/tree/index.h"

#define SWAP(type, a, b)               \
	do {                           \
		const type kept = (a); \
		(a) = (b);             \
		(b) = kept;            \
	} while (0)

/* Returns a secondary outside the subtree `top`, preferably a persisted one, or
 * 0 if there is none. */
static uint32_t find_heir(const struct namespace *ns, uint32_t primary,
			  uint32_t top)
{
	uint32_t heir = 0;

	for (uint32_t slot = primary; (slot = link_next(ns, slot));) {
		if (is_in_subtree(ns, slot, top))
			continue;
		if (!is_unpersisted(ns, slot))
			return slot;
		heir = heir ? heir : slot;
	}
	return heir;
}

/* Returns true if the heir depends on the primary's object for its data. */
static bool needs_move(const struct namespace *ns, uint32_t primary,
		       uint32_t heir)
{
	return mode_is_file(mode_of(ns, primary)) &&
	       inode_at(ns, primary)->length && may_be_stored(ns, primary) &&
	       is_unpersisted(ns, heir);
}

/* ---- swapping places ---- */

static void seek_entry(const struct namespace *ns, uint32_t slot,
		       struct index_place *p)
{
	const schema_bytes name = inode_name(ns, slot);
	const bool found =
		index_seek(ns, dir_of(ns, inode_at(ns, slot)->parent), name.ptr,
			   name.len, p);

	assert(found);
}

/* Swaps directory, name and stored version.  No index changes its shape, so a
 * directory walk keeps its position. */
static void swap_names(struct namespace *ns, uint32_t a, uint32_t b)
{
	struct index_place at_a, at_b;

	seek_entry(ns, a, &at_a);
	seek_entry(ns, b, &at_b);
	index_replace(ns, &at_a, a, 0);
	index_replace(ns, &at_b, b, a);
	index_replace(ns, &at_a, 0, b);
	SWAP(uint32_t, inode_at(ns, a)->parent, inode_at(ns, b)->parent);
	inode_swap_data(ns, a, b);
	/* Cached listings have the two ids as cursors. */
	note_new_name(ns, inode_at(ns, a)->parent);
	note_new_name(ns, inode_at(ns, b)->parent);
}

/* Reassigns an operation from either entry to the other.  An outdated operation
 * stays outdated. */
static void swap_op(const struct namespace *ns, struct persist_op *s,
		    uint32_t a, uint32_t b)
{
	if (s->ino != own_of(ns, a)->ino)
		SWAP(uint32_t, a, b);
	if (s->ino != own_of(ns, a)->ino)
		return;
	s->ino = own_of(ns, b)->ino;
	if (s->id == inode_id(ns, a))
		s->id = inode_id(ns, b);
	else
		s->id = 0;
}

static void swap_ops(struct namespace *ns, uint32_t a, uint32_t b)
{
	const struct dirty_state *dirty_states[] = { dirty_of(ns, a),
						     dirty_of(ns, b) };
	struct persist_op *s;

	for (size_t i = 0; i < ARRAY_SIZE(dirty_states); i++)
		if (dirty_states[i] &&
		    (s = persist_op_find(ns, dirty_states[i]->op)))
			swap_op(ns, s, a, b);
	if (!link_awaits_move(ns, a) && !link_awaits_move(ns, b))
		return;
	for (uint32_t ref = writing_of(ns)->moves.first; ref;
	     ref = s->moves.behind) {
		s = at_ref(ns, ref);
		swap_op(ns, s, a, b);
	}
}

/* The primary takes over the heir's dirty state, but keeps its draft unless the
 * storage has those bytes under the heir's name. */
static void swap_dirty_state(struct namespace *ns, uint32_t primary,
			     uint32_t heir)
{
	struct own *p = own_of(ns, primary), *h = own_of(ns, heir);
	/* ATTR_GROWTH describes the content, the other flags the name. */
	const uint32_t differ = (p->flags ^ h->flags) & ~ATTR_GROWTH;
	struct dirty_state *left, *taken;

	if (!p->attrs.mount)
		return; /* outside mounts, there is only the draft */
	swap_ops(ns, primary, heir);
	seen_swap(ns, primary, heir);
	p->flags ^= differ;
	h->flags ^= differ;
	SWAP(uint32_t, p->dirty, h->dirty);
	left = dirty_of(ns, heir);
	taken = dirty_of(ns, primary);
	if (left)
		left->slot = heir;
	if (taken)
		taken->slot = primary;
	if (left && is_unpersisted(ns, primary))
		SWAP(struct draft_ref, left->staged, taken->staged);
}

/* The primary leaves its name to the heir, and takes the heir's. */
static void hand_over(struct namespace *ns, uint32_t primary, uint32_t heir,
		      bool with_state)
{
	char version[VERSION_MAX];
	const struct content c = inode_content(ns, primary, version);
	/* An unpersisted file must be read from its draft or the cache.
	 * Keeping the old version stops another object from being mistaken for
	 * it. */
	const bool keeps_version = is_unpersisted(ns, heir);

	sums_subtract(ns, primary);
	sums_subtract(ns, heir);
	if (with_state)
		swap_dirty_state(ns, primary, heir);
	swap_names(ns, primary, heir);
	sums_add(ns, primary);
	sums_add(ns, heir);
	if (keeps_version)
		inode_set_version(ns, primary, c.version);
	server_times_set(ns, primary,
			 keeps_version ? SERVER_TIME_UNKNOWN
				       : server_times_at(ns, heir));
}

static void move_to_heir(struct namespace *ns, uint32_t primary, uint32_t heir)
{
	const bool taken = may_be_stored(ns, heir);
	const bool moved_over = link_awaits_move(ns, heir);
	const uint64_t made = persist_ops_totals(ns).made;
	struct new_condition condition;
	struct seen_rename seen = seen_rename_begin(ns, primary, heir, false);
	struct storage_path was;
	const bool fits = storage_path_of(ns, primary, &was);

	assert(fits);
	condition_of_heir(ns, heir, &condition);
	hand_over(ns, primary, heir, false);
	seen_rename_arrive(ns, primary, &seen);
	rename_in_storage(ns, primary, &was);
	seen_rename_end(ns, primary, &seen);
	condition_after_rename(ns, primary, &condition, made);
	if (!moved_over)
		condition_adopt_put(ns, primary, heir);
	if (taken)
		own_of(ns, primary)->flags &= ~(uint32_t)OWN_NOT_STORED;
	/* The rename's operations remove the old object. */
	own_of(ns, heir)->flags |= OWN_NOT_STORED;
}

/* ---- leaving ---- */

static void secondary_leave(struct namespace *ns, uint32_t slot)
{
	const uint32_t primary = link_primary(ns, slot);

	note_gone(ns, slot);
	link_table_leave(ns, slot);
	entry_changed(ns, primary);
}

/* `slot` is in the subtree `top`, all of which is about to be removed. */
static uint32_t name_leave(struct namespace *ns, uint32_t slot, uint32_t top,
			   bool deleted)
{
	uint32_t heir;

	if (link_primary(ns, slot) != slot) {
		secondary_leave(ns, slot);
		return slot;
	}
	heir = find_heir(ns, slot, top);
	if (!heir) {
		while (is_linked(ns, slot))
			secondary_leave(ns, link_next(ns, slot));
		return slot;
	}
	if (deleted && needs_move(ns, slot, heir))
		move_to_heir(ns, slot, heir);
	else
		hand_over(ns, slot, heir, true);
	secondary_leave(ns, heir);
	return heir;
}

/* Returns the linked entry after `after` (0 for the first) in a depth-first
 * walk of `top`, skipping other mounts.  Returns 0 at the end. */
static uint32_t next_linked(const struct namespace *ns, uint32_t top,
			    uint32_t after)
{
	uint32_t dir = after ? inode_at(ns, after)->parent : top, slot;
	struct index_place p;

	if (!own_has(ns, top, OWN_LINKS_BELOW))
		return !after && is_linked(ns, top) ? top : 0;
	for (;;) {
		if (after) {
			seek_entry(ns, after, &p);
			index_step(&p);
		} else {
			index_seek(ns, dir_of(ns, dir), "", 0, &p);
		}
		while ((slot = index_at(ns, &p)) &&
		       (!own_has(ns, slot, OWN_LINKED | OWN_LINKS_BELOW) ||
			tree_is_mount_point(ns, slot)))
			index_step(&p);
		if (slot ? is_linked(ns, slot) : dir == top)
			return slot;
		after = slot ? 0 : dir;
		dir = slot ? slot : inode_at(ns, dir)->parent;
	}
}

static uint32_t names_leave(struct namespace *ns, uint32_t top, bool deleted)
{
	if (is_linked(ns, top))
		return name_leave(ns, top, top, deleted);
	for (uint32_t slot = 0; (slot = next_linked(ns, top, slot));)
		slot = name_leave(ns, slot, top, deleted);
	return top;
}

uint32_t links_split(struct namespace *ns, uint32_t slot)
{
	return names_leave(ns, slot, false);
}

uint32_t links_unlink(struct namespace *ns, uint32_t slot)
{
	return names_leave(ns, slot, true);
}

int links_may_unlink(const struct namespace *ns, uint32_t top, bool cache_only)
{
	struct storage_path path;
	uint64_t space = 0;
	uint32_t heir;

	for (uint32_t slot = 0; (slot = next_linked(ns, top, slot));) {
		heir = link_primary(ns, slot) == slot ? find_heir(ns, slot, top)
						      : 0;
		if (!heir || !needs_move(ns, slot, heir))
			continue;
		if (!cache_only && !storage_path_of(ns, slot, &path))
			return -ENAMETOOLONG;
		space += persist_op_space(ns, heir);
	}
	if (!space)
		return 0;
	if (cache_only || writing_of(ns)->n_moves >= MOVES_MAX)
		return -EAGAIN;
	return tree_has_space(ns, CHANGE_SPACE + space, 0) ? 0 : -ENOSPC;
}
