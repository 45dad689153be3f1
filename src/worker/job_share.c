/* Implements job_share.h. */
#include "worker/job_share.h"

#include "base/amount.h"
#include "runtime/buffer.h"
#include "worker/state.h"

/* The largest read, and four fetches. */
#define SHARE_LEAST (UINT64_C(32) << 20)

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
	const uint64_t share = least(most(bytes, SHARE_LEAST), w->o.memory);
	const uint64_t uploads = w->executor.memory.bytes +
				 w->executor.extra_parts.bytes +
				 spills_memory(&w->drafts);

	budget_resize(b, share);
	buffer_pool_set_limit(share, uploads);
	w->fetcher.fetches.shares.max = b->limits.max_fetching;
	w->fetcher.prefetch.max_bytes = b->limits.max_ahead;
	w->loads.max_fetching = b->limits.max_fetching;
	w->executor.memory.max = w->executor.extra_parts.max = b->max_held / 2;
	/* Uploads that exceed their new part must not block all fetches. */
	b->max_held = least(most(b->max_held, uploads + 2 * FETCH_UNIT),
			    b->first_max_held);
}

struct memory_taker job_share_of(struct worker *w, bool is_fixed)
{
	return (struct memory_taker){
		.held = job_share_held,
		.resize = is_fixed ? NULL : job_share_resize,
		.owner = w,
	};
}
