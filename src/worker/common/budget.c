/* Implements budget.h: the memory limits, and the buffers of reads. */

#include "worker/common/budget.h"

#include "base/amount.h"
#include "runtime/memory/buffer.h"
#include "runtime/memory/memory.h"
#include "runtime/report/metrics.h"

#define MIB (UINT64_C(1) << 20)

#define READS_LEAST (16 * MIB) /* the size of the largest read */

void budget_resize(struct budget *budget, uint64_t memory)
{
	struct fetch_limits *o = &budget->limits;
	const uint64_t usual = memory_budget(MEMORY_USUAL, "").worker;
	const uint64_t all = memory ? memory : usual;
	const uint64_t reads = all / 8 > READS_LEAST ? all / 8 : READS_LEAST;
	const uint64_t fetches = all - reads;
	/* One MiB, scaled up if there is more memory than the default. */
	const uint64_t unit = all > usual ? all / (usual / MIB) : MIB;

	budget->limits = budget->given;
	budget->max_held = fetches;
	mutex_lock(&budget->mutex);
	budget->reads.max = reads;
	mutex_unlock(&budget->mutex);
	if (!o->max_fetching)
		o->max_fetching = fetches / 2;
	if (!o->max_kept)
		o->max_kept = least(64 * unit, fetches);
	if (!o->max_filling)
		o->max_filling = 512 * unit;
	if (!o->max_ahead)
		o->max_ahead = least(256 * unit, fetches / 5);
}

void budget_open(struct budget *budget, uint64_t memory,
		 const struct fetch_limits *limits)
{
	budget->given = *limits;
	mutex_init(&budget->mutex);
	shares_open(&budget->reads, 0);
	budget_resize(budget, memory);
	budget->first_max_held = budget->max_held;
}

void budget_close(struct budget *budget)
{
	shares_close(&budget->reads);
	mutex_close(&budget->mutex);
}

static bool read_buffer_begin(struct budget *budget, struct read_buffer *b,
			      uint64_t party, size_t len, bool may_wait)
{
	bool granted;

	mutex_lock(&budget->mutex);
	granted = shares_begin(&budget->reads, &b->share, party,
			       buffer_cost(len));
	if (!granted && !may_wait)
		shares_cancel(&budget->reads, &b->share);
	mutex_unlock(&budget->mutex);
	b->len = granted || may_wait ? len : 0;
	if (granted)
		b->at = buffer_get(len);
	else if (may_wait)
		metric_add(METRIC_read_waits, 1);
	return granted;
}

bool read_buffer_take(struct budget *budget, struct read_buffer *b,
		      uint64_t party, size_t len)
{
	return read_buffer_begin(budget, b, party, len, true);
}

bool read_buffer_try_take(struct budget *budget, struct read_buffer *b,
			  uint64_t party, size_t len)
{
	return read_buffer_begin(budget, b, party, len, false);
}

static struct read_buffer *read_buffer_next(struct budget *budget)
{
	struct share_wait *share;

	mutex_lock(&budget->mutex);
	share = shares_next(&budget->reads);
	mutex_unlock(&budget->mutex);
	return share ? container_of(share, struct read_buffer, share) : NULL;
}

void read_buffer_close(struct budget *budget, struct read_buffer *b)
{
	struct read_buffer *next;

	if (!b->len)
		return;
	mutex_lock(&budget->mutex);
	if (b->at)
		shares_done(&budget->reads, &b->share);
	else
		shares_cancel(&budget->reads, &b->share);
	mutex_unlock(&budget->mutex);
	buffer_put(b->at, b->len);
	if (budget->granting)
		return;
	budget->granting = true;
	while ((next = read_buffer_next(budget))) {
		next->at = buffer_get(next->len);
		next->granted(next);
	}
	budget->granting = false;
}

void read_buffer_try_close(struct budget *budget, struct read_buffer *b)
{
	bool done;

	mutex_lock(&budget->mutex);
	done = list_empty(&budget->reads.backlogged);
	if (done)
		shares_done(&budget->reads, &b->share);
	mutex_unlock(&budget->mutex);
	if (!done)
		return;
	buffer_put(b->at, b->len);
	*b = (struct read_buffer){ 0 };
}

bool read_buffers_are_exhausted(struct budget *budget, size_t len)
{
	bool exhausted;

	mutex_lock(&budget->mutex);
	exhausted = budget->reads.bytes + buffer_cost(len) > budget->reads.max;
	mutex_unlock(&budget->mutex);
	return exhausted;
}
