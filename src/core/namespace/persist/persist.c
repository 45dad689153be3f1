/*
 * Applies the journal records in which the leader reports the progress of
 * write-back: `persist` and `moved`.
 *
 * Changed entries wait in a backlog.  When the leader selects (*claims*) one
 * for write-back, a persist operation is created for it (persist_ops.h).  When
 * the operation ends, the entry leaves the backlog unless it has changed in the
 * meantime.  It keeps its id, and records the version that it now has in the
 * storage.
 *
 * If the namespace's memory (the arena) is full, only those items of a record
 * that fit take effect.
 */

#include <errno.h>

#include "core/namespace/changes/comeback.h"
#include "core/namespace/conditions/condition.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/conditions/seen_trees.h"
#include "core/namespace/format.h"
#include "core/namespace/persist/refusals.h"
#include "core/namespace/server_times.h"

#define PERSIST_BATCH 1000
#define END_SPACE     (UINT64_C(16) << 10) /* a name, a version, a target */

/* A move or attribute change has turned the stored version `was` into
 * `version`.  If `was` is not the version that the entry knows, the content may
 * differ, so the entry becomes OWN_UNSURE. */
static void follow_version(struct namespace *ns, uint32_t slot,
			   schema_bytes was, schema_bytes version)
{
	struct stored_version known;
	schema_bytes target;

	if (is_dir(ns, slot))
		return;
	inode_strings(ns, slot, &known, &target);
	if (version_is(known, version))
		return;
	if (was.len && version.len && version_is(known, was))
		inode_set_version(ns, slot, version);
	else
		own_of(ns, slot)->flags |= OWN_UNSURE;
}

/* The same for an operation on the file itself.  If the version was known for
 * certain and the only attempt found a different one, another writer made
 * it. */
static void follow_op(struct namespace *ns, uint32_t slot,
		      const struct persist_op_end *end)
{
	const bool was_sure = !own_has(ns, slot, OWN_UNSURE);

	follow_version(ns, slot, end->was, end->version);
	if (end->version.len)
		server_times_copied(ns, slot, end->server_time);
	if (was_sure && own_has(ns, slot, OWN_UNSURE) && end->was.len &&
	    !condition_was_attempted(end) &&
	    namespace_has_format(ns, FORMAT_0_3))
		own_of(ns, slot)->flags |= OWN_FOREIGN;
}

static void set_journal_only(struct namespace *ns, uint32_t slot, bool only)
{
	struct own *o = own_of(ns, slot);

	o->flags &= ~(uint32_t)OWN_JOURNAL_ONLY;
	o->flags |= only ? OWN_JOURNAL_ONLY : 0;
}

void stored_below(struct namespace *ns, uint32_t slot)
{
	while (!tree_is_mount_point(ns, slot)) {
		slot = inode_at(ns, slot)->parent;
		if (!own_has(ns, slot, OWN_JOURNAL_ONLY))
			continue;
		sums_subtract(ns, slot);
		set_journal_only(ns, slot, false);
		sums_add(ns, slot);
		note_attrs(ns, slot);
	}
}

static void put_done(struct namespace *ns, uint32_t slot, struct dirty_state *l,
		     const struct persist_op_end *end)
{
	struct own *o = own_of(ns, slot);

	o->flags &= ~(uint32_t)(OWN_NEW | OWN_UNSURE | OWN_FOREIGN);
	l->first &= !namespace_has_format(ns, FORMAT_0_4);
	set_journal_only(ns, slot, false);
	if (is_dir(ns, slot) && mount_of(ns, slot)->stores_links) {
		/* It may have no marker when it is emptied later: dir_left().
		 */
		dir_of(ns, slot)->flags |= DIR_TIME_OURS;
	} else if (is_dir(ns, slot)) {
		dir_of(ns, slot)->flags &= (uint8_t)~DIR_TIME_OURS;
	} else if (!(l->needs & NEEDS_PUT)) {
		l->staged = (struct draft_ref){ 0 };
		inode_set_version(ns, slot, end->version);
		server_times_set(ns, slot, end->server_time);
	}
}

static void put_not_storable(struct namespace *ns, uint32_t slot,
			     struct dirty_state *l)
{
	struct own *o = own_of(ns, slot);

	if (is_dir(ns, slot)) {
		o->flags &= ~(uint32_t)OWN_NEW;
		dir_of(ns, slot)->flags |= DIR_TIME_OURS;
		set_journal_only(ns, slot, true);
		l->needs = 0;
		/* Its entries have left since the put began. */
		if (mount_of(ns, slot)->stores_links &&
		    !dir_of(ns, slot)->n_children)
			l->needs = NEEDS_PUT;
	} else if (l->renamed) {
		/* The file that it has replaced is still there. */
		l->needs |= NEEDS_PUT;
	} else if (mode_is_file(o->attrs.mode)) {
		o->flags |= OWN_NOT_STORED;
		l->needs |= NEEDS_PUT;
		l->refused = true;
	} else {
		o->flags |= OWN_NOT_STORED;
		set_journal_only(ns, slot, true);
		l->needs = 0;
	}
}

