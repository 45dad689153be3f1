/*
 * Holds the changes that depend on a lost or refused file (steps.h).
 *
 * They move to a *stranded* step, which no other step waits for, and the rest
 * of their steps goes on.  A loss strands all that could destroy the last
 * complete state, the markers above the file, and the rest of its new
 * directory.  A refusal strands only markers, moves and removals above the
 * file.  The step is reopened when the files are back or written again;
 * otherwise a recovery undoes it.
 *
 * Files that are committed after the loss is known never wait for it.  Later
 * removals do, and so does a hard link to a file whose rename is held. Removing
 * the lost file leaves a *tombstone*, which goes on holding them.
 *
 * A file of a similar size suggests that the job has *saved again*, but it may
 * be a late shard of the same save.  So that guess never releases a removal
 * that a loss holds.  It does release those that only a refusal holds.
 */

#include <assert.h>
#include <stdlib.h>

#include "base/kept_name.h"
#include "master/persist/ops/loss.h"
#include "master/persist/steps/step_changes.h"
#include "master/persist/steps/step_order.h"
#include "master/persist/steps/stranded.h"

/* A tombstone that holds nothing waits this long for removals in open steps. */
#define TOMBSTONE_MS 60000

/* ---- noticing losses ---- */

/* Holding is harmless, so it begins before a recovery would give the file up.
 */
bool stranded_draft_is_gone(const struct steps *all, const struct staged *draft)
{
	const struct persister *p = all->p;

	if (!draft_is_lost(p, draft))
		return false;
	for (size_t i = 0; i < draft->workers.n; i++)
		if (workers_is_restarting(p->o.workers, draft->workers.at[i]))
			return persister_knows_loss(p, draft);
	return persister_knows_loss(p, draft) ||
	       steps_now_ms(all) >= p->recoveries.began_ms + WORKERS_DEAD_MS;
}

struct staged stranded_draft_of(const struct steps *all, uint64_t ino)
{
	const struct step_change *c;
	struct inode_view v;

	if (namespace_get_ino(steps_tree(all), ino, &v) ||
	    (v.id != v.file_id &&
	     namespace_get(steps_tree(all), v.file_id, &v)))
		return (struct staged){ 0 };
	c = change_of_entry(all, v.ino);
	return c && c->op && op_receipt(c->op).len ? (struct staged){ 0 }
						   : v.staged;
}

void stranded_check(struct step_change *c)
{
	struct step *s = c->step;
	struct backlog_view b;
	struct staged draft;
	bool is_bad;

	if (c->kind != KIND_FILE)
		return;
	draft = stranded_draft_of(s->all, c->ino);
	c->is_lost = c->is_lost ? draft_is_lost(s->all->p, &draft)
				: stranded_draft_is_gone(s->all, &draft);
	c->is_refused = backlog_get(steps_tree(s->all), c->ino, &b) &&
			b.hold_reason == HELD_REFUSED;
	is_bad = c->is_lost || c->is_refused;
	if (is_bad == (c->state == CHANGE_LOST))
		return;
	if (s->state == STEP_STRANDED)
		stranded_add(s, c);
	else
		s->has_loss = true;
	step_wake(s);
}

/* ---- stranding ---- */

static void mark_loss(struct step_mark *m, const struct step_change *c)
{
	if (!m->lost_since || c->since < m->lost_since)
		m->lost_since = c->since;
}

/* The new directories above a file that leaves its step are incomplete without
 * it, and pass to the stranded step.  Returns whether any has passed now. */
static bool stranded_take_units(struct step *stranded, struct step *from,
				const struct step_change *c)
{
	bool any = false;

	for (uint64_t dir = c->dir; dir; dir = dir_parent(stranded->all, dir)) {
		struct step_mark *m = mark_of_dir(stranded, dir);
		struct step_mark *was = mark_of_dir(from, dir);

		if (!was || !was->is_unit || !m->node->is_new)
			continue;
		any |= !m->is_unit;
		m->is_unit = was->is_partial = m->node->was_cut = true;
	}
	return any;
}

bool stranded_has_unit(const struct steps *all, uint64_t dir)
{
	const struct step_node *n = node_of_dir(all, dir);

	if (n && n->is_new)
		FOR_EACH (struct step_mark, m, &n->marks[MARKS_STRANDED],
			  node_link)
			if (m->is_unit)
				return true;
	return false;
}

