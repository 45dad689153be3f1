/*
 * Resolves conflicts with other writers of a storage, and logs them
 * (conflicts.h).
 *
 * An upload (a put) that hits a conflict ends, and the other writer's file
 * keeps the name.  Depending on enum conflict_outcome, our file is discarded,
 * or is renamed and uploaded again under its new name.
 *
 * A rename in the storage (a move) that hits a conflict has left our file at
 * the source, which later operations may overwrite.  So unless the rename can
 * simply be undone, the move is redirected to the name NAME.conflict-ID and
 * continues.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "core/namespace/changes/comeback.h"
#include "core/namespace/changes/file_access.h"
#include "core/namespace/changes/target.h"
#include "core/namespace/conditions/condition.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_table.h"

#define SUFFIX_MAX 40

struct conflict_log {
	uint64_t count;
	struct conflict ring[CONFLICTS_KEPT];
};

struct conflict_name {
	schema_bytes text;
	char bytes[PATH_NAME_MAX];
};

/* ---- the log ---- */

static struct conflict_log *log_of(const struct namespace *ns)
{
	const uint32_t ref = namespace_has_format(ns, FORMAT_0_3)
				     ? writing_of(ns)->upgraded.conflicts
				     : 0;

	return ref ? at_ref(ns, ref) : NULL;
}

size_t conflicts_size(const struct namespace *ns)
{
	return log_of(ns) ? arena_round(sizeof(struct conflict_log)) : 0;
}

static void log_add(struct namespace *ns, const struct persist_op *s,
		    enum conflict_outcome outcome, bool name_taken)
{
	struct conflict *c;

	if (!log_of(ns))
		writing_of(ns)->upgraded.conflicts =
			arena_alloc(&ns->arena, sizeof(struct conflict_log));
	c = &log_of(ns)->ring[log_of(ns)->count++ % CONFLICTS_KEPT];
	c->ino = s->ino;
	c->mount = s->mount;
	c->outcome = (uint8_t)outcome;
	c->name_taken = name_taken;
}

uint64_t conflicts_count(const struct namespace *ns)
{
	return log_of(ns) ? log_of(ns)->count : 0;
}

const struct conflict *conflicts_get(const struct namespace *ns, uint64_t n)
{
	const uint64_t count = conflicts_count(ns);

	return n < count && count - n <= CONFLICTS_KEPT
		       ? &log_of(ns)->ring[n % CONFLICTS_KEPT]
		       : NULL;
}

int conflicts_error(const struct namespace *ns, uint64_t ino)
{
	uint64_t n = conflicts_count(ns);
	const struct conflict *c = NULL;
	uint32_t slot;
	const bool exists = n && inode_lookup_ino(ns, ino, &slot) == 0;

	if (exists && !own_has(ns, slot, OWN_CONFLICT))
		return 0;
	if (exists)
		ino = own_of(ns, slot)->ino;
	while (n && (c = conflicts_get(ns, --n)) && c->ino != ino)
		c = NULL;
	if (!exists && !(c && c->outcome == CONFLICT_DROP))
		return 0;
	return c && c->name_taken ? -EEXIST : ERR_CHANGED;
}

/* ---- the conflict name ---- */

/* The length of the directory part of a path, with its slash. */
static size_t dir_length(schema_bytes path)
{
	size_t len = path.len;

	while (len && ((const char *)path.ptr)[len - 1] != '/')
		len--;
	return len;
}

schema_bytes conflict_path(const struct namespace *ns, uint64_t op,
			   schema_bytes path, char buf[CONFLICT_PATH])
{
	const unsigned char *bytes = path.ptr, *uuid = ns->image->uuid;
	const size_t dir = dir_length(path);
	char suffix[SUFFIX_MAX];
	const size_t n =
		(size_t)snprintf(suffix, sizeof(suffix),
				 CONFLICT_INFIX "%02x%02x%02x%02x%" PRIx64,
				 uuid[0], uuid[1], uuid[2], uuid[3], op);
	const size_t most = dir + NEW_NAME_MAX < PATH_BYTES_MAX
				    ? dir + NEW_NAME_MAX
				    : PATH_BYTES_MAX;
	size_t len = path.len;

	if (dir + n > most)
		return (schema_bytes){ buf, 0 };
	if (len + n > most) /* do not split a UTF-8 character */
		for (len = most - n; len > dir && bytes[len] >> 6 == 2; len--)
			continue;
	memcpy(buf, bytes, len);
	memcpy(buf + len, suffix, n);
	return (schema_bytes){ buf, len + n };
}