/* Handles the end of the put or attribute change that has claimed an entry. */
static void claim_ended(struct namespace *ns, uint32_t slot,
			const struct persist_op_end *end)
{
	struct own *o = own_of(ns, slot);
	struct dirty_state *l = dirty_of(ns, slot);
	const bool put = l->claimed & NEEDS_PUT,
		   done = end->result == PERSIST_OP_DONE;

	sums_subtract(ns, slot);
	if (end->result == PERSIST_OP_ABANDONED) {
		l->needs |= l->claimed;
		o->flags |= put ? 0 : OWN_UNSURE;
	} else if (put && !done) {
		put_not_storable(ns, slot, l);
	} else {
		l->since = l->since_claim;
		if (put)
			put_done(ns, slot, l, end);
		else if (done && !(l->needs & NEEDS_PUT) &&
			 (end->version.len ||
			  !namespace_has_format(ns, FORMAT_0_3)))
			follow_op(ns, slot, end);
	}
	o->flags |= OWN_OWNER;
	if (done && end->has_attrs)
		o->flags &= ~(uint32_t)OWN_OWNER;
	l->op = 0;
	l->claimed = 0;
	backlog_requeue(ns, slot);
	sums_add(ns, slot);
	note_attrs(ns, slot);
	if (put && done)
		stored_below(ns, slot);
}

/* Invalidates the parent of `path`, so that an object that was not moved or
 * deleted is discovered again. */
static void invalidate_parent_of(struct namespace *ns,
				 const struct persist_op *s, schema_bytes path)
{
	const char *bytes = path.ptr;
	size_t at = path.len;
	uint32_t dir;

	while (at > 0 && bytes[at - 1] != '/')
		at--;
	/* Later moves of the directory take the object along. */
	dir = at && namespace_has_format(ns, FORMAT_0_10)
		      ? entry_after_moves(ns, s,
					  (schema_bytes){ bytes, at - 1 })
		      : entry_at(ns, s->mount, (schema_bytes){ bytes, at });
	if (!dir || !is_dir(ns, dir))
		return;
	path = (schema_bytes){ bytes + at, path.len - at };
	dir_invalidate(ns, dir, path);
}

/* A move or delete has left its object where it was. */
static void show_unchanged(struct namespace *ns, const struct persist_op *s,
			   const struct persist_op_end *end)
{
	if (persist_op_covers(s) && !persist_op_moves_spill(s) &&
	    !end->version.len)
		comeback_op_failed(ns, s);
	invalidate_parent_of(ns, s, persist_op_path(s));
	if (s->kind == PERSIST_OP_MOVE)
		invalidate_parent_of(ns, s, persist_op_to(s));
}

/* A worker that has not found the upload reports no version. */
static bool has_lost_spill(const struct namespace *ns,
			   const struct persist_op *s, uint32_t slot,
			   const struct persist_op_end *end)
{
	return persist_op_moves_spill(s) &&
	       end->result != PERSIST_OP_CONFLICT && !end->version.len &&
	       inode_id(ns, slot) == s->id;
}

/* Returns false if the operation is to end as abandoned instead. */
static bool resolve_conflict(struct namespace *ns, struct persist_op *s,
			     const struct persist_op_end *end)
{
	const enum seen_verdict verdict = seen_resolve(ns, s, end);

	if (verdict == SEEN_NOT_IMPLIED)
		conflict_resolve(ns, s, end);
	return verdict != SEEN_ABANDON;
}

