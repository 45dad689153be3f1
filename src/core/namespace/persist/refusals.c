/*
 * Ends persist operations that the storage refuses, protects their leftovers,
 * and logs the causes (refusals.h).
 *
 * Leftovers are invisible until the operation is settled, so the changes that
 * overlap them are guarded at that time.  A guarded operation that does not
 * succeed has hidden the same leftovers for longer, and passes the guard on in
 * the same way.  So does a move that takes them along to another path.
 *
 * In an ended operation, `guarded` means that there may be leftovers at its
 * path, and `carries` means the same for the target of a move.
 */

#include "core/namespace/persist/refusals.h"

#include <errno.h>
#include <string.h>

#include "base/path.h"
#include "core/namespace/changes/comeback.h"
#include "core/namespace/changes/file_access.h"
#include "core/namespace/conditions/condition.h"
#include "core/namespace/format.h"
#include "core/namespace/links/link_table.h"
#include "core/namespace/tree/index.h"
#include "core/namespace/tree/known_dirs.h"

#define LEAVING offsetof(struct persist_op, moves)

struct refusal_log {
	uint64_t count;
	/* Moves up to this number may rename what a refused move has not
	 * brought to their source. */
	uint64_t doubted;
	struct chain leaving;         /* unsettled operations with `leaves` */
	uint32_t ring[REFUSALS_KEPT]; /* struct refusal, or 0 */
};

/* ---- the log ---- */

static struct refusal_log *log_of(const struct namespace *ns)
{
	const uint32_t ref = namespace_has_format(ns, FORMAT_0_4)
				     ? writing_of(ns)->upgraded.refusals
				     : 0;

	return ref ? at_ref(ns, ref) : NULL;
}

static void log_create(struct namespace *ns)
{
	if (!log_of(ns))
		writing_of(ns)->upgraded.refusals =
			arena_alloc(&ns->arena, sizeof(struct refusal_log));
}

static size_t refusal_size(const struct refusal *r)
{
	return sizeof(*r) + r->path_len + r->why_len + 2;
}

size_t refusals_size(const struct namespace *ns)
{
	const struct refusal_log *log = log_of(ns);
	size_t size = log ? arena_round(sizeof(*log)) : 0;

	for (size_t i = 0; log && i < REFUSALS_KEPT; i++)
		if (log->ring[i])
			size += arena_round(
				refusal_size(at_ref(ns, log->ring[i])));
	return size;
}

static void log_drop(struct namespace *ns, uint32_t *ref)
{
	if (*ref)
		arena_free(&ns->arena, *ref, refusal_size(at_ref(ns, *ref)));
	*ref = 0;
}

/* Whether `s` is another put of the same entry, or has tried to move or delete
 * the leftovers again.  A vanished file must be written again, or removed. */
static bool op_supersedes(const struct persist_op *s, const struct refusal *r)
{
	const schema_bytes path = { r->path, r->path_len };

	if (r->kind == PERSIST_OP_PUT)
		return s->kind == PERSIST_OP_PUT && r->ino == s->ino;
	if (r->kind == REFUSAL_VANISHED && s->kind != PERSIST_OP_DELETE_TREE)
		return r->mount == s->mount && s->kind != PERSIST_OP_ATTRS &&
		       is_same_path(path, s->kind == PERSIST_OP_MOVE
						  ? persist_op_to(s)
						  : persist_op_path(s));
	if (r->kind == REFUSAL_COLLIDED && s->kind == PERSIST_OP_MOVE &&
	    mode_is_dir(s->mode))
		return false; /* The file keeps its conflict name. */
	return r->mount == s->mount && persist_op_covers(s) && !s->guarded &&
	       !s->carries && is_at_or_below(path, persist_op_path(s));
}

