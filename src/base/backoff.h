/*
 * Exponential backoff: how long to wait before a failed operation is retried.
 */
#pragma once

#include <stdint.h>

/* The delay before retry number `retry`, counted from 0: `first_ms`, doubled
 * for each earlier retry, and at most `max_ms`. */
static inline uint64_t backoff_ms(unsigned retry, uint64_t first_ms,
				  uint64_t max_ms)
{
	if (retry >= 64 || first_ms > max_ms >> retry)
		return max_ms;
	return first_ms << retry;
}
