/* Implements successor.h. */
#include "core/policy/successor.h"

#include <assert.h>

#include "base/amount.h"

/* A successor finds one byte in so many, or more. */
enum { FIND_WEIGHT = 6 };

void successor_advise(struct successor *s, uint64_t predecessor_ms)
{
	if (predecessor_ms != s->predecessor_ms)
		*s = (struct successor){ .predecessor_ms = predecessor_ms };
}

void successor_note_find(struct successor *s, uint64_t bytes, uint64_t used_ms,
			 uint64_t capacity)
{
	if (!s->predecessor_ms || used_ms > s->predecessor_ms || !s->has_missed)
		return;
	s->has_missed = false;
	s->credit = least(s->credit + FIND_WEIGHT * bytes,
			  capacity / SUCCESSOR_RUN_PART);
}

bool successor_note_miss(struct successor *s, uint64_t bytes, uint64_t rest)
{
	const bool refuses = rest <= s->credit;

	assert(bytes <= rest);
	s->has_missed = true;
	s->credit = refuses ? s->credit - bytes : 0;
	return refuses;
}

void successor_note_prefetch(struct successor *s)
{
	s->has_missed = true;
}
