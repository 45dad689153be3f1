/*
 * The runs of tree_ahead.h: earns their credit, and spends it on guesses.
 *
 * A guess costs what is requested of it, and reading it refunds that.  So the
 * unread guesses never exceed GROWTH times what was read, in files and in
 * bytes.
 *
 * The workers of a data loader start a run each.  When a run reaches the
 * guesses of another, the two become one.
 */

#include <assert.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "core/policy/tree_state.h"

/* A large file is requested in pieces of at least this size. */
#define PIECE_MIN (4 * TREE_AHEAD_SMALL)

enum {
	GROWTH = 2,
	RUNS_MAX = 256,
	FETCHING_MAX = 1536, /* for all runs; a worker accepts 4,096 calls */
	LAG_MIN = 32,        /* opens */
};

static struct tree_file *run_oldest(const struct tree_run *run,
				    enum tree_file_state state)
{
	const struct list *l = &run->files[state].list;

	return list_empty(l) ? NULL
			     : list_entry(l->next, struct tree_file, of_run);
}

/* ---- starting and ending ---- */

struct tree_run *tree_run_new(struct tree_ahead *t)
{
	struct tree_run *run = mem_alloc(sizeof(*run));

	if (t->n_runs == RUNS_MAX)
		tree_run_end(t,
			     list_entry(t->runs.next, struct tree_run, link));
	for (unsigned i = 0; i < TREE_FILE_STATES; i++)
		list_init(&run->files[i].list);
	run->period = t->period;
	list_push_back(&t->runs, &run->link);
	t->n_runs++;
	return run;
}

void tree_run_end(struct tree_ahead *t, struct tree_run *run)
{
	struct tree_file *f;

	while ((f = run_oldest(run, TREE_FILE_AHEAD)) ||
	       (f = run_oldest(run, TREE_FILE_PASSED)))
		tree_file_free(t, f);
	while ((f = run_oldest(run, TREE_FILE_OPENED)))
		tree_file_move(f, NULL, TREE_FILE_OPENED);
	map_remove(&t->listings, run->listing);
	tree_cursor_close(&run->cursor);
	list_remove(&run->link);
	t->n_runs--;
	free(run);
}

/* ---- earning ---- */

/* The limits keep a long run from paying for a long series of bad guesses. */
static void run_add_credit(struct tree_run *run, struct tree_credit more)
{
	struct tree_credit *c = &run->credit;

	c->files = least(c->files + more.files, TREE_AHEAD_FILES);
	c->bytes = least(c->bytes + more.bytes, GROWTH * TREE_AHEAD_BYTES);
	c->names = least(c->names + more.names,
			 (uint64_t)TREE_NAMES_PER_FILE * TREE_AHEAD_FILES);
}

void tree_run_earn(struct tree_file *f, uint64_t bytes, bool ends)
{
	const uint64_t refund = least(bytes, f->charged);

	run_add_credit(f->run, (struct tree_credit){
				       .files = ends ? GROWTH + f->is_guess : 0,
				       .bytes = GROWTH * bytes + refund,
				       .names = ends ? TREE_NAMES_PER_FILE : 0,
			       });
	f->charged -= refund;
	f->has_paid = true;
}

void tree_run_adopt(struct tree_run *run, struct tree_file *f)
{
	if (f->run)
		return;
	tree_file_move(f, run, TREE_FILE_OPENED);
	if (!f->has_paid)
		tree_run_earn(f, f->read, tree_file_is_read_through(f));
}

/* Passed guesses may hold the memory of a worker.  They are kept for twice as
 * long as the run's slowest thread has lagged behind. */
static void run_trim_passed(struct tree_ahead *t, struct tree_run *run)
{
	const struct tree_files *passed = &run->files[TREE_FILE_PASSED];
	struct tree_file *f;

	while ((f = run_oldest(run, TREE_FILE_PASSED)) &&
	       (run->opens - f->passed_at > LAG_MIN + 2 * run->lag ||
		passed->n > TREE_AHEAD_FILES ||
		passed->bytes > TREE_AHEAD_BYTES))
		tree_file_free(t, f);
}