static void log_supersede(struct namespace *ns, const struct persist_op *s)
{
	struct refusal_log *log = log_of(ns);

	for (size_t i = 0; i < REFUSALS_KEPT && i < log->count; i++)
		if (log->ring[i] && op_supersedes(s, at_ref(ns, log->ring[i])))
			log_drop(ns, &log->ring[i]);
}

static void log_add_as(struct namespace *ns, const struct persist_op *s,
		       const struct persist_op_end *end, uint8_t kind,
		       schema_bytes path)
{
	struct refusal_log *log = log_of(ns);
	uint32_t *ref = &log->ring[log->count++ % REFUSALS_KEPT];
	struct refusal *r;

	assert(end->why.len <= REFUSAL_WHY_MAX);
	log_drop(ns, ref);
	*ref = arena_alloc(&ns->arena,
			   sizeof(*r) + path.len + end->why.len + 2);
	r = at_ref(ns, *ref);
	r->ino = s->ino;
	r->applied = ns->image->applied;
	r->time_ms = ns->now_ms;
	r->mount = s->mount;
	r->trouble = end->trouble;
	r->path_len = (uint16_t)path.len;
	r->why_len = (uint16_t)end->why.len;
	r->kind = kind;
	memcpy(r->path, path.ptr, path.len);
	if (end->why.len)
		memcpy(r->path + r->path_len + 1, end->why.ptr, end->why.len);
}

static void log_add(struct namespace *ns, const struct persist_op *s,
		    const struct persist_op_end *end)
{
	log_add_as(ns, s, end, s->kind, persist_op_path(s));
}

void refusals_reset(struct namespace *ns)
{
	struct refusal_log *log = log_of(ns);

	for (size_t i = 0; log && i < REFUSALS_KEPT; i++) {
		const struct refusal *r =
			log->ring[i] ? at_ref(ns, log->ring[i]) : NULL;

		if (r && r->kind >= REFUSAL_VANISHED)
			log_drop(ns, &log->ring[i]);
	}
}

uint64_t refusals_count(const struct namespace *ns)
{
	return log_of(ns) ? log_of(ns)->count : 0;
}

const struct refusal *refusals_get(const struct namespace *ns, uint64_t n)
{
	const struct refusal_log *log = log_of(ns);

	if (!log || n >= log->count || log->count - n > REFUSALS_KEPT ||
	    !log->ring[n % REFUSALS_KEPT])
		return NULL;
	return at_ref(ns, log->ring[n % REFUSALS_KEPT]);
}

const struct refusal *refusals_find(const struct namespace *ns, uint64_t ino)
{
	const uint64_t count = refusals_count(ns);
	const struct refusal *r;

	for (uint64_t age = 1; age <= count && age <= REFUSALS_KEPT; age++)
		if ((r = refusals_get(ns, count - age)) && r->ino == ino)
			return r;
	return NULL;
}

const char *refusals_cause(const struct namespace *ns, uint64_t ino)
{
	const struct refusal *r = refusals_find(ns, ino);

	return r ? refusal_why(r) : "";
}

/* ---- showing what the storage has ---- */

/* The storage may have this directory, with other entries than we know. */
static void relist_dir(struct namespace *ns, uint32_t dir)
{
	struct own *o = own_of(ns, dir);

	if (o) {
		o->flags &= ~(uint32_t)(OWN_NEW | OWN_NOT_STORED);
		o->flags |= OWN_LISTING_STALE;
	}
	dir_of(ns, dir)->complete_ms = 0;
	known_dirs_drop(ns, dir);
	note_new_name(ns, dir);
}

/* With `leftovers` the storage may have more entries here, and otherwise
 * fewer. */
static void relist_tree(struct namespace *ns, uint32_t slot, bool leftovers)
{
	struct index_place p;

	if (!is_dir(ns, slot)) {
		if (leftovers && is_unpersisted(ns, slot) &&
		    !dirty_of(ns, slot)->op)
			own_of(ns, slot)->flags |= OWN_SHADOWS;
		return;
	}
	if (tree_is_mount_point(ns, slot) ||
	    (!leftovers && own_has(ns, slot, OWN_NEW | OWN_NOT_STORED)))
		return;
	relist_dir(ns, slot);
	index_seek(ns, dir_of(ns, slot), "", 0, &p);
	for (; (slot = index_at(ns, &p)); index_step(&p))
		relist_tree(ns, slot, leftovers);
}

