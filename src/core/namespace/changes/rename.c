/*
 * Applies the `rename` journal record, and creates the persist operations that
 * repeat the rename in the storage.
 *
 * An entry that the storage may have is renamed there too, by a persist
 * operation called a move.  An entry that the storage does not have yet needs
 * no move: it is uploaded under the name that it has when the leader schedules
 * its write-back, and a file that it replaces stays in the storage until then.
 *
 * An outdated stored version is never moved, because other readers of the
 * storage would mistake it for the file.  Instead, the current version is
 * uploaded immediately, and the old one is deleted afterwards.
 *
 * Two stored entries are exchanged through a unique temporary name.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/path.h"
#include "core/namespace/changes/file_access.h"
#include "core/namespace/changes/target.h"
#include "core/namespace/conditions/condition.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_ops.h"
#include "core/namespace/server_times.h"
#include "core/namespace/tree/known_dirs.h"

#define SWAP_NAME_MAX 48

/* Each mount may have this many pending moves, even beyond MOVES_MAX. */
#define MOVES_OF_EACH_MOUNT 256

/* A copy of a name that stays valid while entries move. */
struct name_copy {
	schema_bytes name;
	char bytes[PATH_NAME_MAX];
};

static void copy_name(struct name_copy *to, schema_bytes name)
{
	memcpy(to->bytes, name.ptr, name.len);
	to->name = (schema_bytes){ to->bytes, name.len };
}

/* Checks that `slot` may replace `old`, by the rules of rename(2). */
static int may_replace(const struct namespace *ns, uint32_t slot, uint32_t old)
{
	if (is_read_only(ns, old))
		return -EROFS;
	if (!is_dir(ns, old))
		return is_dir(ns, slot) ? -ENOTDIR : 0;
	if (!is_dir(ns, slot))
		return -EISDIR;
	return tree_is_mount_point(ns, old) ? -EBUSY : check_dir_empty(ns, old);
}

static bool has_too_many_moves(const struct namespace *ns, uint32_t slot)
{
	const struct writing *all = writing_of(ns);
	const uint32_t mount = mount_of(ns, slot)->id;
	const struct persist_op *s;
	uint32_t own = 0;

	if (all->n_moves < MOVES_MAX || !namespace_has_format(ns, FORMAT_0_3))
		return all->n_moves >= MOVES_MAX;
	for (uint32_t ref = all->moves.first; ref && own < MOVES_OF_EACH_MOUNT;
	     ref = s->moves.behind) {
		s = at_ref(ns, ref);
		own += s->mount == mount;
	}
	return own == MOVES_OF_EACH_MOUNT;
}

/* Checks that the entry and its descendants can move into `dir` under a name of
 * this length. */
static int may_move_into(const struct namespace *ns, uint32_t slot,
			 uint32_t dir, size_t name_len)
{
	const struct own_dir *d = own_dir_of(ns, slot);
	const size_t below = d && dir_of(ns, slot)->n_children ? d->longest : 0;
	const size_t len = path_length(ns, dir) + 1 + name_len;
	int rv;

	if (!ns->image->writing)
		return 0;
	if (mount_around(ns, slot) != mount_around(ns, dir))
		return -EXDEV;
	if (len > path_length(ns, slot) && len + below > PATH_BYTES_MAX)
		return -ENAMETOOLONG;
	if (may_be_stored(ns, slot) && has_too_many_moves(ns, slot))
		return -EAGAIN;
	rv = check_quota(ns, dir, slot, sums_of(ns, slot).bytes);
	if (!rv)
		rv = may_change(ns, slot);
	return rv ? rv : may_change(ns, dir);
}

/* Resolves the destination of the rename. */
static int resolve_destination(const struct namespace *ns,
			       const struct rename_record *r,
			       const struct target *from, struct target *to)
{
	int rv = target_follow(ns, &r->to, to);

	if (rv)
		return rv;
	if (r->into && to->slot && is_dir(ns, to->slot)) {
		if (refuses_names(ns, to->slot))
			return -EROFS;
		to->dir = to->slot;
		to->name = inode_name(ns, from->slot);
		to->slot = tree_child(ns, to->dir, to->name.ptr, to->name.len);
	}
	if (to->more)
		return -ENOENT;
	return is_in_subtree(ns, to->dir, from->slot) ? -EINVAL : 0;
}

