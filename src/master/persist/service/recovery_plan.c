/*
 * Plans a recovery (recovery_plan.h).
 *
 * An *incomplete* directory is set aside as a whole, since a job could take it
 * for a checkpoint.  That is one that was new in the lost file's step, or one
 * that has a number in its name and only new files that are lost or held.  It
 * must have no newer work.  Of nested ones the outermost goes aside, unless
 * that has a log.
 */

#include "master/persist/service/recovery_plan.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "core/namespace/persist/dropped.h"
#include "core/namespace/security/subjects.h"
#include "core/namespace/tree/subtree.h"
#include "master/persist/ops/loss.h"
#include "master/persist/service/service.h"
#include "master/persist/steps/step_changes.h"
#include "master/persist/steps/stranded.h"

#define UNIT_ENTRIES_MAX 100000 /* a larger directory is not set aside */

/* Why a directory or file matters to a plan. */
enum recovery_mark {
	MARK_CHOSEN = 1,  /* a lost or refused file that the plan deals with */
	MARK_AWAITED = 2, /* a lost file that it may deal with later */
	MARK_JUDGED = 4,  /* a directory that it has considered */
	MARK_ASIDE = 8,   /* and sets aside */
	MARK_MOVED = 16,  /* an entry that an earlier step renames back */
};

/* ---- paths and marks ---- */

static bool is_within(const char *path, const char *top, size_t len)
{
	return strncmp(path, top, len) == 0 && (!path[len] || path[len] == '/');
}

static const char *path_of_entry(const struct recovery_plan *plan, uint64_t id,
				 char out[PERSIST_PATH])
{
	if (namespace_path(persister_tree(plan->p), id, out, PERSIST_PATH) <= 1)
		out[0] = '\0';
	return out;
}

static const char *path_in_mount(const struct recovery_plan *plan,
				 uint32_t mount, schema_bytes path,
				 char out[PERSIST_PATH])
{
	struct mount_view m;
	size_t len = 0;

	if (namespace_mount(persister_tree(plan->p), mount, &m) == 0)
		len = strlen(path_of_entry(plan, m.root, out));
	snprintf(out + len, PERSIST_PATH - len, "/%.*s", (int)path.len,
		 (const char *)path.ptr);
	return out;
}

/* Adds `marks` to those of an entry, and returns the earlier ones. */
static unsigned recovery_mark(struct recovery_plan *plan, uint64_t id,
			      unsigned marks)
{
	const uintptr_t old = (uintptr_t)map_get(&plan->marks, id);

	if (marks & ~old)
		map_put(&plan->marks, id, (void *)(old | marks));
	return (unsigned)old;
}

/* Whether the entry has changed since the loss became known. */
static bool recovery_is_newer(const struct recovery_plan *plan,
			      const struct inode_view *v)
{
	return plan->known_ms && v->ctime_ns / 1000000 > plan->known_ms;
}

static bool is_kept(const struct recovery_plan *plan,
		    const struct inode_view *v)
{
	struct inode_view dir;

	return memmem(v->name.ptr, v->name.len, KEPT_PREFIX,
		      strlen(KEPT_PREFIX)) ||
	       (!namespace_get(persister_tree(plan->p), v->parent, &dir) &&
		dir.name.len > strlen(KEPT_PREFIX) &&
		!memcmp(dir.name.ptr, KEPT_PREFIX, strlen(KEPT_PREFIX)));
}

/* ---- obstacles ---- */

/* The caller must be allowed to list the directory, and to remove any name from
 * it.  Its own entries are no exception, since another's may reappear. */
static bool is_permitted(const struct recovery_plan *plan, const char *path)
{
	const struct namespace *ns = persister_tree(plan->p);
	const struct path_at at = { NAMESPACE_ROOT, { path, strlen(path) } };
	struct access_place place;

	return !plan->caller ||
	       (access_follow(ns, plan->caller, &at, &place) == 0 &&
		scope_is_inside(place.scope) && place.dir_is_inside &&
		!access_is_fixed(&place) &&
		access_permits(ns, plan->caller, &place.dir,
			       ACCESS_READ | ACCESS_WRITE | ACCESS_SEARCH) &&
		(!(place.dir.mode & S_ISVTX) ||
		 access_owns(plan->caller, place.dir.uid)));
}