/* Directories on the way may have been removed, or created anew. */
static void show_leftovers(struct namespace *ns, uint32_t mount,
			   schema_bytes path)
{
	uint32_t slot = entry_at(ns, mount, (schema_bytes){ "", 0 }), dir;
	schema_bytes name;

	for (size_t at = 0;
	     slot && is_dir(ns, slot) &&
	     (name.ptr = path_component(path.ptr, path.len, &at, &name.len));
	     at += name.len) {
		dir = slot;
		slot = tree_child(ns, dir, name.ptr, name.len);
		if (slot && tree_is_mount_point(ns, slot))
			return;
		relist_dir(ns, dir);
		dir_invalidate_on_settle(ns, dir, name);
	}
	if (slot)
		relist_tree(ns, slot, true);
}

void refusals_unshadow(struct namespace *ns, uint32_t slot)
{
	/* A stored name gets a guarded delete, which needs the flag. */
	if (!own_has(ns, slot, OWN_SHADOWS) || may_be_stored(ns, slot))
		return;
	own_of(ns, slot)->flags &= ~(uint32_t)OWN_SHADOWS;
	dir_invalidate(ns, inode_at(ns, slot)->parent, inode_name(ns, slot));
}

/* ---- guards ---- */

static bool paths_overlap(schema_bytes a, schema_bytes b)
{
	return is_at_or_below(a, b) || is_at_or_below(b, a);
}

/* Whether the leftovers of an ended operation may overlap `path`. */
static bool may_leave_at(const struct persist_op *s, schema_bytes path)
{
	return (s->guarded && paths_overlap(path, persist_op_path(s))) ||
	       (s->carries && paths_overlap(path, persist_op_to(s)));
}

bool refusals_delay(const struct namespace *ns,
		    const struct persist_op_view *op)
{
	const struct refusal_log *log = log_of(ns);
	const struct persist_op *s;

	for (uint32_t ref = log ? log->leaving.first : 0; ref;
	     ref = s->moves.behind) {
		s = at_ref(ns, ref);
		if (s->mount == op->mount &&
		    (may_leave_at(s, op->path) || may_leave_at(s, op->to)))
			return true;
	}
	return false;
}

bool refusals_hide_name(const struct namespace *ns, uint64_t dir,
			schema_bytes name)
{
	const struct refusal_log *log = log_of(ns);
	uint32_t ref = log ? log->leaving.first : 0, slot;
	const struct mount *m;
	struct storage_path path;
	const struct persist_op *s;
	bool is_target = false;

	if (!ref || !persist_ops_hide_name(ns, dir, name) ||
	    inode_lookup(ns, dir, &slot))
		return false;
	m = mount_of(ns, slot);
	if (!m || tree_child(ns, slot, name.ptr, name.len) ||
	    !storage_path_of(ns, slot, &path) ||
	    path.len + 1 + name.len > PATH_BYTES_MAX)
		return false;
	if (path.len)
		path.bytes[path.len++] = '/';
	memcpy(path.bytes + path.len, name.ptr, name.len);
	path.len += name.len;
	for (; ref; ref = s->moves.behind) {
		s = at_ref(ns, ref);
		if (s->mount != m->id)
			continue;
		if (may_leave_at(s, path_bytes(&path)))
			return false;
		is_target |=
			s->kind == PERSIST_OP_MOVE && s->to_len == path.len &&
			is_at_or_below(persist_op_to(s), path_bytes(&path));
	}
	return is_target;
}

