/* Updates expectations (seen.h) with the results of our own operations. */

#include "core/namespace/conditions/condition_list.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/conditions/seen_symlinks.h"
#include "core/namespace/conditions/seen_table.h"
#include "core/namespace/conditions/seen_trees.h"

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
	if (!mode_is_file(s->mode) && version.len &&
	    !seen_is_symlink_version(version)) {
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
	const schema_bytes target = { s->bytes + s->path_len + s->to_len,
				      s->target_len };
	char buf[LINK_VERSION_SIZE];

	decide(ns, e, s, REQUIRES_NOTHING, seen_symlink_version(target, buf));
}

/* The operation may have left its object in an unknown version. */
static void doubt(struct expectation *e, const struct persist_op *s)
{
	e->unsure = true;
	e->doubted = s->number;
	e->print = fingerprint_of(s);
}

/* A worker that gives a put up reports our object unless it may not read it.
 * So the doubt about that put does not displace an earlier one. */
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
	else if (condition_was_attempted(end) && !e->unsure)
		doubt(e, s); /* Any doubt admits a link. */
}

static void attrs_ended(struct namespace *ns, struct expectation *e,
			const struct persist_op *s,
			const struct persist_op_end *end)
{
	if (e->kind != REQUIRES_VERSION)
		return;
	if (end->version.len && expectation_admits(ns, e, s->mount, end->was))
		decide(ns, e, s, REQUIRES_NOTHING, end->version);
	else if (condition_was_attempted(end) ||
		 (end->version.len && !end->was.len))
		doubt(e, s);
}

/* The move describes the file, which may be newer than its object.  But the
 * expectation may describe a later put, which was abandoned first. */
static struct fingerprint print_of_source(const struct expectation *from,
					  const struct persist_op *move)
{
	return from->doubted > move->number ? fingerprint_of(move)
					    : from->print;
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

	/* It has found no source.  A worker before 0.10.0 does not recognize
	 * the result of an earlier attempt. */
	if (from && from->kind == REQUIRES_VERSION && !end->version.len) {
		if (!to->unsure) {
			doubt(to, s);
			to->print = print_of_source(from, s);
		}
		return;
	}
	if (from && from->is_link && !is_doubted) {
		decide(ns, to, s, from->kind, expectation_version(ns, from));
	} else if (!from || from->kind == REQUIRES_NOTHING ||
		   (end->version.len &&
		    (is_doubted ||
		     expectation_admits(ns, from, s->mount, end->was)))) {
		decide(ns, to, s, REQUIRES_NOTHING, end->version);
	} else if (end->version.len) {
		decide(ns, to, s, from->kind, expectation_version(ns, from));
		if (!end->was.len)
			doubt(to, s);
	}
	if (from && from->kind == REQUIRES_VERSION)
		to->print = print_of_source(from, s);
}

static bool is_same_version(schema_bytes a, schema_bytes b)
{
	return a.len == b.len && !memcmp(a.ptr, b.ptr, a.len);
}

/* If the operation has found the persisted file with another ctime, the cached
 * bytes may be outdated, so its version must differ from the storage's.  But
 * later implied conditions need the mtime and inode that we have given it. */
static void follow_but_for_ctime(struct namespace *ns,
				 const struct persist_op *s,
				 const struct persist_op_end *end)
{
	char known_buf[VERSION_MAX], buf[VERSION_MAX];
	const schema_bytes version = seen_without_ctime(end->version, buf);
	schema_bytes known;
	uint32_t slot;

	if (!version.len || inode_lookup_ino(ns, s->ino, &slot) ||
	    inode_id(ns, slot) != s->id || is_unpersisted(ns, slot))
		return;
	known = inode_content(ns, slot, known_buf).version;
	if (seen_same_but_ctime(ns, s->mount, known, end->was) &&
	    !is_same_version(known, end->was) &&
	    !is_same_version(known, end->version))
		inode_set_version(ns, slot, version);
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
	else if (target && s->kind == PERSIST_OP_DELETE && end->heir)
		seen_delete_undone(ns, s);
	if (target && done && s->kind != PERSIST_OP_PUT)
		follow_but_for_ctime(ns, s, end);
	if (source && (done || end->result == PERSIST_OP_VANISHED))
		decide(ns, source, s, REQUIRES_ABSENT, no_version);
}

/* Another attempt at the move has replaced the copy that the file knows by a
 * copy of the same source. */
static void follow_repeated_copy(struct namespace *ns,
				 const struct copied_file *file)
{
	const uint32_t slot = entry_moved_by(ns, file->move, file->below);
	char buf[VERSION_MAX];
	schema_bytes known;

	if (!slot || is_dir(ns, slot) || !file->version.len)
		return;
	known = seen_stored_version(ns, slot, buf);
	if (!seen_tree_has_copy(ns, file, known))
		return;
	condition_follow(ns, slot, known, file->version);
	if (!is_unpersisted(ns, slot))
		inode_set_version(ns, slot, file->version);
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
	follow_repeated_copy(ns, file);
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
