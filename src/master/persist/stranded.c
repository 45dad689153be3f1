/*
 * Changes that wait for a lost or refused file are *stranded* (holds.h).  They
 * stay held until the file returns or is replaced, or until `fs recover`.
 *
 * Removing the file leaves a tombstone in the index.  A new leader cannot
 * rebuild that, so the journal marks the stranded operations as *orphaned*.
 *
 * A file that is committed after the loss is known ignores stranded changes.
 * If their paths overlap, the stranded operation is ended in the way that
 * destroys least.
 */

#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/format.h"
#include "core/namespace/persist/refusals.h"
#include "master/persist/holds.h"

#define LOG_MODULE "master"
#include "runtime/log.h"

/* Undoing a removal is visible to the job, so a worker gets this long to return
 * first. */
#define UNDO_MS 30000

/* ---- losses ---- */

void stranded_note_workers(struct holds *h)
{
	const struct workers *all = h->p->o.workers;

	for (size_t i = 0; i < all->n; i++) {
		const uint32_t id = all->at[i]->id;
		uint64_t at;

		if (all->at[i]->live || workers_is_restarting(all, id)) {
			free(map_remove(&h->lost_workers, id));
		} else if (!map_get(&h->lost_workers, id)) {
			at = pending_next_position(h);
			map_put(&h->lost_workers, id,
				mem_copy(&at, sizeof(at)));
		}
	}
}

void holds_workers_changed(struct persister *p)
{
	stranded_note_workers(p->holds);
	p->holds->sweeps++;
}

uint64_t stranded_lost_at(struct holds *h, struct pending_change *c)
{
	const struct workers *all = h->p->o.workers;

	if (c->state == CHANGE_TOMBSTONE)
		return c->lost_at;
	if (c->n_workers < 0 && !c->refused)
		return 0;
	for (int i = 0; i < c->n_workers && !c->refused; i++) {
		const uint64_t *at = map_get(&h->lost_workers, c->workers[i]);

		if (at) {
			c->lost_at = *at > c->lost_at ? *at : c->lost_at;
		} else if (workers_get(all, c->workers[i])) {
			/* A retry does not change when a refusal was known. */
			if (!c->was_refused)
				c->lost_at = 0;
			return 0;
		} else if (persister_now_ms(h->p) <
				   h->began_ms + WORKERS_DEAD_MS ||
			   workers_is_restarting(all, c->workers[i])) {
			return 0; /* it may yet register with this leader */
		}
	}
	if (!c->lost_at || c->lost_at > h->position)
		c->lost_at = pending_next_position(h);
	return c->lost_at;
}

static uint64_t lost_ino_of(const struct scheduled_op *s)
{
	return (s->hold.group ? s->hold.group->waiter : s->hold.waiter)
		.lost_ino;
}

/* A file that is back may be blocked by an operation that it has stranded.  The
 * two must not keep each other stuck. */
static uint64_t op_lost_at(const struct scheduled_op *s)
{
	struct holds *h = s->p->holds;
	struct pending_change *c = s->hold.change;

	if (!s->hold.lost_at)
		return c && !c->gone_at ? stranded_lost_at(h, c) : 0;
	c = map_get(&h->by_entry, (uint32_t)lost_ino_of(s));
	return c && c->ino == lost_ino_of(s) && !stranded_lost_at(h, c)
		       ? 0
		       : s->hold.lost_at;
}

uint64_t stranded_stuck_at(struct holds *h, struct pending_change *c)
{
	uint64_t at = stranded_lost_at(h, c);

	if (at || (!h->n_stranded && !h->lost_workers.used))
		return at;
	for (const struct scheduled_op *s = c->op; s && !at;
	     s = hold_blocker(s))
		at = op_lost_at(s);
	return at > c->at ? at : 0;
}

void stranded_set(struct scheduled_op *s, uint64_t lost_at)
{
	s->p->holds->n_stranded -= s->hold.lost_at != 0;
	s->p->holds->n_stranded += lost_at != 0;
	s->hold.lost_at = lost_at;
}

void stranded_orphan(struct scheduled_op *s)
{
	if (!s->hold.orphaned &&
	    namespace_has_format(persister_tree(s->p), FORMAT_0_4))
		number_add(&s->p->holds->orphaned, s->number);
	s->hold.orphaned = true;
}

void holds_return_orphans(struct persister *p, const struct persist_round *r)
{
	for (size_t i = 0; i < r->n_orphaned; i++)
		number_add(&p->holds->orphaned, r->orphaned[i]);
}

bool holds_is_stranded(const struct scheduled_op *s)
{
	while (s && !s->hold.lost_at)
		s = hold_blocker(s);
	return s != NULL;
}

uint64_t stranded_origin(const struct pending_change *c)
{
	for (const struct scheduled_op *s = c->op; s; s = hold_blocker(s))
		if (op_lost_at(s))
			return s->hold.lost_at ? lost_ino_of(s) : s->ino;
	return c->ino;
}

const char *holds_explain(const struct scheduled_op *s)
{
	const struct namespace *ns = persister_tree(s->p);
	struct holds *h = s->p->holds;
	char path[PERSIST_PATH];
	struct inode_view v;
	const char *cause;
	uint64_t ino;
	bool exists;

	while (!s->hold.lost_at)
		s = hold_blocker(s);
	ino = lost_ino_of(s);
	exists = !namespace_get_ino(ns, ino, &v) &&
		 namespace_path(ns, v.id, path, sizeof(path)) > 0;
	cause = refusals_cause(ns, ino);
	free(h->explanation);
	h->explanation =
		mem_printf("a change is held behind %s (%s%s): write that file "
			   "again, or run `acached fs recover`",
			   exists ? path : "a removed file",
			   *cause ? "refused: " : "LOST or refused", cause);
	return h->explanation;
}