static void guard_op(struct persist_op *s, schema_bytes leftovers)
{
	if (s->kind == PERSIST_OP_MOVE) {
		s->guarded |= paths_overlap(persist_op_to(s), leftovers);
		s->carries |= is_at_or_below(leftovers, persist_op_path(s));
	} else if (persist_op_covers(s) ||
		   (s->kind == PERSIST_OP_PUT && !mode_is_dir(s->mode))) {
		s->guarded |= paths_overlap(persist_op_path(s), leftovers);
	}
}

static void protect_leftovers(struct namespace *ns, const struct persist_op *s,
			      schema_bytes path)
{
	const struct persist_ops_above all =
		persist_ops_above_path(ns, s->mount, path);
	struct persist_op *later;

	assert(all.node);
	show_leftovers(ns, s->mount, path);
	if (node_of(ns, all.node)->uses == 1 &&
	    all.covers == persist_op_covers(s))
		return; /* No other operation overlaps it. */
	for (uint32_t ref = writing_of(ns)->waiting.first; ref;
	     ref = later->links.behind) {
		later = at_ref(ns, ref);
		if (later->mount == s->mount)
			guard_op(later, path);
	}
}

void refusals_guard_mount(struct namespace *ns, uint32_t mount)
{
	struct persist_op_view op = { 0 };
	struct backlog_view b;
	uint32_t slot;

	assert(namespace_has_format(ns, FORMAT_0_9));
	while (persist_ops_next(ns, op.number, &op)) {
		struct persist_op *s = persist_op_find(ns, op.number);

		if (s->mount == mount)
			guard_op(s,
				 s->kind == PERSIST_OP_MOVE ? op.to : op.path);
	}
	for (enum backlog list = BACKLOG_QUEUED; list < BACKLOGS; list++)
		for (b.ino = 0; backlog_next(ns, list, b.ino, &b);)
			if (b.needs_put &&
			    !inode_lookup_ino(ns, b.ino, &slot) &&
			    !is_dir(ns, slot) && mount_of(ns, slot) &&
			    mount_of(ns, slot)->id == mount)
				own_of(ns, slot)->flags |= OWN_SHADOWS;
}

void refusals_mark_restored(struct namespace *ns)
{
	struct writing *w = writing_of(ns);

	assert(ns->image->writing);
	w->restored_made = w->made;
	w->restored_applied = ns->image->applied;
}

bool refusals_op_is_restored(const struct namespace *ns,
			     const struct persist_op_view *op)
{
	const struct writing *w = writing_of(ns);
	struct backlog_view b;

	return op->number <= w->restored_made ||
	       (w->restored_applied && op->kind == PERSIST_OP_PUT &&
		backlog_get(ns, op->ino, &b) && b.since <= w->restored_applied);
}

void refusals_settle(struct namespace *ns, uint32_t ref)
{
	const struct persist_op *s = at_ref(ns, ref);

	assert(s->leaves && s->end_order);
	chain_remove(ns, &log_of(ns)->leaving, ref, LEAVING);
	if (s->guarded)
		protect_leftovers(ns, s, persist_op_path(s));
	if (s->carries)
		protect_leftovers(ns, s, persist_op_to(s));
}

/* ---- the end of an operation ---- */

/* Returns the file whose only copy `s` moves from a hidden name, or 0. */
static uint32_t spilled_file(const struct namespace *ns,
			     const struct persist_op *s)
{
	uint32_t slot;

	if (!persist_op_moves_spill(s) || inode_lookup_ino(ns, s->ino, &slot))
		return 0;
	return inode_id(ns, slot) == s->id ? slot : 0;
}

bool refusals_may_end(const struct namespace *ns, uint64_t op)
{
	const struct persist_op *s = persist_op_find(ns, op);
	const uint32_t slot = s ? spilled_file(ns, s) : 0;

	return s && namespace_has_format(ns, FORMAT_0_4) &&
	       (!slot || conflict_may_redirect(ns, s, slot));
}

