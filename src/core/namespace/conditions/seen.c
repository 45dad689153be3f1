/*
 * Gives files and their persist operations the expectation of their name
 * (seen.h).
 *
 * A file is linked to an expectation only while that says more than its inode.
 * A persisted file without operations has the expected version itself.  A new
 * file expects a free name, unless an operation has yet to free that.
 *
 * Known race: a change has no condition if it overtakes a removal from before
 * format 12.
 */

#include <errno.h>
#include <string.h>

#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/conditions/seen_table.h"
#include "core/namespace/format.h"
#include "core/namespace/persist/tags.h"

static bool seen_covers(const struct namespace *ns, uint32_t slot)
{
	return namespace_has_format(ns, FORMAT_0_10) && mount_of(ns, slot) &&
	       !is_dir(ns, slot);
}

static uint32_t linked_to_file(const struct namespace *ns, uint32_t slot)
{
	const struct own *o = own_of(ns, slot);

	return o ? seen_find(ns, SEEN_FILE, o->ino) : 0;
}

static void link_file(struct namespace *ns, uint32_t slot, uint32_t ref)
{
	seen_link(ns, SEEN_FILE, inode_own(ns, slot)->ino, ref);
}

/* ---- the expectation of a name ---- */

/* Whether a directory above `path` is moved away or into place after the
 * operation `op`, which was then about another directory's entry. */
static bool is_moved_after(const struct namespace *ns, uint32_t mount,
			   schema_bytes path, uint64_t op)
{
	schema_bytes name = { &mount, sizeof(mount) };
	uint32_t node = 0, in;

	for (size_t at = 0;
	     at < path.len && (node = node_below(ns, node, name));
	     at += name.len) {
		if (seen_op_at(ns, SEEN_MOVED_DIR, node) > op)
			return true;
		name.ptr = path_component(path.ptr, path.len, &at, &name.len);
		if (!name.ptr)
			break;
		in = node_of(ns, node)->move_in;
		if (in &&
		    ((const struct persist_op *)at_ref(ns, in))->number > op)
			return true;
	}
	return false;
}

/* Returns the expectation of a name that the storage does not have once all
 * earlier operations have ended, or 0 if it is simply expected to be free. */
static uint32_t of_free_name(const struct namespace *ns, uint32_t slot)
{
	const uint32_t own = linked_to_file(ns, slot);
	const struct expectation *e = expectation_at(ns, own);
	const uint32_t mount = mount_of(ns, slot)->id;
	struct storage_path path;
	uint32_t node, vacated;

	if ((!own && !writing_of(ns)->waiting.first) ||
	    !storage_path_of(ns, slot, &path))
		return 0;
	node = persist_ops_above_path(ns, mount, path_bytes(&path)).node;
	vacated = seen_find(ns, SEEN_VACATED, node);
	if (vacated && !is_moved_after(ns, mount, path_bytes(&path),
				       seen_op_at(ns, SEEN_VACATED, node)))
		return vacated;
	/* The file may have left that path with its directory. */
	return e && (e->kind == REQUIRES_NOTHING || e->has_reappeared ||
		     e->path == XXH3_64bits(path.bytes, path.len))
		       ? own
		       : 0;
}

static uint32_t of_stored_file(struct namespace *ns, uint32_t slot)
{
	const uint32_t ref = expectation_new(ns, REQUIRES_NOTHING);
	struct expectation *e = expectation_at(ns, ref);
	char version[VERSION_MAX];
	const struct content c = inode_content(ns, slot, version);

	if (mode_is_link(c.mode) && !is_unpersisted(ns, slot))
		expectation_set(ns, e, REQUIRES_NOTHING,
				seen_symlink_version(c.target, version));
	if (!mode_is_file(c.mode) || is_unpersisted(ns, slot))
		return ref;
	expectation_set(ns, e, REQUIRES_NOTHING, c.version);
	e->print = (struct fingerprint){ c.length, c.mtime_ns };
	e->unsure = own_has(ns, slot, OWN_UNSURE) &&
		    !own_has(ns, slot, OWN_FOREIGN);
	return ref;
}

/* Returns the expectation of the entry's name, or 0 as of_free_name() does.
 * The caller must link or hold it. */
