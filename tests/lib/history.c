/* The linearizability checker (history.h): a depth-first search for a valid
 * order of operations, which memoizes the states that it has visited. */

#include "lib/history.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define TRIED_MAX  (1u << 20)
#define TRIED_SIZE (2 * TRIED_MAX) /* a power of two */

struct search {
	const struct history_op *ops;
	size_t n, most; /* `most`: the most completed operations ever ordered */
	size_t stuck;
	history_do_fn does;
	uint64_t in_order[HISTORY_MAX / 64]; /* bitmap of ordered operations */
	uint64_t *tried; /* hash set of visited states; 0 is an empty slot */
	size_t n_tried;
};

static bool has(const struct search *s, size_t i)
{
	return s->in_order[i / 64] >> i % 64 & 1;
}

static void flip(struct search *s, size_t i)
{
	s->in_order[i / 64] ^= UINT64_C(1) << i % 64;
}

static uint64_t mix(uint64_t h, uint64_t word)
{
	h = (h ^ word) * UINT64_C(0xbf58476d1ce4e5b9);
	return h ^ h >> 29;
}

/* Whether the same set of operations has led to this state before.  If not,
 * records the state. */
static bool is_known(struct search *s, const struct history_state *state)
{
	uint64_t h = 1;
	size_t i;

	for (i = 0; i < ARRAY_SIZE(s->in_order); i++)
		h = mix(h, s->in_order[i]);
	for (i = 0; i < ARRAY_SIZE(state->at); i++)
		h = mix(h, state->at[i]);
	h |= h == 0;
	for (i = h % TRIED_SIZE; s->tried[i]; i = (i + 1) % TRIED_SIZE)
		if (s->tried[i] == h)
			return true;
	s->tried[i] = h;
	s->n_tried++;
	return false;
}

/* Returns the unordered operation that completed first, or s->n.  An operation
 * that was called after that moment cannot be ordered next. */
static size_t first_answered(const struct search *s)
{
	size_t i, first = s->n;

	for (i = 0; i < s->n; i++)
		if (!has(s, i) && s->ops[i].answered != HISTORY_OPEN &&
		    (first == s->n ||
		     s->ops[i].answered < s->ops[first].answered))
			first = i;
	return first;
}

/* Extends an order that contains `done` completed operations. */
static bool find_order(struct search *s, struct history_state state,
		       size_t done)
{
	const size_t first = first_answered(s);
	struct history_state next;
	bool open;
	size_t i;

	if (first == s->n)
		return true;
	if (done >= s->most) {
		s->most = done;
		s->stuck = first;
	}
	if (is_known(s, &state))
		return false;
	for (i = 0; i < s->n && s->n_tried < TRIED_MAX; i++) {
		if (s->ops[i].called > s->ops[first].answered)
			break;
		if (has(s, i))
			continue;
		next = state;
		if (!s->does(&next, &s->ops[i]))
			continue;
		open = s->ops[i].answered == HISTORY_OPEN;
		if (open && memcmp(&next, &state, sizeof(state)) == 0)
			continue; /* the same as if it never happened */
		flip(s, i);
		if (find_order(s, next, done + !open))
			return true;
		flip(s, i);
	}
	return false;
}

static int by_call(const void *a, const void *b)
{
	const struct history_op *x = a, *y = b;

	return x->called < y->called ? -1 : x->called > y->called;
}

enum history_verdict history_check(struct history_op *ops, size_t n,
				   history_do_fn does, size_t *stuck)
{
	struct search s = { .ops = ops, .n = n, .does = does };
	enum history_verdict verdict;

	assert(n <= HISTORY_MAX);
	qsort(ops, n, sizeof(*ops), by_call);
	s.tried = mem_array(TRIED_SIZE, sizeof(*s.tried));
	if (find_order(&s, (struct history_state){ 0 }, 0))
		verdict = HISTORY_GOOD;
	else
		verdict =
			s.n_tried < TRIED_MAX ? HISTORY_BAD : HISTORY_TOO_HARD;
	*stuck = s.stuck;
	free(s.tried);
	return verdict;
}
