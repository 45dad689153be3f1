/*
 * Takes steps through their states (steps.h).
 *
 * Of related steps that destroy something, one runs at a time, and the next one
 * absorbs all saves that are made meanwhile.
 *
 * Events wake the steps that they concern.  A periodic sweep examines the
 * others, and compares the changes with the namespace and the workers.
 */

#include "master/persist/steps/steps.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/persist/steps/step_changes.h"
#include "master/persist/steps/step_cut.h"
#include "master/persist/steps/step_order.h"
#include "master/persist/steps/stranded.h"

enum {
	SWEEP_MS = 100,
	STEP_ID_BITS = 28, /* below the position at which the term began */
};

/* ---- reopening ---- */

static struct step *step_open(struct step *s)
{
	if (s->state == STEP_OPEN)
		return s;
	if (s->state == STEP_STRANDED ||
	    (s->state == STEP_PUBLISHING && s->is_atomic))
		step_note(s);
	step_set_state(s, STEP_OPEN, false);
	s->is_spoilt = s->is_inherited = s->is_needed = s->has_waited = false;
	s->due_ms = 0;
	FOR_EACH_MARK (m, s)
		m->node->was_cut &= !m->is_unit;
	return s;
}

/* The later steps of its peers have whatever replaces its outdated files. */
static void step_reopen(struct step *s)
{
	struct pointer_list later = { 0 };

	step_later(step_open(s), marks_are_peers, &later);
	for (size_t i = 0; i < later.n; i++)
		s = step_merge(s, step_open(later.at[i]));
	free(later.at);
	step_wake(s);
}

/* Merges steps that follow each other.  Returns false if there are none. */
static bool step_break_cycle(struct step *s)
{
	struct pointer_list steps = { 0 };
	struct step *last = step_closure(s, &steps);

	for (steps.n = 0; last && last != s; last = last->via)
		pointer_add(&steps, last);
	for (size_t i = 0; i < steps.n; i++)
		s = step_merge(s, step_open(steps.at[i]));
	if (steps.n)
		step_wake(s);
	free(steps.at);
	return steps.n > 0;
}

/* ---- cutting ---- */

static bool step_has_unit(const struct step *s)
{
	FOR_EACH_MARK (m, s)
		if (m->is_unit && m->files)
			return true;
	return false;
}

static bool mount_has_room(const struct steps *all, uint32_t mount)
{
	return step_journal_is_free(all) &&
	       all->claims.n < queues_free_slots(all->p, mount);
}

/* An entry cannot be claimed while an older version has an operation. */
static bool change_awaits_older(struct step_change *c)
{
	struct persister *p = c->step->all->p;
	struct scheduled_op *older;
	struct backlog_view b;

	if (c->op || c->kind != KIND_FILE ||
	    !backlog_get(persister_tree(p), c->ino, &b) ||
	    !(older = map_get(&p->ops, b.op)))
		return false;
	if (older->part->change && older->part->change->step != c->step)
		step_follow(c->step, older->part->change->step);
	else if (!older->part->change && op_state(older) == OP_BLOCKED)
		op_abandon(older);
	if (c->step->awaited)
		op_await(older, c->step->urgent);
	older->part->blocks_cut = true;
	return true;
}

/* Once the step is cut, those that it follows must store even their outdated
 * files.  Returns whether one of them is reopened instead. */
static bool step_outdates_earlier(struct step *s)
{
	struct pointer_list earlier = { 0 };
	bool found = false;

	step_earlier(s, marks_are_peers, &earlier);
	for (size_t i = 0; i < earlier.n; i++) {
		step_refresh(earlier.at[i]);
		found |= ((struct step *)earlier.at[i])->is_spoilt;
	}
	free(earlier.at);
	return found;
}

static void step_cut(struct step *s)
{
	struct number_list *claims = &s->all->claims;
	const size_t before = claims->n;
	const bool has_waited = step_wait_is_over(s);
	bool has_work = s->destroys || !s->n_changes ||
			!list_empty(&s->changes[CHANGE_RELEASED]) ||
			!list_empty(&s->changes[CHANGE_STAGING]);

	s->due_ms = 0;
	step_refresh(s);
	FOR_EACH_CHANGE (c, s, CHANGE_HELD)
		s->is_blocked |= change_awaits_older(c);
	if (s->is_blocked || s->has_loss ||
	    (s->destroys && step_outdates_earlier(s)))
		return;
	FOR_EACH_CHANGE (c, s, CHANGE_HELD) {
		has_work |= c->op != NULL;
		if (c->op)
			continue;
		c->left_at =
			change_awaits_rename(c) ? steps_position(s->all) : 0;
		if (!c->left_at && change_is_in_cut(c))
			number_add(claims, c->ino);
	}
	if (claims->n == before && !has_work)
		return;
	s->has_waited = has_waited;
	s->cut_at = steps_position(s->all);
	step_queue(s, &s->all->cutting);
	if (claims->n == before)
		step_seal(s);
}

