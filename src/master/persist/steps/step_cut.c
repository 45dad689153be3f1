/*
 * Chooses the moment of a cut (step_cut.h).
 *
 * A step is due when its job has paused for 2 s, or after 15 s without a pause.
 * To keep a checkpoint together, it goes on while the job fills a new
 * directory: a file there is open, or has changed in the last 2 s.  Each
 * directory gets that wait once, for at most `acached.step-wait`.
 */

#include "master/persist/steps/step_cut.h"

#include <stdlib.h>

#include "core/temp_name.h"
#include "master/metadata/own_options.h"

enum {
	/* A cut avoids the middle of a burst of renames and removals. */
	LULL_MS = 250,
	HUGE_CHANGES = 32768, /* A step never grows beyond this. */
	LARGE_STEPS = 3,      /* that run at a time in one tree */
};

static uint64_t step_age_ms(const struct step *s, uint64_t since_ms)
{
	return steps_now_ms(s->all) - since_ms;
}

/* Whether its only file is about to be renamed by a gateway or a copy.  Storing
 * it now would cost a copy and a delete in the storage. */
static bool step_expects_rename(const struct step *s)
{
	struct inode_view v;

	if (s->n_changes == 1)
		FOR_EACH_CHANGE (c, s, CHANGE_HELD)
			if (c->is_through &&
			    !namespace_get_ino(steps_tree(s->all), c->ino, &v))
				return temp_name_is_upload_or_copy(v.name.ptr,
								   v.name.len);
	return false;
}

bool step_is_due(const struct step *s)
{
	return s->awaited || (s->is_closed && !step_expects_rename(s)) ||
	       s->n_changes >= LARGE_CHANGES ||
	       step_age_ms(s, s->last_ms) >= QUIET_MS ||
	       step_age_ms(s, s->began_ms) >= BUSY_MS;
}

static uint64_t step_wait_ms(const struct step *s)
{
	return own_options_of(steps_tree(s->all), s->mount).step_wait_ms;
}

bool step_wait_is_over(const struct step *s)
{
	return s->has_waited ||
	       (s->due_ms && step_age_ms(s, s->due_ms) >= step_wait_ms(s));
}

static bool unit_may_wait(const struct step_mark *m, uint64_t wait_ms)
{
	return m && m->is_unit && m->files &&
	       step_age_ms(m->step, m->began_ms) < wait_ms;
}

/* Whether a file in a new directory is open, or has just changed. */
static bool step_is_filling(struct step *s, uint64_t wait_ms)
{
	FOR_EACH (struct step_mark, m, &s->units, unit_link) {
		if (unit_may_wait(m, wait_ms) &&
		    step_age_ms(s, m->last_ms) < QUIET_MS)
			return true;
		list_remove(&m->unit_link);
	}
	FOR_EACH_CHANGE (c, s, CHANGE_WRITING)
		for (uint64_t dir = c->dir; dir; dir = dir_parent(s->all, dir))
			if (unit_may_wait(mark_of_dir(s, dir), wait_ms))
				return true;
	return false;
}

/* Only small files make a step large here, because one save may have thousands
 * of shards. */
static bool step_is_between_saves(struct step *s)
{
	if (s->n_changes >= LARGE_CHANGES && s->small_files >= LARGE_CHANGES)
		return true;
	if (!s->due_ms)
		s->due_ms = steps_now_ms(s->all);
	if (!step_wait_is_over(s) && step_is_filling(s, step_wait_ms(s))) {
		s->filling_ms = steps_now_ms(s->all);
		return false;
	}
	return step_age_ms(s, s->destroyed_ms) >= LULL_MS ||
	       (step_age_ms(s, s->due_ms) >= QUIET_MS &&
		step_age_ms(s, s->filling_ms) >= QUIET_MS);
}

static bool earlier_is_own(const struct step_mark *earlier,
			   const struct step_mark *later)
{
	if (earlier->step->state == STEP_OPEN && !earlier->step->is_closed)
		FOR_EACH_MARK (m, earlier->step)
			if (m->node->kind == NODE_WRITER &&
			    mark_find(later->step, m->node))
				return true;
	return false;
}

/* Takes along the open steps of its writers that the step follows.  They could
 * otherwise merge with its successor, and so reopen it each time.  Returns
 * false if there are none. */
static bool step_absorb_own(struct step *s)
{
	struct pointer_list own = { 0 };

	if (!s->destroys || !step_earlier(s, earlier_is_own, &own))
		return false;
	step_wake(step_merge_list(s, &own));
	return true;
}

static bool peer_is_running(const struct step_mark *earlier,
			    const struct step_mark *later)
{
	return earlier->step->destroys && marks_are_peers(earlier, later) &&
	       (earlier->step->state != STEP_OPEN || earlier->step->is_closed);
}

static bool peer_is_large(const struct step_mark *earlier,
			  const struct step_mark *later)
{
	return earlier->step->n_changes >= LARGE_CHANGES / 2 &&
	       marks_are_peers(earlier, later);
}

/* Only enough is claimed to keep the workers busy. */
static bool step_is_far_ahead(struct step *s)
{
	struct pointer_list large = { 0 };

	if (s->n_changes >= LARGE_CHANGES)
		step_earlier(s, peer_is_large, &large);
	free(large.at);
	return large.n >= LARGE_STEPS;
}

static void step_close_from(struct step *s, size_t n_changes)
{
	if (!s->is_closed && s->n_changes >= n_changes)
		step_set_state(s, STEP_OPEN, true);
}

bool step_is_ready(struct step *s)
{
	step_close_from(s, HUGE_CHANGES);
	s->is_blocked = s->destroys && !s->due_ms &&
			step_earlier(s, peer_is_running, NULL);
	if (s->is_blocked ||
	    (!s->awaited && !s->is_closed &&
	     (!step_is_between_saves(s) || step_absorb_own(s))))
		return false;
	if (s->destroys && step_earlier(s, peer_is_running, NULL)) {
		s->due_ms = 0;
		return false;
	}
	step_close_from(s, LARGE_CHANGES);
	if (s->is_closed)
		s->due_ms = 0;
	return !step_is_far_ahead(s);
}

/* Storing it now would cost a copy and a delete, and make the next step one
 * that destroys.  Its copy or upload has not returned, so no change of the step
 * depends on it.  After QUIET_MS, its writer may have died. */
bool change_awaits_rename(const struct step_change *c)
{
	const struct step *s = c->step;

	return c->kind == KIND_FILE && c->is_temporary && !c->is_renamed &&
	       !s->awaited && !s->destroys && c->changed_ms &&
	       step_age_ms(s, c->changed_ms) < QUIET_MS;
}

/* A directory that is still empty stays behind while the job may fill it. */
bool change_is_in_cut(const struct step_change *c)
{
	const struct step *s = c->step;
	const struct step_mark *m = mark_of_dir(s, c->dir);
	struct backlog_view b;

	if (c->kind != KIND_DIRECTORY)
		return true;
	/* Until its abandoned put has ended, the journal ignores a claim. */
	if (backlog_get(steps_tree(s->all), c->ino, &b) && b.op)
		return false;
	return s->awaited || !m || m->files || !m->is_unit ||
	       (step_age_ms(s, m->last_ms) >= QUIET_MS &&
		list_empty(&s->changes[CHANGE_WRITING]));
}
