/* Implements worker_drafts.h: lets simulations inspect a worker's drafts. */

#include "lib/worker_drafts.h"

#include <stdlib.h>

#include "worker/state.h"

bool worker_has_draft(const struct worker *w, uint64_t draft)
{
	struct draft_state st;

	return drafts_get(&w->drafts, draft, &st);
}

size_t worker_count_drafts(const struct worker *w)
{
	size_t n;

	free(drafts_list(&w->drafts, &n));
	return n;
}
