/*
 * Orders the operations within a step (steps.h).
 *
 * They are released in *waves*, each of which ends before the next begins: new
 * large files, new small files, replacements and moves, replaced pointers, and
 * last the removals.  Within these tiers, a small file follows the earlier
 * files below its directory.  Many similar ones form a *series*, and share a
 * wave.
 *
 * Operations on overlapping paths must also keep their order (order.h).  So a
 * removal that a put or a move cannot overtake (step_overtake.c) is released
 * together with that.
 */

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/conditions/seen.h"
#include "master/persist/steps/step_changes.h"
#include "master/persist/steps/step_order.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	SERIES_MIN = 8,
	/* Each of these costs a round trip: see assign_waves(). */
	LAST_CHANGES = 16,
};

static int compare_numbers(uint64_t a, uint64_t b)
{
	return (a > b) - (a < b);
}

static void sort_pointers(struct pointer_list *l,
			  int (*compare)(const void *, const void *))
{
	if (l->n)
		qsort(l->at, l->n, sizeof(*l->at), compare);
}

static struct pointer_list list_unreleased(const struct step *s)
{
	struct pointer_list ops = { 0 };

	for (unsigned i = 0; i <= CHANGE_STAGING; i++)
		FOR_EACH_CHANGE (c, s, i)
			if (c->op)
				pointer_add(&ops, c->op);
	return ops;
}

void op_collect(void *list, struct order_entry *e)
{
	struct scheduled_op *op = op_of_order(e);

	if (op->part->visit != op->p->steps->visits)
		pointer_add(list, op);
	op->part->visit = op->p->steps->visits;
}

void op_collect_blockers(const struct scheduled_op *op,
			 struct pointer_list *out)
{
	order_each_blocker(&op->order, op_collect, out);
}

static int compare_order(const void *a, const void *b)
{
	const struct scheduled_op *const *x = a, *const *y = b;

	return compare_numbers((*x)->order.number, (*y)->order.number);
}

void ops_sort_by_order(struct pointer_list *ops)
{
	sort_pointers(ops, compare_order);
}

void step_follow_blockers(struct step *s)
{
	struct pointer_list ops = list_unreleased(s);

	s->all->visits++;
	for (size_t i = 0; i < ops.n; i++) {
		const struct scheduled_op *op = ops.at[i];
		const struct step_change *c = op->part->change;

		if (c && c->step != s && c->kind != KIND_DIRECTORY &&
		    !op_is_stranded(op))
			step_follow(s, c->step);
		else
			op_collect_blockers(op, &ops);
	}
	free(ops.at);
}

/* ---- waves ---- */

/* The last file of a directory may be a marker, whatever its name. */
void step_find_series(struct step *s)
{
	struct map similar = { 0 }, last = { 0 };
	const struct step_change *other;

	for (unsigned i = 0; i <= CHANGE_RELEASED; i++) {
		FOR_EACH_CHANGE (c, s, i) {
			if (!c->is_small)
				continue;
			map_put(&similar, c->shape,
				(void *)((uintptr_t)map_get(&similar,
							    c->shape) +
					 1));
			other = map_get(&last, c->dir);
			if (!other || other->at < c->at)
				map_put(&last, c->dir, c);
		}
	}
	for (unsigned i = 0; i <= CHANGE_RELEASED; i++)
		FOR_EACH_CHANGE (c, s, i)
			c->in_series = (uintptr_t)map_get(&similar, c->shape) >=
					       SERIES_MIN &&
				       map_get(&last, c->dir) != c;
	map_close(&similar);
	map_close(&last);
}

static void raise_to(uint32_t *wave, uint32_t least)
{
	if (*wave < least)
		*wave = least;
}

/* Returns a number that orders changes as the job made them.  Those without a
 * note are older than all others. */
static uint64_t change_turn(const struct step_change *c)
{
	return (uint64_t)c->is_delayed << 63 |
	       (c->writer == WRITER_UNKNOWN ? c->ctime_ms
					    : UINT64_C(1) << 62 | c->at);
}

