/*
 * Conversions for timestamps as they appear in messages and on disk: 64-bit
 * nanoseconds since 1970.  Earlier times are negative in two's complement.
 */
#pragma once

#include <stdint.h>

#define TIME_NS_MS INT64_C(1000000)
#define TIME_NS_S  INT64_C(1000000000)

/* The number of whole `unit`s since 1970, rounded toward minus infinity. */
static inline int64_t time_ns_in(uint64_t ns, int64_t unit)
{
	const int64_t n = (int64_t)ns;

	return n / unit - (n % unit < 0);
}

/* The remainder of time_ns_in(), in nanoseconds; never negative. */
static inline int64_t time_ns_rest(uint64_t ns, int64_t unit)
{
	return (int64_t)ns - time_ns_in(ns, unit) * unit;
}
