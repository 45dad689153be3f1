/* Plans a recovery (recovery_plan.h). */

#include "master/persist/recovery_plan.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/format.h"
#include "core/namespace/persist/dropped.h"
#include "master/persist/holds.h"
#include "master/persist/loss.h"

/* After a loss, the holds need this long to find the stranded operations. */
#define STRANDING_MS 600
#define CLAIMED_MS   3000 /* within which a queued file is normally claimed */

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

/* Returns the deepest existing entry on the path. */
static uint64_t nearest_entry(const struct recovery_plan *plan,
			      const char *path)
{
	struct inode_view v;
	size_t rest;
	const int rv = namespace_find(persister_tree(plan->p), path,
				      strlen(path), &v, &rest);

	return !rv || rv == -ENOENT || rv == -ENOTDIR ? v.id : NAMESPACE_ROOT;
}

static uint64_t parent_of(const struct recovery_plan *plan, uint64_t id)
{
	struct inode_view v;

	return namespace_get(persister_tree(plan->p), id, &v) ||
			       v.is_mount_point || id == NAMESPACE_ROOT
		       ? 0
		       : v.parent;
}

unsigned recovery_mark(struct recovery_plan *plan, uint64_t id, unsigned marks)
{
	const uintptr_t old = (uintptr_t)map_get(&plan->marks, id);

	if (marks & ~old)
		map_put(&plan->marks, id, (void *)(old | marks));
	return (unsigned)old;
}

static void mark_upward(struct recovery_plan *plan, uint64_t id, unsigned mark)
{
	while (id && !(recovery_mark(plan, id, mark) & mark))
		id = parent_of(plan, id);
}

bool recovery_is_newer(const struct recovery_plan *plan,
		       const struct inode_view *v)
{
	return plan->known_ms && v->ctime_ns / 1000000 > plan->known_ms;
}

