/* Implements tree_ahead.h: turns opens and reads into the events of streaks
 * (tree_order.h) and runs (tree_run.c).  A cached file has no record. */

#include <assert.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "core/policy/tree_state.h"

/* Weights earn from this many bytes on.  The worker's own read-ahead adds to
 * what they earn, and WEIGHTS_MARGIN keeps the sum within ten times. */
#define WEIGHTS_MIN    (3 * TREE_AHEAD_SMALL)
#define WEIGHTS_MARGIN (8 * TREE_AHEAD_SMALL)

enum {
	WEIGHTS_GROWTH = 8,
	DOUBT_PERIODS = 6, /* Failed probes fade after so many. */
	/* A file that misses again after more opens is in another pass. */
	REOPENED = 4,
};

static const struct tree_path *tree_find_path(struct tree_order *o, uint64_t id)
{
	const struct tree_file *f =
		map_get(&container_of(o, struct tree_ahead, order)->files, id);

	return f ? &f->path : NULL;
}

struct tree_ahead *tree_ahead_new(const struct tree_ahead_ops *ops, void *owner,
				  uint64_t whole_max)
{
	struct tree_ahead *t = mem_alloc(sizeof(*t));

	t->ops = ops;
	t->owner = owner;
	t->whole_max = whole_max;
	t->order.find = tree_find_path;
	map_init(&t->files);
	map_init(&t->listings);
	list_init(&t->recent);
	list_init(&t->runs);
	return t;
}

/* Releases the guess that was opened TREE_RELEASE_LAG before this one, which
 * may be 0. */
static void tree_hold(struct tree_ahead *t, uint64_t id)
{
	uint64_t *slot = &t->held[t->n_held++ % TREE_RELEASE_LAG];

	if (*slot)
		t->ops->release(t->owner, *slot);
	*slot = id;
}

bool tree_ahead_expire(struct tree_ahead *t)
{
	const bool was_active = t->is_active;
	struct list *l, *next;

	for (l = t->runs.next; l != &t->runs; l = next) {
		struct tree_run *run = list_entry(l, struct tree_run, link);

		next = l->next;
		if (run->period != t->period)
			tree_run_end(t, run);
	}
	for (unsigned i = 0; i < TREE_RELEASE_LAG; i++)
		tree_hold(t, 0);
	if (++t->period % DOUBT_PERIODS == 0 || !was_active)
		tree_probe_forgive(t, !was_active);
	t->is_active = false;
	return was_active || t->n_runs;
}

void tree_ahead_free(struct tree_ahead *t)
{
	while (tree_ahead_expire(t))
		continue;
	while (t->n_recent)
		tree_file_free(t, list_entry(t->recent.next, struct tree_file,
					     recent));
	assert(!t->files.used && !t->listings.used);
	map_close(&t->files);
	map_close(&t->listings);
	free(t);
}

/* ---- opens and reads ---- */

static struct tree_open *tree_open_slot(struct tree_ahead *t, uint64_t id)
{
	return &t->opens[id % TREE_OPENS];
}

static struct tree_streaks tree_file_open(struct tree_ahead *t,
					  struct tree_file *f,
					  const struct tree_open *o)
{
	struct tree_path *p = &f->path;
	struct tree_entry e;

	assert(!p->depth);
	for (uint64_t id = p->id;
	     p->depth < TREE_SCOPES &&
	     t->ops->locate(t->owner, id, &e, &p->dirs[p->depth]);
	     id = p->dirs[p->depth++]) {
		p->names[p->depth] = mem_str(e.name);
		if (p->depth == 1)
			f->dir_access = e.access;
	}
	f->opened_at = o->at;
	tree_file_remember(t, f);
	return tree_order_note_open(&t->order, p, o->reader, f->kind);
}

static void tree_file_read(struct tree_ahead *t, struct tree_file *f,
			   uint64_t len)
{
	const bool was_through = tree_file_is_read_through(f);
	const uint64_t rest = f->length - f->read;
	const uint64_t bytes =
		len && f->length <= t->whole_max ? rest : least(len, rest);
	struct tree_run *run = f->run;
	bool ends;

	f->read += bytes;
	ends = !was_through && tree_file_is_read_through(f);
	tree_file_remember(t, f);
	if (ends)
		tree_kinds_add(t, f);
	if (f->is_weights && f->read >= WEIGHTS_MIN)
		tree_file_extend(t, f,
				 WEIGHTS_GROWTH * f->read - WEIGHTS_MARGIN);
	if (!run)
		return;
	if (ends && f->is_guess && !run->is_proven) {
		run->is_proven = true;
		*run->doubt -= *run->doubt > 0;
	}
	tree_run_earn(f, bytes, ends);
	if (run->step)
		tree_run_advance(t, run, f);
}