bool refusals_keep_spill(struct namespace *ns, struct persist_op *s,
			 const struct persist_op_end *end)
{
	const uint32_t slot = spilled_file(ns, s);

	if (slot && conflict_may_redirect(ns, s, slot) &&
	    tree_has_space(ns, REFUSAL_SPACE + CONFLICT_SPACE, 2)) {
		log_create(ns);
		log_add(ns, s, end);
		(void)conflict_rename(ns, s, slot);
	}
	return slot != 0;
}

static void put_refused(struct namespace *ns, struct persist_op *s,
			uint32_t slot, const struct persist_op_end *end)
{
	struct persist_op *next = persist_op_find(ns, s->number + 1);
	struct dirty_state *l = slot ? dirty_of(ns, slot) : NULL;

	/* The second half of a rename would delete the only stored version. */
	if (s->to_len && next && next->kind == PERSIST_OP_DELETE &&
	    next->ino == s->ino)
		next->guarded = true;
	if (!l || l->op)
		return;
	assert(l->needs & NEEDS_PUT);
	if (!is_dir(ns, slot) && end->trouble == EEXIST &&
	    conflict_rename(ns, s, slot))
		return;
	if (!is_dir(ns, slot) && l->first)
		own_of(ns, slot)->flags |= OWN_NOT_STORED;
	l->refused = true;
	l->since_claim = ns->image->applied;
	backlog_requeue(ns, slot);
}

/* The entry of this move may not arrive at its new name.  Returns it, or 0. */
static uint32_t relist_moved(struct namespace *ns, const struct persist_op *s)
{
	uint32_t slot;

	if (inode_lookup_ino(ns, s->ino, &slot) || !own_of(ns, slot))
		return 0;
	dir_invalidate(ns, inode_at(ns, slot)->parent, inode_name(ns, slot));
	if (is_dir(ns, slot)) {
		/* A listing during a further move would remove no names. */
		own_of(ns, slot)->flags |= OWN_MERGED;
		relist_tree(ns, slot, false);
	}
	return slot;
}

static void forget_name(struct namespace *ns, uint32_t slot)
{
	file_access_leave(ns, slot);
	dir_invalidate(ns, inode_at(ns, slot)->parent, inode_name(ns, slot));
	dir_written(ns, inode_at(ns, slot)->parent);
	tree_remove(ns, slot);
}

/* Whether the file has hard links, and all are yet to be copied from it. */
static bool is_only_source(const struct namespace *ns, uint32_t slot)
{
	if (!is_linked(ns, slot) || link_primary(ns, slot) != slot)
		return false;
	while ((slot = link_next(ns, slot)))
		if (!is_unpersisted(ns, slot))
			return false;
	return true;
}

/* Forgets the new names of the objects that were not moved. */
static void forget_unmoved(struct namespace *ns, const struct persist_op *s)
{
	const uint32_t slot = relist_moved(ns, s);

	if (slot && !is_dir(ns, slot) && !is_unpersisted(ns, slot) &&
	    inode_id(ns, slot) == s->id) {
		if (is_only_source(ns, slot))
			while (is_linked(ns, slot))
				forget_name(ns, link_next(ns, slot));
		forget_name(ns, slot);
	}
}

static void move_refused(struct namespace *ns, const struct persist_op *s)
{
	log_of(ns)->doubted = writing_of(ns)->made;
	forget_unmoved(ns, s);
}

/* Nothing is lost if the file has since been removed or written anew. */
bool refusals_miss_source(const struct namespace *ns,
			  const struct persist_op *s)
{
	uint32_t slot;

	return s->kind == PERSIST_OP_MOVE && !persist_op_moves_spill(s) &&
	       !inode_lookup_ino(ns, s->ino, &slot) &&
	       (is_dir(ns, slot) ||
		(inode_id(ns, slot) == s->id && !is_unpersisted(ns, slot)));
}

/* After a refused move the object is still at that one's source, which is
 * reported. */
