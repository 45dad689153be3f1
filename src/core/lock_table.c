/*
 * Conflict detection, splitting and merging for byte-range locks
 * (core/lock_table.h).
 *
 * One owner's locks on a file never overlap, and adjacent locks of the same
 * type are merged.
 */
#include "core/lock_table.h"

static bool same_kind(const struct range_lock *a, const struct range_lock *b)
{
	return a->ino == b->ino && a->flock == b->flock;
}

static bool overlap(const struct range_lock *a, const struct range_lock *b)
{
	return a->first <= b->last && b->first <= a->last;
}

static bool touch(const struct range_lock *a, const struct range_lock *b)
{
	return overlap(a, b) || (a->first && a->first - 1 == b->last) ||
	       (b->first && b->first - 1 == a->last);
}

const struct held_lock *lock_table_conflict(const struct held_lock *table,
					    size_t n,
					    const struct held_lock *want)
{
	const struct range_lock *w = &want->range;
	size_t i;

	for (i = 0; i < n && w->type != LOCK_NONE; i++)
		if (table[i].owner != want->owner &&
		    same_kind(&table[i].range, w) &&
		    overlap(&table[i].range, w) &&
		    (w->type == LOCK_EXCLUSIVE ||
		     table[i].range.type == LOCK_EXCLUSIVE))
			return &table[i];
	return NULL;
}

bool lock_table_covers(const struct held_lock *table, size_t n,
		       const struct held_lock *want)
{
	const struct range_lock *w = &want->range, *r;
	uint64_t lacking = w->last - w->first; /* bytes, minus one */
	uint64_t shared;
	size_t i;

	if (w->type == LOCK_NONE)
		return true;
	for (i = 0; i < n; i++) {
		r = &table[i].range;
		if (table[i].owner != want->owner || !same_kind(r, w) ||
		    !overlap(r, w) || r->type < w->type)
			continue;
		shared = (r->last < w->last ? r->last : w->last) -
			 (r->first > w->first ? r->first : w->first);
		if (shared == lacking)
			return true;
		lacking -= shared + 1;
	}
	return false;
}

size_t lock_table_set(const struct held_lock *table, size_t n,
		      const struct held_lock *want, struct held_lock *out)
{
	const struct range_lock *w = &want->range, *r;
	struct held_lock grown = *want;
	size_t i, len = 0;
	bool own;

	for (i = 0; i < n; i++) {
		r = &table[i].range;
		own = table[i].owner == want->owner && same_kind(r, w);
		if (own && r->type == w->type && touch(r, w)) {
			if (r->first < grown.range.first)
				grown.range.first = r->first;
			if (r->last > grown.range.last)
				grown.range.last = r->last;
		} else if (own && overlap(r, w)) {
			if (r->first < w->first) {
				out[len] = table[i];
				out[len++].range.last = w->first - 1;
			}
			if (r->last > w->last) {
				out[len] = table[i];
				out[len++].range.first = w->last + 1;
			}
		} else {
			out[len++] = table[i];
		}
	}
	if (w->type != LOCK_NONE)
		out[len++] = grown;
	return len;
}
