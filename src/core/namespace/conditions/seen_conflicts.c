/*
 * Resolves the failure of an implied condition (seen.h).  The other program's
 * object always stays.
 *
 * - A delete is dropped.
 * - A file that still has the name gets a conflict name (conflicts.c).
 * - A file that has moved on only passes through the name.  It takes a detour
 *   through the conflict name, and nobody needs to know.
 * - The put of a file that was removed or replaced is abandoned.  Its move
 *   must still free the source, and so ends at the conflict name.
 */

#include "core/namespace/changes/comeback.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/conditions/seen_table.h"
#include "core/namespace/format.h"

/* Returns the pending operation that takes the object of `s` from its name. */
static struct persist_op *next_to_vacate(const struct namespace *ns,
					 const struct persist_op *s,
					 uint32_t name)
{
	struct persist_op *later;

	/* Usually there is none, and each conflict would walk the whole list.
	 */
	if (expectation_at(ns, name)->vacated < s->number)
		return NULL;
	for (uint32_t ref = s->links.behind; ref; ref = later->links.behind) {
		later = at_ref(ns, ref);
		if (seen_find(ns, SEEN_SOURCE, later->number) == name)
			return later;
		if (later->kind != PERSIST_OP_ATTRS &&
		    seen_find(ns, SEEN_TARGET, later->number) == name)
			return later->kind == PERSIST_OP_DELETE ? later : NULL;
	}
	return NULL;
}

bool seen_has_left(const struct namespace *ns, uint64_t op)
{
	const uint32_t name = seen_find(ns, SEEN_TARGET, op);
	const struct persist_op *next =
		name ? next_to_vacate(ns, persist_op_find(ns, op), name) : NULL;

	return name && (!expectation_at(ns, name)->holder ||
			(next && next->kind == PERSIST_OP_MOVE));
}

/* Redirects `s` to its conflict name, from where `next`, unless that is NULL,
 * takes the object.  Does nothing if a path would be too long. */
static void take_detour(struct namespace *ns, struct persist_op *s,
			struct persist_op *next)
{
	const bool moves = s->kind == PERSIST_OP_MOVE;
	const uint64_t number = s->number;
	const uint32_t mount = s->mount;
	const schema_bytes taken =
		moves ? persist_op_to(s) : persist_op_path(s);
	char first_buf[CONFLICT_PATH], then_buf[CONFLICT_PATH];
	const schema_bytes first =
		conflict_path(ns, s->number, taken, first_buf);
	const schema_bytes then =
		next ? conflict_path(ns, s->number, persist_op_path(next),
				     then_buf)
		     : first;
	const struct expectation *name =
		expectation_at(ns, seen_find(ns, SEEN_TARGET, s->number));

	/* A truncated name could differ between the two directories. */
	if (!first.len || !then.len ||
	    (next && first.len - taken.len != then.len - next->path_len))
		return;
	if (!name->holder)
		storage_path_reveal(ns, mount, taken);
	if (!next)
		comeback_set_aside(ns, s, 0, first);
	if (moves) {
		persist_op_redirect(ns, s, first);
	} else {
		seen_op_redirected(ns, s, first);
		persist_op_repath(ns, s, first);
	}
	if (!next) {
		storage_path_reveal(ns, mount, first);
		return;
	}
	seen_unvacate(ns, next);
	seen_link(ns, next->kind == PERSIST_OP_MOVE ? SEEN_SOURCE : SEEN_TARGET,
		  next->number, seen_find(ns, SEEN_TARGET, number));
	persist_op_repath(ns, next, then);
}

/* The file's next put or attribute change has not begun, and is for the name
 * that the file is about to lose. */
static void abandon_claim(struct namespace *ns, uint32_t slot)
{
	const struct dirty_state *l = dirty_of(ns, slot);
	const struct persist_op_end end = { .step = l ? l->op : 0,
					    .result = PERSIST_OP_ABANDONED };

	if (end.step)
		(void)persist_apply(
			ns, &(struct persist_record){ .ends = { &end, 1 } });
}

static void set_file_aside(struct namespace *ns, struct persist_op *s,
			   uint32_t slot, const struct persist_op_end *end)
{
	if (s->kind == PERSIST_OP_MOVE)
		abandon_claim(ns, slot);
	conflict_set_aside(ns, s, slot, end);
}

enum seen_verdict seen_resolve(struct namespace *ns, struct persist_op *s,
			       const struct persist_op_end *end)
{
	const uint32_t name = seen_find(ns, SEEN_TARGET, s->number);
	struct persist_op_condition condition;
	struct persist_op_view view;
	struct persist_op *next;
	uint32_t slot;

	if (!namespace_has_format(ns, FORMAT_0_10))
		return SEEN_NOT_IMPLIED;
	if (!tree_has_space(ns, CONFLICT_SPACE, 2))
		return SEEN_RESOLVED;
	if (s->kind == PERSIST_OP_DELETE || s->kind == PERSIST_OP_DELETE_TREE) {
		conflict_drop_removal(ns, s);
		return SEEN_RESOLVED;
	}
	/* An explicit condition may have been dropped during the attempt.  A
	 * missing target fails only such a one. */
	if (!persist_ops_get(ns, s->number, &view) ||
	    !persist_ops_seen(ns, &view, &condition) || !end->mode)
		return SEEN_NOT_IMPLIED;
	next = next_to_vacate(ns, s, name);
	if (!next && expectation_at(ns, name)->holder == s->ino &&
	    !inode_lookup_ino(ns, s->ino, &slot) &&
	    (s->kind == PERSIST_OP_MOVE ||
	     (dirty_of(ns, slot) && dirty_of(ns, slot)->op == s->number)))
		set_file_aside(ns, s, slot, end);
	else if (s->kind == PERSIST_OP_PUT &&
		 !(next && next->kind == PERSIST_OP_MOVE))
		return SEEN_ABANDON;
	else
		take_detour(ns, s, next);
	return SEEN_RESOLVED;
}