static void step_examine_open(struct step *s)
{
	struct steps *all = s->all;

	s->is_blocked = false;
	if (all->p->claims.ended || !step_is_due(s) ||
	    (!s->due_ms && step_break_cycle(s)) || !step_is_ready(s))
		return;
	if (s->urgent ? step_journal_is_free(all)
		      : mount_has_room(all, s->mount))
		step_cut(s);
	else if (s->urgent)
		step_queue(s, &all->awaiting_notes);
	else
		step_queue(s,
			   &persist_storage_get(all->p, s->mount)->ready_steps);
}

/*
 * Whether all files up to the cut have been claimed.  A later file was
 * committed by a call that was still in progress when the claims were
 * submitted.  No change of the step can have followed that call, so the file
 * may stay behind. So may one whose claim must wait for a conditional move.
 *
 * So may a file that the cut has left for its rename, unless the step has begun
 * to destroy: that rename may have replaced something.
 */
static bool step_is_claimed(const struct step *s, uint64_t cut_at)
{
	struct backlog_view b;

	FOR_EACH_CHANGE (c, s, CHANGE_HELD)
		if (!c->op && c->kind == KIND_FILE && c->since <= cut_at &&
		    (c->left_at != cut_at || s->destroys) &&
		    backlog_get(steps_tree(s->all), c->ino, &b) &&
		    (b.op || b.backlog != BACKLOG_CLAIMED))
			return false;
	return true;
}

/* A full namespace ignores claims, and only ended puts make space there. */
static void step_make_space(struct step *s)
{
	FOR_EACH_CHANGE (c, s, CHANGE_HELD)
		if (c->op && !c->destroys)
			steps_release_op(c->op);
}

static void step_pass_on_unclaimed(struct step *s, uint64_t cut_at)
{
	FOR_EACH_CHANGE (c, s, CHANGE_HELD) {
		if (c->op)
			continue;
		c->since = c->since > cut_at ? c->since : cut_at + 1;
		c->at = c->at > c->since ? c->at : c->since;
		change_place_again(c);
	}
	FOR_EACH_CHANGE (c, s, CHANGE_WRITING)
		change_place_again(c);
}

/* From now on, a recovery must not set the directory aside. */
static void node_set_stored(struct step_node *n, const struct step *by)
{
	for (unsigned i = MARKS_OTHER; n->is_new && i < MARK_LISTS; i++)
		FOR_EACH (struct step_mark, m, &n->marks[i], node_link)
			if (m->is_unit && m->step != by)
				step_note(m->step);
	n->is_new = false;
}

void step_seal(struct step *s)
{
	const uint64_t cut_at = s->cut_at;

	s->cut_at = 0;
	step_wake(s);
	step_refresh(s);
	if (s->all->batch_error == -ENOSPC)
		step_make_space(s);
	if (s->has_loss || !step_is_claimed(s, cut_at))
		return;
	stranded_hold(s);
	step_defer_removals(s);
	step_follow_blockers(s);
	if (step_break_cycle(s))
		return;
	s->is_atomic = s->destroys || step_has_unit(s);
	FOR_EACH_MARK (m, s) {
		if (m->follows_at > cut_at + 1)
			m->follows_at = cut_at + 1;
		m->node->was_cut |= m->files > 0;
		if (m->files && !m->is_unit)
			node_set_stored(m->node, s);
	}
	step_set_state(s, STEP_STAGING, false);
	step_find_series(s);
	step_pass_on_unclaimed(s, cut_at);
	s->is_single = s->n_changes == 1;
	step_plan(s);
	step_choose_staging(s);
	step_pass_priority(s);
}

/* ---- publishing ---- */

static void step_finish(struct step *s)
{
	struct pointer_list later = { 0 };

	step_later(s, NULL, &later);
	for (size_t i = 0; i < later.n; i++)
		step_wake(later.at[i]);
	free(later.at);
	FOR_EACH_MARK (m, s)
		if (m->files && !m->is_partial && s->state == STEP_PUBLISHING)
			node_set_stored(m->node, s);
	step_free(s);
}

static bool step_awaits_notes(struct step *s)
{
	if (s->noted_by <= s->all->applied_batch)
		return false;
	step_queue(s, &s->all->awaiting_notes);
	return true;
}

