/*
 * Starts the runs of tree_ahead.h.  A *probe* lists the names that follow the
 * first of a streak's last files.  It succeeds if the next files were opened
 * too, by any thread, or if the streak's files are equally far apart.
 *
 * A few shuffled opens often ascend by chance.  So each failure doubles the
 * extra length that a streak needs, and a shuffled epoch soon starts no probes.
 */

#include "base/amount.h"
#include "core/policy/tree_state.h"

enum {
	STREAK_MIN = 3,
	STREAK_MIN_LARGE = 2,
	/* Ten random names ascend once in 3.6 million times.  Across
	 * directories, the files within each add to the streak. */
	DOUBT_MAX = 3,
	DOUBT_MAX_ACROSS = 7,
	/* The first two files pay for these, and opened files for more. */
	PROBE_NAMES = 2 * TREE_NAMES_PER_FILE,
	THREADS_MAX = 64, /* that take numbered files in turn */
	REORDERED = 4,    /* opens by which threads overtake each other */
};

void tree_probe_doubt(const struct tree_run *run)
{
	if (*run->doubt < (run->scope ? DOUBT_MAX_ACROSS : (unsigned)DOUBT_MAX))
		++*run->doubt;
}

void tree_probe_forgive(struct tree_ahead *t, bool all)
{
	for (unsigned i = 0; i < 2 * TREE_SCOPES; i++) {
		unsigned *doubt = &t->doubt[i % 2][i / 2];

		*doubt = all ? 0 : (unsigned)excess(*doubt, 1);
	}
}

static struct tree_file *probe_file(const struct tree_ahead *t, uint64_t id)
{
	struct tree_file *f = map_get(&t->files, id);

	return f && f->path.depth ? f : NULL;
}

/* Whether the run will get to further files by itself. */
static bool run_is_under_way(const struct tree_run *run)
{
	return run && !tree_cursor_has_ended(&run->cursor) &&
	       (run->listing || run->files[TREE_FILE_AHEAD].n);
}

/* ---- the verdict ---- */

/* A predecessor that has reached the end of its directory passes on its credit.
 */
static void probe_succeed(struct tree_ahead *t, struct tree_run *run,
			  unsigned step)
{
	const struct tree_probe *p = &run->probe;
	const uint64_t ids[] = { p->first, p->middle, p->last };
	struct tree_file *f = NULL;

	run->step = step;
	for (size_t i = 0; i < ARRAY_SIZE(ids); i++) {
		f = probe_file(t, ids[i]);
		if (f && f->run && f->run != run && !run_is_under_way(f->run))
			tree_run_absorb(t, run, f->run, TREE_FILE_PASSED);
		else if (f)
			tree_run_adopt(run, f);
	}
	run->credit.names = excess(run->credit.names, PROBE_NAMES);
	tree_run_advance(t, run, f && f->run == run ? f : NULL);
}

/* Puts the cursor at the first file.  `top` is for the outermost directory. */
static void probe_rewind(struct tree_run *run, const struct tree_path *first,
			 struct numbering top)
{
	struct tree_probe *p = &run->probe;

	*p = (struct tree_probe){ .first = p->first,
				  .middle = p->middle,
				  .last = p->last };
	tree_cursor_close(&run->cursor);
	for (unsigned i = run->scope + 1; i-- > 0; top.step = 0)
		tree_cursor_push(&run->cursor, first->dirs[i], first->names[i],
				 top);
}

/* Returns the run's step, 0 if that is still open, or -1 if there is none. */
static int probe_take(const struct tree_ahead *t, struct tree_run *run,
		      const struct tree_entry *e)
{
	struct tree_probe *p = &run->probe;
	/* A loader's worker may cross by jumping over the batches of others. */
	const bool is_opened =
		run->scope ? map_get(&t->files, e->id) != NULL
			   : tree_file_opened(t, run, e->id) != NULL;

	run->credit.names += is_opened && !p->has_gap ? 2 : 0;
	p->position++;
	p->opened += is_opened;
	p->has_gap |= !is_opened;
	p->has_uncached_gap |= !is_opened && !e->is_cached && e->length;
	if (e->id == p->middle)
		p->middle_position = p->position;
	if (!p->has_gap && !run->scope && p->opened == STREAK_MIN - 1)
		return 1;
	if (e->id != p->last)
		return p->position < PROBE_NAMES || !p->has_gap ? 0 : -1;
	if (p->has_gap && p->position == 2 * p->middle_position)
		return (int)p->middle_position;
	return p->has_uncached_gap ? -1 : 1;
}

