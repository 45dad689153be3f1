/*
 * Traces a directory back through its pending moves (renames in the storage),
 * to find where the storage has its entries now (route.h).
 */

#include "core/namespace/persist/route.h"

#include <string.h>

#include "core/namespace/persist/written.h"

/* One of the successive paths of a directory.  The path refers to this
 * directory only in operations that were created between the moves `in` and
 * `out`. */
struct leg {
	uint32_t mount;
	struct storage_path path;
	const struct persist_op *in, *out; /* pending moves, or NULL */
};

/* Gets the last leg, which is the directory's path in the namespace. */
static bool leg_last(const struct namespace *ns, uint64_t dir, struct leg *leg)
{
	uint32_t slot;

	if (!ns->image->writing || inode_lookup(ns, dir, &slot) ||
	    !is_dir(ns, slot) || !mount_of(ns, slot) ||
	    !storage_path_of(ns, slot, &leg->path))
		return false;
	leg->mount = mount_of(ns, slot)->id;
	leg->out = NULL;
	leg->in = move_into(ns, leg->mount, &leg->path, NULL);
	return true;
}

/* Goes to the previous leg.  Returns false if there is none or it is too
 * long. */
static bool leg_back(const struct namespace *ns, struct leg *leg)
{
	if (!leg->in || !storage_path_replace_top(&leg->path, leg->in->to_len,
						  persist_op_path(leg->in)))
		return false;
	leg->out = leg->in;
	leg->in = move_into(ns, leg->mount, &leg->path, leg->out);
	return true;
}

static const struct persist_op *op_or_null(const struct namespace *ns,
					   uint32_t ref)
{
	return ref ? at_ref(ns, ref) : NULL;
}

/* An empty `top` stands for no path. */
static bool is_covered_by(schema_bytes path, schema_bytes top)
{
	return top.len && is_at_or_below(path, top);
}

static bool overlaps(schema_bytes a, schema_bytes b)
{
	return is_covered_by(a, b) || is_covered_by(b, a);
}

/* Returns true if `s` removes the object at its path during this leg. */
static bool removes_during(const struct persist_op *s, const struct leg *leg)
{
	return persist_op_covers(s) && s->mount == leg->mount &&
	       (!leg->in || s->number > leg->in->number) &&
	       (!leg->out || s->number < leg->out->number);
}

/* Returns true if an earlier entry at or above the path is yet to be
 * removed. */
static bool is_obstructed(const struct namespace *ns, const struct leg *leg)
{
	const schema_bytes path = path_bytes(&leg->path);
	const unsigned own = (leg->in != NULL) + (leg->out != NULL);
	const struct persist_op *s;

	if (persist_ops_above_path(ns, leg->mount, path).covers <= own)
		return false;
	for (s = op_or_null(ns, writing_of(ns)->waiting.first); s;
	     s = op_or_null(ns, s->links.behind))
		if (removes_during(s, leg) &&
		    is_covered_by(path, persist_op_path(s)))
			return true;
	return false;
}

static void copy_path(char *to, const struct storage_path *p)
{
	memcpy(to, p->bytes, p->len);
	to[p->len] = '\0';
}

bool route_find(const struct namespace *ns, uint64_t dir,
		struct move_route *out)
{
	struct leg leg;

	if (!leg_last(ns, dir, &leg))
		return false;
	out->target[0] = '\0';
	while (!is_obstructed(ns, &leg)) {
		if (leg.in) {
			copy_path(out->target, &leg.path);
			if (!leg_back(ns, &leg))
				return false;
			continue;
		}
		copy_path(out->source, &leg.path);
		out->move = leg.out ? leg.out->number : 0;
		out->moved_len = leg.out ? leg.out->path_len : 0;
		out->ended = writing_of(ns)->ended;
		return true;
	}
	return false;
}

bool route_is_valid(const struct namespace *ns, uint64_t dir,
		    const struct move_route *r)
{
	struct leg leg;

	if (!leg_last(ns, dir, &leg))
		return false;
	while (leg.in)
		if (!leg_back(ns, &leg))
			return false;
	return r->move == (leg.out ? leg.out->number : 0) &&
	       leg.path.len == strlen(r->source) &&
	       memcmp(leg.path.bytes, r->source, leg.path.len) == 0;
}

bool route_reaches_target(const struct namespace *ns,
			  const struct move_route *r)
{
	const schema_bytes target = { r->target, strlen(r->target) };
	const struct persist_op *move = persist_op_find(ns, r->move), *s;

	if (!move)
		return false;
	for (s = op_or_null(ns, move->links.before); s;
	     s = op_or_null(ns, s->links.before))
		if (s->mount == move->mount &&
		    (overlaps(persist_op_path(s), target) ||
		     overlaps(persist_op_to(s), target)))
			return false;
	return true;
}

static uint32_t leg_node(const struct namespace *ns, const struct leg *leg)
{
	return persist_ops_above_path(ns, leg->mount, path_bytes(&leg->path))
		.node;
}

bool route_may_have_removed(const struct namespace *ns, uint64_t dir,
			    schema_bytes name)
{
	struct leg leg;
	uint32_t node;

	for (bool more = leg_last(ns, dir, &leg); more;
	     more = leg_back(ns, &leg)) {
		node = leg_node(ns, &leg);
		node = node ? node_below(ns, node, name) : 0;
		if (node && node_of(ns, node)->covers)
			return true;
	}
	return false;
}

static void each_removed_in(const struct namespace *ns, const struct leg *leg,
			    const struct chain *ops, uint64_t ended,
			    void (*each)(void *owner, schema_bytes name),
			    void *owner)
{
	const uint32_t up = leg_node(ns, leg);
	const struct path_node *n;
	const struct persist_op *s;

	for (s = op_or_null(ns, up ? ops->first : 0); s;
	     s = op_or_null(ns, s->links.behind)) {
		n = node_of(ns, s->node);
		if (n->up == up && removes_during(s, leg) &&
		    (!s->end_order || s->end_order > ended))
			each(owner, (schema_bytes){ n->name, n->name_len });
	}
}

void route_each_removed(const struct namespace *ns, uint64_t dir,
			const struct move_route *r,
			void (*each)(void *owner, schema_bytes name),
			void *owner)
{
	struct leg leg;

	for (bool more = leg_last(ns, dir, &leg); more;
	     more = leg_back(ns, &leg)) {
		each_removed_in(ns, &leg, &writing_of(ns)->waiting, r->ended,
				each, owner);
		each_removed_in(ns, &leg, &writing_of(ns)->unsettled, r->ended,
				each, owner);
	}
}
