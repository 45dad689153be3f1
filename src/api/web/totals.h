/* Sums over the cluster as doc/web-ui.md has them, and what requests cost. */
#pragma once

#include "runtime/config.h"
#include "show/counts.h"

/* "total", and "recent" out of what was counted in `interval_ms`. */
json_t *totals_counts(const struct sample_numbers *n,
		      const struct config *config);
json_t *totals_rates(const struct sample_numbers *n, uint64_t interval_ms,
		     const struct config *config);

/* "cache", out of the workers of a report and what they have counted. */
json_t *totals_cache(const json_t *workers, const struct sample_numbers *n);

json_t *totals_prices(const struct config *config);