void tree_probe_advance(struct tree_ahead *t, struct tree_run *run)
{
	const struct tree_probe *p = &run->probe;
	const struct tree_file *first = probe_file(t, p->first);
	const struct tree_entry *e;
	int step = 0;

	while (!step && first) {
		e = tree_run_peek(
			t, run,
			(unsigned)most(TREE_NAMES_PER_FILE, p->position));
		if (run->listing)
			return;
		step = e ? probe_take(t, run, e) : -1;
		if (e)
			tree_cursor_skip(&run->cursor);
		if (p->fallback.step && (p->has_gap || step < 0)) {
			probe_rewind(run, &first->path, p->fallback);
			step = 0;
		}
	}
	if (step > 0) {
		probe_succeed(t, run, (unsigned)step);
		return;
	}
	tree_probe_doubt(run);
	tree_run_end(t, run);
}

/* ---- starting ---- */

/* How the names count in the outermost directory.  Paging is cheaper where it
 * gives the same names. */
static struct numbering probe_numbering(const struct tree_file *first,
					const struct tree_file *middle,
					const struct tree_file *last,
					unsigned scope)
{
	const struct tree_file *previous = middle ? middle : first;
	struct numbering n = numbering_between(previous->path.names[scope],
					       last->path.names[scope]);
	const struct numbering earlier = numbering_between(
		first->path.names[0], previous->path.names[0]);
	const struct numbering all = numbering_between(first->path.names[scope],
						       last->path.names[scope]);

	if (!all.step || all.at != n.at)
		n.step = 0;
	else if (scope || !middle)
		n.step = n.step == 1;
	else if (n.step != earlier.step || n.at != earlier.at)
		n.step = n.step && n.step <= THREADS_MAX;
	if (n.is_padded && n.step <= TREE_NAMES_PER_FILE / 2)
		n.step = 0;
	return n;
}

static void probe_start(struct tree_ahead *t, const struct tree_file *first,
			const struct tree_file *middle, struct tree_file *last,
			unsigned scope)
{
	const struct tree_file *previous = middle ? middle : first;
	const bool is_expected =
		scope && previous->run && previous->run->is_proven;
	const struct numbering n = probe_numbering(first, middle, last, scope);
	struct tree_run *run = tree_run_new(t);

	run->scope = scope;
	run->doubt = &t->doubt[tree_file_is_large(last)][scope];
	run->is_expected = is_expected;
	run->dir_access = last->dir_access;
	run->since = excess(first->opened_at, middle ? REORDERED : 0);
	run->credit.names = PROBE_NAMES;
	run->probe =
		(struct tree_probe){ .first = first->path.id,
				     .middle = middle ? middle->path.id : 0,
				     .last = last->path.id };
	probe_rewind(run, &first->path, scope ? n : (struct numbering){ 0 });
	if (!scope)
		run->probe.fallback = n;
	tree_run_adopt(run, last);
	tree_probe_advance(t, run);
}

/* Returns whether it has started a probe. */
static bool probe_try(struct tree_ahead *t, struct tree_file *f,
		      const struct tree_streak *s, unsigned scope)
{
	const unsigned doubt = t->doubt[tree_file_is_large(f)][scope];
	const uint64_t length = excess(most(s->by_bytes, s->by_number),
				       (UINT64_C(1) << doubt) - 1);
	const struct tree_file *previous, *first;

	if (length < STREAK_MIN_LARGE || s->ids[0] != f->path.id)
		return false;
	previous = probe_file(t, s->ids[1]);
	first = probe_file(t, s->ids[2]);
	if (!previous || !tree_file_is_read_through(previous) ||
	    tree_path_scope(&previous->path, &f->path) != scope ||
	    run_is_under_way(previous->run))
		return false;
	if (length >= STREAK_MIN && first && tree_file_is_read_through(first) &&
	    tree_path_scope(&first->path, &f->path) <= scope)
		probe_start(t, first, previous, f, scope);
	else if (tree_file_is_large(previous) && tree_file_is_large(f))
		probe_start(t, previous, NULL, f, scope);
	else
		return false;
	return true;
}

void tree_probe_consider(struct tree_ahead *t, struct tree_file *f,
			 const struct tree_streaks *streaks)
{
	for (unsigned i = 0; i < streaks->n; i++) {
		if (!probe_try(t, f, streaks->at[i], i / 2))
			continue;
		for (unsigned j = i / 2 * 2; j < i / 2 * 2 + 2; j++)
			streaks->at[j]->by_bytes = streaks->at[j]->by_number =
				1;
		return;
	}
}
