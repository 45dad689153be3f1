/*
 * A library for LD_PRELOAD that pauses the roles of acached at random, just
 * before or after they send, sync or wait.  See stalls.py.
 */

#define _GNU_SOURCE

#include <dlfcn.h>
#include <errno.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define LONGEST_PAUSE_US 200000
/* Each thread is paused for at most this share of the time. */
#define PAUSED_PERCENT 15
/* An idle thread saves up its share for this long. */
#define SAVED_US 2000000

static bool is_role;

__attribute__((constructor)) static void stalls_init(int argc, char **argv)
{
	int i;

	for (i = 1; i < argc; i++)
		is_role |= !strncmp(argv[i], "--child=", strlen("--child=")) ||
			   !strncmp(argv[i], "--role=", strlen("--role="));
}

/* Pauses the calling thread in one call out of `odds`.  Preserves errno. */
static void stalls_pause(unsigned odds)
{
	static thread_local uint64_t next_us;
	static thread_local unsigned seed;
	const int saved_errno = errno;
	struct timespec t;
	uint64_t now_us, pause_us;

	if (!is_role)
		return;
	clock_gettime(CLOCK_MONOTONIC, &t);
	now_us = (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
	if (!seed)
		seed = (unsigned)t.tv_nsec;
	if (now_us < next_us || (unsigned)rand_r(&seed) % odds)
		return;
	pause_us = (unsigned)rand_r(&seed) % LONGEST_PAUSE_US;
	if (rand_r(&seed) % 2)
		pause_us /= 5;
	if (next_us + SAVED_US < now_us)
		next_us = now_us - SAVED_US;
	next_us += pause_us * 100 / PAUSED_PERCENT;
	usleep((useconds_t)pause_us);
	errno = saved_errno;
}

#define WRAP(type, name, odds, parameters, arguments)   \
	type name parameters                            \
	{                                               \
		static thread_local typeof(name) *real; \
		type result;                            \
                                                        \
		if (!real)                              \
			real = dlsym(RTLD_NEXT, #name); \
		stalls_pause(odds);                     \
		result = real arguments;                \
		stalls_pause(2 * (odds));               \
		return result;                          \
	}

WRAP(int, fsync, 4, (int fd), (fd))
WRAP(int, fdatasync, 4, (int fd), (fd))
WRAP(ssize_t, write, 24, (int fd, const void *buf, size_t n), (fd, buf, n))
WRAP(ssize_t, writev, 24, (int fd, const struct iovec *v, int n), (fd, v, n))
WRAP(ssize_t, sendmsg, 24, (int fd, const struct msghdr *m, int flags),
     (fd, m, flags))
WRAP(int, epoll_wait, 48, (int fd, struct epoll_event *v, int n, int ms),
     (fd, v, n, ms))

static bool stalls_is_packet_socket(int fd)
{
	int type;
	socklen_t len = sizeof(type);

	return !getsockopt(fd, SOL_SOCKET, SO_TYPE, &type, &len) &&
	       type == SOCK_SEQPACKET;
}

/* Always pauses after the packet of role_ready(), which is sent only once. */
ssize_t send(int fd, const void *buf, size_t n, int flags)
{
	ssize_t result;

	stalls_pause(24);
	result = sendto(fd, buf, n, flags, NULL, 0);
	if (is_role && result > 0 && *(const char *)buf == 'R' &&
	    stalls_is_packet_socket(fd))
		usleep(LONGEST_PAUSE_US);
	else
		stalls_pause(48);
	return result;
}

/* A role without a supervisor prints that it is ready. */
int fflush(FILE *stream)
{
	typeof(fflush) *real = dlsym(RTLD_NEXT, "fflush");
	const int result = real(stream);

	if (is_role && !result && stream == stdout)
		usleep(LONGEST_PAUSE_US);
	return result;
}
