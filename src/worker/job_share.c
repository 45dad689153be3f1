/* Implements job_share.h. */
#include "worker/job_share.h"

#include "base/amount.h"
#include "runtime/memory/buffer.h"
#include "runtime/memory/job_memory.h"
#include "worker/state.h"

/* Half is for the largest read, and half for fetches. */
#define SHARE_LEAST (UINT64_C(32) << 20)
/* Names that exceed the budget still leave this fraction of it. */
#define LEAST_DIVISOR 8
/* One mount gets half, so a single slow request does not stop it. */
#define FETCHING_LEAST (4 * FETCH_UNIT)

static uint64_t job_share_held(void *worker)
{
	struct budget *b = &((struct worker *)worker)->budget;
	uint64_t reads;

	mutex_lock(&b->mutex);
	reads = b->reads.bytes;
	mutex_unlock(&b->mutex);
	return b->held + reads;
}

static void job_share_resize(void *worker, uint64_t bytes)
{
	struct worker *w = worker;
	struct budget *b = &w->budget;
	const uint64_t lowest =
		most(job_memory_budget() / LEAST_DIVISOR, SHARE_LEAST);
	const uint64_t share = least(most(bytes, lowest), w->o.memory);
	const uint64_t uploads = w->executor.memory.bytes +
				 w->executor.extra_parts.bytes +
				 spills_memory(&w->drafts);

	budget_resize(b, share);
	buffer_pool_set_limit(share);
	w->fetcher.fetches.shares.max =
		most(b->limits.max_fetching, FETCHING_LEAST);
	w->fetcher.fetches.max_kept = b->limits.max_kept;
	w->fetcher.ahead.prefetch_max = b->limits.max_ahead;
	w->loads.max_fetching = b->limits.max_fetching;
	w->executor.memory.max = w->executor.extra_parts.max = b->max_held / 2;
	b->overdrawn =
		share < w->o.memory ? excess(uploads, b->max_held / 2) : 0;
}

struct memory_taker job_share_of(struct worker *w, bool is_fixed)
{
	return (struct memory_taker){
		.held = job_share_held,
		.resize = is_fixed ? NULL : job_share_resize,
		.owner = w,
	};
}