static void move_vanished(struct namespace *ns, const struct persist_op *s,
			  const struct persist_op_end *end)
{
	const struct persist_op_end cause = { .trouble = ENOENT };
	struct storage_path now;
	uint32_t slot;

	if (s->number > log_of(ns)->doubted &&
	    !inode_lookup_ino(ns, s->ino, &slot) &&
	    storage_path_of(ns, slot, &now))
		log_add_as(ns, s, &cause, REFUSAL_VANISHED,
			   end->why.len ? end->why : path_bytes(&now));
	forget_unmoved(ns, s);
}

static bool path_below_target(const struct persist_op *s, schema_bytes below,
			      struct storage_path *out)
{
	out->len = 0;
	return below.len && storage_path_replace_top(out, 0, below) &&
	       storage_path_replace_top(out, 0, (schema_bytes){ "/", 1 }) &&
	       storage_path_replace_top(out, 0, persist_op_to(s));
}

/* A listing then shows both files. */
void refusals_collided(struct namespace *ns, const struct persist_op *s,
		       schema_bytes below, schema_bytes aside)
{
	const struct persist_op_end cause = { .trouble = EEXIST };
	struct storage_path path;
	const char *slash;
	uint32_t dir;

	if (!path_below_target(s, aside, &path))
		return;
	comeback_set_aside(ns, s, entry_moved_by(ns, s, below),
			   path_bytes(&path));
	if (!tree_has_space(ns, REFUSAL_SPACE, 0))
		return;
	log_create(ns);
	log_add_as(ns, s, &cause, REFUSAL_COLLIDED, path_bytes(&path));
	if (!path_below_target(s, below, &path))
		return;
	slash = memrchr(path.bytes, '/', path.len);
	dir = entry_after_moves(
		ns, s,
		(schema_bytes){ path.bytes, (size_t)(slash - path.bytes) });
	if (!dir || !is_dir(ns, dir))
		return;
	inode_own(ns, dir)->flags |= OWN_MERGED;
	relist_dir(ns, dir);
}

void refusals_op_ended(struct namespace *ns, struct persist_op *s,
		       uint32_t slot, const struct persist_op_end *end)
{
	const bool refused = end->result == PERSIST_OP_REFUSED;
	const bool done =
		end->result == PERSIST_OP_DONE ||
		(end->result == PERSIST_OP_ABANDONED && end->version.len);
	/* A guarded operation has created its file, so nothing was there. */
	const bool created =
		s->guarded && done && end->version.len && !mode_is_dir(s->mode);
	const uint32_t ref = writing_of(ns)->unsettled.last;

	assert(at_ref(ns, ref) == s);
	if (refused || end->result == PERSIST_OP_VANISHED)
		log_create(ns);
	if (!log_of(ns))
		return;
	if (done || refused)
		log_supersede(ns, s);
	if (refused)
		log_add(ns, s, end);
	if (refused && s->kind == PERSIST_OP_PUT)
		put_refused(ns, s, slot, end);
	else if (refused && s->kind == PERSIST_OP_MOVE)
		move_refused(ns, s);
	else if (end->result == PERSIST_OP_VANISHED)
		move_vanished(ns, s, end);
	else if (s->kind == PERSIST_OP_MOVE && !end->version.len &&
		 s->number <= log_of(ns)->doubted)
		relist_moved(ns, s);
	else if (created && !inode_lookup_ino(ns, s->ino, &slot) &&
		 own_has(ns, slot, OWN_SHADOWS))
		own_of(ns, slot)->flags &= ~(uint32_t)OWN_SHADOWS;
	s->carries |= s->kind == PERSIST_OP_MOVE && s->guarded && !created;
	s->guarded =
		!done && (s->guarded || (refused && s->kind != PERSIST_OP_PUT));
	s->leaves = s->guarded || s->carries;
	if (s->leaves)
		chain_append(ns, &log_of(ns)->leaving, ref, LEAVING);
}
