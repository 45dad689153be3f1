/*
 * Creates hard links, and keeps the entries for all names of a file identical.
 * links.h explains the terms *primary* and *secondary*.
 *
 * A secondary needs an upload (a put) after it is created and after each
 * commit.  That put has no draft of its own.  The leader looks up the primary
 * when the operation starts, and a worker copies the primary's object or reads
 * the file like any client.
 */

#include <errno.h>

#include "core/namespace/changes/access_bound.h"
#include "core/namespace/changes/target.h"
#include "core/namespace/conditions/condition.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/links/link_ops.h"
#include "core/namespace/links/links.h"
#include "core/namespace/server_times.h"

static int may_link(const struct namespace *ns, uint32_t primary,
		    const struct target *to)
{
	int rv;

	if (to->slot)
		return -EEXIST;
	if (to->more)
		return -ENOENT;
	if (mount_around(ns, primary) != mount_around(ns, to->dir))
		return -EXDEV;
	if (is_read_only(ns, primary))
		return -EROFS;
	if (is_dir(ns, primary))
		return -EPERM;
	if (link_count(ns, primary) >= HARD_LINKS_MAX)
		return -EMLINK;
	if (to->name.len > NEW_NAME_MAX ||
	    path_length(ns, to->dir) + 1 + to->name.len > PATH_BYTES_MAX)
		return -ENAMETOOLONG;
	rv = may_change(ns, primary);
	if (rv)
		return rv;
	return tree_has_space(ns,
			      CHANGE_SPACE + persist_op_space(ns, to->dir) +
				      link_table_space(ns),
			      0)
		       ? 0
		       : -ENOSPC;
}

/* Queues a new name for a put, unless no storage can hold its file type. */
static void secondary_init(struct namespace *ns, uint32_t slot,
			   uint32_t primary, enum write_type type)
{
	const struct dirty_state *source = dirty_of(ns, primary);
	struct own *o = inode_own(ns, slot);
	struct dirty_state *l;

	o->flags = OWN_OWNER | OWN_TIME;
	if (o->attrs.mount)
		o->flags |= OWN_NOT_STORED;
	else if (is_scratch(ns, primary))
		o->flags |= OWN_SCRATCH;
	if (o->attrs.mount && !mode_is_file(o->attrs.mode) &&
	    !mode_is_link(o->attrs.mode)) {
		o->flags |= OWN_JOURNAL_ONLY;
	} else if (o->attrs.mount) {
		l = backlog_mark_dirty(ns, slot, NEEDS_PUT);
		l->type = type ? (uint8_t)type : WRITE_ASYNC_THROUGH;
		l->writing = source && source->writing;
		condition_require_absent(ns, slot,
					 write_type_waits(type) && !l->writing
						 ? CONFLICT_DROP
						 : CONFLICT_SET_ASIDE);
		backlog_requeue(ns, slot);
	}
	sums_add(ns, slot);
}

int link_apply(struct namespace *ns, const struct link_record *r,
	       struct namespace_result *res)
{
	char version[VERSION_MAX];
	struct target from, to;
	uint32_t primary, slot;
	struct content c;
	int rv = r->type > WRITE_MUST_CACHE ? -EINVAL : 0;

	if (!rv)
		rv = target_follow(ns, &r->to, &to);
	if (!rv)
		rv = target_follow(ns, &r->from, &from);
	if (!rv && !from.slot)
		rv = -ENOENT;
	if (rv)
		return rv;
	primary = link_primary(ns, from.slot);
	rv = may_link(ns, primary, &to);
	if (rv)
		return rv;
	c = inode_content(ns, primary, version);
	c.version.len = 0;
	server_times_keep(ns, primary);
	entry_changed(ns, primary)->flags |= OWN_TIME;
	dir_written(ns, to.dir);
	slot = tree_add(ns, to.dir, to.name, &c);
	rename_log_note_creation(ns, slot);
	secondary_init(ns, slot, primary, (enum write_type)r->type);
	seen_created(ns, slot, false);
	link_table_join(ns, primary, slot);
	bound_note(ns, slot);
	res->id = inode_id(ns, slot);
	return 0;
}