static void stranded_mark_loss(struct step *stranded, struct step_change *c)
{
	for (uint64_t dir = c->dir; dir; dir = dir_parent(stranded->all, dir)) {
		struct step_mark *m = mark_of_dir(stranded, dir);

		mark_loss(m, c);
		m->lost_data |= dir != c->dir || !c->is_small;
	}
	if (c->is_lost && c->step && c->step != stranded)
		stranded_take_units(stranded, c->step, c);
	if (stranded->lost_bytes < c->length)
		stranded->lost_bytes = c->length;
	stranded->has_lost_data |= c->is_lost;
}

/* No job resumes from a file that was set aside, so nothing depends on it.  A
 * restore sets aside files whose drafts the old cluster has long released. */
static bool is_lost_kept_file(const struct steps *all,
			      const struct step_change *c)
{
	const struct namespace *ns = steps_tree(all);
	char path[PERSIST_PATH];
	struct inode_view v;
	ssize_t len;

	if (!c->is_lost || namespace_get_ino(ns, c->ino, &v))
		return false;
	len = namespace_ufs_path(ns, v.id, path, sizeof(path));
	return len > 0 && kept_name_is_in(path, (size_t)len);
}

void stranded_add(struct step *stranded, struct step_change *c)
{
	const bool is_bad = c->is_lost || c->is_refused;

	c->was_marker &= c->step == stranded;
	step_mark(stranded, c);
	if (is_bad && !c->is_through && !is_lost_kept_file(stranded->all, c))
		stranded_mark_loss(stranded, c);
	change_move(c, stranded, is_bad ? CHANGE_LOST : CHANGE_HELD);
	if (is_bad) { /* Lost files precede tombstones. */
		list_remove(&c->link);
		list_push_front(&stranded->changes[CHANGE_LOST], &c->link);
	}
	change_note(c);
}

static void note_overlap(void *owner, struct order_entry *e)
{
	const struct step_change *c = owner;

	if (op_of_order(e)->number > c->op->number)
		op_of_order(e)->part->behind = c->step->id;
}

/* Marks the later operations that overlap a stranded move or removal. */
static void stranded_mark_overlaps(struct step_change *c)
{
	if (c->op && c->op->kind != PERSIST_OP_PUT)
		change_each_overlap(c, c->op->number, note_overlap, c);
}

static void clear_if_overlapping(void *owner, struct order_entry *e)
{
	const struct step_change *c = op_of_order(e)->part->change;
	const struct step **stranded = owner;

	if (c && c->step == *stranded && c->op->kind != PERSIST_OP_PUT)
		*stranded = NULL;
}

static bool overlaps_stranded(const struct step *stranded,
			      const struct step_change *c)
{
	if (c->op)
		return c->op->part->behind == stranded->id;
	change_each_overlap(c, 0, clear_if_overlapping, &stranded);
	return !stranded;
}

/* Returns the mark of a lost file in the change's tree, or NULL. */
static const struct step_mark *loss_below(const struct step *stranded,
					  const struct step_change *c)
{
	const struct step_mark *m =
		mark_of_dir(stranded, dir_scope(stranded->all, c->dir));

	return m && m->lost_since ? m : NULL;
}

/* In a step that destroys, the lost file may have replaced an earlier one. */
bool stranded_holds_marker(const struct step *stranded,
			   const struct step_change *c)
{
	const struct step_mark *m = loss_below(stranded, c);

	if (c->was_marker && c->step == stranded)
		return true;
	if (c->is_renamed && c->is_small && !c->in_series &&
	    stranded->has_lost_data)
		return true;
	return m && c->is_small && (!c->in_series || m->lost_data) &&
	       (m->lost_since < c->at || c->step->destroys);
}

struct source_search {
	schema_bytes path;
	struct step *stranded;
};

static void note_stranded_move(void *owner, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);
	const struct step_change *c = op->part->change;
	struct source_search *search = owner;
	struct persist_op_view v;

	if (op_is_stranded(op) && c->kind == KIND_MOVE && op_view(op, &v) &&
	    is_at_or_below(search->path, v.to))
		search->stranded = c->step;
}

/* A hard link is copied from its source, so it would force a held rename of
 * that stored file.  Returns the stranded step of such a rename, or NULL. */
static struct step *stranded_source_of(const struct step_change *c)
{
	const struct steps *all = c->step->all;
	const struct namespace *ns = steps_tree(all);
	char path[PERSIST_PATH];
	struct source_search search = { { path, 0 }, NULL };
	struct inode_view v;
	ssize_t len;

	if (c->kind != KIND_FILE || namespace_get_ino(ns, c->ino, &v) ||
	    v.id == v.file_id || namespace_get(ns, v.file_id, &v) ||
	    change_of_entry(all, v.ino))
		return NULL;
	len = namespace_ufs_path(ns, v.id, path, sizeof(path));
	if (len < 0)
		return NULL;
	search.path.len = (size_t)len;
	order_each(&all->p->order, v.mount, search.path, note_stranded_move,
		   &search);
	return search.stranded;
}