static void end_one(struct namespace *ns, struct persist_op *s,
		    const struct persist_op_end *end)
{
	const struct persist_op_end abandoned = {
		.step = end->step, .result = PERSIST_OP_ABANDONED
	};
	uint32_t slot;
	const bool exists = inode_lookup_ino(ns, s->ino, &slot) == 0;
	const struct dirty_state *l;

	if (exists && has_lost_spill(ns, s, slot, end)) {
		/* Without space it stays pending, and the leader retries. */
		if (!tree_has_space(ns, CONFLICT_SPACE, 0))
			return;
		conflict_lose_spill(ns, s, slot);
		persist_op_end(ns, s);
		return;
	}
	seen_op_ended(ns, s, end);
	seen_inherit(ns, end->heir, end->was);
	comeback_spared(ns, s, end->heir);
	if (end->result == PERSIST_OP_DONE)
		comeback_op_done(ns, s, end->version);
	if (!exists)
		condition_replaced_op_ended(ns, s, end);
	if (condition_end_cleanup(ns, s, end)) {
		if (end->mode)
			invalidate_parent_of(ns, s, persist_op_path(s));
	} else if (exists && condition_end_adopted(ns, slot, s, end)) {
		persist_op_end(ns, s);
		return;
	} else if (end->result == PERSIST_OP_CONFLICT) {
		if (resolve_conflict(ns, s, end))
			return;
		end = &abandoned;
		if (exists)
			condition_op_ended(ns, slot, s, end);
	} else if (exists) {
		condition_op_ended(ns, slot, s, end);
	}
	if (s->kind == PERSIST_OP_PUT || s->kind == PERSIST_OP_ATTRS) {
		l = exists ? dirty_of(ns, slot) : NULL;
		if (l && l->op == s->number)
			claim_ended(ns, slot, end);
	} else if (end->result == PERSIST_OP_ABANDONED) {
		show_unchanged(ns, s, end);
	} else if (s->kind == PERSIST_OP_MOVE && exists &&
		   !is_unpersisted(ns, slot) && inode_id(ns, slot) == s->id) {
		if (persist_op_moves_spill(s))
			inode_set_version(ns, slot, end->version);
		else
			follow_op(ns, slot, end);
		if (is_dir(ns, slot)
			    ? mount_of(ns, slot)->stores_links &&
				      !own_has(ns, slot, OWN_JOURNAL_ONLY)
			    : end->version.len > 0)
			stored_below(ns, slot);
	}
	persist_op_end(ns, s);
}

/* Returns the entry if `s` is the put of its current version and path. */
static uint32_t entry_of_put(const struct namespace *ns,
			     const struct persist_op *s)
{
	const uint32_t slot = entry_at(ns, s->mount, persist_op_path(s));
	const struct dirty_state *l = slot ? dirty_of(ns, slot) : NULL;

	if (!l || l->op != s->number || l->renamed || (l->needs & NEEDS_PUT))
		return 0;
	return slot;
}

/* For its entry and its conditions, a refused operation is an abandoned one. */
static void end_or_refuse(struct namespace *ns, struct persist_op *s,
			  const struct persist_op_end *end)
{
	const struct persist_op_end abandoned = {
		.step = end->step, .result = PERSIST_OP_ABANDONED
	};
	const bool refused = end->result == PERSIST_OP_REFUSED;
	const uint32_t slot = refused ? entry_of_put(ns, s) : 0;
	const struct persist_op_end done = { .step = end->step };

	if (end->result == PERSIST_OP_VANISHED && !refusals_miss_source(ns, s))
		end = &done;
	if (end->result == PERSIST_OP_VANISHED &&
	    !tree_has_space(ns, REFUSAL_SPACE, 0))
		return;
	if (refused && (!tree_has_space(ns, REFUSAL_SPACE, 0) ||
			refusals_keep_spill(ns, s, end)))
		return;
	end_one(ns, s, refused ? &abandoned : end);
	/* A conflict may have freed the operation. */
	if (end->result != PERSIST_OP_CONFLICT && s->end_order)
		refusals_op_ended(ns, s, slot, end);
}

static void request_persist(struct namespace *ns, uint64_t ino)
{
	struct dirty_state *l;
	uint32_t slot;

	if (inode_lookup_ino(ns, ino, &slot) || !mount_of(ns, slot))
		return;
	l = dirty_of(ns, slot);
	if (!l)
		return;
	if (persistence_of(ns, slot) == NOT_PERSISTED)
		note_attrs(ns, slot);
	if (l->type == WRITE_MUST_CACHE)
		l->type = WRITE_ASYNC_THROUGH;
	l->writing = l->refused = false;
	backlog_requeue(ns, slot);
}

static bool persist_ok(const struct persist_record *r)
{
	const struct persist_op_end *end;

	if (r->ends.n > PERSIST_BATCH || r->wanted.n > PERSIST_BATCH ||
	    r->claimed.n > PERSIST_BATCH || r->orphaned.n > PERSIST_BATCH ||
	    r->notes.n > PERSIST_BATCH)
		return false;
	for (size_t i = 0; i < r->ends.n; i++) {
		end = &r->ends.at[i];
		if (end->result > PERSIST_OP_VANISHED ||
		    end->why.len > REFUSAL_WHY_MAX ||
		    end->version.len > VERSION_MAX)
			return false;
	}
	return true;
}