/* The secondary gets a new id too, which marks its operations as outdated. */
static uint32_t secondary_commit(struct namespace *ns, uint32_t slot,
				 const struct content *c,
				 const struct commit_record *r)
{
	struct dirty_state *l;

	if (inode_at(ns, slot)->generation == UINT32_MAX)
		slot = tree_succeed(ns, slot);
	sums_subtract(ns, slot);
	condition_before_commit(ns, slot, r);
	inode_renew(ns, slot, c);
	if (c->mount) {
		l = backlog_mark_dirty(ns, slot, NEEDS_PUT);
		l->type = r->type ? (uint8_t)r->type : WRITE_ASYNC_THROUGH;
		l->writing = (r->flags & COMMIT_HELD) != 0;
		l->refused = false;
		backlog_requeue(ns, slot);
	}
	sums_add(ns, slot);
	return slot;
}

void links_commit(struct namespace *ns, uint32_t primary,
		  const struct content *c, const struct commit_record *r)
{
	for (uint32_t slot = primary; (slot = link_next(ns, slot));)
		slot = secondary_commit(ns, slot, c, r);
}

void links_set_attrs(struct namespace *ns, uint32_t slot,
		     const struct content *c, uint32_t flags)
{
	if (link_primary(ns, slot) != slot)
		return;
	while ((slot = link_next(ns, slot)))
		entry_set_attrs(ns, slot, c, flags);
}

/* ---- persisting ---- */

bool link_awaits_move(const struct namespace *ns, uint32_t slot)
{
	struct storage_path path;

	return mount_of(ns, slot) && writing_of(ns)->n_moves &&
	       storage_path_of(ns, slot, &path) &&
	       persist_ops_above_path(ns, mount_of(ns, slot)->id,
				      path_bytes(&path))
		       .move_in;
}

void links_claim_source(struct namespace *ns, uint32_t slot,
			struct storage_path *out)
{
	const uint32_t primary = link_primary(ns, slot);
	const struct dirty_state *l = dirty_of(ns, primary);

	out->len = 0;
	if (primary == slot || !is_unpersisted(ns, slot))
		return;
	if (l && l->staged.draft && l->backlog == BACKLOG_QUEUED &&
	    tree_has_space(ns,
			   persist_op_space(ns, slot) +
				   persist_op_space(ns, primary) +
				   CHANGE_SPACE / 2,
			   0))
		persist_op_claim(ns, primary);
	if (((l && l->op) || link_awaits_move(ns, primary)) &&
	    !storage_path_of(ns, primary, out))
		out->len = 0;
}

bool persist_op_needs_source(const struct persist_op_view *op)
{
	return op->kind == PERSIST_OP_PUT && mode_is_file(op->mode) &&
	       op->length && !op->staged.draft;
}

int persist_op_source(const struct namespace *ns,
		      const struct persist_op_view *op, struct file_info *out,
		      struct file_strings *strings)
{
	struct inode_view v;
	int rv = namespace_get(ns, op->id, &v);

	if (!rv)
		rv = namespace_get(ns, v.file_id, &v);
	if (!rv)
		rv = namespace_locate(ns, &v, out, strings);
	if (rv)
		return -ESTALE;
	if (is_unpersisted(ns, (uint32_t)v.id) || !out->version.len)
		out->path.len = 0;
	return 0;
}

int namespace_next_link(const struct namespace *ns, uint64_t id,
			struct inode_view *out)
{
	uint32_t slot;

	if (inode_lookup(ns, id, &slot) || !(slot = link_next(ns, slot)))
		return -ENOENT;
	return namespace_get(ns, inode_id(ns, slot), out);
}