static void move_entry(struct namespace *ns, uint32_t slot, uint32_t dir,
		       schema_bytes name)
{
	rules_move(ns, slot, dir, name);
	tree_move(ns, slot, dir, name);
}

/* Updates an entry that has just received its new name. */
static void note_renamed(struct namespace *ns, uint32_t slot)
{
	struct dirty_state *l;
	bool is_provisional;

	if (!ns->image->writing)
		return;
	/* A move by copying changes the stored mtime; keep ours, unless it is
	 * only provisional. */
	is_provisional = is_dir(ns, slot) && dir_time_pending(ns, slot) &&
			 namespace_has_format(ns, FORMAT_0_5);
	server_times_keep(ns, slot);
	entry_changed(ns, slot)->flags |= is_provisional ? 0 : OWN_TIME;
	l = dirty_of(ns, slot);
	if (!l)
		return;
	notes_touch(ns, note_of_entry(own_of(ns, slot)->dirty));
	l->renamed = true;
	l->refused = false;
	backlog_requeue(ns, slot);
}

/* Gets the entry's storage path.  Earlier checks guarantee that it fits. */
static void get_storage_path(const struct namespace *ns, uint32_t slot,
			     struct storage_path *out)
{
	const bool fits = storage_path_of(ns, slot, out);

	assert(fits);
}

/* Returns true if the file awaits a put, and a move could bring outdated
 * content to its new name.  The move of a symbolic link may bring nothing. */
static bool is_stored_older(const struct namespace *ns, uint32_t slot)
{
	const struct dirty_state *l = dirty_of(ns, slot);

	return !is_dir(ns, slot) && is_unpersisted(ns, slot) &&
	       l->type != WRITE_MUST_CACHE &&
	       ((l->needs & NEEDS_PUT) || !l->first ||
		(mode_is_link(mode_of(ns, slot)) &&
		 namespace_has_format(ns, FORMAT_0_5)));
}

/* Creates the operations for a renamed entry that may be stored at `from`. */
static void mirror_rename(struct namespace *ns, uint32_t slot,
			  const struct storage_path *from,
			  const struct storage_path *to)
{
	struct persist_op *exclusive = condition_exclusive_put(ns, slot);
	struct dirty_state *l = dirty_of(ns, slot);

	if (l && l->writing) {
		/* It is uncommitted, so the object there is one it replaced. */
		persist_op_delete_source(ns, slot, path_bytes(from),
					 path_bytes(to));
		own_of(ns, slot)->flags |= OWN_NOT_STORED;
	} else if (exclusive || is_stored_older(ns, slot)) {
		persist_op_put_and_delete(ns, slot, path_bytes(from),
					  path_bytes(to));
	} else {
		persist_op_move(ns, slot, path_bytes(from), path_bytes(to));
	}
	condition_leave_name(ns, exclusive);
	if (l)
		l->first = false;
}

void rename_in_storage(struct namespace *ns, uint32_t slot,
		       const struct storage_path *was)
{
	struct storage_path is;

	note_renamed(ns, slot);
	get_storage_path(ns, slot, &is);
	mirror_rename(ns, slot, was, &is);
}

/* Removes `old`, which `slot` replaces.  Returns true if its object stays in
 * the storage until a move or put overwrites it. */
static bool remove_replaced(struct namespace *ns, uint32_t slot, uint32_t old)
{
	bool stays;

	old = links_unlink(ns, old);
	stays = may_be_stored(ns, old);
	note_ended(ns, old);
	persist_op_retire_link(ns, old);
	if (stays && (is_dir(ns, old) || (!may_be_stored(ns, slot) &&
					  !is_unpersisted(ns, slot)))) {
		persist_op_delete(ns, old, PERSIST_OP_DELETE);
		stays = false;
	}
	if (stays)
		file_access_displace(ns, old, slot);
	rules_remove(ns, old);
	tree_remove(ns, old);
	return stays;
}

