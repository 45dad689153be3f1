/*
 * Decides when a draft may evict pinned files, which the storage also has.
 *
 * That is the last resort of a write that would otherwise fail.  So the writer
 * must have no other worker, and waiting for write-back must not help.
 *
 * For GRACE_MS afterwards, other drafts may evict pinned files too, until
 * drafts have 1/GRACE_PART of the space.  Otherwise each small file would wait
 * until the one before it is persisted.
 */

#include "worker/write/draft.h"

#define GRACE_MS   60000
#define GRACE_PART 8

bool draft_pins_allow(struct worker_draft *d, enum space_wait wait)
{
	struct drafts *drafts = d->drafts;
	struct store_draft_totals t;

	store_draft_totals(drafts->store, &t);
	if (d->evicts_pins || wait != SPACE_WAIT_LONG || !t.pinned)
		return false;
	d->evicts_pins = true;
	drafts->pins_yield_until_ms = loop_now_ms(drafts->loop) + GRACE_MS;
	return true;
}

bool draft_pins_yield(const struct worker_draft *d, enum space_wait wait)
{
	const struct drafts *drafts = d->drafts;
	struct store_draft_totals t;

	if (wait == SPACE_WAIT_NONE)
		return false;
	if (d->evicts_pins)
		return true;
	if (loop_now_ms(drafts->loop) >= drafts->pins_yield_until_ms)
		return false;
	store_draft_totals(drafts->store, &t);
	return t.bytes * GRACE_PART < t.bytes + t.free + t.pinned;
}

bool draft_pins_all_wait(const struct drafts *drafts)
{
	struct store_draft_totals t;

	store_draft_totals(drafts->store, &t);
	return drafts->n_awaiting_space >= t.drafts;
}