/* A renamed file has its old path in `to`.  One that has got a conflict name
 * requires no version there, and takes after the object that has displaced it.
 */
schema_bytes persist_ops_edited_path(const struct namespace *ns,
				     const struct persist_op_view *op)
{
	const size_t dir = dir_length(op->path);
	const char *path = op->path.ptr, *infix;
	struct persist_op_condition c;
	uint64_t tag_op;
	uint32_t slot;

	if (op->kind != PERSIST_OP_PUT ||
	    inode_lookup_ino(ns, op->ino, &slot) ||
	    !own_has(ns, slot, OWN_EDITED))
		return (schema_bytes){ "", 0 };
	if (op->to.len)
		return op->to;
	infix = memmem(path + dir, op->path.len - dir, CONFLICT_INFIX,
		       strlen(CONFLICT_INFIX));
	if (!infix || infix == path + dir ||
	    (persist_ops_condition(ns, op, &c, &tag_op) &&
	     c.kind == REQUIRES_VERSION && !c.implied))
		return op->path;
	return (schema_bytes){ path, (size_t)(infix - path) };
}

schema_bytes persist_ops_conflict_path(const struct namespace *ns,
				       const struct persist_op_view *op,
				       char buf[CONFLICT_PATH])
{
	const struct persist_op *s = persist_op_find(ns, op->number);
	struct persist_op_condition unused;
	uint64_t tag_op;

	if (op->kind != PERSIST_OP_MOVE ||
	    (!persist_ops_condition(ns, op, &unused, &tag_op) &&
	     !persist_ops_seen(ns, op, &unused) &&
	     !(s && persist_op_moves_spill(s))))
		return (schema_bytes){ buf, 0 };
	return conflict_path(ns, op->number, op->to, buf);
}

static void name_set(struct conflict_name *to, schema_bytes name)
{
	memcpy(to->bytes, name.ptr, name.len);
	to->text = (schema_bytes){ to->bytes, name.len };
}

/* Returns true if the name is unused in `dir` and its path is not too long. */
static bool is_free(const struct namespace *ns, uint32_t dir, schema_bytes name)
{
	return name.len && !tree_child(ns, dir, name.ptr, name.len) &&
	       path_length(ns, dir) + 1 + name.len <= PATH_BYTES_MAX;
}

/* ---- undoing a rename ---- */

/* Returns true if a later operation relies on the move vacating its source. */
static bool is_source_wanted(const struct namespace *ns,
			     const struct persist_op *move)
{
	const schema_bytes source = persist_op_path(move);
	const struct persist_op *s;

	for (uint32_t ref = move->links.behind; ref; ref = s->links.behind) {
		s = at_ref(ns, ref);
		if (s->mount != move->mount)
			continue;
		if (is_at_or_below(persist_op_path(s), source) ||
		    is_at_or_below(persist_op_to(s), source))
			return true;
		if (s->kind != PERSIST_OP_PUT && s->kind != PERSIST_OP_ATTRS &&
		    (is_at_or_below(source, persist_op_path(s)) ||
		     (s->to_len && is_at_or_below(source, persist_op_to(s)))))
			return true;
	}
	return false;
}

/* Returns the directory to which the file can be moved back, or 0. */
static uint32_t undo_dir(const struct namespace *ns, const struct persist_op *s,
			 const struct condition *c)
{
	uint32_t dir;

	if (inode_lookup_ino(ns, c->source_dir, &dir) ||
	    !is_free(ns, dir, condition_source(c)) ||
	    (s->kind == PERSIST_OP_MOVE && is_source_wanted(ns, s)))
		return 0;
	return dir;
}

/* ---- resolving ---- */

/* Returns the file to the backlog after a put that has stored nothing. */
static void release_put(struct namespace *ns, uint32_t slot)
{
	struct dirty_state *l = dirty_of(ns, slot);

	l->needs |= l->claimed;
	l->claimed = 0;
	l->op = 0;
	own_of(ns, slot)->flags |= OWN_NOT_STORED;
	seen_forget(ns, own_of(ns, slot)->ino);
	backlog_requeue(ns, slot);
}

/* Adds the other writer's file immediately, so that a caller that got -EEXIST
 * can find it.  Other file types are left to the next listing.  `access` has
 * the permissions of the file that it replaces, or is NULL. */
