/*
 * Sets a file's write-back conditions when it is created, committed or renamed.
 *
 * A condition is what the storage must have at the file's path for the write to
 * proceed (condition.h).
 */

#include "core/namespace/conditions/condition.h"

#include <string.h>

#include "core/namespace/conditions/condition_list.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_table.h"

static bool takes_conditions(const struct namespace *ns, uint32_t slot)
{
	return namespace_has_format(ns, FORMAT_0_3) && mount_of(ns, slot) &&
	       mode_is_file(mode_of(ns, slot));
}

void condition_require_absent(struct namespace *ns, uint32_t slot,
			      enum conflict_outcome outcome)
{
	const struct condition head = { .kind = REQUIRES_ABSENT,
					.outcome = (uint8_t)outcome };
	struct dirty_state *l = dirty_of(ns, slot);

	if (!takes_conditions(ns, slot))
		return;
	assert(l && (l->needs & NEEDS_PUT) && !l->conditions);
	assert(outcome != CONFLICT_UNDO);
	condition_insert(ns, l, &head, "", "");
}

/* Builds a condition that requires the stored version of a persisted file. */
static void require_stored(const struct namespace *ns, uint32_t slot,
			   struct new_condition *out)
{
	const struct content c = inode_content(ns, slot, out->version);

	out->unsure = own_has(ns, slot, OWN_UNSURE) &&
		      !own_has(ns, slot, OWN_FOREIGN);
	if (!c.version.len)
		return;
	out->kind = REQUIRES_VERSION;
	out->print = (struct fingerprint){ c.length, c.mtime_ns };
	out->version_len = c.version.len;
	memmove(out->version, c.version.ptr, c.version.len);
}

/* An overwrite requires no version.  However, an exclusively created name must
 * still be absent, and a conditional rename keeps its condition. */
static void forget_versions(struct namespace *ns, struct dirty_state *l)
{
	struct condition *c = condition_at(ns, l->conditions), *next;

	for (; c; c = next) {
		next = condition_at(ns, c->next);
		if (c->kind != REQUIRES_ABSENT && !c->of_move &&
		    c->outcome != CONFLICT_UNDO)
			condition_remove(ns, l, c);
	}
}

void condition_before_commit(struct namespace *ns, uint32_t slot,
			     const struct commit_record *r)
{
	struct new_condition edit = { .outcome = CONFLICT_DROP };
	struct condition *c;
	struct dirty_state *l;

	if (!takes_conditions(ns, slot))
		return;
	seen_attach(ns, slot);
	l = backlog_mark_dirty(ns, slot, 0);
	own_of(ns, slot)->flags &= ~(uint32_t)OWN_CONFLICT;
	if (!r->base)
		forget_versions(ns, l);
	else if (!is_unpersisted(ns, slot))
		require_stored(ns, slot, &edit);
	else if (!(l->needs & NEEDS_PUT))
		edit.kind = REQUIRES_LAST_PUT;
	if (edit.kind != REQUIRES_NOTHING)
		condition_add(ns, l, &edit);
	if (edit.kind != REQUIRES_NOTHING &&
	    namespace_has_format(ns, FORMAT_0_10))
		own_of(ns, slot)->flags |= OWN_EDITED;
	else if (!r->base)
		own_of(ns, slot)->flags &= ~(uint32_t)OWN_EDITED;
	if (write_type_waits(r->type))
		return;
	/* The data is acknowledged now, so it must survive a conflict. */
	for (c = condition_at(ns, l->conditions); c;
	     c = condition_at(ns, c->next))
		if (c->outcome == CONFLICT_DROP)
			c->outcome = CONFLICT_SET_ASIDE;
}

/* Builds a condition that requires what the storage has at the name of `old`,
 * the file being replaced.  Pending operations of `old` may still change that
 * version. */
static void require_replaced(const struct namespace *ns, uint32_t old,
			     struct new_condition *out)
{
	const struct dirty_state *l = dirty_of(ns, old);
	const struct persist_op *s = l ? persist_op_find(ns, l->op) : NULL;
	const struct condition *c = condition_find(
		ns, old, s && s->kind == PERSIST_OP_PUT ? l->op : 0);
	struct storage_path path;

	if (!is_unpersisted(ns, old)) {
		require_stored(ns, old, out);
	} else if (c && c->kind != REQUIRES_LAST_PUT) {
		out->kind = c->kind;
		out->unsure = c->unsure || c->attempt_op;
		out->replaced_op = c->replaced_op;
		out->print = c->print;
		out->version_len = c->version_len;
		memcpy(out->version, c->bytes, c->version_len);
	}
	if (s) {
		/* If this put is abandoned, an earlier put's object stays. */
		if (!(s->kind == PERSIST_OP_PUT && c && c->unsure))
			out->print = fingerprint_of(s);
		out->sure_before = !out->unsure;
		out->unsure = true;
		out->replaced_op = s->number;
	}
	if (storage_path_of(ns, old, &path) &&
	    persist_ops_above_path(ns, mount_of(ns, old)->id, path_bytes(&path))
		    .move_in) {
		out->unsure = true;
		out->sure_before = false;
	}
}