void tree_ahead_note_open(struct tree_ahead *t, uint64_t id, uint64_t reader)
{
	struct tree_open *o = tree_open_slot(t, id);
	struct tree_file *f = map_get(&t->files, id);

	*o = (struct tree_open){ id, reader, ++t->clock, 0 };
	if (!f || f->state == TREE_FILE_OPENED)
		return;
	tree_run_pass(t, f);
	tree_hold(t, id);
	tree_file_open(t, f, o);
	if (f->run->step)
		tree_run_advance(t, f->run, f);
}

bool tree_ahead_awaits_reads(const struct tree_ahead *t, uint64_t id)
{
	const struct tree_file *f = map_get(&t->files, id);

	return f && f->run && !tree_file_is_read_through(f);
}

/* A program may read all headers first, and then the files in order. */
static void tree_file_reopen(struct tree_ahead *t, struct tree_file *f,
			     const struct tree_open *o)
{
	struct tree_streaks streaks;

	if (f->run || f->opened_at >= o->at)
		return;
	f->opened_at = o->at;
	streaks = tree_order_note_open(&t->order, &f->path, o->reader, f->kind);
	tree_probe_consider(t, f, &streaks);
}

void tree_ahead_note_miss(struct tree_ahead *t, uint64_t id)
{
	struct tree_open o = *tree_open_slot(t, id);
	struct tree_file *f = map_get(&t->files, id);
	struct tree_streaks streaks;
	struct tree_entry e;
	uint64_t dir;

	if (o.id != id)
		o = (struct tree_open){ .at = t->clock };
	if (f && !tree_file_is_read_through(f)) {
		tree_file_reopen(t, f, &o);
		return;
	}
	if (f && f->opened_at + REOPENED >= o.at && f->period == t->period)
		return;
	if (f)
		tree_file_free(t, f);
	if (!t->ops->locate(t->owner, id, &e, &dir) || !e.length)
		return;
	e.id = id;
	f = tree_file_new(t, &e);
	streaks = tree_file_open(t, f, &o);
	tree_file_read(t, f, o.read);
	tree_probe_consider(t, f, &streaks);
}

void tree_ahead_note_read(struct tree_ahead *t, uint64_t id, uint64_t len)
{
	struct tree_open *o = tree_open_slot(t, id);
	struct tree_file *f = map_get(&t->files, id);

	if (o->id == id)
		o->read += len;
	if (f && f->state == TREE_FILE_OPENED && f->read < f->length)
		tree_file_read(t, f, len);
}

/* ---- answers ---- */

void tree_ahead_note_page(struct tree_ahead *t, uint64_t number,
			  const struct tree_entry *entries, size_t n, bool more)
{
	struct tree_run *run = map_remove(&t->listings, number);

	if (!run)
		return;
	run->listing = 0;
	run->credit.names = excess(run->credit.names, most(n, 1));
	if (entries)
		tree_cursor_add_page(&run->cursor, entries, n, more);
	else
		tree_cursor_close(&run->cursor);
	if (run->step)
		tree_run_advance(t, run, NULL);
	else
		tree_probe_advance(t, run);
}

/* Counts the failures in a row around `f`.  They are taken in the order of the
 * guesses, because a refusal arrives much sooner than the bytes of a file. */
static unsigned tree_count_failures(const struct tree_ahead *t,
				    const struct tree_file *f)
{
	unsigned n = 1;

	for (size_t side = 0; side < ARRAY_SIZE(f->neighbours); side++) {
		const struct tree_file *next = f;

		while (n < TREE_AHEAD_FAILURES &&
		       (next = map_get(&t->files, next->neighbours[side])) &&
		       next->has_failed)
			n++;
	}
	return n;
}

/* The file counts as opened for ever, so that the next run leaves it out. */
static void tree_skip_guess(struct tree_ahead *t, struct tree_file *f)
{
	t->ops->release(t->owner, f->path.id);
	tree_file_move(f, NULL, TREE_FILE_OPENED);
	f->opened_at = UINT64_MAX - REOPENED;
	tree_file_remember(t, f);
}

void tree_ahead_note_fetched(struct tree_ahead *t, uint64_t id, bool failed)
{
	struct tree_file *f = failed ? map_get(&t->files, id) : NULL;
	struct tree_run *run = f ? f->run : NULL;

	assert(t->fetching > 0);
	t->fetching--;
	if (!run)
		return;
	f->has_failed = true;
	if (f->state != TREE_FILE_OPENED)
		tree_skip_guess(t, f);
	if (tree_count_failures(t, f) < TREE_AHEAD_FAILURES)
		return;
	tree_probe_doubt(run);
	tree_run_end(t, run);
}
