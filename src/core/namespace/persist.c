/*
 * What the leader says of persisting: PERSIST and MOVED.
 *
 * A claim turns an entry that is due into a step.  The end of the step takes
 * the entry out of the backlog, unless it has changed meanwhile, and gives it
 * the version that the storage has for it now, under the id that it had.
 *
 * In an arena that is full, what has room is done and the rest is left.
 */

#include <errno.h>

#include "core/namespace/condition.h"
#include "core/namespace/format.h"

#define PERSIST_BATCH 1000
#define END_ROOM      (UINT64_C(16) << 10) /* a name, a version, a target */

/* A step that left the bytes alone has given them `version` in place of `was`.
 * If that is not the entry's, the two may be other bytes. */
static void follow_version(struct namespace *ns, uint32_t slot,
			   schema_bytes was, schema_bytes version)
{
	struct stored_version known;
	schema_bytes target;

	if (is_dir(ns, slot))
		return;
	inode_strings(ns, inode_at(ns, slot), &known, &target);
	if (version_is(known, version))
		return;
	if (was.len && version.len && version_is(known, was))
		inode_set_version(ns, slot, version);
	else
		own_of(ns, slot)->flags |= OWN_UNSURE;
}

/* The same for a step of the file itself.  If its only attempt has found
 * another version than the one that was known for sure, that is not ours. */
static void follow_step(struct namespace *ns, uint32_t slot,
			const struct persist_op_end *end)
{
	const bool was_sure = !own_has(ns, slot, OWN_UNSURE);

	follow_version(ns, slot, end->was, end->version);
	if (was_sure && own_has(ns, slot, OWN_UNSURE) && end->was.len &&
	    !condition_was_attempted(end) && namespace_is_upgraded(ns))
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
		sums_leave(ns, slot);
		set_journal_only(ns, slot, false);
		sums_enter(ns, slot);
		note_attrs(ns, slot);
	}
}

static void put_done(struct namespace *ns, uint32_t slot, struct lag *l,
		     const struct persist_op_end *end)
{
	struct own *o = own_of(ns, slot);

	o->flags &= ~(uint32_t)(OWN_NEW | OWN_UNSURE | OWN_FOREIGN);
	set_journal_only(ns, slot, false);
	if (is_dir(ns, slot)) {
		dir_of(ns, slot)->flags &= (uint8_t)~DIR_TIME_OURS;
	} else if (!(l->needs & NEEDS_PUT)) {
		l->staged = (struct draft_place){ 0 };
		inode_set_version(ns, slot, end->version);
	}
}

static void put_not_storable(struct namespace *ns, uint32_t slot, struct lag *l)
{
	struct own *o = own_of(ns, slot);

	if (is_dir(ns, slot)) {
		o->flags &= ~(uint32_t)OWN_NEW;
		dir_of(ns, slot)->flags |= DIR_TIME_OURS;
		set_journal_only(ns, slot, true);
		l->needs = 0;
	} else if (l->renamed) {
		/* The file that it has replaced is still there. */
		l->needs |= NEEDS_PUT;
	} else if (mode_is_file(o->attrs.mode)) {
		o->flags |= OWN_UNPLACED;
		l->needs |= NEEDS_PUT;
		l->refused = true;
	} else {
		o->flags |= OWN_UNPLACED;
		set_journal_only(ns, slot, true);
		l->needs = 0;
	}
}

/* The end of the put, or of the new attributes, that has claimed an entry. */
static void claim_ended(struct namespace *ns, uint32_t slot,
			const struct persist_op_end *end)
{
	struct own *o = own_of(ns, slot);
	struct lag *l = lag_of(ns, slot);
	const bool put = l->claimed & NEEDS_PUT,
		   done = end->result == PERSIST_OP_DONE;

	sums_leave(ns, slot);
	if (end->result == PERSIST_OP_GIVEN_UP) {
		l->needs |= l->claimed;
		o->flags |= put ? 0 : OWN_UNSURE;
	} else if (put && !done) {
		put_not_storable(ns, slot, l);
	} else {
		l->since = l->since_claim;
		if (put)
			put_done(ns, slot, l, end);
		else if (done && !(l->needs & NEEDS_PUT) &&
			 (end->version.len || !namespace_is_upgraded(ns)))
			follow_step(ns, slot, end);
	}
	o->flags |= OWN_OWNER;
	if (done && end->has_attrs)
		o->flags &= ~(uint32_t)OWN_OWNER;
	l->step = 0;
	l->claimed = 0;
	backlog_sort(ns, slot);
	sums_enter(ns, slot);
	note_attrs(ns, slot);
	if (put && done)
		stored_below(ns, slot);
}

/* What was not moved or deleted is found again where it was. */
static void storage_wins(struct namespace *ns, uint32_t mount,
			 schema_bytes path)
{
	const char *bytes = path.ptr;
	size_t at = path.len;
	uint32_t dir;

	while (at > 0 && bytes[at - 1] != '/')
		at--;
	dir = entry_at(ns, mount, (schema_bytes){ bytes, at });
	if (dir && is_dir(ns, dir))
		dir_doubt(ns, dir, (schema_bytes){ bytes + at, path.len - at });
}

/* A worker that has not found the upload reports no version. */
static bool has_lost_spill(const struct namespace *ns, const struct step *s,
			   uint32_t slot, const struct persist_op_end *end)
{
	return step_moves_spill(s) && end->result != PERSIST_OP_CONFLICT &&
	       !end->version.len && inode_id(ns, slot) == s->id;
}