int persist_apply(struct namespace *ns, const struct persist_record *r)
{
	bool full = false, any = r->wanted.n || r->orphaned.n || r->notes.n;
	const struct dirty_state *l;
	struct persist_op *s;
	uint32_t slot;

	if (!persist_ok(r))
		return -EINVAL;
	for (size_t i = 0; i < r->ends.n && !full; i++) {
		s = persist_op_find(ns, r->ends.at[i].step);
		full = !tree_has_space(ns, END_SPACE, 0);
		if (!s || full)
			continue;
		end_or_refuse(ns, s, &r->ends.at[i]);
		any = true;
	}
	for (size_t i = 0; i < r->orphaned.n; i++)
		if ((s = persist_op_find(ns, r->orphaned.at[i])))
			s->orphaned = true;
	for (size_t i = 0; i < r->notes.n; i++)
		notes_apply(ns, &r->notes.at[i]);
	for (size_t i = 0; i < r->wanted.n; i++)
		request_persist(ns, r->wanted.at[i]);
	for (size_t i = 0; i < r->claimed.n && !full; i++) {
		if (inode_lookup_ino(ns, r->claimed.at[i], &slot))
			continue;
		l = dirty_of(ns, slot);
		if (!l || l->backlog != BACKLOG_QUEUED)
			continue;
		/* Reserve space for the operation's end too. */
		full = !tree_has_space(
			ns, persist_op_space(ns, slot) + CHANGE_SPACE / 2, 0);
		if (!full)
			persist_op_claim(ns, slot);
		any |= !full;
	}
	return full && !any ? -ENOSPC : 0;
}

static struct copied_file copied_file_at(const struct persist_op *s,
					 const struct moved_record *r, size_t i)
{
	return (struct copied_file){ s, r->paths.at[i], r->were.at[i],
				     r->versions.at[i] };
}

/* Applies the fields that exist from FORMAT_0_10 on.  It comes last, because an
 * heir must expect the version of the source, and not follow it to its copy. */
static void apply_moved_conditions(struct namespace *ns,
				   const struct persist_op *s,
				   const struct moved_record *r)
{
	if (!namespace_has_format(ns, FORMAT_0_10))
		return;
	for (size_t i = 0; i < r->heirs.n; i++) {
		seen_inherit(ns, r->heirs.at[i], r->inherited.at[i]);
		comeback_spared(ns, s, r->heirs.at[i]);
	}
	if (s->kind != PERSIST_OP_MOVE)
		return;
	for (size_t i = 0; i < r->paths.n; i++) {
		const struct copied_file file = copied_file_at(s, r, i);

		seen_tree_moved(ns, &file, file.below);
	}
	for (size_t i = 0; i < r->collided.n; i++) {
		const struct copied_file file = { .move = s,
						  .below = r->collided.at[i] };

		seen_tree_moved(ns, &file, r->asides.at[i]);
		refusals_collided(ns, s, r->collided.at[i], r->asides.at[i]);
	}
}

int moved_apply(struct namespace *ns, const struct moved_record *r)
{
	const struct persist_op *s = persist_op_find(ns, r->step);
	uint32_t slot;

	if (r->were.n != r->paths.n || r->versions.n != r->paths.n ||
	    r->asides.n != r->collided.n || r->inherited.n != r->heirs.n)
		return -EINVAL;
	for (size_t i = 0; i < r->paths.n; i++)
		if (r->versions.at[i].len > VERSION_MAX)
			return -EINVAL;
	if (!s || (s->kind != PERSIST_OP_MOVE && (r->paths.n || !r->heirs.n)))
		return -ENOENT;
	if (r->collided.n && !tree_has_space(ns, REFUSAL_SPACE, 0))
		return -ENOSPC;
	for (size_t i = 0; i < r->paths.n; i++) {
		const struct copied_file file = copied_file_at(s, r, i);

		if (tree_has_space(ns, END_SPACE, 0))
			seen_moved(ns, &file,
				   i < r->followers.n ? r->followers.at[i] : 0);
		slot = entry_moved_by(ns, s, r->paths.at[i]);
		if (slot && tree_has_space(ns, END_SPACE, 0))
			condition_follow(ns, slot, r->were.at[i],
					 r->versions.at[i]);
		/* A file that is skipped here gets a new id when it is next
		 * seen in the storage. */
		if (!slot || is_dir(ns, slot) || is_unpersisted(ns, slot) ||
		    !tree_has_space(
			    ns, persist_op_space(ns, slot) + CHANGE_SPACE, 0))
			continue;
		/* The copied object has a new mtime; keep the original one. */
		server_times_keep(ns, slot);
		inode_own(ns, slot)->flags |= OWN_TIME;
		server_times_copied(
			ns, slot,
			i < r->server_times.n ? r->server_times.at[i] : 0);
		follow_version(ns, slot, r->were.at[i], r->versions.at[i]);
	}
	apply_moved_conditions(ns, s, r);
	return 0;
}
