/*
 * A library for LD_PRELOAD that runs a process in slow motion (slow_motion.py).
 *
 * Its monotonic clocks advance $SLOW_FACTOR times more slowly, and its event
 * loops wait that much longer.  The time of day and CPU time are unchanged.
 *
 * The slow clock meets the real one at second $SLOW_UNTIL, and is ahead of it
 * before that.  So a deadline that is passed to the kernel as an absolute time
 * is never in the past, which would make its thread spin.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <limits.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <time.h>

#define NS INT64_C(1000000000)

static int (*next_clock_gettime)(clockid_t, struct timespec *);
static int (*next_epoll_pwait)(int, struct epoll_event *, int, int,
			       const sigset_t *);
static int64_t factor, until_ns;

static int64_t setting(const char *name)
{
	const char *text = getenv(name);

	if (!text)
		abort();
	return strtoll(text, NULL, 10);
}

/* The constructor of another library may read the clock before this one runs.
 */
__attribute__((constructor)) static void slow_clock_init(void)
{
	if (factor)
		return;
	next_clock_gettime = dlsym(RTLD_NEXT, "clock_gettime");
	next_epoll_pwait = dlsym(RTLD_NEXT, "epoll_pwait");
	until_ns = setting("SLOW_UNTIL") * NS;
	factor = setting("SLOW_FACTOR");
}

int clock_gettime(clockid_t clock, struct timespec *t)
{
	int64_t ns;

	slow_clock_init();
	if (next_clock_gettime(clock, t))
		return -1;
	if (clock != CLOCK_MONOTONIC && clock != CLOCK_MONOTONIC_COARSE &&
	    clock != CLOCK_MONOTONIC_RAW && clock != CLOCK_BOOTTIME)
		return 0;
	ns = until_ns + (t->tv_sec * NS + t->tv_nsec - until_ns) / factor;
	*t = (struct timespec){ .tv_sec = ns / NS, .tv_nsec = ns % NS };
	return 0;
}

int epoll_pwait(int fd, struct epoll_event *events, int most, int ms,
		const sigset_t *signals)
{
	slow_clock_init();
	if (ms > 0)
		ms = ms < INT_MAX / factor ? (int)(ms * factor) : INT_MAX;
	return next_epoll_pwait(fd, events, most, ms, signals);
}

int epoll_wait(int fd, struct epoll_event *events, int most, int ms)
{
	return epoll_pwait(fd, events, most, ms, NULL);
}