static void require_permission(struct recovery_plan *plan, const char *path)
{
	if (!is_permitted(plan, path))
		err_set(&plan->obstacle, -EACCES,
			"the recovery would change a directory that you may "
			"not change: give a narrower path, or ask an "
			"administrator");
}

static void note_busy(struct recovery_plan *plan)
{
	if (!plan->obstacle.code)
		err_set(&plan->obstacle, -EBUSY,
			"other changes of the same names are still being "
			"written or persisted: `acached fs persist` shows "
			"their progress");
}

/* ---- the scan ---- */

struct overlap_search {
	struct recovery_plan *plan;
	uint64_t number;
};

static void each_overlap_of_entry(struct overlap_search *o,
				  const struct inode_view *v, order_fn each)
{
	char path[PERSIST_PATH];
	const ssize_t len = namespace_ufs_path(persister_tree(o->plan->p),
					       v->id, path, sizeof(path));

	if (len >= 0)
		order_each(&o->plan->p->order, v->mount,
			   (schema_bytes){ path, (size_t)len }, each, o);
}

static void count_any(void *owner, struct order_entry *e)
{
	((struct overlap_search *)owner)->number +=
		!op_is_claimed(op_of_order(e));
}

/* Whether a move or removal is pending at, above or below the entry. */
static bool overlaps_any(struct recovery_plan *plan, const struct inode_view *v)
{
	struct overlap_search o = { plan, 0 };

	each_overlap_of_entry(&o, v, count_any);
	return o.number;
}

/* The plan needs the stranded step of each file that it deals with. */
static void scan_choose(struct recovery_plan *plan, const struct inode_view *v,
			struct number_list *list)
{
	struct step_change *c = change_of_entry(plan->p->steps, v->ino);

	if (c && c->state != CHANGE_LOST && c->state != CHANGE_WRITING) {
		plan->too_early = true;
		change_refresh(c);
	}
	number_add(list, v->id);
	recovery_mark(plan, v->id, MARK_CHOSEN);
}

static void scan_lost(struct recovery_plan *plan, const struct inode_view *v,
		      const struct staged *staged)
{
	const uint64_t known_ms = loss_known_ms(plan->p, staged);
	const uint64_t age_ms = persister_now_ms(plan->p) - known_ms;

	if (known_ms == LOSS_UNKNOWN || age_ms < plan->delay_ms) {
		plan->expected++;
		recovery_mark(plan, v->id, MARK_AWAITED);
		return;
	}
	if (plan->known_ms < persister_wall_ms(plan->p) - age_ms)
		plan->known_ms = persister_wall_ms(plan->p) - age_ms;
	scan_choose(plan, v, &plan->lost);
}

/* The option of a mount does not apply to the mounts below it. */
static bool is_inside(const struct recovery_plan *plan, uint32_t mount,
		      const char *path)
{
	return plan->automatic
		       ? mount == plan->automatic
		       : is_within(path, plan->path, strlen(plan->path));
}

static void scan_entry(void *owner, const struct backlog_view *b,
		       const struct inode_view *v)
{
	struct recovery_plan *plan = owner;
	const struct staged draft = stranded_draft_of(plan->p->steps, v->ino);
	char path[PERSIST_PATH];
	bool inside;

	if (S_ISDIR(v->mode) || recovery_mark(plan, v->id, 0))
		return;
	plan->too_early |= !plan->p->steps->indexed;
	inside = is_inside(plan, v->mount, path_of_entry(plan, v->id, path));
	if (draft_is_lost(plan->p, &draft)) {
		if (inside)
			scan_lost(plan, v, &draft);
	} else if (b->backlog == BACKLOG_HELD &&
		   b->hold_reason == HELD_REFUSED) {
		if (inside && !plan->automatic && !is_kept(plan, v))
			scan_choose(plan, v, &plan->refused);
	} else if (b->backlog != BACKLOG_CLAIMED &&
		   !steps_stranding_entry(plan->p, v->ino) &&
		   overlaps_any(plan, v)) {
		number_add(&plan->newer, v->id);
	}
}

bool recovery_plan_scan(struct recovery_plan *plan)
{
	return backlog_walk(&plan->walk, persister_tree(plan->p), scan_entry,
			    plan);
}

/* ---- choosing the changes to undo ---- */

