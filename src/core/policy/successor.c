/* Implements successor.h. */
#include "core/policy/successor.h"

#include "base/amount.h"

enum {
	FIND_WEIGHT = 6, /* A successor finds one byte in seven, or more. */
	/* A run of misses ends the succession once it has this part of the
	 * cache, and so many files. */
	RUN_PART = 32,
	RUN_FILES = 6,
};

void successor_advise(struct successor *s, uint64_t predecessor_ms,
		      uint64_t allowance)
{
	if (predecessor_ms != s->predecessor_ms)
		s->credit = 0;
	s->predecessor_ms = predecessor_ms;
	s->allowance = allowance;
}

void successor_note_find(struct successor *s, uint64_t bytes, uint64_t used_ms)
{
	if (used_ms <= s->predecessor_ms)
		s->credit += FIND_WEIGHT * bytes;
}

void successor_note_miss(struct successor *s, uint64_t bytes,
			 uint64_t file_size, uint64_t capacity)
{
	const uint64_t run = most(capacity / RUN_PART, RUN_FILES * file_size);

	s->credit = excess(least(s->credit, run), bytes);
}