/* For a change from before the loss was known. */
static bool holds_earlier(const struct step *stranded,
			  const struct step_change *c)
{
	if (c->destroys && stranded->has_lost_data)
		return true;
	if (c->is_small && c->writer == WRITER_UNKNOWN &&
	    stranded->n_tombstones)
		return true;
	if (c->kind == KIND_REMOVAL && loss_below(stranded, c))
		return true;
	return stranded_holds_marker(stranded, c) ||
	       step_unit_above(stranded, c->dir) ||
	       overlaps_stranded(stranded, c);
}

/* Whether a lost file of the step still existed at that position. */
static bool had_lost_file(const struct step *stranded, uint64_t at)
{
	const struct list *lost = &stranded->changes[CHANGE_LOST];

	return !list_empty(lost) &&
	       (list_entry(lost->next, struct step_change, link)->kind !=
			KIND_TOMBSTONE ||
		at < stranded->buried_at);
}

static bool was_saved_before(const struct step_mark *m,
			     const struct step_change *c)
{
	return m->saved_at && m->saved_at < c->at;
}

/* Whether the move needs a name that a removal behind a lost file would free.
 * Removals in the moved directory are undone instead (step_order.c). */
static bool move_forces_removal(const struct step_change *c)
{
	struct pointer_list found = { 0 };
	struct persist_op_view move, v;
	bool forces = false;

	if (!op_view(c->op, &move))
		return false;
	c->step->all->visits++;
	op_collect_blockers(c->op, &found);
	for (size_t i = 0; i < found.n && !forces; i++) {
		const struct scheduled_op *op = found.at[i];

		forces = op_is_stranded(op) &&
			 op->part->change->kind == KIND_REMOVAL &&
			 op->part->change->step->has_lost_data &&
			 op_view(op, &v) && !is_at_or_below(v.path, move.path);
		op_collect_blockers(op, &found);
	}
	free(found.at);
	return forces;
}

/*
 * For a change from after the loss was known.  Nothing tells a new save from
 * the rest of the one that has lost a file, so removals are held for as long as
 * that file exists.  So is the move of its directory.  Other directories move
 * once the job seems to have saved again, or its new saves could never get
 * their final names, unless that would carry out a held removal.
 */
static bool holds_later(const struct step *stranded,
			const struct step_change *c)
{
	const struct step_mark *m = loss_below(stranded, c), *moved;

	if (!had_lost_file(stranded, c->at) || c->removes_lost)
		return false;
	if (!stranded->has_lost_data)
		return c->kind == KIND_REMOVAL && m && !was_saved_before(m, c);
	if (c->kind == KIND_REMOVAL)
		return m ||
		       mark_find(stranded, node_of_writer(stranded, c->writer));
	if (c->kind != KIND_MOVE || !S_ISDIR(c->op->mode))
		return false;
	moved = mark_of_dir(stranded, c->ino);
	m = m ? m : moved;
	return (moved && moved->lost_since) ||
	       (m && (!was_saved_before(m, c) || move_forces_removal(c)));
}

/* A recovery sets an incomplete directory aside, so for the markers above it,
 * the loss begins with its first file.  Returns whether that is news. */
static bool stranded_backdate_loss(struct step *stranded,
				   const struct step_change *c)
{
	uint64_t dir = step_unit_above(stranded, c->dir);
	bool any = false;

	while (dir && (dir = dir_parent(stranded->all, dir))) {
		struct step_mark *m = mark_of_dir(stranded, dir);

		if (c->since && c->since < m->lost_since) {
			m->lost_since = c->since;
			any = true;
		}
	}
	return any;
}

/* Returns whether it has taken something that other changes may depend on. */
static bool stranded_take(struct step *stranded, struct step *s)
{
	bool again = false;

	for (unsigned i = 0; i <= CHANGE_STAGING; i++) {
		FOR_EACH_CHANGE (c, s, i) {
			const bool is_later = change_is_after_loss(c, stranded);

			change_locate(c);
			if (!(is_later ? holds_later : holds_earlier)(stranded,
								      c) &&
			    stranded_source_of(c) != stranded)
				continue;
			again |=
				c->kind == KIND_MOVE || c->kind == KIND_REMOVAL;
			stranded_add(stranded, c);
			stranded_mark_overlaps(c);
			if (c->kind != KIND_FILE || !stranded->has_lost_data)
				continue;
			again |= stranded_take_units(stranded, s, c);
			again |= stranded_backdate_loss(stranded, c);
		}
	}
	return again;
}

