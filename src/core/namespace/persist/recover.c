/* Applies the `recover` record (recover.h). */

#include "core/namespace/persist/recover.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "core/acl.h"
#include "core/namespace/changes/file_access.h"
#include "core/namespace/changes/target.h"
#include "core/namespace/conditions/condition.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_table.h"
#include "core/namespace/persist/dropped.h"

enum { KEPT_DIR_SIZE = 64 };

/* ---- names ---- */

/* Lets the storage's object of this name appear. */
static void reveal_name(struct namespace *ns, uint32_t dir, schema_bytes name)
{
	dir_written(ns, dir);
	if (mount_of(ns, dir))
		dir_invalidate(ns, dir, name);
}

static void reveal_entry(struct namespace *ns, uint32_t slot)
{
	file_access_leave(ns, slot);
	reveal_name(ns, inode_at(ns, slot)->parent, inode_name(ns, slot));
}

/* Removes the last component of `path`, and returns it. */
static schema_bytes pop_name(schema_bytes *path)
{
	const char *bytes = path->ptr;
	const size_t end = path->len;
	size_t at = end;

	while (at && bytes[at - 1] != '/')
		at--;
	path->len = at ? at - 1 : 0;
	return (schema_bytes){ bytes + at, end - at };
}

uint32_t storage_path_reveal(struct namespace *ns, uint32_t mount,
			     schema_bytes path)
{
	while (path.len) {
		const schema_bytes name = pop_name(&path);
		const uint32_t dir = entry_at(ns, mount, path);

		if (dir && is_dir(ns, dir)) {
			reveal_name(ns, dir, name);
			return dir;
		}
	}
	return 0;
}

static bool path_fits(const struct namespace *ns, uint32_t slot, uint32_t dir,
		      size_t len)
{
	const struct own_dir *d = own_dir_of(ns, slot);

	return path_length(ns, dir) + 1 + len + (d ? d->longest : 0) <=
	       PATH_BYTES_MAX;
}

/* ---- keeping ---- */

static schema_bytes bytes_of(const char *text)
{
	return (schema_bytes){ text, strlen(text) };
}

/* Storing such a directory takes an operation, so no later recovery uses a name
 * that only the storage has. */
static void kept_dir_name(const struct namespace *ns, uint64_t made,
			  char out[KEPT_DIR_SIZE])
{
	const unsigned char *uuid = ns->image->uuid;

	snprintf(out, KEPT_DIR_SIZE, KEPT_PREFIX "%02x%02x%02x%02x%" PRIx64,
		 uuid[0], uuid[1], uuid[2], uuid[3], made);
}

/* Whether this recovery keeps entries in the directory. */
static bool is_kept_dir(const struct namespace *ns,
			const struct recover_record *r, uint32_t dir)
{
	const schema_bytes name = inode_name(ns, dir);
	char own[KEPT_DIR_SIZE];

	kept_dir_name(ns, r->made, own);
	return namespace_has_format(ns, FORMAT_0_7) &&
	       name.len >= strlen(own) && !memcmp(name.ptr, own, strlen(own));
}

/* Replaces `dir` by a new directory in it that gives the same access. */
static int kept_dir_create(struct namespace *ns, uint32_t *dir,
			   const char *name)
{
	const struct attrs *above = attrs_of(ns, inode_at(ns, *dir));
	const struct create_record create = {
		.at = { inode_id(ns, *dir), bytes_of(name) },
		.mode = above->mode | 0700,
		.uid = above->uid,
		.gid = above->gid,
	};
	struct set_xattr_record acl = { .at = create.at };
	struct namespace_result made;
	const int rv = create_apply(ns, &create, &made);

	if (rv)
		return rv;
	/* As its entries may count as stored, so must the directory. */
	if (may_be_stored(ns, *dir))
		own_of(ns, (uint32_t)made.id)->flags &=
			~(uint32_t)OWN_NOT_STORED;
	*dir = (uint32_t)made.id;
	acl.xattr = (struct xattr){ bytes_of(ACL_ACCESS_NAME),
				    namespace_access_acl(ns, create.at.dir) };
	return acl.xattr.value.len ? set_xattr_apply(ns, &acl, &made) : 0;
}