void tree_run_pass(struct tree_ahead *t, struct tree_file *f)
{
	struct tree_run *run = f->run;
	struct tree_file *earlier;

	run->opens++;
	if (f->state == TREE_FILE_PASSED)
		run->lag = most(run->lag, run->opens - f->passed_at);
	while (f->state == TREE_FILE_AHEAD &&
	       (earlier = run_oldest(run, TREE_FILE_AHEAD)) != f)
		tree_file_move(earlier, run, TREE_FILE_PASSED);
	tree_file_move(f, run, TREE_FILE_OPENED);
	run_trim_passed(t, run);
}

void tree_run_absorb(struct tree_ahead *t, struct tree_run *run,
		     struct tree_run *from, enum tree_file_state guesses)
{
	struct tree_file *f;

	assert(run != from);
	while ((f = run_oldest(from, TREE_FILE_OPENED)))
		tree_file_move(f, run, TREE_FILE_OPENED);
	while ((f = run_oldest(from, TREE_FILE_PASSED)))
		tree_file_move(f, run, TREE_FILE_PASSED);
	while ((f = run_oldest(from, TREE_FILE_AHEAD)))
		tree_file_move(f, run, guesses);
	run_add_credit(run, from->credit);
	run->since = least(run->since, from->since);
	run->lag = most(run->lag, from->lag);
	run->is_proven |= from->is_proven;
	tree_run_end(t, from);
	run_trim_passed(t, run);
}

/* ---- listing ---- */

static void run_list(struct tree_ahead *t, struct tree_run *run, unsigned page)
{
	struct tree_listing l = tree_cursor_request(
		&run->cursor, (unsigned)least(page, run->credit.names));

	l.number = run->listing = ++t->last_listing;
	l.is_expected = run->is_expected || run->is_proven;
	map_put(&t->listings, l.number, run);
	t->ops->list(t->owner, &l);
}

const struct tree_entry *tree_run_peek(struct tree_ahead *t,
				       struct tree_run *run, unsigned page)
{
	const struct tree_entry *e;

	if (run->listing)
		return NULL;
	while ((e = tree_cursor_peek(&run->cursor))) {
		if (!e->is_dir &&
		    (map_get(&t->files, e->id) || tree_kinds_have(t, e)))
			return e;
		if (e->is_dir && run->scope &&
		    (!e->access || e->access == run->dir_access))
			tree_cursor_enter(&run->cursor);
		else
			tree_cursor_skip(&run->cursor);
	}
	if (!tree_cursor_has_ended(&run->cursor) && run->credit.names)
		run_list(t, run, page);
	return NULL;
}

/* ---- spending ---- */

uint64_t tree_file_extend(struct tree_ahead *t, struct tree_file *f,
			  uint64_t to)
{
	const uint64_t from = f->asked;

	to = to < f->length ? to / TREE_AHEAD_SMALL * TREE_AHEAD_SMALL
			    : f->length;
	if (to <= from || to < least(from + PIECE_MIN, f->length))
		return 0;
	t->ops->expect(t->owner, f->path.id, from, to);
	f->asked = to;
	if (f->state != TREE_FILE_OPENED)
		f->run->files[f->state].bytes += to - from;
	return to - from;
}

static void run_charge(struct tree_run *run, struct tree_file *f,
		       uint64_t bytes)
{
	assert(bytes <= run->credit.bytes);
	run->credit.bytes -= bytes;
	f->charged += bytes;
}

/* The bytes that the run may request of further files now. */
static uint64_t run_room(const struct tree_run *run)
{
	return least(run->credit.bytes,
		     excess(TREE_AHEAD_BYTES,
			    run->reserved + run->files[TREE_FILE_AHEAD].bytes));
}

/* The start of a large file comes before the files that follow it, and the
 * worker reads ahead from there.  A program may want only a few tensors of its
 * last file of weights.  So those get one piece, and hold up their successors
 * until half is read.
 *
 * Small files do not show that the program reads more than headers. */
static void run_note_reading(struct tree_ahead *t, struct tree_run *run,
			     struct tree_file *f)
{
	const uint64_t start = f->is_weights ? PIECE_MIN : TREE_AHEAD_BYTES;
	const uint64_t to = least(f->asked + run->credit.bytes, start);