static bool series_must_wait(const struct step_mark *earlier,
			     const struct step_mark *later)
{
	return earlier->has_data || !later->is_direct;
}

static bool step_may_start(struct step *s, uint32_t wave)
{
	return wave == WAVE_DATA ||
	       !step_earlier(s, wave == WAVE_SERIES ? series_must_wait : NULL,
			     NULL);
}

static struct step_change *step_next(struct step *s)
{
	FOR_EACH_CHANGE (c, s, CHANGE_HELD)
		return c;
	return NULL;
}

static bool peer_only_adds(const struct step_mark *earlier,
			   const struct step_mark *later)
{
	const struct step *s = later->step;

	return s->state == STEP_PUBLISHING && !s->is_atomic &&
	       later->first != NO_POSITION && marks_are_peers(earlier, later) &&
	       list_empty(&s->changes[CHANGE_RELEASED]);
}

static bool peer_adds_small_files(const struct step_mark *earlier,
				  const struct step_mark *later)
{
	return !earlier->step->is_atomic && earlier->small_files &&
	       earlier->step->state == STEP_PUBLISHING &&
	       marks_are_peers(earlier, later);
}

/* Small steps that wait in line merge, so that their files can form a series.
 */
static void step_merge_waiting(struct step *s)
{
	struct step *later = s->n_changes < LARGE_CHANGES / 2
				     ? step_later(s, peer_only_adds, NULL)
				     : NULL;

	if (!later || s->is_atomic ||
	    !step_earlier(s, peer_adds_small_files, NULL))
		return;
	s = step_merge(step_open(s), step_open(later));
	step_set_state(s, STEP_OPEN, true);
	step_wake(s);
}

static void step_publish(struct step *s)
{
	struct step_change *c;
	uint32_t wave;

	if (!list_empty(&s->changes[CHANGE_STAGING]) || step_awaits_notes(s))
		return;
	while (list_empty(&s->changes[CHANGE_RELEASED]) &&
	       !step_stage_declined(s)) {
		c = step_next(s);
		wave = c ? c->wave : WAVE_DATA;
		if (!step_may_start(s, wave)) {
			step_merge_waiting(s);
			return;
		}
		if (!c) {
			step_finish(s);
			return;
		}
		s->all->visits++;
		while ((c = step_next(s)) && c->wave == wave)
			change_release(c);
	}
}

/* Replacements count as awaited once they are released, and then spare fewer
 * readers of the old versions.  So the step waits for those first. */
static bool step_awaits_readers(const struct step *s)
{
	const struct persister_options *o = &s->all->p->o;
	struct persist_op_view v;

	if (!o->holds || !s->destroys || s->is_single || s->awaited ||
	    s->is_inherited)
		return false;
	FOR_EACH_CHANGE (c, s, CHANGE_HELD)
		if (c->wave >= WAVE_REPLACEMENTS &&
		    (c->wave < WAVE_REMOVALS || c->makes_way) &&
		    persist_ops_get(steps_tree(s->all), c->op->number, &v) &&
		    o->holds(o->owner, &v, false))
			return true;
	return false;
}

/* A file or directory that is moved into a directory fills it too. */
static void step_note_moves(struct step *s)
{
	const struct step_mark *m;

	FOR_EACH_CHANGE (c, s, CHANGE_HELD)
		for (uint64_t dir = c->kind == KIND_MOVE ? c->dir : 0; dir;
		     dir = dir_parent(s->all, dir))
			if ((m = mark_of_dir(s, dir)) &&
			    !(m->is_unit && m->files))
				node_set_stored(m->node, s);
}

static void change_note_unit(void *owner, struct order_entry *e)
{
	struct step_change *c = owner;
	const struct step_mark *m;
	struct persist_op_view dir;

	if (!c->unit_len && c->kind == KIND_FILE &&
	    op_view(op_of_order(e), &dir) && dir.kind == PERSIST_OP_PUT &&
	    (m = mark_of_dir(c->step, dir.id)) && m->is_unit && m->node->is_new)
		c->unit_len = (uint16_t)dir.path.len;
}

/* The journal learns of an atomic step before it is published, so that the next
 * leader completes it. */