static void end_one(struct namespace *ns, struct step *s,
		    const struct persist_op_end *end)
{
	uint32_t slot;
	const bool there = inode_lookup_ino(ns, s->ino, &slot) == 0;
	const struct lag *l;

	if (there && has_lost_spill(ns, s, slot, end)) {
		/* Without room the step stays, and the leader ends it again. */
		if (!tree_has_room(ns, CONFLICT_ROOM, 0))
			return;
		conflict_lose_spill(ns, s, slot);
		persist_op_end(ns, s);
		return;
	}
	if (!there)
		condition_replaced_step_ended(ns, s, end);
	if (condition_end_cleanup(ns, s, end)) {
		if (end->mode)
			storage_wins(ns, s->mount, step_path(s));
	} else if (there && condition_end_adopted(ns, slot, s, end)) {
		persist_op_end(ns, s);
		return;
	} else if (end->result == PERSIST_OP_CONFLICT) {
		conflict_resolve(ns, s, end);
		return;
	} else if (there) {
		condition_step_ended(ns, slot, s, end);
	}
	if (s->kind == PERSIST_OP_PUT || s->kind == PERSIST_OP_ATTRS) {
		l = there ? lag_of(ns, slot) : NULL;
		if (l && l->step == s->number)
			claim_ended(ns, slot, end);
	} else if (end->result == PERSIST_OP_GIVEN_UP) {
		storage_wins(ns, s->mount, step_path(s));
		if (s->kind == PERSIST_OP_MOVE)
			storage_wins(ns, s->mount, step_to(s));
	} else if (s->kind == PERSIST_OP_MOVE && there && !is_unput(ns, slot) &&
		   inode_id(ns, slot) == s->id) {
		if (step_moves_spill(s))
			inode_set_version(ns, slot, end->version);
		else
			follow_step(ns, slot, end);
		if (end->version.len && !is_dir(ns, slot))
			stored_below(ns, slot);
	}
	persist_op_end(ns, s);
}

static void want(struct namespace *ns, uint64_t ino)
{
	struct lag *l;
	uint32_t slot;

	if (inode_lookup_ino(ns, ino, &slot) || !mount_of(ns, slot))
		return;
	l = lag_of(ns, slot);
	if (!l)
		return;
	if (persistence_of(ns, slot) == NOT_PERSISTED)
		note_attrs(ns, slot);
	if (l->type == WRITE_MUST_CACHE)
		l->type = WRITE_ASYNC_THROUGH;
	l->writing = l->refused = false;
	backlog_sort(ns, slot);
}

static bool persist_ok(const struct persist_record *r)
{
	const struct persist_op_end *end;

	if (r->ends.n > PERSIST_BATCH || r->wanted.n > PERSIST_BATCH ||
	    r->claimed.n > PERSIST_BATCH)
		return false;
	for (size_t i = 0; i < r->ends.n; i++) {
		end = &r->ends.at[i];
		if (end->result > PERSIST_OP_CONFLICT ||
		    end->version.len > VERSION_MAX)
			return false;
	}
	return true;
}

int persist_apply(struct namespace *ns, const struct persist_record *r)
{
	bool full = false, any = r->wanted.n > 0;
	const struct lag *l;
	struct step *s;
	uint32_t slot;

	if (!persist_ok(r))
		return -EINVAL;
	for (size_t i = 0; i < r->ends.n && !full; i++) {
		s = step_find(ns, r->ends.at[i].step);
		full = !tree_has_room(ns, END_ROOM, 0);
		if (!s || full)
			continue;
		end_one(ns, s, &r->ends.at[i]);
		any = true;
	}
	for (size_t i = 0; i < r->wanted.n; i++)
		want(ns, r->wanted.at[i]);
	for (size_t i = 0; i < r->claimed.n && !full; i++) {
		if (inode_lookup_ino(ns, r->claimed.at[i], &slot))
			continue;
		l = lag_of(ns, slot);
		if (!l || l->backlog != BACKLOG_QUEUED)
			continue;
		/* Its end needs room too. */
		full = !tree_has_room(
			ns, persist_ops_room(ns, slot) + CHANGE_ROOM / 2, 0);
		if (!full)
			step_claim(ns, slot);
		any |= !full;
	}
	return full && !any ? -ENOSPC : 0;
}

int moved_apply(struct namespace *ns, const struct moved_record *r)
{
	const struct step *s = step_find(ns, r->step);
	uint32_t slot;

	if (r->were.n != r->paths.n || r->versions.n != r->paths.n)
		return -EINVAL;
	for (size_t i = 0; i < r->paths.n; i++)
		if (r->versions.at[i].len > VERSION_MAX)
			return -EINVAL;
	if (!s || s->kind != PERSIST_OP_MOVE)
		return -ENOENT;
	for (size_t i = 0; i < r->paths.n; i++) {
		slot = entry_moved_by(ns, s, r->paths.at[i]);
		if (slot && tree_has_room(ns, END_ROOM, 0))
			condition_follow(ns, slot, r->were.at[i],
					 r->versions.at[i]);
		/* One that is left out becomes a new version when it is found.
		 */
		if (!slot || is_dir(ns, slot) || is_unput(ns, slot) ||
		    !tree_has_room(ns, persist_ops_room(ns, slot) + CHANGE_ROOM,
				   0))
			continue;
		/* The copy has the time at which it was made. */
		inode_own(ns, slot)->flags |= OWN_TIME;
		follow_version(ns, slot, r->were.at[i], r->versions.at[i]);
	}
	return 0;
}
