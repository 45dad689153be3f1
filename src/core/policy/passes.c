#include "core/policy/passes.h"

#include <sys/param.h>

/* Of n random samples of a pass, the oldest lies about 1/n after its start.
 * The margin is this many times as much. */
enum { MARGIN = 8 };

/* So many cells read again are a second pass, not just an index. */
enum { SECOND_PASS = 8 };

void passes_restart(struct passes *p, uint64_t now)
{
	*p = (struct passes){ .began = now, .restarted = true };
}

void passes_include(struct passes *p, uint64_t used)
{
	p->oldest = MIN(p->oldest, used);
	if (!p->restarted)
		p->began = MIN(p->began, used);
}

bool passes_visit(struct passes *p, const struct visit *v, bool to_start)
{
	if (!v->previous || (p->restarted && v->previous < p->began)) {
		if (!p->fresh)
			p->fresh = v->at;
		return false;
	}
	if (p->fresh && v->previous >= p->fresh) {
		p->run_start = p->fresh;
		p->run_end = p->oldest = v->at;
		p->reuses = 0;
	}
	p->reused = true;
	if (!p->first_ended && v->before_previous < p->began &&
	    ++p->second_visits == SECOND_PASS)
		p->first_ended = v->at;
	p->fresh = 0;
	p->reuses += to_start;
	passes_include(p, v->previous);
	/* The data may be older than this record of its tree. */
	if (!p->restarted && v->before_previous)
		p->began = MIN(p->began, v->before_previous);
	return true;
}

uint64_t passes_horizon(const struct passes *p)
{
	uint64_t horizon = p->began, margin;

	if (p->oldest >= p->run_start)
		horizon = MAX(horizon, p->run_start);
	/* The run may have begun with other data, which was read only once. */
	if (p->reuses > MARGIN) {
		margin = (p->run_end - p->oldest) * MARGIN /
			 (p->reuses - MARGIN);
		if (p->oldest > horizon + margin)
			horizon = p->oldest - margin;
	}
	return horizon;
}
