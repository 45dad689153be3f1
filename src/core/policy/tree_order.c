/* Implements tree_order.h. */

#include "core/policy/tree_order.h"

#include <string.h>

#include "base/amount.h"

#define ODD        UINT64_C(0x9e3779b97f4a7c15)
#define LENGTH_MAX 1000

unsigned tree_path_scope(const struct tree_path *a, const struct tree_path *b)
{
	for (unsigned i = 0; i < least(a->depth, b->depth); i++)
		if (a->dirs[i] == b->dirs[i])
			return i;
	return TREE_SCOPES;
}

static unsigned streak_grow(unsigned length, int comparison)
{
	return comparison < 0 ? (unsigned)least(length + 1, LENGTH_MAX) : 1;
}

static struct tree_streak *streak_extend(struct tree_order *o, uint64_t key,
					 const struct tree_path *path)
{
	struct tree_streak *s = &o->streaks[(key >> 32) % TREE_STREAKS];
	const struct tree_path *last =
		s->key == key ? o->find(o, s->ids[0]) : NULL;
	const unsigned i = last ? tree_path_scope(last, path) : TREE_SCOPES;

	if (last == path)
		return s;
	if (i == TREE_SCOPES) {
		*s = (struct tree_streak){ key, { path->id }, 1, 1 };
		return s;
	}
	s->by_bytes = streak_grow(s->by_bytes,
				  strcmp(last->names[i], path->names[i]));
	s->by_number = streak_grow(s->by_number,
				   strverscmp(last->names[i], path->names[i]));
	memmove(s->ids + 1, s->ids, sizeof(s->ids) - sizeof(s->ids[0]));
	s->ids[0] = path->id;
	return s;
}

static uint64_t key_mix(uint64_t key, uint64_t with)
{
	key = (key ^ with) * ODD;
	return (key ^ key >> 29) * ODD;
}

struct tree_streaks tree_order_note_open(struct tree_order *o,
					 const struct tree_path *path,
					 uint64_t reader, uint32_t kind)
{
	struct tree_streaks all = { 0 };

	for (unsigned i = 0; i < path->depth; i++) {
		const uint64_t shared = key_mix(i + 1, path->dirs[i] * ODD);
		const uint64_t own = key_mix(key_mix(shared, reader), kind);

		all.at[all.n++] = streak_extend(o, own, path);
		all.at[all.n++] = streak_extend(o, shared, path);
	}
	return all;
}