static uint32_t of_name(struct namespace *ns, uint32_t slot)
{
	if (!may_be_stored(ns, slot))
		return of_free_name(ns, slot);
	return linked_to_file(ns, slot) ?: of_stored_file(ns, slot);
}

/* Unlinks a file that needs the expectation no longer. */
static void release_if_idle(struct namespace *ns, uint32_t ref)
{
	const struct expectation *e = expectation_at(ns, ref);
	uint32_t slot;

	if (e && e->holder && e->links == 2 &&
	    (inode_lookup_ino(ns, e->holder, &slot) ||
	     !is_unpersisted(ns, slot)))
		seen_link(ns, SEEN_FILE, e->holder, 0);
	expectation_release(ns, ref);
}

schema_bytes seen_stored_version(const struct namespace *ns, uint32_t slot,
				 char buf[VERSION_MAX])
{
	const struct expectation *e =
		expectation_at(ns, linked_to_file(ns, slot));

	return e && is_unpersisted(ns, slot)
		       ? expectation_version(ns, e)
		       : inode_content(ns, slot, buf).version;
}

/* ---- changes of files ---- */

void seen_created(struct namespace *ns, uint32_t slot, bool unchecked)
{
	if (seen_covers(ns, slot) && is_unpersisted(ns, slot))
		link_file(ns, slot,
			  unchecked ? expectation_new(ns, REQUIRES_NOTHING)
				    : of_free_name(ns, slot));
}

void seen_attach(struct namespace *ns, uint32_t slot)
{
	if (seen_covers(ns, slot))
		link_file(ns, slot, of_name(ns, slot));
}

void seen_forget(struct namespace *ns, uint64_t ino)
{
	seen_link(ns, SEEN_FILE, ino, 0);
}

void seen_swap(struct namespace *ns, uint32_t a, uint32_t b)
{
	const uint32_t of_a = linked_to_file(ns, a);

	expectation_hold(ns, of_a);
	link_file(ns, a, linked_to_file(ns, b));
	link_file(ns, b, of_a);
	expectation_release(ns, of_a);
}

/* Records that the operation frees the name at its path. */
static void note_vacated(struct namespace *ns, const struct persist_op *s,
			 uint32_t ref)
{
	expectation_at(ns, ref)->path = XXH3_64bits(s->bytes, s->path_len);
	expectation_at(ns, ref)->vacated = s->number;
	seen_vacate(ns, s, ref);
}

struct seen_rename seen_rename_begin(struct namespace *ns, uint32_t slot,
				     uint32_t old, bool blind)
{
	struct seen_rename r = { 0 };

	if (!seen_covers(ns, slot))
		return r;
	if (may_be_stored(ns, slot))
		r.source = of_name(ns, slot);
	if (old && own_of(ns, old))
		seen_attach(ns, old); /* Its other names may need that too. */
	if (old && seen_covers(ns, old))
		r.target = of_name(ns, old);
	if (blind && !r.target)
		r.target = expectation_new(ns, REQUIRES_NOTHING);
	else if (blind)
		expectation_set(ns, expectation_at(ns, r.target),
				REQUIRES_NOTHING, (schema_bytes){ 0 });
	expectation_hold(ns, r.source);
	expectation_hold(ns, r.target);
	return r;
}

void seen_rename_arrive(struct namespace *ns, uint32_t slot,
			struct seen_rename *r)
{
	if (!seen_covers(ns, slot))
		return;
	r->made = writing_of(ns)->made;
	link_file(ns, slot, r->target);
	if (r->target)
		return;
	r->target = of_free_name(ns, slot);
	if (!r->target && may_be_stored(ns, slot))
		r->target = expectation_new(ns, REQUIRES_ABSENT);
	expectation_hold(ns, r->target);
	link_file(ns, slot, r->target);
}

struct seen_rename seen_rename_via(struct namespace *ns, uint32_t slot,
				   struct seen_rename *r)
{
	struct seen_rename first = { .source = r->source };

	if (!r->source)
		return first;
	first.target = r->source = expectation_new(ns, REQUIRES_ABSENT);
	expectation_hold(ns, first.target);
	expectation_hold(ns, r->source);
	seen_rename_arrive(ns, slot, &first);
	return first;
}

