/*
 * The real clocks, for any thread and for signal handlers.
 *
 * Code on an event loop uses loop_now_ms() instead, which tests can simulate.
 */
#pragma once

#include <stdint.h>
#include <time.h>

/* Returns 0 for the CPU clock of a thread that has ended. */
static inline uint64_t clock_read_ns(clockid_t clock)
{
	struct timespec t = { 0 };

	clock_gettime(clock, &t);
	return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

/* The monotonic clock.  Like timeouts, it stops while the machine sleeps. */
static inline uint64_t clock_now_ns(void)
{
	return clock_read_ns(CLOCK_MONOTONIC);
}

static inline uint64_t clock_now_us(void)
{
	return clock_now_ns() / 1000;
}

static inline uint64_t clock_now_ms(void)
{
	return clock_now_ns() / 1000000;
}

/* The time since 1970, which may jump. */
static inline uint64_t clock_wall_ns(void)
{
	return clock_read_ns(CLOCK_REALTIME);
}

static inline uint64_t clock_wall_ms(void)
{
	return clock_wall_ns() / 1000000;
}

static inline uint64_t clock_thread_cpu_us(void)
{
	return clock_read_ns(CLOCK_THREAD_CPUTIME_ID) / 1000;
}

/* The time in `ms` from now, as pthread_cond_timedwait() takes it. */
static inline struct timespec clock_deadline(clockid_t clock, unsigned ms)
{
	const uint64_t ns = clock_read_ns(clock) + (uint64_t)ms * 1000000;

	return (struct timespec){ (time_t)(ns / 1000000000),
				  (long)(ns % 1000000000) };
}