	run->reserved = tree_file_is_large(f) ? f->length - f->read : 0;
	if (run->reserved && tree_kinds_have_large(t, f->kind))
		run_charge(run, f, tree_file_extend(t, f, to));
	if (f->is_weights && run->reserved > f->length / 2)
		run->reserved = TREE_AHEAD_BYTES;
}

/* Returns whether all of the last guess is requested. */
static bool run_extend_last(struct tree_ahead *t, struct tree_run *run)
{
	const struct list *ahead = &run->files[TREE_FILE_AHEAD].list;
	struct tree_file *f;

	if (list_empty(ahead))
		return true;
	f = list_entry(ahead->prev, struct tree_file, of_run);
	run_charge(run, f, tree_file_extend(t, f, f->asked + run_room(run)));
	return f->asked == f->length;
}

/* Returns false if the run cannot afford it yet. */
static bool run_guess(struct tree_ahead *t, struct tree_run *run,
		      const struct tree_entry *e)
{
	const uint64_t len = least(e->length, TREE_AHEAD_SMALL);
	struct tree_file *f = map_get(&t->files, e->id), *previous;

	if (len > run_room(run) || t->fetching == FETCHING_MAX)
		return false;
	if (f) /* of an earlier pass */
		tree_file_free(t, f);
	f = tree_file_new(t, e);
	f->is_guess = true;
	f->asked = len;
	previous = map_get(&t->files, run->last_guess);
	if (previous)
		previous->neighbours[1] = e->id;
	f->neighbours[0] = run->last_guess;
	run->last_guess = e->id;
	tree_file_move(f, run, TREE_FILE_AHEAD);
	run_charge(run, f, len);
	run->credit.files--;
	t->fetching++;
	t->ops->fetch(t->owner, e->id, len, e->token);
	return true;
}

/* Returns the run that is left.  It is the one that will get further. */
static struct tree_run *run_merge(struct tree_ahead *t, struct tree_run *run,
				  struct tree_run *other)
{
	if (other->scope < run->scope ||
	    tree_cursor_has_ended(&other->cursor)) {
		tree_run_absorb(t, run, other, TREE_FILE_AHEAD);
		return run;
	}
	tree_run_absorb(t, other, run, TREE_FILE_PASSED);
	return other;
}

/* Handles the file at the cursor.  Returns the run that goes on, or NULL. */
static struct tree_run *run_take(struct tree_ahead *t, struct tree_run *run,
				 const struct tree_entry *e)
{
	const struct tree_file *known = map_get(&t->files, e->id);
	const bool is_guessed = known && known->state != TREE_FILE_OPENED;
	struct tree_file *opened = tree_file_opened(t, run, e->id);

	if (run->phase + 1 == run->step) {
		if (is_guessed && known->run != run &&
		    known->run->step == run->step)
			return run_merge(t, run, known->run);
		if (opened)
			tree_run_adopt(run, opened);
		else if (!is_guessed && !e->is_cached && e->length &&
			 tree_kinds_resemble(t, e) && !run_guess(t, run, e))
			return NULL;
	}
	run->phase = (run->phase + 1) % run->step;
	tree_cursor_skip(&run->cursor);
	return run;
}

static unsigned run_page(const struct tree_run *run)
{
	const uint64_t files =
		run->credit.files + run->files[TREE_FILE_AHEAD].n;

	return (unsigned)most(TREE_NAMES_PER_FILE, 2 * files * run->step);
}

void tree_run_advance(struct tree_ahead *t, struct tree_run *run,
		      struct tree_file *reading)
{
	const struct tree_entry *e;

	assert(run->step);
	if (reading) {
		run->period = t->period;
		list_remove(&run->link);
		list_push_back(&t->runs, &run->link);
		run_note_reading(t, run, reading);
	}
	while (run && run_extend_last(t, run) && run->credit.files &&
	       run->files[TREE_FILE_AHEAD].n < TREE_AHEAD_FILES &&
	       run_room(run) && (e = tree_run_peek(t, run, run_page(run))))
		run = run_take(t, run, e);
}