/* Returns when the loss became known, or UINT64_MAX for now.  Without notes, a
 * file that an earlier leader has left unclaimed for long was lost in its term.
 */
static uint64_t change_lost_ms(const struct step_change *c)
{
	const struct persister *p = c->step->all->p;
	const struct staged draft = stranded_draft_of(p->steps, c->ino);

	return c->is_lost && c->was_overdue && draft.workers.n &&
			       !workers_get(p->o.workers, draft.workers.at[0])
		       ? p->recoveries.began_ms
		       : loss_known_ms(p, &draft);
}

static void stranded_take_lost(struct step *stranded, struct step *s)
{
	const size_t before = stranded->n_changes;

	step_refresh(s);
	step_find_series(s);
	s->has_loss = false;
	for (unsigned i = 0; i <= CHANGE_RELEASED; i++) {
		FOR_EACH_CHANGE (c, s, i) {
			s->is_spoilt |= !c->op && !c->is_refused &&
					s->state != STEP_OPEN;
			if (!c->is_lost && !c->is_refused)
				continue;
			if (stranded->lost_ms < change_lost_ms(c))
				stranded->lost_ms = change_lost_ms(c);
			stranded_add(stranded, c);
		}
	}
	FOR_EACH_MARK (m, s)
		if (m->node->kind == NODE_WRITER &&
		    stranded->n_changes > before)
			mark_get(stranded, m->node);
	step_wake(s);
}

void stranded_split(struct step *s)
{
	struct step *stranded = step_new(s->all, s->mount);
	struct pointer_list steps = { 0 };

	step_set_state(stranded, STEP_STRANDED, false);
	stranded->lost_at = steps_position(s->all);
	s->all->p->order.search++;
	step_closure(s, &steps);
	for (size_t i = 0; i < steps.n; i++)
		stranded_take_lost(stranded, steps.at[i]);
	for (bool again = stranded->n_changes; again;) {
		again = false;
		for (size_t i = 0; i < steps.n; i++)
			again |= stranded_take(stranded, steps.at[i]);
	}
	for (size_t i = 0; stranded->n_changes && i < steps.n; i++)
		step_note(steps.at[i]);
	free(steps.at);
	step_refresh(stranded);
	step_wake(stranded);
}

static void collect_overlapping(void *found, struct order_entry *e)
{
	const struct scheduled_op *op = op_of_order(e);

	if (op_is_stranded(op) && op->kind != PERSIST_OP_PUT)
		step_collect(op->part->change->step, found);
}

/* An open step does not follow those that block it, so a split may have missed
 * it. */
void stranded_hold(struct step *s)
{
	struct pointer_list found = { 0 };
	struct step *source;

	s->all->visits++;
	s->all->p->order.search++;
	FOR_EACH_CHANGE (c, s, CHANGE_HELD) {
		if (!s->all->n_stranded || c->kind != KIND_FILE)
			continue;
		change_each_overlap(c, 1, collect_overlapping, &found);
		if ((source = stranded_source_of(c)))
			step_collect(source, &found);
	}
	FOR_EACH_MARK (own, s)
		FOR_EACH (struct step_mark, m,
			  &own->node->marks[MARKS_STRANDED], node_link)
			if (own->follows_at &&
			    (m->lost_since || own->node->kind == NODE_WRITER))
				step_collect(m->step, &found);
	if (found.n)
		step_find_series(s);
	for (size_t i = 0; i < found.n; i++) {
		const size_t before = s->n_changes;

		s->all->p->order.search++;
		FOR_EACH_CHANGE (c, (struct step *)found.at[i], CHANGE_HELD)
			stranded_mark_overlaps(c);
		while (stranded_take(found.at[i], s))
			continue;
		if (s->n_changes < before)
			step_refresh(found.at[i]);
	}
	free(found.at);
}

/* ---- tombstones ---- */

void stranded_bury(struct step_change *c)
{
	struct step *s = c->step;

	assert(c->state == CHANGE_LOST && !c->op);
	if (map_get(&s->all->by_entry, (uint32_t)c->ino) == c)
		map_remove(&s->all->by_entry, (uint32_t)c->ino);
	list_remove(&c->note_link);
	c->kind = KIND_TOMBSTONE;
	change_move(c, s, CHANGE_LOST);
	s->buried_at = steps_position(s->all);
	s->last_ms = steps_now_ms(s->all);
	map_put(&s->all->tombstones, c->name, c);
	if (!s->n_tombstones++)
		step_note(s);
	step_wake(s);
}