static void inherit_from_blocker(struct step_change *c,
				 const struct step_change *blocker)
{
	if (blocker->step != c->step && blocker->destroys)
		raise_to(&c->floor, WAVE_AFTER_REMOVAL);
	if (blocker->step != c->step)
		return;
	if (c->rank < blocker->rank)
		c->rank = blocker->rank;
	raise_to(&c->floor, blocker->floor);
}

/* A change takes effect no earlier than those that block it, directly or
 * through a put that has no wave in its step: a directory of another step, or a
 * file that is still being abandoned. */
static void inherit_from_blockers(struct step_change *c)
{
	struct pointer_list found = { 0 };

	c->step->all->visits++;
	op_collect_blockers(c->op, &found);
	for (size_t i = 0; i < found.n; i++) {
		const struct scheduled_op *op = found.at[i];
		const struct step_change *b = op->part->change;

		if (b && (b->step == c->step || b->kind != KIND_DIRECTORY))
			inherit_from_blocker(c, b);
		else if (op->kind == PERSIST_OP_PUT)
			op_collect_blockers(op, &found);
	}
	free(found.at);
}

static int compare_ranks(const void *a, const void *b)
{
	const struct scheduled_op *const *x = a, *const *y = b;
	const struct step_change *c = (*x)->part->change,
				 *d = (*y)->part->change;

	if (c->rank != d->rank)
		return compare_numbers(c->rank, d->rank);
	if ((c->kind == KIND_FILE) != (d->kind == KIND_FILE))
		return c->kind == KIND_FILE ? 1 : -1;
	if (c->kind == KIND_FILE && change_turn(c) != change_turn(d))
		return compare_numbers(change_turn(c), change_turn(d));
	if (c->kind == KIND_FILE && c->at != d->at)
		return compare_numbers(c->at, d->at);
	return compare_order(a, b);
}

/* For a directory, the first waves that follow its own small files, those of
 * its hidden subdirectories, and all else below it. */
enum { AFTER_SMALL, AFTER_HIDDEN, AFTER_REST, AFTERS };

/* Lists those waves for each directory above the path, from the root down.
 * Returns the index of the last directory that is not hidden. */
static size_t list_levels(struct map *levels, schema_bytes path,
			  struct pointer_list *out)
{
	schema_bytes name = { "", 0 };
	size_t scope = 0, at = 0;
	uint64_t hash = 0;

	do {
		hash = XXH3_64bits_withSeed(name.ptr, name.len, hash);
		if (!map_get(levels, hash))
			map_put(levels, hash,
				mem_array(AFTERS, sizeof(uint32_t)));
		if (!name_is_hidden(name))
			scope = out->n;
		pointer_add(out, map_get(levels, hash));
		name.ptr = path_component(path.ptr, path.len, &at, &name.len);
		at += name.ptr ? name.len : 0;
	} while (name.ptr && at < path.len);
	return scope;
}

static bool change_is_pointer(const struct step_change *c)
{
	return c->destroys && c->is_small && !c->in_series;
}

static uint32_t first_wave(const struct step_change *c)
{
	const bool is_marker =
		c->is_small && !c->in_series && !S_ISDIR(c->op->mode);

	if (c->destroys)
		return is_marker ? WAVE_POINTERS : WAVE_REPLACEMENTS;
	return is_marker ? WAVE_MARKERS : c->is_small ? WAVE_SERIES : WAVE_DATA;
}

static void assign_wave(struct step_change *c, struct map *levels,
			schema_bytes path)
{
	struct pointer_list dirs = { 0 };
	const size_t scope = list_levels(levels, path, &dirs);
	const unsigned own = scope + 1 == dirs.n ? AFTER_SMALL : AFTER_HIDDEN;

	c->wave = first_wave(c);
	raise_to(&c->wave, c->floor);
	for (unsigned i = 0; c->is_small && i < AFTERS; i++)
		if (!c->in_series || i != own)
			raise_to(&c->wave, ((uint32_t *)dirs.at[scope])[i]);
	c->floor = c->wave + 1;
	for (size_t i = 0; i <= scope; i++)
		raise_to((uint32_t *)dirs.at[i] +
				 (c->is_small && i == scope ? own : AFTER_REST),
			 c->floor);
	free(dirs.at);
}