static void add_foreign_file(struct namespace *ns, uint32_t dir,
			     schema_bytes name,
			     const struct persist_op_end *end,
			     const struct file_access *access)
{
	const struct mount *m = mount_of(ns, dir);
	const bool anonymous = end->uid == UINT32_MAX;
	const uint32_t bits = end->mode & MODE_BITS;
	const struct content c = {
		.mode = MODE_FILE |
			((anonymous && !bits ? file_access_default_mode(ns, m)
					     : bits) &
			 ~m->umask),
		.uid = anonymous ? m->uid : end->uid,
		.gid = end->gid == UINT32_MAX ? m->gid : end->gid,
		.mount = attrs_of(ns, inode_at(ns, dir))->mount,
		.length = end->length,
		.mtime_ns = end->mtime_ns,
		.version = end->version,
	};
	uint32_t slot;

	if (!mode_is_file(end->mode)) {
		if (end->mode)
			dir_invalidate(ns, dir, name);
		return;
	}
	slot = tree_add(ns, dir, name, &c);
	stored_below(ns, slot);
	if (access && anonymous && !bits)
		file_access_set(ns, slot, access);
	file_access_found(ns, slot, anonymous && !bits);
}

/* A move cannot drop its file, which must go somewhere.  For a hard-linked
 * file, only a newly created name can be dropped on its own. */
static bool may_drop(const struct namespace *ns, const struct persist_op *s,
		     uint32_t slot, const struct condition *c)
{
	return s->kind == PERSIST_OP_PUT &&
	       (!is_linked(ns, slot) ||
		(link_primary(ns, slot) != slot && c->kind == REQUIRES_ABSENT));
}

/* The resolution of a conflict: the outcome, and our file's new location. */
struct resolution {
	enum conflict_outcome outcome;
	uint32_t dir;
	struct conflict_name name;
	schema_bytes path; /* CONFLICT_SET_ASIDE: in the storage */
	char path_bytes[CONFLICT_PATH];
};

/* Returns false if no name is available for our file. */
static bool choose_resolution(const struct namespace *ns,
			      const struct persist_op *s, uint32_t slot,
			      const struct condition *c, struct resolution *e)
{
	size_t dir;

	e->outcome = c->outcome;
	if (e->outcome == CONFLICT_DROP && may_drop(ns, s, slot, c))
		return true;
	if (e->outcome == CONFLICT_UNDO && (e->dir = undo_dir(ns, s, c))) {
		name_set(&e->name, condition_source(c));
		return true;
	}
	e->outcome = CONFLICT_SET_ASIDE;
	e->dir = inode_at(ns, slot)->parent;
	e->path = conflict_path(ns, s->number,
				s->kind == PERSIST_OP_MOVE ? persist_op_to(s)
							   : persist_op_path(s),
				e->path_bytes);
	dir = dir_length(e->path);
	name_set(&e->name,
		 (schema_bytes){ e->path_bytes + dir, e->path.len - dir });
	return is_free(ns, e->dir, e->name.text);
}

/* Handles a conflict of a move whose file has since been replaced.  The object
 * must still leave the source, so it goes to the conflict name.  The replacing
 * file hits the same conflict next, and only that one is reported. */
static void redirect_replaced(struct namespace *ns, struct persist_op *s)
{
	char buf[CONFLICT_PATH];
	schema_bytes path;
	uint32_t slot;
	size_t dir;
	const struct condition *kept = condition_of_replaced_move(ns, s, &slot);

	if (!kept || !tree_has_space(ns, CONFLICT_SPACE, 0))
		return;
	path = conflict_path(ns, s->number, persist_op_to(s), buf);
	if (!path.len)
		return;
	condition_replaced_move_failed(ns, slot, kept);
	comeback_set_aside(ns, s, 0, path);
	persist_op_redirect(ns, s, path);
	dir = dir_length(path);
	dir_invalidate(ns, inode_at(ns, slot)->parent,
		       (schema_bytes){ buf + dir, path.len - dir });
}

static void forget_name(struct namespace *ns, uint32_t slot)
{
	const uint32_t dir = inode_at(ns, slot)->parent;
	struct conflict_name name;

	name_set(&name, inode_name(ns, slot));
	file_access_leave(ns, slot);
	tree_remove(ns, slot);
	dir_invalidate(ns, dir, name.text);
	dir_written(ns, dir);
}

void conflict_lose_spill(struct namespace *ns, const struct persist_op *s,
			 uint32_t slot)
{
	const uint32_t primary = link_primary(ns, slot);

	log_add(ns, s, CONFLICT_DROP, false);
	while (is_linked(ns, primary))
		forget_name(ns, link_next(ns, primary));
	forget_name(ns, primary);
}