static bool is_kept(const struct inode_view *v)
{
	return memmem(v->name.ptr, v->name.len, RECOVERED_INFIX,
		      strlen(RECOVERED_INFIX));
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

static void count_any(void *owner, struct order_entry *e ATTR_UNUSED)
{
	((struct overlap_search *)owner)->number++;
}

static bool overlaps_any(struct recovery_plan *plan, const struct inode_view *v)
{
	struct overlap_search o = { plan, 0 };

	each_overlap_of_entry(&o, v, count_any);
	return o.number;
}

/* Whether the holds also count the file as lost, and have had time to strand
 * what waits for it.  A new leader's holds first give its workers time to
 * register.  A file that was dropped before would count as removed by its job,
 * and would release the removals behind it. */
static bool holds_know_loss(struct holds *h, const struct inode_view *v)
{
	struct pending_change *c = map_get(&h->by_entry, (uint32_t)v->file_ino);
	const uint64_t term_ms = persister_now_ms(h->p) - h->began_ms;

	if (!h->indexed || (c && !stranded_lost_at(h, c)))
		return false;
	return term_ms < WORKERS_DEAD_MS ||
	       term_ms >= WORKERS_DEAD_MS + STRANDING_MS;
}

static void scan_lost(struct recovery_plan *plan, const struct inode_view *v,
		      const struct staged *staged, bool inside)
{
	const uint64_t known_ms = loss_known_ms(plan->p, staged);
	const uint64_t age_ms = persister_now_ms(plan->p) - known_ms;

	if (!inside || known_ms == LOSS_UNKNOWN || age_ms < plan->delay_ms) {
		plan->expected += inside;
		mark_upward(plan, v->id, MARK_SPARED);
		return;
	}
	if (plan->known_ms < persister_wall_ms(plan->p) - age_ms)
		plan->known_ms = persister_wall_ms(plan->p) - age_ms;
	plan->too_early |=
		age_ms < STRANDING_MS || !holds_know_loss(plan->p->holds, v);
	number_add(&plan->lost, v->id);
	mark_upward(plan, v->id, MARK_AFFECTED);
}

/* The option of a mount does not apply to the mounts below it. */
static bool is_inside(const struct recovery_plan *plan, uint32_t mount,
		      const char *path)
{
	return plan->automatic
		       ? mount == plan->automatic
		       : is_within(path, plan->path, strlen(plan->path));
}

static bool is_claimed_soon(const struct recovery_plan *plan,
			    const struct backlog_view *b)
{
	return b->backlog == BACKLOG_QUEUED &&
	       persister_wall_ms(plan->p) - b->since_ms < CLAIMED_MS;
}

static void scan_entry(void *owner, const struct backlog_view *b,
		       const struct inode_view *v)
{
	struct recovery_plan *plan = owner;
	const bool refused =
		b->backlog == BACKLOG_HELD && b->hold_reason == HELD_REFUSED;
	char path[PERSIST_PATH];
	struct inode_view file;
	bool inside;

	if (S_ISDIR(v->mode) || recovery_mark(plan, v->id, 0) ||
	    namespace_get(persister_tree(plan->p), v->file_id, &file))
		return;
	inside = is_inside(plan, v->mount, path_of_entry(plan, v->id, path));
	if (claims_is_lost(plan->p, &file.staged)) {
		scan_lost(plan, v, &file.staged, inside);
	} else if (refused && (!inside || plan->automatic)) {
		mark_upward(plan, v->id, MARK_SPARED);
	} else if (refused && !is_kept(v)) {
		number_add(&plan->refused, v->id);
		mark_upward(plan, v->id, MARK_AFFECTED);
	} else if (is_claimed_soon(plan, b) ||
		   (b->backlog != BACKLOG_CLAIMED && overlaps_any(plan, v))) {
		number_add(&plan->unclaimed, v->id);
	}
}

bool recovery_plan_scan(struct recovery_plan *plan)
{
	return backlog_walk(&plan->walk, persister_tree(plan->p), scan_entry,
			    plan);
}

/* ---- choosing the operations to undo ---- */

static void index_first_losses(struct recovery_plan *plan)
{
	for (size_t i = 0; i < plan->lost.n; i++) {
		struct pending_change *c = map_get(&plan->p->holds->by_entry,
						   (uint32_t)plan->lost.at[i]);

		if (!c || c->unlisted || c->id != plan->lost.at[i])
			continue;
		stranded_lost_at(plan->p->holds, c);
		for (const struct pending_tree *t = c->dir; t; t = t->parent) {
			const struct pending_change *first =
				map_get(&plan->first_losses, t->ino);

			if (!first || c->since < first->since)
				map_put(&plan->first_losses, t->ino, c);
		}
	}
}

static bool follows_loss(const struct recovery_plan *plan,
			 const struct op_hold *o)
{
	const uint64_t at = o->group ? o->at : o->change->at;
	const struct pending_change *first =
		map_get(&plan->first_losses,
			(o->group ? o->group->tree : o->tree)->ino);

	return first && first->since < at && at < first->lost_at &&
	       (o->group || o->change->class != CLASS_SERIES);
}

/* The holds may notice a loss only after the healthy uploads before it. */
static bool is_stranded(const struct recovery_plan *plan,
			const struct scheduled_op *s)
{
	for (; s; s = hold_blocker(s))
		if (s->hold.lost_at ||
		    (s->hold.held && follows_loss(plan, &s->hold)))
			return true;
	return false;
}

static void choose_op(struct recovery_plan *plan, struct scheduled_op *s)
{
	if (map_put(&plan->chosen, s->number, s))
		return;
	number_add(&plan->ops, s->number);
	if (!plan->lost.n && plan->known_ms < s->hold.lost_at / POSITION(1))
		plan->known_ms = s->hold.lost_at / POSITION(1);
	if (s->state == PERSIST_RUNNING || s->has_end ||
	    s->clear_ms > persister_now_ms(plan->p))
		note_busy(plan);
}

/* An operation outside the path counts if its tree has a lost file of the path.
 * The nearest lost file is taken to be the one that holds it. */
static bool is_held_by_ours(struct recovery_plan *plan,
			    const struct persist_op_view *op)
{
	char path[PERSIST_PATH];
	const bool inside =
		is_inside(plan, op->mount,
			  path_in_mount(plan, op->mount, op->path, path));
	unsigned marks = 0;

	for (uint64_t id = nearest_entry(plan, path); id && !marks;
	     id = parent_of(plan, id))
		marks = recovery_mark(plan, id, 0);
	if (inside)
		return marks != MARK_SPARED;
	return (marks & MARK_AFFECTED) &&
	       is_within(plan->path, path,
			 (size_t)(strrchr(path, '/') - path)) &&
	       is_permitted(plan, path);
}

static void choose_held(struct recovery_plan *plan)
{
	struct persist_op_view op = { 0 };
	struct scheduled_op *s;

	while (persist_ops_next(persister_tree(plan->p), op.number, &op)) {
		s = map_get(&plan->p->ops, op.number);
		if (s && ((op.kind == PERSIST_OP_PUT && S_ISREG(op.mode) &&
			   recovery_mark(plan, op.id, 0) == MARK_AFFECTED) ||
			  (is_stranded(plan, s) && is_held_by_ours(plan, &op))))
			choose_op(plan, s);
	}
}

static void choose_overlapping(void *owner, struct order_entry *e)
{
	struct scheduled_op *s = container_of(e, struct scheduled_op, order);
	const struct overlap_search *o = owner;

	if (s->number > o->number || is_stranded(o->plan, s))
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

static void each_overlap_of_chosen(struct recovery_plan *plan, order_fn each)
{
	struct persist_op_view op;

	for (size_t i = 0; i < plan->ops.n; i++) {
		struct overlap_search o = { plan, plan->ops.at[i] };

		if (!persist_ops_get(persister_tree(plan->p), o.number, &op))
			continue;
		order_each(&plan->p->order, op.mount, op.path, each, &o);
		if (op.to.len)
			order_each(&plan->p->order, op.mount, op.to, each, &o);
	}
}

static void count_covering(void *owner, struct order_entry *e)
{
	const struct scheduled_op *s =
		container_of(e, struct scheduled_op, order);
	struct overlap_search *o = owner;

	o->number += s->kind != PERSIST_OP_PUT && s->kind != PERSIST_OP_ATTRS &&
		     S_ISDIR(s->mode) && map_get(&o->plan->chosen, s->number);
}

bool recovery_is_covered(struct recovery_plan *plan, const struct inode_view *v)
{
	struct overlap_search o = { plan, 0 };

	each_overlap_of_entry(&o, v, count_covering);
	return o.number;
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

/* Waits for files whose claim will change the plan.  An older one may turn out
 * to be held.  A newer one clears the held operations from its name, which it
 * would lose if they were undone. */
static void await_claims(struct recovery_plan *plan)
{
	const struct namespace *ns = persister_tree(plan->p);
	struct overlap_search o = { plan, 0 };
	struct backlog_view b;
	struct inode_view v;

	for (size_t i = 0; i < plan->unclaimed.n; i++) {
		if (namespace_get_ino(ns, plan->unclaimed.at[i], &v))
			continue;
		if (!plan->known_ms || recovery_is_newer(plan, &v))
			each_overlap_of_entry(&o, &v, await_newer_file);
		else if (backlog_get(ns, v.ino, &b) &&
			 is_claimed_soon(plan, &b) &&
			 (recovery_mark(plan, v.parent, 0) & MARK_AFFECTED))
			plan->too_early = true;
	}
	if (plan->too_early)
		note_busy(plan);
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

static void add_keep(struct recovery_plan *plan, enum recover_action action,
		     uint64_t id)
{
	char path[PERSIST_PATH];

	add_step(plan, action, id);
	list_change(plan, RECOVERED_KEPT, path_of_entry(plan, id, path));
}

/* A lost or refused file is marked already. */
static void add_held_file(struct recovery_plan *plan,
			  const struct persist_op_view *op)
{
	const struct scheduled_op *s = map_get(&plan->p->by_ino, op->ino);
	struct inode_view v;

	if (s && s->number == op->number && is_stranded(plan, s) &&
	    namespace_get_ino(persister_tree(plan->p), op->ino, &v) == 0 &&
	    !recovery_is_newer(plan, &v) && !is_kept(&v) &&
	    !(recovery_mark(plan, v.id, MARK_AFFECTED) & MARK_AFFECTED))
		add_keep(plan, RECOVER_KEEP_FILE, v.id);
}

static void add_undo(struct recovery_plan *plan,
		     const struct persist_op_view *op)
{
	const bool deletes = op->kind == PERSIST_OP_DELETE ||
			     op->kind == PERSIST_OP_DELETE_TREE;
	char path[PERSIST_PATH];

	add_step(plan, RECOVER_UNDO, op->number);
	path_in_mount(plan, op->mount, op->path, path);
	if (op->kind == PERSIST_OP_PUT && !S_ISDIR(op->mode)) {
		add_held_file(plan, op);
	} else if (op->kind == PERSIST_OP_MOVE || (deletes && op->to.len)) {
		list_change(plan, RECOVERED_RENAME, path);
		require_permission(
			plan, path_in_mount(plan, op->mount, op->to, path));
	} else if (deletes) {
		list_change(plan, RECOVERED_REMOVAL, path);
		mark_upward(plan, nearest_entry(plan, path), MARK_RESTORES);
		if (S_ISDIR(op->mode))
			recovery_dirs_restored(plan, path);
	}
}

static void add_drops(struct recovery_plan *plan)
{
	struct overlap_search o = { plan, 0 };
	char path[PERSIST_PATH];
	struct inode_view v;
	uint64_t dir;

	for (size_t i = 0; i < plan->lost.n; i++) {
		if (namespace_get(persister_tree(plan->p), plan->lost.at[i],
				  &v))
			continue;
		each_overlap_of_entry(&o, &v, await_other);
		dir = recovery_dirs_partial(plan, &v);
		if (dir)
			add_keep(plan, RECOVER_KEEP_DIR, dir);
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
	else if (namespace_has_format(persister_tree(plan->p), FORMAT_0_5))
		for (size_t i = 0; i < plan->lost.n; i++)
			add_step(plan, RECOVER_LOG, plan->lost.at[i]);
}

static int compare_numbers(const void *a, const void *b)
{
	const uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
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
	plan->too_early |= !plan->p->holds->indexed;
	index_first_losses(plan);
	choose_held(plan);
	each_overlap_of_chosen(plan, choose_overlapping);
	each_overlap_of_chosen(plan, await_other);
	await_claims(plan);
	if (plan->ops.n)
		qsort(plan->ops.at, plan->ops.n, sizeof(uint64_t),
		      compare_numbers);
	add_reports(plan);
	for (size_t i = plan->ops.n; i-- > 0;)
		if (persist_ops_get(ns, plan->ops.at[i], &op))
			add_undo(plan, &op);
	for (size_t i = 0; i < plan->refused.n; i++)
		if (*path_of_entry(plan, plan->refused.at[i], path))
			add_keep(plan, RECOVER_KEEP_FILE, plan->refused.at[i]);
	add_drops(plan);
	plan->caller = NULL;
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
	free(plan->unclaimed.at);
	map_close(&plan->marks);
	map_close(&plan->chosen);
	map_close(&plan->first_losses);
	map_close(&plan->series);
}
