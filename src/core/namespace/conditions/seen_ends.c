/* Updates expectations (seen.h) with the results of our own operations. */

#include "core/namespace/conditions/condition_list.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/conditions/seen_table.h"

static const schema_bytes no_version = { "", 0 };

/* Returns NULL if a later operation has overtaken `s`, and so has decided. */
static struct expectation *to_decide(const struct namespace *ns,
				     enum seen_key by,
				     const struct persist_op *s)
{
	struct expectation *e =
		expectation_at(ns, seen_find(ns, by, s->number));

	return e && e->decided < s->number ? e : NULL;
}

static void decide(struct namespace *ns, struct expectation *e,
		   const struct persist_op *s, uint8_t kind,
		   schema_bytes version)
{
	/* The version of a stored link is not that of its name. */
	if (!mode_is_file(s->mode) && version.len) {
		kind = REQUIRES_NOTHING;
		version = no_version;
	}
	expectation_set(ns, e, kind, version);
	e->print = fingerprint_of(s);
	e->decided = s->number;
}

static void decide_link(struct namespace *ns, struct expectation *e,
			const struct persist_op *s)
{
	decide(ns, e, s, REQUIRES_NOTHING, no_version);
	e->is_link = true;
}

/* The operation may have left its object in an unknown version. */
static void doubt(struct expectation *e, const struct persist_op *s)
{
	e->unsure = true;
	e->doubted = s->number;
	e->print = fingerprint_of(s);
}

/* The put may have left its link.  No condition can allow both a link and a
 * version. */
static void doubt_link(struct namespace *ns, struct expectation *e,
		       const struct persist_op *s)
{
	if (e->kind == REQUIRES_VERSION) {
		decide(ns, e, s, REQUIRES_NOTHING, no_version);
	} else if (e->kind == REQUIRES_ABSENT) {
		e->kind = REQUIRES_NOTHING;
		e->is_link = true;
	}
}

static void put_ended(struct namespace *ns, struct expectation *e,
		      const struct persist_op *s,
		      const struct persist_op_end *end)
{
	if (end->result == PERSIST_OP_DONE && mode_is_link(s->mode))
		decide_link(ns, e, s);
	else if (end->result == PERSIST_OP_DONE || end->version.len)
		decide(ns, e, s, REQUIRES_NOTHING, end->version);
	else if (end->result == PERSIST_OP_NOT_STORABLE)
		decide(ns, e, s, REQUIRES_ABSENT, no_version);
	else if (condition_was_attempted(end) && mode_is_file(s->mode))
		doubt(e, s);
	else if (condition_was_attempted(end))
		doubt_link(ns, e, s);
}

static void attrs_ended(struct namespace *ns, struct expectation *e,
			const struct persist_op *s,
			const struct persist_op_end *end)
{
	if (e->kind != REQUIRES_VERSION)
		return;
	if (end->version.len && expectation_is(ns, e, end->was))
		decide(ns, e, s, REQUIRES_NOTHING, end->version);
	else if (condition_was_attempted(end) ||
		 (end->version.len && !end->was.len))
		doubt(e, s);
}

/* A changed source is moved as it is.  The target then gets the expectation of
 * the source, which that object does not meet. */
static void move_ended(struct namespace *ns, struct expectation *to,
		       const struct expectation *from,
		       const struct persist_op *s,
		       const struct persist_op_end *end)
{
	/* A later put may be abandoned first, but cannot have run. */
	const bool is_doubted =
		from && from->unsure && from->doubted < s->number;

	if (from && from->is_link && !from->unsure && end->version.len) {
		decide_link(ns, to, s);
	} else if (!from || from->kind == REQUIRES_NOTHING ||
		   (end->version.len &&
		    (is_doubted || expectation_is(ns, from, end->was)))) {
		decide(ns, to, s, REQUIRES_NOTHING, end->version);
	} else if (end->version.len || from->kind == REQUIRES_VERSION) {
		decide(ns, to, s, from->kind, expectation_version(ns, from));
		if (!end->was.len)
			doubt(to, s);
	}
	/* The operation describes the file, which may be newer than its object.
	 */
	if (from && from->kind == REQUIRES_VERSION)
		to->print = from->print;
}

void seen_op_ended(struct namespace *ns, const struct persist_op *s,
		   const struct persist_op_end *end)
{
	struct expectation *target = to_decide(ns, SEEN_TARGET, s),
			   *source = to_decide(ns, SEEN_SOURCE, s);
	const bool done = end->result == PERSIST_OP_DONE;

	if (end->result == PERSIST_OP_CONFLICT)
		return;
	if (target && s->kind == PERSIST_OP_PUT)
		put_ended(ns, target, s, end);
	else if (target && s->kind == PERSIST_OP_ATTRS)
		attrs_ended(ns, target, s, end);
	else if (target && done && s->kind == PERSIST_OP_DELETE)
		decide(ns, target, s, REQUIRES_ABSENT, no_version);
	else if (target && done)
		move_ended(ns, target, source, s, end);
	if (source && (done || end->result == PERSIST_OP_VANISHED))
		decide(ns, source, s, REQUIRES_ABSENT, no_version);
}

/* Returns the next move of a directory above `path` after the move `s`. */
static const struct persist_op *next_dir_move(const struct namespace *ns,
					      const struct persist_op *s,
					      schema_bytes path)
{
	const uint32_t mount = s->mount;

	if (!persist_ops_above_path(ns, mount, path).moves_out)
		return NULL;
	while (s->moves.behind) {
		s = at_ref(ns, s->moves.behind);
		if (s->mount == mount && s->path_len < path.len &&
		    is_at_or_below(path, persist_op_path(s)))
			return s;
	}
	return NULL;
}

/* The name may have been freed at each of the paths that later moves give it,
 * or a file may have it at the last one.  The `follower` may belong to a file
 * that no longer has any of these paths. */
void seen_moved(struct namespace *ns, const struct copied_file *file,
		uint64_t follower)
{
	const struct persist_op *s = file->move;
	const uint32_t mount = s->mount;
	struct storage_path p = { .len = 0 };
	uint32_t node, slot;
	size_t top = 0;

	if (!writing_of(ns)->seen ||
	    !storage_path_replace_top(&p, 0, file->below) ||
	    !storage_path_replace_top(&p, 0, (schema_bytes){ "/", 1 }))
		return;
	if (follower && !seen_follow(ns, SEEN_SOURCE, follower, file))
		seen_follow(ns, SEEN_TARGET, follower, file);
	while (s) {
		if (!storage_path_replace_top(&p, top, persist_op_to(s)))
			return;
		node = persist_ops_above_path(ns, mount, path_bytes(&p)).node;
		seen_follow(ns, SEEN_VACATED, node, file);
		s = next_dir_move(ns, s, path_bytes(&p));
		top = s ? s->path_len : 0;
	}
	slot = entry_at(ns, mount, path_bytes(&p));
	if (slot && own_of(ns, slot))
		seen_follow(ns, SEEN_FILE, own_of(ns, slot)->ino, file);
}
