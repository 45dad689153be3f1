/* Implements syscalls.h. */
#include "runtime/system/syscalls.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <sys/wait.h>
#include <unistd.h>

#include "runtime/system/proc.h"

enum {
	POLL_MS = 20,
	DEFAULT_NR_OPEN = 1 << 20,
	HOW_CACHED = 32, /* RESOLVE_CACHED of linux/openat2.h */
};

bool sys_is_missing(int code)
{
	return code == -ENOSYS || code == -EPERM;
}

pid_t sys_gettid(void)
{
	return (pid_t)syscall(SYS_gettid);
}

int sys_tgkill(pid_t process, pid_t thread, int signal)
{
	return (int)syscall(SYS_tgkill, process, thread, signal);
}

ssize_t sys_getdents64(int dir, void *buf, size_t size)
{
	return syscall(SYS_getdents64, dir, buf, size);
}

/* glibc tries faccessat2(2), and has its own fallback only for ENOSYS. */
int sys_access(const char *path, int mode)
{
	if (!faccessat(AT_FDCWD, path, mode, AT_EACCESS))
		return 0;
	return errno == EPERM ? access(path, mode) : -1;
}

/* ---- descriptors ---- */

int sys_open_cached(int dir, const char *path, int flags)
{
	const struct {
		uint64_t flags, mode, resolve;
	} how = { (uint64_t)(flags | O_CLOEXEC), 0, HOW_CACHED };
	const long fd = syscall(SYSCALL_OPENAT2, dir, path, &how, sizeof(how));

	if (fd >= 0)
		return (int)fd;
	return errno == EINVAL || sys_is_missing(-errno) ? -ENOSYS : -errno;
}

/* Returns false if /proc cannot list the descriptors. */
static bool sys_close_listed(unsigned first, unsigned last)
{
	const int dir = open("/proc/self/fd", O_RDONLY | O_CLOEXEC);
	alignas(struct dirent64) char buf[2048];
	const struct dirent64 *e;
	const char *digit;
	unsigned fd;
	ssize_t n;

	if (dir < 0)
		return false;
	while ((n = sys_getdents64(dir, buf, sizeof(buf))) > 0)
		for (ssize_t at = 0; at < n; at += e->d_reclen) {
			e = (const void *)(buf + at);
			if (e->d_name[0] == '.')
				continue;
			for (fd = 0, digit = e->d_name; *digit; digit++)
				fd = fd * 10 + (unsigned)(*digit - '0');
			if (fd >= first && fd <= last && fd != (unsigned)dir)
				close((int)fd);
		}
	close(dir);
	return n == 0;
}

void sys_close_range(unsigned first, unsigned last)
{
	struct rlimit limit = { 0 };

	if (first > last || !syscall(SYSCALL_CLOSE_RANGE, first, last, 0))
		return;
	close((int)first); /* The listing needs a free descriptor. */
	if (sys_close_listed(first, last))
		return;
	/* The soft limit may have been lowered; the hard one may be 2^30. */
	if (getrlimit(RLIMIT_NOFILE, &limit) ||
	    limit.rlim_max > DEFAULT_NR_OPEN)
		limit.rlim_max = DEFAULT_NR_OPEN;
	for (unsigned fd = first + 1; fd <= last && fd < limit.rlim_max; fd++)
		close((int)fd);
}

/* ---- processes ---- */

int sys_process_open(struct sys_process *p, pid_t pid)
{
	const struct timespec period = { .tv_nsec = POLL_MS * 1000000L };
	char path[32];

	*p = (struct sys_process){ .pid = pid, .fd = -1, .stat_fd = -1 };
	if (pid <= 0) /* kill(2) would take it for a process group. */
		return -ESRCH;
	p->fd = (int)syscall(SYSCALL_PIDFD_OPEN, pid, 0);
	if (p->fd >= 0)
		return 0;
	if (errno == EINVAL || errno == ENOENT) /* The ID is a thread's. */
		return -ESRCH;
	if (!sys_is_missing(-errno) || (kill(pid, 0) && errno == ESRCH))
		return -errno;
	p->fd = timerfd_create(CLOCK_MONOTONIC, TFD_CLOEXEC | TFD_NONBLOCK);
	if (p->fd < 0)
		return -errno;
	timerfd_settime(p->fd, 0, &(struct itimerspec){ period, period }, NULL);
	snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
	p->stat_fd = open(path, O_RDONLY | O_CLOEXEC);
	p->polled = true;
	return 0;
}

void sys_process_close(struct sys_process *p)
{
	if (p->fd < 0)
		return;
	if (p->stat_fd >= 0)
		close(p->stat_fd);
	close(p->fd);
	p->fd = -1;
}

static bool sys_stat_shows_exit(int stat_fd)
{
	char text[PROC_STAT_SIZE] = "";
	struct proc_stat s;

	if (pread(stat_fd, text, sizeof(text) - 1, 0) < 0)
		return errno == ESRCH;
	return proc_stat_parse(text, &s) == 0 && proc_stat_has_exited(&s);
}

static bool sys_process_has_exited(const struct sys_process *p)
{
	siginfo_t child = { 0 };

	if (p->stat_fd >= 0)
		return sys_stat_shows_exit(p->stat_fd);
	if (!waitid(P_PID, (id_t)p->pid, &child, WEXITED | WNOHANG | WNOWAIT))
		return child.si_pid != 0;
	return kill(p->pid, 0) && errno == ESRCH;
}

bool sys_process_wait(const struct sys_process *p, int timeout_ms)
{
	struct pollfd end = { .fd = p->fd, .events = POLLIN };
	uint64_t ticks;
	int ms;

	if (!p->polled)
		return poll(&end, 1, timeout_ms) > 0;
	(void)!read(p->fd, &ticks, sizeof(ticks));
	while (!sys_process_has_exited(p)) {
		ms = timeout_ms < 0 || timeout_ms > POLL_MS ? POLL_MS
							    : timeout_ms;
		if (ms == 0 || poll(NULL, 0, ms) < 0)
			return false;
		if (timeout_ms > 0)
			timeout_ms -= ms;
	}
	return true;
}

int sys_process_signal(const struct sys_process *p, int signal)
{
	if (!p->polled) {
		if (!syscall(SYSCALL_PIDFD_SEND_SIGNAL, p->fd, signal, NULL, 0))
			return 0;
		if (!sys_is_missing(-errno))
			return -errno;
	}
	if (sys_process_wait(p, 0))
		return -ESRCH;
	return kill(p->pid, signal) ? -errno : 0;
}