/* Takes over the condition of the first pending move to the name of `old`,
 * unless that condition still depends on the end of another operation. */
static void keep_move(const struct namespace *ns, uint32_t old,
		      struct new_condition *out)
{
	const struct dirty_state *l = dirty_of(ns, old);
	const struct condition *c, *first = NULL;
	const struct persist_op *s, *put;

	if (!l || is_linked(ns, old))
		return;
	for (c = condition_at(ns, l->conditions); c;
	     c = condition_at(ns, c->next)) {
		s = persist_op_find(ns, c->op);
		if (s && s->kind == PERSIST_OP_MOVE &&
		    (!first || c->op < first->op))
			first = c;
	}
	if (!first || persist_op_find(ns, first->replaced_op))
		return;
	out->move.op = first->op;
	out->move.print = first->print;
	out->move.kind = first->kind;
	out->move.unsure = first->unsure;
	out->move.version_len = first->version_len;
	memcpy(out->move.version, first->bytes, first->version_len);
	/* The put to the move's source may still be in progress. */
	put = persist_op_find(ns, l->op);
	if (out->kind == REQUIRES_NOTHING && first->kind == REQUIRES_ABSENT &&
	    put && put->id == persist_op_find(ns, first->op)->id)
		out->kind = REQUIRES_ABSENT;
}

void condition_of_heir(const struct namespace *ns, uint32_t heir,
		       struct new_condition *out)
{
	*out = (struct new_condition){ .outcome = CONFLICT_SET_ASIDE };
	if (takes_conditions(ns, heir))
		require_replaced(ns, heir, out);
}

void condition_of_rename(const struct namespace *ns,
			 const struct rename_record *r, uint32_t slot,
			 uint32_t old, struct new_condition *out)
{
	const schema_bytes name = inode_name(ns, slot);
	const uint32_t dir = inode_at(ns, slot)->parent;
	const struct own *o = own_of(ns, dir);

	*out = (struct new_condition){ .outcome = CONFLICT_SET_ASIDE };
	if (!takes_conditions(ns, slot))
		return;
	if (r->keep) {
		out->kind = REQUIRES_ABSENT;
	} else if (r->only && takes_conditions(ns, old)) {
		require_replaced(ns, old, out);
		keep_move(ns, old, out);
	}
	/* The caller waits for the primary, and would miss the conflict. */
	if (!r->undo || link_primary(ns, slot) != slot)
		return;
	out->outcome = CONFLICT_UNDO;
	out->source_dir = o ? o->ino : inode_id(ns, dir);
	out->source_len = name.len;
	memcpy(out->source, name.ptr, name.len);
}

void condition_after_rename(struct namespace *ns, uint32_t slot,
			    const struct new_condition *n, uint64_t made)
{
	const struct persist_op *last;
	struct dirty_state *l;

	conditions_drop(ns, slot);
	if (n->kind == REQUIRES_NOTHING)
		return;
	sums_subtract(ns, slot);
	l = backlog_mark_dirty(ns, slot, 0);
	condition_add(ns, l, n);
	last = persist_op_find(ns, writing_of(ns)->made);
	if (l->op > made)
		condition_claimed(ns, slot, l->op);
	else if (last && last->number > made && last->kind == PERSIST_OP_MOVE)
		condition_bind_move(ns, slot);
	backlog_requeue(ns, slot);
	sums_add(ns, slot);
}

/* Returns true if the file keeps `c` for the move of a file it has replaced. */
static bool is_kept_move(const struct namespace *ns, uint32_t slot,
			 const struct condition *c)
{
	const struct persist_op *s = persist_op_find(ns, c->op);

	return s && s->kind == PERSIST_OP_MOVE &&
	       s->ino != own_of(ns, slot)->ino && !c->of_move;
}

void condition_bind_move(struct namespace *ns, uint32_t slot)
{
	const uint64_t move = writing_of(ns)->made;
	struct dirty_state *l = dirty_of(ns, slot);
	struct condition *c, *next;

	condition_claimed(ns, slot, move);
	for (c = condition_at(ns, l->conditions); c; c = next) {
		next = condition_at(ns, c->next);
		if (c->op == move)
			c->of_move = true;
		else if (!is_kept_move(ns, slot, c)) /* it is superseded */
			condition_remove(ns, l, c);
	}
}
