/* Keeps the files that tree_ahead.h knows, and the kinds that are being read.
 */

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/mem.h"
#include "core/policy/access_pattern.h"
#include "core/policy/tree_state.h"

enum {
	SUFFIX_MAX = 12,
	KIND_PERIODS = 6, /* A kind is forgotten after so many. */
	/* Sizes are similar within a factor of 8 to 16.  Below 128 KiB they all
	 * are, since the request costs more than its bytes. */
	SIZE_BITS_APART = 3,
	SIZE_BIT_MIN = 17,
	SIZE_BIT_MAX = 60,
};

static uint32_t entry_kind(const struct tree_entry *e)
{
	const char *dot = strrchr(e->name, '.');

	return dot && strlen(dot) <= SUFFIX_MAX
		       ? access_hash_directory(e->access, dot, strlen(dot))
		       : e->access;
}

/* ---- files ---- */

struct tree_file *tree_file_new(struct tree_ahead *t,
				const struct tree_entry *e)
{
	struct tree_file *f = mem_alloc(sizeof(*f));

	assert(!map_get(&t->files, e->id));
	f->path.id = e->id;
	f->state = TREE_FILE_OPENED;
	f->length = e->length;
	f->kind = entry_kind(e);
	f->is_weights = access_is_named_like_weights(e->name);
	list_init(&f->of_run);
	list_init(&f->recent);
	map_put(&t->files, e->id, f);
	return f;
}

/* An opened file's `asked` still grows, and its bytes are not counted. */
void tree_file_move(struct tree_file *f, struct tree_run *run,
		    enum tree_file_state state)
{
	assert(run || state == TREE_FILE_OPENED);
	if (f->run) {
		list_remove(&f->of_run);
		f->run->files[f->state].n--;
		if (f->state != TREE_FILE_OPENED)
			f->run->files[f->state].bytes -= f->asked;
	}
	f->run = run;
	f->state = state;
	if (!run)
		return;
	f->passed_at = run->opens;
	list_push_back(&run->files[state].list, &f->of_run);
	run->files[state].n++;
	if (state != TREE_FILE_OPENED)
		run->files[state].bytes += f->asked;
}

void tree_file_free(struct tree_ahead *t, struct tree_file *f)
{
	if (f->state != TREE_FILE_OPENED)
		t->ops->release(t->owner, f->path.id);
	tree_file_move(f, NULL, TREE_FILE_OPENED);
	t->n_recent -= !list_empty(&f->recent);
	list_remove(&f->recent);
	map_remove(&t->files, f->path.id);
	for (unsigned i = 0; i < f->path.depth; i++)
		free(f->path.names[i]);
	free(f);
}

void tree_file_remember(struct tree_ahead *t, struct tree_file *f)
{
	assert(f->state == TREE_FILE_OPENED);
	t->n_recent += list_empty(&f->recent);
	list_remove(&f->recent);
	list_push_back(&t->recent, &f->recent);
	t->is_active = true;
	f->period = t->period;
	if (t->n_recent > TREE_OPENS)
		tree_file_free(t, list_entry(t->recent.next, struct tree_file,
					     recent));
}

struct tree_file *tree_file_opened(const struct tree_ahead *t,
				   const struct tree_run *run, uint64_t id)
{
	struct tree_file *f = map_get(&t->files, id);

	return f && f->state == TREE_FILE_OPENED && f->opened_at >= run->since
		       ? f
		       : NULL;
}

/* ---- kinds ---- */

static unsigned size_bit(uint64_t length)
{
	const unsigned bit = 63 - (unsigned)__builtin_clzll(length | 1);

	return (unsigned)least(most(bit, SIZE_BIT_MIN), SIZE_BIT_MAX);
}

static const struct tree_kind *kind_find(const struct tree_ahead *t,
					 uint32_t kind)
{
	for (const struct tree_kind *k = t->kinds;
	     k < t->kinds + TREE_KINDS && k->sizes; k++)
		if (k->kind == kind && t->period - k->period <= KIND_PERIODS)
			return k;
	return NULL;
}

void tree_kinds_add(struct tree_ahead *t, const struct tree_file *f)
{
	const struct tree_kind *found = kind_find(t, f->kind);
	struct tree_kind *k = t->kinds + (found ? found - t->kinds : 0);

	if (!found) {
		for (unsigned i = 1; i < TREE_KINDS && k->sizes; i++)
			if (!t->kinds[i].sizes ||
			    t->kinds[i].period < k->period)
				k = &t->kinds[i];
		*k = (struct tree_kind){ .kind = f->kind };
	}
	k->sizes |= UINT64_C(1) << size_bit(f->length);
	if (tree_file_is_large(f))
		k->large_until = t->period + KIND_PERIODS + 1;
	k->period = t->period;
}

bool tree_kinds_have(const struct tree_ahead *t, const struct tree_entry *e)
{
	return kind_find(t, entry_kind(e)) != NULL;
}

bool tree_kinds_have_large(const struct tree_ahead *t, uint32_t kind)
{
	const struct tree_kind *k = kind_find(t, kind);

	return k && t->period < k->large_until;
}

bool tree_kinds_resemble(const struct tree_ahead *t, const struct tree_entry *e)
{
	const struct tree_kind *k = kind_find(t, entry_kind(e));
	const uint64_t near = (UINT64_C(2) << 2 * SIZE_BITS_APART) - 1;

	return k &&
	       (t->period < k->large_until || e->length <= TREE_AHEAD_SMALL) &&
	       k->sizes >> (size_bit(e->length) - SIZE_BITS_APART) & near;
}