/* A directory is created when its first file is published, or else last.  In
 * any directory, a replacement follows the earlier moves and new files, and the
 * last pointers and moves follow all earlier changes. */
static void assign_waves(struct pointer_list *ops)
{
	struct map levels = { 0 };
	struct persist_op_view v;
	struct step_change *c;
	struct map_slot *slot;
	uint32_t after_all = 0, after_new = 0;
	size_t pointers = 0;

	ops_sort_by_order(ops);
	for (size_t i = 0; i < ops->n; i++) {
		c = ((struct scheduled_op *)ops->at[i])->part->change;
		c->rank = c->kind == KIND_DIRECTORY ? 0 : change_turn(c);
		c->floor = c->kind == KIND_REMOVAL ? WAVE_AFTER_REMOVAL : 0;
		pointers += change_is_pointer(c);
		inherit_from_blockers(c);
	}
	sort_pointers(ops, compare_ranks);
	for (size_t i = 0; i < ops->n; i++) {
		c = ((struct scheduled_op *)ops->at[i])->part->change;
		c->wave = WAVE_REMOVALS;
		inherit_from_blockers(c);
		if ((c->kind != KIND_FILE && c->kind != KIND_MOVE) ||
		    !op_view(c->op, &v))
			continue;
		c->replaces = c->destroys || c->floor >= WAVE_REPLACEMENTS;
		if (change_is_pointer(c) && pointers-- <= LAST_CHANGES)
			raise_to(&c->floor, after_all);
		if (c->replaces && c->kind == KIND_FILE)
			raise_to(&c->floor, after_new);
		assign_wave(c, &levels, c->kind == KIND_MOVE ? v.to : v.path);
		raise_to(&after_all, c->floor);
		if (c->kind == KIND_MOVE || !c->replaces)
			raise_to(&after_new, c->floor);
	}
	for (size_t at = 0; (slot = map_next(&levels, &at));)
		free(slot->value);
	map_close(&levels);
}

static int compare_waves(const void *a, const void *b)
{
	const struct scheduled_op *const *x = a, *const *y = b;
	const int order = compare_numbers((*x)->part->change->wave,
					  (*y)->part->change->wave);

	return order ? order : compare_order(a, b);
}

void step_sort(struct step *s)
{
	struct pointer_list ops = list_unreleased(s);

	sort_pointers(&ops, compare_waves);
	for (size_t i = 0; i < ops.n; i++)
		change_move(((struct scheduled_op *)ops.at[i])->part->change, s,
			    CHANGE_HELD);
	free(ops.at);
}

static void mark_blockers(struct step *s, const struct pointer_list *ops)
{
	struct pointer_list found = { 0 };
	struct scheduled_op *op;

	s->all->visits++;
	for (size_t i = 0; i < ops->n; i++) {
		op = ops->at[i];
		if (op->part->change->wave < WAVE_REMOVALS)
			op_collect_blockers(op, &found);
	}
	for (size_t i = 0; i < found.n; i++) {
		op = found.at[i];
		if (op->part->change && op->part->change->step == s)
			op->part->change->makes_way = true;
		op_collect_blockers(op, &found);
	}
	free(found.at);
}

void step_plan(struct step *s)
{
	struct pointer_list ops = list_unreleased(s);

	assign_waves(&ops);
	mark_blockers(s, &ops);
	free(ops.at);
}

/* ---- releasing ---- */

static void release_op(struct scheduled_op *op, bool is_marker)
{
	struct step_change *c = op->part->change;

	if (c->kind == KIND_REMOVAL || c->kind == KIND_DIRECTORY ||
	    op_is_stranded(op))
		step_change_free(c);
	else
		change_move(c, c->step, CHANGE_RELEASED);
	op_release(op, is_marker);
}