static void step_stage(struct step *s)
{
	if (s->must_stage && step_awaits_notes(s))
		return;
	if (s->must_stage)
		FOR_EACH_CHANGE (c, s, CHANGE_STAGING)
			op_stage(c->op);
	s->must_stage = false;
	if (!list_empty(&s->changes[CHANGE_STAGING]) ||
	    (s->is_atomic &&
	     (step_earlier(s, NULL, NULL) || step_stage_declined(s) ||
	      step_awaits_readers(s))))
		return;
	if (s->is_atomic)
		FOR_EACH_MARK (m, s)
			m->follows_at = 0;
	step_note_moves(s);
	FOR_EACH_CHANGE (c, s, CHANGE_HELD)
		order_each_blocker(&c->op->order, change_note_unit, c);
	step_set_state(s, STEP_PUBLISHING, false);
	if (s->is_atomic && step_next(s) &&
	    (s->n_changes > 1 || S_ISDIR(step_next(s)->op->mode)))
		step_note(s);
	step_publish(s);
}

static void step_examine(struct step *s)
{
	if (s->has_new_priority)
		step_pass_priority(s);
	s->has_new_priority = false;
	step_queue(s, &s->all->waiting);
	if (s->state == STEP_STRANDED) {
		if (stranded_examine(s))
			step_reopen(s);
		return;
	}
	if (s->has_loss)
		stranded_split(s);
	else if (s->is_spoilt)
		step_reopen(s);
	else if (s->state == STEP_PUBLISHING)
		step_publish(s);
	else if (s->state == STEP_STAGING)
		step_stage(s);
	else if (!s->n_changes && !(s->destroys && step_later(s, NULL, NULL)))
		step_finish(s);
	else
		step_examine_open(s);
}

/* ---- the persister's loop ---- */

static void steps_sweep(struct steps *all)
{
	struct list *link;
	size_t n = all->n_changes < WALK_SLICE ? all->n_changes : WALK_SLICE;

	while (n-- && (link = list_pop_front(&all->changes))) {
		list_push_back(&all->changes, link);
		change_refresh(
			list_entry(link, struct step_change, sweep_link));
	}
	for (n = 0; n < WALK_SLICE && (link = list_pop_front(&all->waiting));
	     n++)
		list_push_back(&all->woken, link);
	all->next_sweep_ms = steps_now_ms(all) + SWEEP_MS;
}

static void steps_examine_first(struct list *steps)
{
	step_examine(list_entry(steps->next, struct step, link));
}

void steps_update(struct persister *p)
{
	struct steps *all = p->steps;

	if (!all->indexed)
		changes_inherit(all);
	if (!all->indexed) {
		persister_wake(p);
		return;
	}
	if (steps_now_ms(all) >= all->next_sweep_ms)
		steps_sweep(all);
	FOR_EACH (struct persist_storage, st, &p->storages, link)
		while (!list_empty(&st->ready_steps) &&
		       mount_has_room(all, st->mount))
			steps_examine_first(&st->ready_steps);
	while (!list_empty(&all->woken))
		steps_examine_first(&all->woken);
	step_journal_submit(all);
	if (all->nodes.used)
		persister_wake_at(p, all->next_sweep_ms);
}

void steps_rescan(struct persister *p)
{
	p->steps->next_sweep_ms = 0;
	persister_wake(p);
}

void steps_init(struct persister *p)
{
	struct steps *all = p->steps = mem_alloc(sizeof(*all));

	all->p = p;
	all->last_id = steps_position(all) << STEP_ID_BITS;
	list_init(&all->changes);
	list_init(&all->waiting);
	list_init(&all->woken);
	list_init(&all->cutting);
	list_init(&all->awaiting_notes);
	list_init(&all->unnoted);
	list_init(&all->noting);
	steps_add_new_ops(p, true);
	steps_end_inherited(p);
}

static void steps_free_list(struct list *steps)
{
	FOR_EACH (struct step, s, steps, link)
		step_free(s);
}

void steps_close(struct persister *p)
{
	struct steps *all = p->steps;
	struct map_slot *slot;
	size_t at = 0;

	FOR_EACH (struct step_change, c, &all->changes, sweep_link)
		step_change_free(c);
	FOR_EACH (struct persist_storage, st, &p->storages, link)
		steps_free_list(&st->ready_steps);
	steps_free_list(&all->waiting);
	steps_free_list(&all->woken);
	steps_free_list(&all->cutting);
	steps_free_list(&all->awaiting_notes);
	assert(!all->nodes.used && !all->n_stranded);
	while ((slot = map_next(&all->crowded, &at)))
		free(slot->value);
	map_close(&all->crowded);
	map_close(&all->nodes);
	map_close(&all->marks);
	map_close(&all->by_entry);
	map_close(&all->tombstones);
	map_close(&all->inherited);
	free(all->claims.at);
	free(all->explanation);
	free(all);
}