static void choose_op(struct recovery_plan *plan, struct scheduled_op *s)
{
	if (map_put(&plan->chosen, s->number, s))
		return;
	number_add(&plan->ops, s->number);
	if (op_state(s) == OP_RUNNING || op_result(s) || op_is_abandoned(s) ||
	    s->part->is_needless || op_clear_ms(s) > persister_now_ms(plan->p))
		note_busy(plan);
}

static const char *path_of_change(const struct recovery_plan *plan,
				  const struct step_change *c,
				  char out[PERSIST_PATH])
{
	const struct namespace *ns = persister_tree(plan->p);
	struct persist_op_view op;
	struct inode_view v;

	if (c->op && persist_ops_get(ns, c->op->number, &op))
		return path_in_mount(plan, op.mount, op.path, out);
	return path_of_entry(plan, namespace_get_ino(ns, c->ino, &v) ? 0 : v.id,
			     out);
}

/* A step is undone whole if the plan deals with all its lost files, as far as
 * the caller may.  If others remain, only its part below the path is. */
static void choose_step(struct recovery_plan *plan, const struct step *s)
{
	size_t chosen = 0, spared = 0, awaited = 0;
	char path[PERSIST_PATH];
	struct inode_view v;

	FOR_EACH_CHANGE (c, s, CHANGE_LOST) {
		if (c->kind == KIND_TOMBSTONE ||
		    namespace_get_ino(persister_tree(plan->p), c->ino, &v))
			continue;
		chosen += recovery_mark(plan, v.id, 0) == MARK_CHOSEN;
		awaited += recovery_mark(plan, v.id, 0) == MARK_AWAITED;
		spared += !recovery_mark(plan, v.id, 0);
	}
	if (!chosen && (awaited || spared || !s->n_tombstones))
		return;
	FOR_EACH_CHANGE (c, s, CHANGE_HELD) {
		if (!is_inside(plan, s->mount, path_of_change(plan, c, path)) &&
		    (!chosen || spared || !is_permitted(plan, path)))
			continue;
		if (c->op)
			choose_op(plan, c->op);
		else
			number_add(&plan->held, c->ino);
	}
}

static void choose_stranded(struct recovery_plan *plan)
{
	const struct step_node *root;
	struct mount_view m = { 0 };

	while (!namespace_next_mount(persister_tree(plan->p), m.id, &m))
		if ((root = node_of_dir(plan->p->steps, m.root)))
			FOR_EACH (struct step_mark, mark,
				  &root->marks[MARKS_STRANDED], node_link)
				choose_step(plan, mark->step);
}

/* The operations of a step that is not stranded are about to clear their way.
 */
static void choose_overlapping(void *owner, struct order_entry *e)
{
	struct scheduled_op *s = op_of_order(e);
	const struct overlap_search *o = owner;

	if (steps_stranding_op(s) ||
	    (!s->part->change && s->number > o->number))
		choose_op(o->plan, s);
}

/* Until another operation has ended, it hides the storage's file from lookups.
 * A job would then start from scratch. */
static void await_other(void *owner, struct order_entry *e)
{
	const struct scheduled_op *s =
		container_of(e, struct scheduled_op, order);
	const struct overlap_search *o = owner;

	if (!map_get(&o->plan->chosen, s->number))
		note_busy(o->plan);
}

static int compare_numbers(const void *a, const void *b)
{
	const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
}

/* Also sorts those that were chosen before. */
static void each_overlap_of_chosen(struct recovery_plan *plan, order_fn each)
{
	struct persist_op_view op;

	plan->p->order.search++;
	if (plan->ops.n)
		qsort(plan->ops.at, plan->ops.n, sizeof(uint64_t),
		      compare_numbers);
	for (size_t i = 0; i < plan->ops.n; i++) {
		struct overlap_search o = { plan, plan->ops.at[i] };

		if (!persist_ops_get(persister_tree(plan->p), o.number, &op))
			continue;
		order_each_once(&plan->p->order, o.number, op.mount, op.path,
				each, &o);
		if (op.to.len)
			order_each_once(&plan->p->order, o.number, op.mount,
					op.to, each, &o);
	}
}

static void await_newer_file(void *owner, struct order_entry *e)
{
	const struct scheduled_op *s =
		container_of(e, struct scheduled_op, order);
	const struct overlap_search *o = owner;

	if (s->kind != PERSIST_OP_PUT && s->kind != PERSIST_OP_ATTRS &&
	    map_get(&o->plan->chosen, s->number))
		note_busy(o->plan);
}