uint64_t holds_count_stranded(const struct persister *p)
{
	return p->holds->n_stranded;
}

static bool has_live_worker(const struct persister *p,
			    const struct pending_change *c)
{
	return c->n_workers < 0 ||
	       !claims_is_lost(
		       p,
		       &(struct staged){ .draft = 1,
					 .workers = { c->workers,
						      (size_t)c->n_workers } });
}

bool holds_expect_worker(const struct scheduled_op *s)
{
	struct pending_change *c = s->hold.change;

	return c && !c->unlisted && !has_live_worker(s->p, c) &&
	       !s->hold.abandons &&
	       (c->gone_at || order_blocks_others(&s->order)) &&
	       !stranded_lost_at(s->p->holds, c);
}

/* ---- making way ---- */

static bool is_removal(const struct scheduled_op *s)
{
	return s->kind == PERSIST_OP_DELETE ||
	       s->kind == PERSIST_OP_DELETE_TREE;
}

static void undo(struct scheduled_op *s)
{
	log_warn("held change undone",
		 "mount=%" PRIu32 " operation=%" PRIu64
		 " cause=\"it waits for a lost file, and its directory "
		 "was renamed\" effect=\"the stored files reappear\"",
		 s->storage->mount, s->number);
	op_cancel(s);
}

/* Whether `path` is at or below `top`. */
static bool is_within(schema_bytes path, schema_bytes top)
{
	const schema_str start = { path.ptr, top.len },
			 whole = { top.ptr, top.len };

	return path.len >= top.len && schema_str_same(&start, &whole) &&
	       (path.len == top.len || start.ptr[top.len] == '/');
}

/* `user` is a put or a move that overlaps the stranded removals at and below
 * `removal`.  It replaces them, unless it moves a directory that contains them.
 */
static void clear_removals(struct scheduled_op *user,
			   struct scheduled_op *removal, bool may_undo)
{
	const struct namespace *ns = persister_tree(user->p);
	struct persist_op_condition condition;
	struct persist_op_view u, r;
	uint64_t tag;

	if (!persist_ops_get(ns, removal->number, &r)) {
		holds_release_removal(removal); /* It has ended already. */
		return;
	}
	if (!persist_ops_get(ns, user->number, &u))
		return;
	if (!is_within(r.path, u.kind == PERSIST_OP_MOVE ? u.to : u.path) &&
	    !is_within(u.path, r.path) && !is_within(u.to, r.path) &&
	    S_ISDIR(u.mode)) {
		if (may_undo)
			removals_each_below(removal, undo);
		return;
	}
	/* An upload replaces the object in one step. */
	if (u.kind == PERSIST_OP_PUT && u.path.len == r.path.len &&
	    is_within(u.path, r.path) && S_ISREG(u.mode) && S_ISREG(r.mode) &&
	    removal->hold.held &&
	    !persist_ops_condition(ns, &u, &condition, &tag))
		op_skip(removal, PERSIST_OP_DONE);
	else
		removals_each_below(removal, hold_release);
}

static void note_move(void *found, struct order_entry *e)
{
	const struct scheduled_op *s =
		container_of(e, struct scheduled_op, order);

	*(bool *)found |= s->kind == PERSIST_OP_MOVE && S_ISDIR(s->mode);
}

/* A directory with stranded changes below it exists in the storage.  If it is
 * to contain `user`, it need not be removed or created first. */
static bool skip_directory(const struct scheduled_op *user,
			   struct scheduled_op *s)
{
	const struct namespace *ns = persister_tree(s->p);
	struct persist_op_view u, v;
	bool moves = false;

	if (!S_ISDIR(s->mode) || s->kind == PERSIST_OP_DELETE_TREE ||
	    s->kind == PERSIST_OP_SET_ASIDE ||
	    !persist_ops_get(ns, user->number, &u) ||
	    !persist_ops_get(ns, s->number, &v) || u.path.len == v.path.len ||
	    !is_within(u.path, v.path))
		return false;
	order_each(&s->p->order, v.mount, v.path, note_move, &moves);
	if (moves)
		return false;
	op_skip(s, s->kind == PERSIST_OP_ATTRS ? PERSIST_OP_ABANDONED
					       : PERSIST_OP_DONE);
	return true;
}

void stranded_make_way(struct pending_change *c)
{
	struct scheduled_op *user = c->op, *removal = NULL, *s;

	for (s = hold_blocker(user); s && !s->has_end; s = hold_blocker(s)) {
		if (is_removal(s) && !removal)
			removal = s;
		if (op_lost_at(s))
			break;
		if (s->hold.change) {
			user = s;
			removal = NULL;
		}
	}
	if (!s || s->has_end || op_lost_at(s) > c->at ||
	    skip_directory(user, hold_blocker(user)))
		return;
	if (is_removal(s))
		clear_removals(user, removal,
			       pending_next_position(s->p->holds) -
					       op_lost_at(s) >
				       POSITION(UNDO_MS));
	else if (s->kind == PERSIST_OP_PUT)
		hold_abandon(s);
	else
		hold_release(s);
}