/* Replaces `dir` by the directory in it that keeps the entry as `name`.  The
 * entry gets one of its own if it cannot share that of its recovery. */
static int kept_dir_enter(struct namespace *ns, const struct recover_record *r,
			  uint32_t slot, const char *name, uint32_t *dir)
{
	char text[KEPT_DIR_SIZE];
	uint32_t shared;

	kept_dir_name(ns, r->made, text);
	shared = tree_child(ns, *dir, text, strlen(text));
	if (shared && (shared == slot || !is_dir(ns, shared) ||
		       tree_is_mount_point(ns, shared) ||
		       may_be_stored(ns, shared) != may_be_stored(ns, *dir) ||
		       attrs_of(ns, inode_at(ns, shared))->uid !=
			       attrs_of(ns, inode_at(ns, *dir))->uid ||
		       tree_child(ns, shared, name, strlen(name)))) {
		snprintf(text + strlen(text), sizeof(text) - strlen(text),
			 "%" PRIx64, inode_id(ns, slot));
		shared = 0;
	}
	if (!path_fits(ns, slot, *dir, strlen(text) + 1 + strlen(name)))
		return -ENAMETOOLONG;
	if (!shared)
		return kept_dir_create(ns, dir, text);
	*dir = shared;
	return 0;
}

/* Gives an entry its kept path, but not in the storage. */
static int keep_entry(struct namespace *ns, const struct recover_record *r,
		      uint32_t slot)
{
	const schema_bytes old = inode_name(ns, slot);
	const int len = kept_name_len(old.ptr, old.len);
	const unsigned char *uuid = ns->image->uuid;
	uint32_t dir = inode_at(ns, slot)->parent;
	char name[NEW_NAME_MAX + 1];
	int rv = may_leave(ns, slot);

	if (rv || is_kept_dir(ns, r, dir))
		return rv;
	if (namespace_has_format(ns, FORMAT_0_7)) {
		snprintf(name, sizeof(name), "%.*s" KEPT_SUFFIX, len,
			 (const char *)old.ptr);
		rv = kept_dir_enter(ns, r, slot, name, &dir);
	} else {
		snprintf(name, sizeof(name),
			 ".%.*s" KEPT_PREFIX "%02x%02x%" PRIx64, len,
			 (const char *)old.ptr, uuid[0], uuid[1],
			 inode_id(ns, slot));
		if (tree_child(ns, dir, name, strlen(name)))
			rv = -EEXIST;
		else if (!path_fits(ns, slot, dir, strlen(name)))
			rv = -ENAMETOOLONG;
	}
	if (rv)
		return rv;
	reveal_entry(ns, slot);
	conditions_drop(ns, slot);
	tree_move(ns, slot, dir, bytes_of(name));
	entry_changed(ns, slot);
	return 0;
}

/* Whether the entry or a directory above it was kept. */
static bool is_kept(const struct namespace *ns, uint32_t slot)
{
	for (; !tree_is_mount_point(ns, slot);
	     slot = inode_at(ns, slot)->parent) {
		const schema_bytes name = inode_name(ns, slot);

		if (memmem(name.ptr, name.len, KEPT_PREFIX,
			   strlen(KEPT_PREFIX)))
			return true;
	}
	return false;
}

/* ---- undoing operations ---- */

static bool paths_overlap(schema_bytes a, schema_bytes b)
{
	return a.len && b.len && (is_at_or_below(a, b) || is_at_or_below(b, a));
}

/* Whether an operation that the leader has not planned for uses the path. */
static bool has_newer_op(const struct namespace *ns, uint64_t made,
			 uint32_t mount, schema_bytes path)
{
	const struct persist_op *s;

	for (uint32_t ref = writing_of(ns)->waiting.last;
	     ref && (s = at_ref(ns, ref))->number > made; ref = s->links.before)
		if (s->mount == mount &&
		    (paths_overlap(path, persist_op_path(s)) ||
		     paths_overlap(path, persist_op_to(s))))
			return true;
	return false;
}

static bool is_only_cached(const struct namespace *ns, uint32_t slot)
{
	return own_has(ns, slot, OWN_NEW | OWN_NOT_STORED) ||
	       (!is_dir(ns, slot) && is_unpersisted(ns, slot));
}

