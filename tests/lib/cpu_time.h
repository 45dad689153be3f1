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