void stranded_orphan(struct step *stranded, const struct step_change *near)
{
	struct step_change *c;

	if (stranded->n_tombstones)
		return;
	c = step_change_new(stranded->all, KIND_TOMBSTONE, 0);
	c->dir = near->dir;
	c->writer = near->writer;
	c->since = 1;
	c->length = UINT64_MAX;
	c->is_lost = true;
	stranded_add(stranded, c);
	stranded_bury(c);
}

static void mark_saved(struct step_mark *m, const struct step_change *c)
{
	if (!m->saved_at && c->length >= m->step->lost_bytes / 2)
		m->saved_at = c->at;
}

/* A file counts as a new save only in the deepest directory that it shares with
 * a lost file.  For the directories above, it is part of the same save. */
static void note_saved(const struct step_change *c)
{
	struct steps *all = c->step->all;

	all->visits++;
	for (uint64_t dir = c->dir; dir; dir = dir_parent(all, dir)) {
		FOR_EACH (struct step_mark, m,
			  &node_of_dir(all, dir)->marks[MARKS_STRANDED],
			  node_link) {
			if (!m->lost_since || m->step->visit == all->visits)
				continue;
			m->step->visit = all->visits;
			mark_saved(m, c);
		}
	}
}

/* A file with the name of a lost one also takes its place in the order. */
void stranded_committed(struct step_change *c)
{
	struct steps *all = c->step->all;
	struct step_change *tombstone = map_get(&all->tombstones, c->name);

	note_saved(c);
	if (!tombstone)
		return;
	if (!tombstone->step->rewritten_at ||
	    tombstone->since < tombstone->step->rewritten_at)
		tombstone->step->rewritten_at = tombstone->since;
	step_follow(tombstone->step, c->step);
	step_change_free(tombstone);
}

static void stranded_refresh_lost(struct step *s)
{
	FOR_EACH_CHANGE (c, s, CHANGE_LOST) {
		if (c->kind == KIND_TOMBSTONE)
			break;
		change_refresh(c);
	}
}

static void stranded_free_tombstones(struct step *s)
{
	while (s->n_tombstones)
		step_change_free(list_entry(s->changes[CHANGE_LOST].prev,
					    struct step_change, link));
}

/* The job's rotation has replaced the refused files, or it has removed the tree
 * that contained the whole step. */
void stranded_removed(struct steps *all, uint64_t dir, uint64_t id)
{
	struct step_change *file = map_get(&all->by_entry, (uint32_t)id);
	const struct step_node *n = node_of_dir(all, id);
	struct pointer_list steps = { 0 };

	if (file)
		pointer_add(&steps, file->step);
	else if (n)
		FOR_EACH (struct step_mark, m, &n->marks[MARKS_STRANDED],
			  node_link)
			pointer_add(&steps, m->step);
	for (size_t i = 0; i < steps.n; i++) {
		struct step *s = steps.at[i];
		const struct step_mark *above = mark_of_dir(s, dir);
		const struct step_mark *gone = mark_find(s, n);

		if (file)
			change_refresh(file);
		else if (gone->lost_since)
			stranded_refresh_lost(s);
		if ((above && above->saved_at && !s->has_lost_data &&
		     (file || gone->lost_since)) ||
		    (gone && gone->placed == s->placed))
			stranded_free_tombstones(s);
	}
	free(steps.at);
}

void stranded_release(struct steps *all, uint64_t ino)
{
	struct step_change *c = change_of_entry(all, ino);

	if (!c || c->op || c->step->state != STEP_STRANDED)
		return;
	step_change_free(c);
	c = change_adopt(all, ino);
	if (c)
		change_note(c);
}

bool stranded_examine(struct step *s)
{
	if (s->n_tombstones == s->n_changes &&
	    steps_now_ms(s->all) >= s->last_ms + TOMBSTONE_MS)
		stranded_free_tombstones(s);
	if (!list_empty(&s->changes[CHANGE_LOST]) ||
	    s->all->p->recoveries.holds_steps)
		return false;
	if (!s->n_changes) {
		step_free(s);
		return false;
	}
	/* Whatever was committed meanwhile may have replaced a lost file. */
	FOR_EACH_MARK (m, s)
		if (m->follows_at > 1)
			m->follows_at = steps_position(s->all) + 1;
	FOR_EACH_CHANGE (c, s, CHANGE_HELD)
		c->is_delayed |= s->rewritten_at && c->at > s->rewritten_at;
	s->last_ms = 0;
	return true;
}