/* Frees the name that a move or delete would have freed in the storage. */
static int vacate_source(struct namespace *ns, const struct recover_record *r,
			 const struct persist_op *s)
{
	const uint32_t slot = entry_at(ns, s->mount, persist_op_path(s));

	if (!slot || !is_only_cached(ns, slot))
		return 0;
	if (dirty_of(ns, slot) &&
	    dirty_of(ns, slot)->since_claim > r->applied &&
	    !(s->kind == PERSIST_OP_DELETE &&
	      s->staged.mark == DELETES_NOTHING))
		return -EAGAIN;
	return keep_entry(ns, r, slot);
}

static int move_back(struct namespace *ns, const struct recover_record *r,
		     const struct persist_op *s)
{
	schema_bytes above = persist_op_path(s);
	const schema_bytes name = pop_name(&above);
	const uint32_t dir = entry_at(ns, s->mount, above);
	const uint32_t slot = entry_at(ns, s->mount, persist_op_to(s));
	uint32_t moved;
	bool stays;

	if (!slot)
		return 0;
	if (may_leave(ns, slot))
		return -EBUSY;
	if (inode_lookup_ino(ns, s->ino, &moved) || moved != slot) {
		if (is_only_cached(ns, slot)) /* it has replaced that entry */
			return 0;
	} else if (dir && is_dir(ns, dir) && may_be_stored(ns, dir) &&
		   !tree_child(ns, dir, name.ptr, name.len) &&
		   path_fits(ns, slot, dir, name.len)) {
		conditions_drop(ns, slot);
		file_access_leave(ns, slot);
		rules_move(ns, slot, dir, name);
		tree_move(ns, slot, dir, name);
		return 0;
	}
	/* Its stored files are found again at the source. */
	stays = is_dir(ns, slot) ? sums_of(ns, slot).kept != 0
				 : is_unpersisted(ns, slot);
	if (!stays) {
		file_access_leave(ns, slot);
		tree_remove(ns, slot);
		return 0;
	}
	tree_prune(ns, slot);
	return keep_entry(ns, r, slot);
}

static bool is_in_file_system(const struct namespace *ns, uint32_t slot)
{
	const struct mount *m = mount_of(ns, slot);

	return m->uri_len > 5 && !memcmp(at_ref(ns, m->uri), "file:", 5);
}

/* Returns the directory at a path whose removal was undone, or 0.  One that is
 * not known yet gets the attributes of its parent until it is listed, unless
 * its own were held. */
static uint32_t restore_dir(struct namespace *ns, uint32_t mount,
			    schema_bytes path)
{
	uint32_t dir = entry_at(ns, mount, (schema_bytes){ "", 0 }), child;
	char version[VERSION_MAX];
	schema_bytes name;
	struct content c;

	for (size_t at = 0;
	     (name.ptr = path_component(path.ptr, path.len, &at, &name.len));
	     at += name.len, dir = child) {
		c = inode_content(ns, dir, version);
		child = tree_child(ns, dir, name.ptr, name.len);
		if (!child && may_be_stored(ns, dir)) {
			child = tree_add(ns, dir, name, &c);
			file_access_found(ns, child,
					  !is_in_file_system(ns, dir));
		}
		if (!child || !is_dir(ns, child) ||
		    tree_is_mount_point(ns, child))
			return 0;
	}
	return dir;
}

/* Undoes persist_op_retire_link().  The link is persisted again, which also
 * tells whether the storage can hold it. */
static void restore_link(struct namespace *ns, const struct persist_op *s)
{
	schema_bytes above = persist_op_path(s);
	const schema_bytes name = pop_name(&above);
	const uint32_t dir = restore_dir(ns, s->mount, above);
	const struct create_record link = {
		.at = { dir ? inode_id(ns, dir) : 0, name },
		.mode = s->mode,
		.uid = s->uid,
		.gid = s->gid,
		.target = { s->bytes + s->path_len + s->to_len, s->target_len },
	};
	struct namespace_result made;

	if (dir && !create_apply(ns, &link, &made) && may_be_stored(ns, dir))
		own_of(ns, (uint32_t)made.id)->flags &=
			~(uint32_t)OWN_NOT_STORED;
}