/* A newer file clears the stranded operations from its name, which it would
 * lose if they were undone. */
static void await_newer(struct recovery_plan *plan)
{
	struct overlap_search o = { plan, 0 };
	struct inode_view v;

	for (size_t i = 0; i < plan->newer.n; i++)
		if (!namespace_get_ino(persister_tree(plan->p),
				       plan->newer.at[i], &v) &&
		    (!plan->known_ms || recovery_is_newer(plan, &v)))
			each_overlap_of_entry(&o, &v, await_newer_file);
	if (plan->too_early)
		note_busy(plan);
}

/* ---- incomplete directories ---- */

static bool is_root_of_token(const struct namespace *ns, const char *path)
{
	struct subject_view s;

	for (uint64_t id = 0; namespace_next_subject(ns, id, &s);
	     id = s.info.id)
		for (size_t i = 0; i < s.info.paths.n; i++)
			if (s.paths[i].len >= strlen(path) &&
			    memcmp(s.paths[i].ptr, path, strlen(path)) == 0)
				return true;
	return false;
}

/* A volume has extended attributes, and cannot have inherited them. */
static bool is_volume(const struct namespace *ns, const struct inode_view *dir)
{
	struct xattr x;

	for (uint32_t at = 0; namespace_next_xattr(ns, dir->id, &at, &x);)
		if (x.name.len < 7 || memcmp(x.name.ptr, "system.", 7) != 0)
			return true;
	return false;
}

/* Whether the file is no newer work, and is not of another job.  A new hard
 * link or mode does not make a held file newer. */
static bool file_may_go_aside(const struct recovery_plan *plan,
			      const struct inode_view *v, uint64_t dir)
{
	const struct step_change *c = change_of_entry(plan->p->steps, v->ino);
	const struct step_mark *m = c ? mark_of_dir(c->step, dir) : NULL;

	if (c && c->step->state == STEP_STRANDED)
		return true;
	return !recovery_is_newer(plan, v) &&
	       (!c || c->state == CHANGE_WRITING || (m && m->is_partial));
}

/* An outer directory with a log is that of the whole run. */
static bool may_go_aside(struct recovery_plan *plan, uint64_t dir,
			 bool is_outer)
{
	const struct namespace *ns = persister_tree(plan->p);
	struct subtree walk = { 0 };
	char path[PERSIST_PATH];
	struct inode_view v;
	bool may =
		strlen(path_of_entry(plan, dir, path)) > strlen(plan->path) &&
		!strstr(path, KEPT_PREFIX) && !is_root_of_token(ns, path);

	subtree_start(&walk, dir);
	for (unsigned n = 0; may && subtree_next(&walk, ns, &v); n++)
		may = n < UNIT_ENTRIES_MAX && !v.is_mount_point &&
		      !(is_outer && (v.flags & ATTR_GROWING)) &&
		      (S_ISDIR(v.mode) ? !is_volume(ns, &v)
				       : file_may_go_aside(plan, &v, dir));
	subtree_end(&walk);
	return may;
}

/* Whether the directory has a number in its name, and only new files that are
 * lost or held.  It was stored while empty, but a job may take it for a
 * checkpoint. */
static bool is_empty_save(struct recovery_plan *plan, uint64_t dir)
{
	const struct namespace *ns = persister_tree(plan->p);
	const struct step_change *c;
	struct subtree walk = { 0 };
	struct inode_view v;
	bool is = false;

	if (namespace_get(ns, dir, &v) || overlaps_any(plan, &v))
		return false;
	for (size_t i = 0; i < v.name.len; i++)
		is |= isdigit(((const unsigned char *)v.name.ptr)[i]) != 0;
	subtree_start(&walk, dir);
	while (is && subtree_next(&walk, ns, &v)) {
		c = change_of_entry(plan->p->steps, v.ino);
		is = S_ISDIR(v.mode) ? v.complete_ms != 0
				     : c && !c->destroys &&
					       c->step->state == STEP_STRANDED;
	}
	subtree_end(&walk);
	return is;
}

/* Returns the highest directory that the step was filling with the file,
 * unless that goes aside already.  Otherwise returns 0. */
