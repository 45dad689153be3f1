/* Bounds on CPU time that hold on a busy or virtual machine. */

#pragma once

#include <stdint.h>
#include <time.h>

/* Returns the CPU time of a clock such as CLOCK_THREAD_CPUTIME_ID. */
static inline uint64_t cpu_time_us(clockid_t clock)
{
	struct timespec now;

	clock_gettime(clock, &now);
	return (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
}

/* AddressSanitizer makes the same code up to ten times as slow. */
#ifdef __SANITIZE_ADDRESS__
#define CPU_TIME_FACTOR 10
#else
#define CPU_TIME_FACTOR 1
#endif

/*
 * Calls measure() up to five times, until its result is below `limit`, and
 * returns the last result.
 *
 * A virtual machine charges a thread for pauses that it did not cause, such as
 * page faults on the host.  They inflate one measurement, while slow code
 * inflates all of them.
 */
static inline uint64_t measure_until_below(uint64_t limit,
					   uint64_t (*measure)(void))
{
	uint64_t result = measure();

	for (unsigned i = 1; i < 5 && result >= limit; i++)
		result = measure();
	return result;
}

/* The same for a limit that is meant for a build without sanitizers. */
static inline bool measures_below(uint64_t limit, uint64_t (*measure)(void))
{
	limit *= CPU_TIME_FACTOR;
	return measure_until_below(limit, measure) < limit;
}
