/*
 * Implements edits.h.
 *
 * The rename of an edited file creates a put at its new name and a delete at
 * the old one.  If a later put supersedes that one, the object still has the
 * old name, and its delete is deferred behind the later put
 * (steps/step_overtake.c).
 */
#include "master/persist/checks/edits.h"

#include "core/namespace/conditions/conflicts.h"

/* Bounds the work for one put. */
enum { MAX_RENAMES = 16 };

struct origin_search {
	const struct scheduled_op *put;
	schema_bytes path;
	uint64_t before;              /* the number of the last rename found */
	struct persist_op_view found; /* the latest delete; number 0: none */
};

static void origin_consider(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	struct origin_search *s = owner;
	struct persist_op_view v;

	if (op->kind == PERSIST_OP_DELETE && op->ino == s->put->ino &&
	    op->number < s->before && op->number > s->found.number &&
	    !op_result(op) && order_is_before(&s->put->order, e) &&
	    op_view(op, &v) && v.to.len == s->path.len &&
	    memcmp(v.to.ptr, s->path.ptr, v.to.len) == 0)
		s->found = v;
}

schema_bytes edits_find_original(const struct scheduled_op *put,
				 const struct persist_op_view *v)
{
	struct origin_search s = {
		.put = put,
		.path = persist_ops_edited_path(persister_tree(put->p), v),
		.before = v->number,
	};

	for (unsigned i = 0; s.path.len && i < MAX_RENAMES; i++) {
		s.found.number = 0;
		order_each(&put->p->order, v->mount, s.path, origin_consider,
			   &s);
		if (!s.found.number)
			break;
		s.path = s.found.path;
		s.before = s.found.number;
	}
	return s.path;
}