static uint64_t find_incomplete(struct recovery_plan *plan,
				const struct inode_view *lost)
{
	const struct steps *all = plan->p->steps;
	const struct step_change *c = change_of_entry(all, lost->ino);
	uint64_t top = 0;

	for (uint64_t dir = lost->parent; c && dir;
	     dir = dir_parent(all, dir)) {
		const struct step_mark *m = mark_of_dir(c->step, dir);
		const unsigned marks = recovery_mark(plan, dir, MARK_JUDGED);

		if (marks & MARK_ASIDE)
			return 0;
		if (!(marks & MARK_JUDGED) &&
		    ((m && m->is_unit && m->node->is_new) ||
		     is_empty_save(plan, dir)) &&
		    may_go_aside(plan, dir, top != 0))
			top = dir;
	}
	if (top)
		recovery_mark(plan, top, MARK_ASIDE);
	return top;
}

/* ---- steps ---- */

/* Describes the step that was added last. */
static void list_change(struct recovery_plan *plan, enum recovered_kind kind,
			const char *path)
{
	struct recovery_change *change =
		mem_alloc(sizeof(*change) + strlen(path) + 1);

	require_permission(plan, path);
	plan->counts[kind]++;
	change->step = plan->ids.n;
	change->kind = kind;
	memcpy(change->path, path, strlen(path) + 1);
	list_push_back(&plan->changes, &change->link);
}

static void add_step(struct recovery_plan *plan, enum recover_action action,
		     uint64_t id)
{
	number_add(&plan->actions, action);
	number_add(&plan->ids, id);
}

/* An entry that moves back is listed under the name that it has by then. */
static void add_keep(struct recovery_plan *plan, enum recover_action action,
		     uint64_t id)
{
	const struct scheduled_op *move = map_get(&plan->first_moves, id);
	struct persist_op_view op;
	char path[PERSIST_PATH];

	add_step(plan, action, id);
	list_change(plan, RECOVERED_KEPT,
		    move && persist_ops_get(persister_tree(plan->p),
					    move->number, &op)
			    ? path_in_mount(plan, op.mount, op.path, path)
			    : path_of_entry(plan, id, path));
}

/* Whether the entry, or a directory above it, goes aside or moves back. */
static bool has_left(struct recovery_plan *plan, uint64_t id)
{
	while (id && !(recovery_mark(plan, id, 0) & (MARK_ASIDE | MARK_MOVED)))
		id = dir_parent(plan->p->steps, id);
	return id != 0;
}

/* Undoing the operation sets aside a new entry that has taken its name,
 * unless that or its directory has left by then. */
static void list_displaced(struct recovery_plan *plan, const char *path)
{
	const struct namespace *ns = persister_tree(plan->p);
	struct backlog_view b;
	struct inode_view v;
	size_t rest;

	if (namespace_find(ns, path, strlen(path), &v, &rest) ||
	    !backlog_get(ns, v.ino, &b) || !b.needs_put ||
	    (S_ISDIR(v.mode) && !persist_ops_dir_is_new(ns, v.id)) ||
	    has_left(plan, v.id))
		return;
	if (!(recovery_mark(plan, v.id, MARK_ASIDE) & MARK_CHOSEN))
		list_change(plan, RECOVERED_KEPT, path);
}

static void add_undo(struct recovery_plan *plan,
		     const struct persist_op_view *op)
{
	const bool deletes = op->kind == PERSIST_OP_DELETE ||
			     op->kind == PERSIST_OP_DELETE_TREE;
	char path[PERSIST_PATH];
	struct inode_view v;

	add_step(plan, RECOVER_UNDO, op->number);
	if (!deletes && op->kind != PERSIST_OP_MOVE)
		return;
	path_in_mount(plan, op->mount, op->path, path);
	list_change(plan, op->to.len ? RECOVERED_RENAME : RECOVERED_REMOVAL,
		    path);
	list_displaced(plan, path);
	if (!op->to.len)
		return;
	require_permission(plan, path_in_mount(plan, op->mount, op->to, path));
	if (deletes || namespace_get_ino(persister_tree(plan->p), op->ino, &v))
		return;
	recovery_mark(plan, v.id, MARK_MOVED);
	map_put(&plan->first_moves, v.id, map_get(&plan->chosen, op->number));
}

struct cover_search {
	struct recovery_plan *plan;
	schema_bytes dir;
	struct persist_op_view first;
};

