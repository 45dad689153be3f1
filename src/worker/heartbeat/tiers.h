/* What the store says of its tiers, as metrics and for reports. */
#pragma once

#include "store/store.h"
#include "wire/messages.h"

struct heartbeat;

/* Named by tier, of those that there are. */
struct tier_numbers {
	struct named_number at[6 * N_TIERS];
	char names[6 * N_TIERS][24];
	unsigned n;
};

/* The metrics, since the last time. */
void tiers_count(struct heartbeat *hb, const struct store_totals *t);
/* `infos` has room for N_TIERS. */
schema_tier_info_array tiers_infos(const struct store_totals *totals,
				   struct tier_info *infos);
void tiers_numbers(const struct store_totals *totals, struct tier_numbers *out);