void seen_rename_end(struct namespace *ns, uint32_t slot,
		     const struct seen_rename *r)
{
	const struct persist_op *s =
		r->source && writing_of(ns)->made > r->made
			? persist_op_find(ns, writing_of(ns)->made)
			: NULL;

	if (s) {
		assert(persist_op_covers(s) && s->ino == own_of(ns, slot)->ino);
		seen_link(ns,
			  s->kind == PERSIST_OP_MOVE ? SEEN_SOURCE
						     : SEEN_TARGET,
			  s->number, r->source);
		note_vacated(ns, s, r->source);
	}
	release_if_idle(ns, r->source);
	release_if_idle(ns, r->target);
}

/* ---- operations ---- */

static bool op_writes(const struct persist_op *s)
{
	return s->kind == PERSIST_OP_PUT || s->kind == PERSIST_OP_MOVE;
}

void seen_op_created(struct namespace *ns, uint32_t slot,
		     const struct persist_op *s)
{
	uint32_t ref;

	if (s->kind == PERSIST_OP_MOVE && mode_is_dir(s->mode) &&
	    namespace_has_format(ns, FORMAT_0_10))
		seen_add_dir_move(ns, s);
	if (!seen_covers(ns, slot))
		return;
	ref = of_name(ns, slot) ?: expectation_new(ns, REQUIRES_ABSENT);
	seen_link(ns, SEEN_TARGET, s->number, ref);
	expectation_at(ns, ref)->writers += op_writes(s);
	if (s->kind == PERSIST_OP_DELETE)
		note_vacated(ns, s, ref);
	else
		link_file(ns, slot, ref);
}

void seen_op_redirected(struct namespace *ns, const struct persist_op *s,
			schema_bytes path)
{
	const uint32_t old = seen_find(ns, SEEN_TARGET, s->number);
	uint32_t ref, slot;

	if (!old)
		return;
	ref = expectation_new(ns, REQUIRES_NOTHING);
	expectation_at(ns, old)->writers--;
	expectation_at(ns, ref)->writers++;
	expectation_hold(ns, old);
	seen_link(ns, SEEN_TARGET, s->number, ref);
	slot = entry_after_moves(ns, s, path);
	if (slot && linked_to_file(ns, slot) == old)
		link_file(ns, slot, ref);
	release_if_idle(ns, old);
}

/* As when a put overtakes a delete, the implied condition takes the place of an
 * exclusive one. */
static void inherit_object(struct namespace *ns, uint32_t slot,
			   const struct expectation *removed)
{
	struct expectation *e = expectation_at(ns, linked_to_file(ns, slot));
	const struct dirty_state *l = dirty_of(ns, slot);

	if (!e || (e == removed && !may_be_stored(ns, slot))) {
		link_file(ns, slot, expectation_new(ns, REQUIRES_ABSENT));
		e = expectation_at(ns, linked_to_file(ns, slot));
	}
	if (e->kind != REQUIRES_ABSENT || e->unsure)
		return;
	expectation_set(ns, e, removed->kind, expectation_version(ns, removed));
	e->print = removed->print;
	e->unsure = removed->unsure;
	e->doubted = removed->doubted;
	e->is_link = removed->is_link;
	e->has_reappeared = true;
	if (l && !write_type_waits(l->type) &&
	    seen_applies(ns, mount_of(ns, slot)->id))
		conditions_drop(ns, slot);
}

void seen_delete_undone(struct namespace *ns, const struct persist_op *s)
{
	const struct expectation *removed =
		expectation_at(ns, seen_find(ns, SEEN_TARGET, s->number));
	uint32_t slot;

	if (!removed || (removed->kind != REQUIRES_VERSION &&
			 !removed->is_link && !removed->unsure))
		return;
	slot = entry_after_moves(ns, s, persist_op_path(s));
	if (slot && seen_covers(ns, slot) &&
	    (linked_to_file(ns, slot) || !may_be_stored(ns, slot)))
		inherit_object(ns, slot, removed);
}