static int rename_over(struct namespace *ns, const struct rename_record *r,
		       const struct target *from, const struct target *to)
{
	const uint32_t slot = from->slot;
	const bool merges = r->unchecked && is_dir(ns, slot) &&
			    !is_scratch(ns, slot) && may_be_stored(ns, to->dir);
	const bool was_free =
		merges &&
		known_dirs_has_slot(ns, to->slot ? to->slot : to->dir);
	const bool placed = may_be_stored(ns, slot);
	const bool shadows = to->slot && own_has(ns, to->slot, OWN_SHADOWS);
	struct new_condition condition;
	struct storage_path was, is;
	struct seen_rename seen;
	uint64_t made;
	bool taken;
	int rv = to->slot ? may_replace(ns, slot, to->slot) : 0;

	if (!rv && ns->image->writing && !to->slot &&
	    to->name.len > NEW_NAME_MAX)
		rv = -ENAMETOOLONG;
	if (!rv)
		rv = may_move_into(ns, slot, to->dir, to->name.len);
	if (!rv && to->slot)
		rv = may_change(ns, to->slot);
	if (!rv && merges)
		rv = unchecked_may_merge(ns, slot);
	if (!rv && to->slot)
		rv = links_may_unlink(ns, to->slot, false);
	if (rv)
		return rv;
	if (!tree_has_space(ns, CHANGE_SPACE, 1))
		return -ENOSPC;
	if (placed)
		get_storage_path(ns, slot, &was);
	condition_of_rename(ns, r, slot, to->slot, &condition);
	seen = seen_rename_begin(ns, slot, to->slot, r->unchecked || r->undo);
	taken = to->slot && remove_replaced(ns, slot, to->slot);
	if (!taken && condition.kind == REQUIRES_VERSION) {
		/* That version moves to another name of its file first. */
		condition.kind = REQUIRES_ABSENT;
		condition.version_len = 0;
		condition.unsure = false;
	}
	if (!placed)
		persist_op_retire_link(ns, slot);
	made = persist_ops_totals(ns).made;
	move_entry(ns, slot, to->dir, to->name);
	note_renamed(ns, slot);
	seen_rename_arrive(ns, slot, &seen);
	if (shadows)
		own_of(ns, slot)->flags |= OWN_SHADOWS;
	if (namespace_has_format(ns, FORMAT_0_4) && is_dir(ns, slot) &&
	    sums_of(ns, slot).files)
		dir_of(ns, slot)->flags |= DIR_RENAMED;
	if (merges)
		unchecked_merge(ns, slot,
				placed ? path_bytes(&was)
				       : (schema_bytes){ "", 0 },
				was_free);
	if (placed) {
		get_storage_path(ns, slot, &is);
		mirror_rename(ns, slot, &was, &is);
	}
	seen_rename_end(ns, slot, &seen);
	condition_after_rename(ns, slot, &condition, made);
	if (taken)
		own_of(ns, slot)->flags &= ~(uint32_t)OWN_NOT_STORED;
	return 0;
}

static int may_exchange(const struct namespace *ns, const struct target *a,
			const struct target *b)
{
	int rv = is_read_only(ns, b->slot) ? -EROFS : may_leave(ns, b->slot);

	if (!rv && is_in_subtree(ns, a->dir, b->slot))
		rv = -EINVAL;
	if (!rv)
		rv = may_move_into(ns, a->slot, b->dir, b->name.len);
	if (!rv)
		rv = may_move_into(ns, b->slot, a->dir, a->name.len);
	if (!rv && may_be_stored(ns, a->slot) && may_be_stored(ns, b->slot))
		rv = may_move_into(ns, a->slot, a->dir, SWAP_NAME_MAX);
	return rv;
}

/* Builds a sibling path of `p` that is unique to this operation and cluster.
 * `name_len` is the length of the last component of `p`. */