void steps_release_op(struct scheduled_op *op)
{
	release_op(op, false);
}

/* A stranded removal is not carried out just because its directory moves. */
static bool undo_if_moved(struct scheduled_op *op,
			  const struct scheduled_op *by)
{
	struct persist_op_view removal, move;

	if (op->part->change->kind != KIND_REMOVAL ||
	    by->kind != PERSIST_OP_MOVE || !op_view(op, &removal) ||
	    !op_view(by, &move) || removal.path.len <= move.path.len ||
	    !is_at_or_below(removal.path, move.path))
		return false;
	log_warn("held change undone",
		 "mount=%" PRIu32 " operation=%" PRIu64
		 " cause=\"it waits for a lost file, and its directory "
		 "was renamed\" effect=\"the stored files reappear\"",
		 move.mount, op->number);
	/* For the heir, see seen_delete_undone(). */
	steps_skip_op(op, SKIP_UNDONE,
		      seen_has_op(persister_tree(op->p), op->number)
			      ? by->number
			      : 0);
	return true;
}

/* Whether a held operation makes way for one of the step `s`, which may be
 * NULL. An earlier leader had released all that blocked a step that it
 * published. */
static bool op_makes_way(const struct scheduled_op *op, const struct step *s,
			 bool clears)
{
	const struct step_change *c = op->part->change;

	return c->step == s || c->kind == KIND_DIRECTORY ||
	       (clears && (op_is_stranded(op) ||
			   (s->is_inherited && c->step->state == STEP_OPEN)));
}

/* The other step may have been stranded when this one was cut, and may follow
 * it by now.  A cycle is broken when that step is cut again. */
static void step_follow_late(struct step *s, struct step *other)
{
	struct pointer_list steps = { 0 };

	step_follow(s, other);
	if (other->state != STEP_OPEN && step_closure(other, &steps)) {
		other->is_spoilt = true;
		step_wake(other);
	}
	free(steps.at);
}

/* A hard link claims the put of its source.  If that is stranded, it is given
 * up again, and the link is uploaded from the draft. */
static void op_clear(struct scheduled_op *op, const struct scheduled_op *by)
{
	if (op_is_stranded(op) && op->part->change->kind == KIND_FILE)
		change_abandon(op->part->change);
	else if (!op_is_stranded(op) || !undo_if_moved(op, by))
		steps_release_op(op);
}

/* Releases the directories that block the operation, and its blockers in the
 * step `s`, if any.  With `clears`, stranded blockers make way too. */
static void release_blockers(const struct scheduled_op *op, struct step *s,
			     bool clears)
{
	struct pointer_list found = { 0 };

	op_collect_blockers(op, &found);
	for (size_t i = 0; i < found.n; i++) {
		struct scheduled_op *b = found.at[i];

		if (op_is_held(b) && !op_makes_way(b, s, clears)) {
			if (clears)
				step_follow_late(s, b->part->change->step);
			continue;
		}
		if (b->kind == PERSIST_OP_MOVE && S_ISDIR(b->mode))
			op = b;
		b->part->is_parent |=
			clears && S_ISDIR(b->mode) && !op_is_abandoned(b);
		op_collect_blockers(b, &found);
		if (op_is_held(b))
			op_clear(b, op);
	}
	free(found.at);
}

/* A step that destroys is inconsistent until its last put or move, so those
 * count as awaited. */
void change_release(struct step_change *c)
{
	struct scheduled_op *op = c->op;
	const bool hurries = c->wave >= WAVE_REPLACEMENTS &&
			     c->wave < WAVE_REMOVALS && !c->step->is_single;
	const bool is_marker =
		c->is_small && c->wave > WAVE_SERIES && !c->in_series;

	release_blockers(c->op, c->step,
			 c->kind == KIND_FILE || c->kind == KIND_MOVE);
	release_op(op, is_marker);
	if (hurries)
		op_await(op, false);
}

void op_release_directories(struct scheduled_op *op)
{
	op->p->steps->visits++;
	release_blockers(op, NULL, false);
}
