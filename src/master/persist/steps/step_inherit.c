/*
 * Rebuilds the steps of an earlier leader from its notes (step_journal.c).  All
 * changes of a mount that have no note form one step.
 */

#include "master/persist/steps/step_changes.h"
#include "master/persist/steps/step_order.h"
#include "master/persist/steps/stranded.h"

/* Returns the step that an earlier leader has noted, or NULL. */
static struct step *step_from_note(struct steps *all, uint32_t mount,
				   const struct persist_note *note)
{
	struct step *s = map_get(&all->inherited, note->step);

	if (all->indexed || !(note->flags & (NOTE_PUBLISHING | NOTE_STRANDED)))
		return NULL;
	if (s)
		return s;
	s = step_new(all, mount);
	s->id = note->step;
	s->is_atomic = s->is_inherited = true;
	s->lost_ms = UINT64_MAX;
	step_set_state(
		s, note->flags & NOTE_STRANDED ? STEP_STRANDED : STEP_STAGING,
		false);
	map_put(&all->inherited, note->step, s);
	return s;
}

static void step_restore_unit(struct step *s, uint64_t dir,
			      const struct persist_note *note)
{
	struct step_mark *m;

	if (!mark_of_dir(s, note->unit))
		return;
	for (; (m = mark_of_dir(s, dir)); dir = dir_parent(s->all, dir)) {
		m->is_unit = m->node->is_new = true;
		m->node->was_cut |= s->state != STEP_OPEN;
		m->is_partial |= note->flags & NOTE_PARTIAL;
		m->node->was_cut |= m->is_partial;
		if (dir == note->unit)
			return;
	}
}

/* The files that a removal followed may have given way to later ones, so it
 * follows all. */
void change_place_noted(struct steps *all, struct step_change *c,
			uint32_t mount, enum change_state state,
			const struct note_view *note)
{
	struct step *s = step_from_note(all, mount, &note->leader);
	struct step_change latest;

	c->writer = note->at       ? steps_writer_of(all, mount, note->client)
		    : all->indexed ? WRITER_SHARED
				   : WRITER_UNKNOWN;
	if (note->at && !all->indexed)
		c->since = c->at = note->at;
	if (note->leader.step && !all->indexed) {
		c->destroys = note->leader.flags & NOTE_DESTROYS;
		c->is_renamed = note->leader.flags & NOTE_RENAMED;
		c->in_series = note->leader.flags & NOTE_IN_SERIES;
		c->unit_len = (uint16_t)(note->leader.flags / NOTE_UNIT_LEN);
	}
	c->wave = note->leader.wave;
	if (s && s->state == STEP_STRANDED && state == CHANGE_HELD) {
		c->is_lost = note->leader.flags & NOTE_LOST;
		if (!(note->leader.flags & NOTE_LATER) && s->lost_at < c->at)
			s->lost_at = c->at;
		if (note->leader.flags & NOTE_ORPHANED)
			stranded_orphan(s, c);
		stranded_add(s, c);
		c->was_marker = note->leader.flags & NOTE_MARKER;
	} else if (s && c->op) {
		step_mark(s, c);
		change_move(c, s, state);
	} else {
		change_place(all, c, mount, state);
		latest = *c;
		latest.at = steps_position(all) + 1;
		if (c->destroys && !all->indexed)
			step_mark(c->step, &latest);
	}
	if (!all->indexed)
		step_restore_unit(c->step, c->dir, &note->leader);
}

static void inherit_entry(void *all, const struct backlog_view *b,
			  const struct inode_view *)
{
	change_adopt(all, b->ino);
}

static void step_resume(struct step *s)
{
	if (s->state == STEP_STAGING) {
		FOR_EACH_MARK (m, s)
			m->follows_at = 0;
	} else if (s->state == STEP_STRANDED &&
		   list_empty(&s->changes[CHANGE_LOST])) {
		FOR_EACH_CHANGE (c, s, CHANGE_HELD)
			stranded_orphan(s, c);
	}
	step_wake(s);
}

void changes_inherit(struct steps *all)
{
	struct list steps;

	if (!backlog_walk(&all->walk, steps_tree(all), inherit_entry, all))
		return;
	all->indexed = true;
	FOR_EACH (struct step, s, &all->waiting, link)
		step_wake(s);
	list_take(&steps, &all->woken);
	while (!list_empty(&steps))
		step_resume(list_entry(steps.next, struct step, link));
}

/* The puts of a step that was publishing must overtake its removals again,
 * before later operations can get in the way. */
void steps_end_inherited(struct persister *p)
{
	if (p->steps->last_inherited)
		step_defer_removals(p->steps->last_inherited);
	p->steps->last_inherited = NULL;
}

void steps_before_inherited(struct persister *p, uint64_t number)
{
	struct note_view note;

	notes_get(persister_tree(p), true, number, &note);
	if (p->steps->last_inherited &&
	    p->steps->last_inherited->id != note.leader.step)
		steps_end_inherited(p);
}

void op_inherit_note(struct scheduled_op *op, const struct persist_op_view *v)
{
	struct steps *all = op->p->steps;
	struct backlog_view b;
	struct step_change *c;
	struct inode_view entry;
	struct note_view note;
	const bool has_entry =
		v->kind == PERSIST_OP_PUT &&
		backlog_get(steps_tree(all), v->ino, &b) &&
		!namespace_get_ino(steps_tree(all), v->ino, &entry);

	notes_get(steps_tree(all), true, v->number, &note);
	op_set_receipt(op, note.leader.receipt);
	op->part->stage_dir = note.leader.stage_dir;
	if (op->part->stage_dir && !op_receipt(op).len)
		op->part->declined = STAGE_IF_FREE;
	if (has_entry && !note.leader.step && !v->to.len &&
	    (entry.flags & ATTR_PACED)) {
		op_release_directories(op);
		return;
	}
	if (v->orphaned && !note.leader.step)
		note.leader = (struct persist_note){
			.step = v->mount,
			.flags = NOTE_STRANDED | NOTE_ORPHANED | NOTE_DESTROYS,
		};
	c = step_change_new(all, change_kind_of_op(v), v->ino);
	if (!v->orphaned)
		c->since = c->at = has_entry ? b.changed : 1;
	c->destroys = c->kind != KIND_DIRECTORY && (!has_entry || b.replaces);
	change_attach(c, op);
	change_set_op(all, c, v);
	change_place_noted(all, c, v->mount, CHANGE_HELD, &note);
	if (c->kind == KIND_MOVE)
		move_mark_source(c, v);
	if (c->step->state == STEP_STAGING && v->kind == PERSIST_OP_PUT)
		all->last_inherited = c->step;
}