static void swap_path(const struct namespace *ns, const struct storage_path *p,
		      size_t name_len, struct storage_path *out)
{
	const uint8_t *uuid = ns->image->uuid;
	char name[SWAP_NAME_MAX];
	const size_t n = (size_t)snprintf(
		name, sizeof(name), ".swap-acached-%02x%02x%02x%02x-%" PRIu64,
		uuid[0], uuid[1], uuid[2], uuid[3], writing_of(ns)->made + 1);

	out->len = p->len - name_len;
	assert(out->len + n <= PATH_BYTES_MAX);
	memcpy(out->bytes, p->bytes, out->len);
	memcpy(out->bytes + out->len, name, n);
	out->len += n;
}

static int exchange(struct namespace *ns, const struct target *a,
		    const struct target *b)
{
	const schema_bytes aside = { "/", 1 }; /* no entry has this name */
	struct storage_path at_a, at_b, swap;
	struct seen_rename seen_a, seen_b;
	struct name_copy of_a, of_b;
	int rv = may_exchange(ns, a, b);

	if (rv)
		return rv;
	seen_attach(ns, a->slot);
	seen_attach(ns, b->slot);
	seen_a = seen_rename_begin(ns, a->slot, b->slot, false);
	seen_b = seen_rename_begin(ns, b->slot, a->slot, false);
	copy_name(&of_a, a->name);
	copy_name(&of_b, b->name);
	move_entry(ns, a->slot, a->dir, aside);
	move_entry(ns, b->slot, a->dir, of_a.name);
	move_entry(ns, a->slot, b->dir, of_b.name);
	note_renamed(ns, a->slot);
	note_renamed(ns, b->slot);
	if (!mount_of(ns, a->slot))
		return 0;
	get_storage_path(ns, b->slot, &at_a);
	get_storage_path(ns, a->slot, &at_b);
	swap = at_a;
	if (may_be_stored(ns, a->slot) && may_be_stored(ns, b->slot)) {
		struct seen_rename via = seen_rename_via(ns, a->slot, &seen_a);

		/* This move is ordered after any put in progress. */
		conditions_drop(ns, a->slot);
		swap_path(ns, &at_a, of_a.name.len, &swap);
		persist_op_move(ns, a->slot, path_bytes(&at_a),
				path_bytes(&swap));
		seen_rename_end(ns, a->slot, &via);
	}
	seen_rename_arrive(ns, b->slot, &seen_b);
	if (may_be_stored(ns, b->slot))
		mirror_rename(ns, b->slot, &at_b, &at_a);
	seen_rename_end(ns, b->slot, &seen_b);
	seen_rename_arrive(ns, a->slot, &seen_a);
	if (may_be_stored(ns, a->slot))
		mirror_rename(ns, a->slot, &swap, &at_b);
	seen_rename_end(ns, a->slot, &seen_a);
	conditions_drop(ns, a->slot);
	conditions_drop(ns, b->slot);
	return 0;
}

int rename_apply(struct namespace *ns, const struct rename_record *r,
		 struct namespace_result *res)
{
	struct target from, to;
	int rv = r->exchange && (r->keep || r->into) ? -EINVAL : 0;

	if (!rv)
		rv = target_find(ns, &r->from, &from);
	if (!rv)
		rv = may_leave(ns, from.slot);
	if (!rv)
		rv = resolve_destination(ns, r, &from, &to);
	if (rv)
		return rv;
	res->id = inode_id(ns, link_primary(ns, from.slot));
	if (r->only &&
	    (!to.slot || inode_id(ns, link_primary(ns, to.slot)) != r->only))
		return ERR_CHANGED;
	if (to.slot && r->keep)
		return -EEXIST;
	if (to.slot == from.slot)
		return 0;
	if (to.slot && link_primary(ns, to.slot) == (uint32_t)res->id) {
		/* Both names stay, which the caller does not expect. */
		ns->changed_all = true;
		return 0;
	}
	if (r->exchange)
		rv = to.slot ? exchange(ns, &from, &to) : -ENOENT;
	else
		rv = rename_over(ns, r, &from, &to);
	if (rv)
		return rv;
	dir_written(ns, from.dir);
	if (to.dir != from.dir)
		dir_written(ns, to.dir);
	dir_left(ns, from.dir);
	return 0;
}