static int undo_op(struct namespace *ns, const struct recover_record *r,
		   struct persist_op *s)
{
	const struct persist_op_end end = { .step = s->number,
					    .result = PERSIST_OP_ABANDONED };
	const bool moves = s->kind == PERSIST_OP_MOVE;
	int rv = 0;

	if (persist_op_moves_spill(s))
		return -EBUSY;
	if (has_newer_op(ns, r->made, s->mount, persist_op_path(s)) ||
	    has_newer_op(ns, r->made, s->mount, persist_op_to(s)))
		return -EAGAIN;
	if (persist_op_covers(s))
		rv = vacate_source(ns, r, s);
	if (!rv && moves)
		rv = move_back(ns, r, s);
	if (!rv)
		rv = persist_apply(
			ns, &(struct persist_record){ .ends = { &end, 1 } });
	if (rv)
		return rv;
	if (s->kind == PERSIST_OP_DELETE && s->staged.mark == DELETES_NOTHING)
		restore_link(ns, s);
	persist_op_unhide(ns, s);
	storage_path_reveal(ns, s->mount, persist_op_path(s));
	if (moves)
		storage_path_reveal(ns, s->mount, persist_op_to(s));
	return 0;
}

/* ---- entries ---- */

static int keep_file(struct namespace *ns, const struct recover_record *r,
		     uint32_t slot)
{
	struct dirty_state *l = dirty_of(ns, slot);
	const int rv = l->op ? -EAGAIN : keep_entry(ns, r, slot);

	if (rv)
		return rv;
	l->refused = false;
	backlog_requeue(ns, slot);
	return 0;
}

static void drop_file(struct namespace *ns, const struct recover_record *r,
		      uint32_t slot)
{
	const uint32_t primary = link_primary(ns, slot);
	uint32_t dir;

	do {
		slot = is_linked(ns, primary) ? link_next(ns, primary)
					      : primary;
		dir = inode_at(ns, slot)->parent;
		reveal_entry(ns, slot);
		tree_remove(ns, slot);
		if (is_kept_dir(ns, r, dir) && !dir_of(ns, dir)->n_children &&
		    own_has(ns, dir, OWN_NEW))
			tree_remove(ns, dir);
	} while (slot != primary);
}

static int keep_dir(struct namespace *ns, const struct recover_record *r,
		    uint32_t slot)
{
	struct storage_path was;
	int rv = may_leave(ns, slot);

	if (rv || !mount_of(ns, slot) ||
	    is_kept_dir(ns, r, inode_at(ns, slot)->parent) ||
	    !storage_path_of(ns, slot, &was))
		return rv;
	rv = keep_entry(ns, r, slot);
	if (!rv && may_be_stored(ns, slot))
		rename_in_storage(ns, slot, &was);
	return rv;
}

static int keep_path(struct namespace *ns, const struct recover_record *r,
		     uint32_t mount, schema_bytes path)
{
	uint32_t slot = entry_at(ns, mount, (schema_bytes){ "", 0 });
	int rv;

	if (!slot || is_read_only(ns, slot) || path.len < 2 ||
	    !path_ok(path.ptr, path.len))
		return 0;
	if (!tree_has_space(ns, CHANGE_SPACE, (uint32_t)path.len))
		return -ENOSPC;
	slot = restore_dir(ns, mount, path);
	rv = slot ? may_change(ns, slot) : 0;
	return rv || !slot ? rv : keep_dir(ns, r, slot);
}

/* Unlike keep_dir(), it leaves another writer's directory of that name alone.
 */
static int keep_unstored(struct namespace *ns, const struct recover_record *r,
			 uint32_t slot, bool is_gone)
{
	uint32_t top = 0;

	if (!mount_of(ns, slot) || is_kept(ns, slot))
		return 0;
	if (is_gone && sums_of(ns, slot).kept && !may_leave(ns, slot)) {
		tree_prune(ns, slot);
		top = slot;
	}
	for (uint32_t at = slot; !tree_is_mount_point(ns, at);
	     at = inode_at(ns, at)->parent)
		if (is_only_cached(ns, at) || own_has(ns, at, OWN_JOURNAL_ONLY))
			top = at;
	if (!top)
		return 0;
	return is_dir(ns, top) || !dirty_of(ns, top) ? keep_entry(ns, r, top)
						     : keep_file(ns, r, top);
}

