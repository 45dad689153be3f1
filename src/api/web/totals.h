/*
 * Computes the cluster-wide totals, rates and storage costs that the web UI
 * shows.  acached-json(7) describes the resulting JSON.
 */
#pragma once

#include "runtime/config/config.h"
#include "show/counts.h"

/* Build "total" from cumulative counters, and "recent" from the increase of the
 * counters during `interval_ms`. */
json_t *totals_counts(const struct sample_numbers *n,
		      const struct config *config);
json_t *totals_rates(const struct sample_numbers *n, uint64_t interval_ms,
		     const struct config *config);

/* Builds "cache" from the workers in the master's report and their counters. */
json_t *totals_cache(const json_t *workers, const struct sample_numbers *n);

json_t *totals_prices(const struct config *config);