/* Finds the first chosen operation that removes, moves or replaces `dir`. */
static void find_cover(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	struct cover_search *s = owner;
	struct persist_op_view v;

	if (!op_is_claimed(op) && op->number < s->first.number &&
	    map_get(&s->plan->chosen, op->number) && op_view(op, &v) &&
	    (is_at_or_below(s->dir, v.path) ||
	     (v.to.len && is_at_or_below(s->dir, v.to))))
		s->first = v;
}

/* Returns whether the plan brings back a directory at this part of the path.
 * If an earlier operation had freed the name, that is another one, and stays.
 */
static bool add_if_returning(struct recovery_plan *plan,
			     const struct persist_op_view *op, size_t len)
{
	struct cover_search s = { plan,
				  { op->path.ptr, len },
				  { .number = UINT64_MAX } };
	const uint64_t key = XXH3_64bits_withSeed(op->path.ptr, len, op->mount);
	const unsigned marks = recovery_mark(plan, key, MARK_JUDGED);
	char path[PERSIST_PATH];
	struct inode_view v;

	if (!marks)
		order_each(&plan->p->order, op->mount, s.dir, find_cover, &s);
	if (!s.first.mount)
		return marks & MARK_ASIDE;
	recovery_mark(plan, key, MARK_ASIDE);
	if (s.first.number < op->number || !is_at_or_below(s.dir, s.first.path))
		return true;
	if (s.first.path.len == len &&
	    !namespace_get_ino(persister_tree(plan->p), s.first.ino, &v) &&
	    (!may_go_aside(plan, v.id, false) ||
	     (recovery_mark(plan, v.id, MARK_ASIDE) & MARK_ASIDE)))
		return true;
	add_step(plan, RECOVER_KEEP_PATH, op->mount);
	list_change(plan, RECOVERED_KEPT,
		    path_in_mount(plan, op->mount, s.dir, path));
	map_put(&plan->paths, plan->ids.n,
		list_entry(plan->changes.prev, struct recovery_change, link)
				->path +
			strlen(path) - len - 1);
	return true;
}

/* Sets aside the highest incomplete directory that undoing `s` brings back. */
static void add_returning(struct recovery_plan *plan,
			  const struct scheduled_op *s)
{
	struct persist_op_view op;

	if (!s->part->change || op_is_claimed(s) || !op_view(s, &op))
		return;
	for (size_t len = s->part->change->unit_len; len && len <= op.path.len;
	     len++)
		if ((len < op.path.len ? ((const char *)op.path.ptr)[len] == '/'
				       : S_ISDIR(op.mode)) &&
		    add_if_returning(plan, &op, len))
			return;
}

static void add_incomplete(struct recovery_plan *plan,
			   const struct number_list *files)
{
	struct inode_view v;
	uint64_t dir;

	for (size_t i = 0; i < files->n; i++)
		if (!namespace_get_ino(persister_tree(plan->p), files->at[i],
				       &v) &&
		    !S_ISDIR(v.mode) && (dir = find_incomplete(plan, &v)))
			add_keep(plan, RECOVER_KEEP_DIR, dir);
}

/* Whether the entry is set aside already, or is in a directory that is, and
 * stays there when the renames are undone. */
static bool goes_aside(struct recovery_plan *plan, uint64_t id)
{
	const struct scheduled_op *move = nullptr;
	char source[PERSIST_PATH], dir[PERSIST_PATH];
	struct persist_op_view op;

	for (; id && !(recovery_mark(plan, id, 0) & MARK_ASIDE);
	     id = dir_parent(plan->p->steps, id))
		if (!move)
			move = map_get(&plan->first_moves, id);
	if (!id || !move || !op_view(move, &op))
		return id != 0;
	path_in_mount(plan, op.mount, op.path, source);
	path_of_entry(plan, id, dir);
	return is_within(source, dir, strlen(dir));
}

/* A held file keeps its name unless it may replace something or be a marker. */
static void add_held_files(struct recovery_plan *plan)
{
	struct inode_view v;

	for (size_t i = 0; i < plan->held.n; i++) {
		const struct step_change *c =
			change_of_entry(plan->p->steps, plan->held.at[i]);

		if (!c ||
		    namespace_get_ino(persister_tree(plan->p), c->ino, &v))
			continue;
		if (map_get(&plan->p->by_ino, c->ino))
			note_busy(plan); /* Its put is being abandoned. */
		if (c->kind == KIND_FILE && !is_kept(plan, &v) &&
		    !goes_aside(plan, v.id) &&
		    (c->destroys || stranded_holds_marker(c->step, c)))
			add_keep(plan, RECOVER_KEEP_FILE, v.id);
	}
}