static int keep_spill(struct namespace *ns, const struct recover_record *r,
		      struct persist_op *s)
{
	struct storage_path to;
	uint32_t slot;
	int rv;

	if (!s || !persist_op_moves_spill(s) || inode_lookup(ns, s->id, &slot))
		return 0;
	rv = may_change(ns, slot);
	if (!rv && !is_kept(ns, slot))
		rv = keep_entry(ns, r, slot);
	if (rv || !storage_path_of(ns, slot, &to))
		return rv ? rv : -ENAMETOOLONG;
	conditions_drop(ns, slot);
	persist_op_redirect(ns, s, path_bytes(&to));
	return 0;
}

static int apply_step(struct namespace *ns, const struct recover_record *r,
		      size_t i, struct namespace_result *res)
{
	const uint32_t action = r->actions.at[i];
	struct persist_op *s;
	uint32_t slot;
	int rv;

	if (!tree_has_space(ns, CHANGE_SPACE, 2))
		return -ENOSPC;
	if (action == RECOVER_LOG) {
		dropped_add(ns, r->ids.at[i]);
		return 0;
	}
	if (action == RECOVER_ACKNOWLEDGE) {
		dropped_acknowledge(ns, r->ids.at[i]);
		return 0;
	}
	if (action == RECOVER_KEEP_PATH && i < r->paths.n)
		return keep_path(ns, r, (uint32_t)r->ids.at[i], r->paths.at[i]);
	if (action == RECOVER_KEEP_SPILL &&
	    namespace_has_format(ns, FORMAT_0_7))
		return keep_spill(ns, r, persist_op_find(ns, r->ids.at[i]));
	if (action == RECOVER_UNDO) {
		s = persist_op_find(ns, r->ids.at[i]);
		return s ? undo_op(ns, r, s) : 0;
	}
	if (inode_lookup(ns, r->ids.at[i], &slot) || is_read_only(ns, slot) ||
	    (is_scratch(ns, slot) && action != RECOVER_DROP))
		return 0;
	rv = may_change(ns, slot);
	if (rv)
		return rv;
	if (action == RECOVER_KEEP_UNSTORED &&
	    namespace_has_format(ns, FORMAT_0_6))
		return keep_unstored(ns, r, slot, false);
	if (action == RECOVER_KEEP_GONE && namespace_has_format(ns, FORMAT_0_7))
		return keep_unstored(ns, r, slot, true);
	if (is_dir(ns, slot))
		return action == RECOVER_KEEP_DIR ? keep_dir(ns, r, slot) : 0;
	if (!is_unpersisted(ns, slot))
		return 0;
	if (action != RECOVER_DROP)
		return action == RECOVER_KEEP_FILE ? keep_file(ns, r, slot) : 0;
	drop_file(ns, r, slot);
	res->id++;
	return 0;
}

int recover_apply(struct namespace *ns, const struct recover_record *r,
		  struct namespace_result *res)
{
	if (r->actions.n != r->ids.n)
		return -EINVAL;
	for (size_t i = 0; i < r->ids.n; i++) {
		const int rv = apply_step(ns, r, i, res);

		if (rv)
			return i || ns->n_changes ? 0 : rv;
	}
	res->updated = true;
	return 0;
}

/* ---- queries ---- */

bool recover_doubts_version(const struct namespace *ns, uint64_t id)
{
	uint32_t slot;

	return !inode_lookup(ns, id, &slot) && own_has(ns, slot, OWN_UNSURE);
}

bool recover_needs_history(const struct namespace *ns, uint32_t mount,
			   schema_bytes path)
{
	const struct persist_ops_above ops =
		persist_ops_above_path(ns, mount, path);
	const uint32_t slot = entry_at(ns, mount, path);

	return ops.node || ops.covered ||
	       (slot &&
		(sums_of(ns, slot).entries || own_has(ns, slot, OWN_UNSURE)));
}
