/* Implements successor.h. */
#include "core/policy/successor.h"

#include <assert.h>

#include "base/amount.h"

/* A successor finds one byte in so many, or more. */
enum { FIND_WEIGHT = 6 };

/* Returns what the job may still refuse, whatever it finds. */
static uint64_t successor_budget(const struct successor *s)
{
	return excess(s->overflow, s->refused);
}

void successor_advise(struct successor *s, uint64_t predecessor_ms,
		      uint64_t overflow)
{
	if (predecessor_ms != s->predecessor_ms)
		*s = (struct successor){ .predecessor_ms = predecessor_ms,
					 .refused = s->refused };
	s->overflow = overflow;
	s->credit = least(s->credit, successor_budget(s));
}

void successor_note_find(struct successor *s, uint64_t bytes, uint64_t used_ms,
			 uint64_t capacity)
{
	if (!s->predecessor_ms || used_ms > s->predecessor_ms || !s->has_missed)
		return;
	s->has_missed = false;
	s->credit = least(
		s->credit + FIND_WEIGHT * bytes,
		least(capacity / SUCCESSOR_RUN_PART, successor_budget(s)));
}

bool successor_note_miss(struct successor *s, uint64_t bytes, uint64_t rest)
{
	const bool refuses = rest <= s->credit;

	assert(bytes <= rest && s->credit <= successor_budget(s));
	s->has_missed = true;
	s->credit = refuses ? s->credit - bytes : 0;
	s->refused += refuses ? bytes : 0;
	return refuses;
}

void successor_note_prefetch(struct successor *s)
{
	s->has_missed = true;
}