void seen_op_release(struct namespace *ns, const struct persist_op *s)
{
	const uint32_t target = seen_find(ns, SEEN_TARGET, s->number),
		       source = seen_find(ns, SEEN_SOURCE, s->number);

	expectation_hold(ns, target);
	expectation_hold(ns, source);
	if (target)
		expectation_at(ns, target)->writers -= op_writes(s);
	seen_unvacate(ns, s);
	seen_remove_dir_move(ns, s);
	seen_link(ns, SEEN_TARGET, s->number, 0);
	seen_link(ns, SEEN_SOURCE, s->number, 0);
	release_if_idle(ns, target);
	release_if_idle(ns, source);
}

/* ---- queries ---- */

bool seen_applies(const struct namespace *ns, uint32_t mount)
{
	struct mount_option o;
	struct mount_view m;

	return namespace_has_format(ns, FORMAT_0_10) &&
	       !namespace_mount(ns, mount, &m) &&
	       !(mount_find_option(ns, mount_of(ns, (uint32_t)m.root),
				   LAST_WINS_OPTION, &o) &&
		 schema_str_same(&o.value, &(schema_str){ "true", 4 }));
}

bool seen_has_op(const struct namespace *ns, uint64_t op)
{
	return seen_find(ns, SEEN_TARGET, op) != 0;
}

bool seen_has_object(const struct namespace *ns, uint64_t op)
{
	const struct expectation *e =
		expectation_at(ns, seen_find(ns, SEEN_TARGET, op));

	return e && (e->kind == REQUIRES_VERSION || e->is_link);
}

bool persist_ops_expected(const struct namespace *ns,
			  const struct persist_op_view *op,
			  struct persist_op_condition *out)
{
	const struct expectation *e =
		expectation_at(ns, seen_find(ns, SEEN_TARGET, op->number));

	if (!e || (e->kind == REQUIRES_NOTHING && !e->is_link) ||
	    !(mode_is_file(op->mode) || mode_is_link(op->mode)) ||
	    op->kind == PERSIST_OP_ATTRS || op->guarded ||
	    (op->kind != PERSIST_OP_DELETE && write_type_waits(op->type)) ||
	    !seen_applies(ns, op->mount))
		return false;
	*out = (struct persist_op_condition){
		.kind = e->is_link ? REQUIRES_ABSENT : e->kind,
		.version = expectation_version(ns, e),
		.unsure = e->unsure,
		.length = e->print.length,
		.mtime_ns = e->print.mtime_ns,
		.implied = true,
		.tag = e->doubted ? tag_of_op(ns->image->uuid, e->doubted) : 0,
	};
	return true;
}

bool persist_ops_seen(const struct namespace *ns,
		      const struct persist_op_view *op,
		      struct persist_op_condition *out)
{
	struct persist_op_condition asked;
	uint64_t tag_op;

	return !persist_ops_condition(ns, op, &asked, &tag_op) &&
	       persist_ops_expected(ns, op, out);
}

/* Returns the expectation that a check of the file may correct, or NULL. */
static struct expectation *checkable(const struct namespace *ns, uint64_t ino)
{
	struct expectation *e;
	uint32_t slot, own;

	if (inode_lookup_ino(ns, ino, &slot) || !mount_of(ns, slot) ||
	    !seen_applies(ns, mount_of(ns, slot)->id))
		return NULL;
	e = expectation_at(ns, linked_to_file(ns, slot));
	if (!e || !e->version_len)
		return NULL;
	/* The operation that is to replace the object may exist already. */
	own = e->writers == 1 && (!is_unpersisted(ns, slot) ||
				  !(dirty_of(ns, slot)->needs & NEEDS_PUT));
	return e->writers == own ? e : NULL;
}

bool seen_of_file(const struct namespace *ns, uint64_t ino,
		  schema_bytes *version)
{
	const struct expectation *e = checkable(ns, ino);

	if (e)
		*version = expectation_version(ns, e);
	return e != NULL;
}

int seen_apply(struct namespace *ns, const struct seen_record *r)
{
	struct expectation *e = checkable(ns, r->ino);

	if (r->version.len > VERSION_MAX)
		return -EINVAL;
	if (!e || !expectation_is(ns, e, r->was))
		return -ESTALE;
	if (!tree_has_space(ns, VERSION_MAX, 0))
		return -ENOSPC;
	expectation_set(ns, e, REQUIRES_ABSENT, r->version);
	return 0;
}