static void add_drops(struct recovery_plan *plan)
{
	struct overlap_search o = { plan, 0 };
	char path[PERSIST_PATH];
	struct inode_view v;

	for (size_t i = 0; i < plan->lost.n; i++) {
		if (namespace_get(persister_tree(plan->p), plan->lost.at[i],
				  &v))
			continue;
		each_overlap_of_entry(&o, &v, await_other);
		add_step(plan, RECOVER_DROP, v.id);
		list_change(plan, RECOVERED_LOST,
			    path_of_entry(plan, v.id, path));
	}
}

/* A user acknowledges only the losses of their own files.  That changes no
 * directory, so the token's scope applies, but no mode does. */
static void add_acknowledgements(struct recovery_plan *plan)
{
	const struct access_caller *caller = plan->caller;
	struct access_caller scope;
	struct dropped_walk w = { .top = plan->path,
				  .now_ms = persister_wall_ms(plan->p) };

	if (caller) {
		scope = *caller;
		scope.checks_modes = false;
		plan->caller = &scope;
	}
	while (dropped_next(persister_tree(plan->p), &w)) {
		if (w.is_summary)
			strncat(w.path, "/*",
				sizeof(w.path) - strlen(w.path) - 1);
		if (w.is_above || (caller && !access_owns(caller, w.uid)) ||
		    !is_permitted(plan, w.path))
			continue;
		add_step(plan, RECOVER_ACKNOWLEDGE, w.number);
		list_change(plan, RECOVERED_DROPPED, w.path);
	}
	plan->caller = caller;
}

/* An automatic recovery logs its lost files before it renames any, so that they
 * are reported as the job knew them.  A command acknowledges such reports. */
static void add_reports(struct recovery_plan *plan)
{
	if (!plan->automatic)
		add_acknowledgements(plan);
	else
		for (size_t i = 0; i < plan->lost.n; i++)
			add_step(plan, RECOVER_LOG, plan->lost.at[i]);
}

void recovery_plan_make(struct recovery_plan *plan,
			const struct access_caller *caller)
{
	const struct namespace *ns = persister_tree(plan->p);
	struct namespace_totals totals;
	struct persist_op_view op;
	char path[PERSIST_PATH];

	plan->caller = caller;
	namespace_totals(ns, &totals);
	plan->applied = totals.applied;
	plan->made = persist_ops_totals(ns).made;
	plan->too_early |= !plan->p->steps->indexed;
	choose_stranded(plan);
	each_overlap_of_chosen(plan, choose_overlapping);
	each_overlap_of_chosen(plan, await_other);
	await_newer(plan);
	add_reports(plan);
	for (size_t i = plan->ops.n; i-- > 0;)
		if (persist_ops_get(ns, plan->ops.at[i], &op))
			add_undo(plan, &op);
	for (size_t i = 0; i < plan->ops.n; i++)
		add_returning(plan, map_get(&plan->chosen, plan->ops.at[i]));
	for (size_t i = 0; i < plan->refused.n; i++)
		if (*path_of_entry(plan, plan->refused.at[i], path))
			add_keep(plan, RECOVER_KEEP_FILE, plan->refused.at[i]);
	add_incomplete(plan, &plan->lost);
	if (plan->lost.n)
		add_incomplete(plan, &plan->held);
	add_held_files(plan);
	add_drops(plan);
	plan->caller = NULL;
}

/* A dropped file leaves a tombstone, which still holds any change that the plan
 * has not covered. */
void recovery_plan_release(struct recovery_plan *plan)
{
	for (size_t i = 0; i < plan->held.n; i++)
		stranded_release(plan->p->steps, plan->held.at[i]);
	steps_rescan(plan->p);
}

void recovery_plan_close(struct recovery_plan *plan)
{
	struct list *link;

	while ((link = list_pop_front(&plan->changes)))
		free(list_entry(link, struct recovery_change, link));
	free(plan->path);
	free(plan->actions.at);
	free(plan->ids.at);
	free(plan->ops.at);
	free(plan->lost.at);
	free(plan->refused.at);
	free(plan->newer.at);
	free(plan->held.at);
	map_close(&plan->marks);
	map_close(&plan->paths);
	map_close(&plan->chosen);
	map_close(&plan->first_moves);
}