static const struct condition aside = { .outcome = CONFLICT_SET_ASIDE };

bool conflict_may_redirect(const struct namespace *ns,
			   const struct persist_op *s, uint32_t slot)
{
	const schema_bytes name = inode_name(ns, slot);
	struct resolution e;

	return entry_at(ns, s->mount, persist_op_to(s)) == slot &&
	       !memmem(name.ptr, name.len, CONFLICT_INFIX,
		       strlen(CONFLICT_INFIX)) &&
	       choose_resolution(ns, s, slot, &aside, &e);
}

bool conflict_rename(struct namespace *ns, struct persist_op *s, uint32_t slot)
{
	struct conflict_name taken;
	struct resolution e;

	if (!tree_has_space(ns, CONFLICT_SPACE, 2) ||
	    !choose_resolution(ns, s, slot, &aside, &e))
		return false;
	log_add(ns, s, e.outcome, true);
	file_access_leave(ns, slot);
	name_set(&taken, inode_name(ns, slot));
	if (s->kind == PERSIST_OP_PUT)
		release_put(ns, slot);
	conditions_drop(ns, slot);
	tree_move(ns, slot, e.dir, e.name.text);
	entry_changed(ns, slot)->flags |=
		write_type_waits(s->type) ? OWN_CONFLICT : 0;
	if (s->kind == PERSIST_OP_MOVE) {
		persist_op_redirect(ns, s, e.path);
		dir_invalidate(ns, e.dir, taken.text);
	}
	dir_written(ns, e.dir);
	return true;
}

/* Does nothing if no name is available for our file. */
static void resolve_file(struct namespace *ns, struct persist_op *s,
			 uint32_t slot, const struct condition *c,
			 const struct persist_op_end *end)
{
	const struct dirty_state *l = dirty_of(ns, slot);
	const uint32_t dir = inode_at(ns, slot)->parent;
	struct conflict_name taken;
	struct file_access access;
	struct resolution e;
	bool awaited, passes;

	if (!choose_resolution(ns, s, slot, c, &e))
		return;
	awaited = c->outcome != CONFLICT_SET_ASIDE ||
		  (l && write_type_waits(l->type));
	/* An exclusive creation that fails has never had the name. */
	passes = (c->kind != REQUIRES_ABSENT ||
		  c->outcome == CONFLICT_SET_ASIDE) &&
		 !mode_is_link(s->mode) && file_access_get(ns, slot, &access);
	name_set(&taken, inode_name(ns, slot));
	log_add(ns, s, e.outcome, c->kind == REQUIRES_ABSENT);
	if (s->kind == PERSIST_OP_PUT)
		release_put(ns, slot);
	conditions_drop(ns, slot);
	if (e.outcome == CONFLICT_DROP) {
		tree_remove(ns, slot);
	} else {
		if (e.outcome == CONFLICT_UNDO)
			rules_move(ns, slot, e.dir, e.name.text);
		tree_move(ns, slot, e.dir, e.name.text);
		entry_changed(ns, slot)->flags |= awaited ? OWN_CONFLICT : 0;
		dir_written(ns, e.dir);
	}
	if (s->kind == PERSIST_OP_MOVE && e.outcome == CONFLICT_SET_ASIDE)
		persist_op_redirect(ns, s, e.path);
	else
		persist_op_end(ns, s);
	add_foreign_file(ns, dir, taken.text, end, passes ? &access : NULL);
	dir_written(ns, dir);
}

void conflict_resolve(struct namespace *ns, struct persist_op *s,
		      const struct persist_op_end *end)
{
	const struct condition *c;
	uint32_t slot;

	if (inode_lookup_ino(ns, s->ino, &slot))
		redirect_replaced(ns, s);
	else if ((c = condition_find(ns, slot, s->number)) &&
		 (c->of_move || dirty_of(ns, slot)->op == s->number) &&
		 tree_has_space(ns, CONFLICT_SPACE, 2))
		resolve_file(ns, s, slot, c, end);
}

void conflict_set_aside(struct namespace *ns, struct persist_op *s,
			uint32_t slot, const struct persist_op_end *end)
{
	resolve_file(ns, s, slot, &aside, end);
}

/* The leader reports it.  In the log, many would displace the files. */
void conflict_drop_removal(struct namespace *ns, struct persist_op *s)
{
	comeback_op_failed(ns, s);
	storage_path_reveal(ns, s->mount, persist_op_path(s));
	persist_op_end(ns, s);
}
