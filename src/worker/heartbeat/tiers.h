/*
 * Converts the store's statistics for each cache tier (memory, SSD, HDD) into
 * metrics, heartbeat fields and lines of the worker's report.
 */
#pragma once

#include "store/store.h"
#include "wire/messages.h"

struct heartbeat;

/* Named values for each tier that has a directory. */
struct tier_numbers {
	struct named_number at[6 * N_TIERS];
	char names[6 * N_TIERS][24];
	unsigned n;
};

/* Updates the metrics with the changes since the last call. */
void tiers_update_metrics(struct heartbeat *hb, const struct store_totals *t);
/* `infos` must hold N_TIERS entries. */
schema_tier_info_array tiers_infos(const struct store_totals *totals,
				   struct tier_info *infos);
void tiers_numbers(const struct store_totals *totals, struct tier_numbers *out);
