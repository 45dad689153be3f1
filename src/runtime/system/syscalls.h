/*
 * System calls that Linux 4.18 or glibc 2.28 lacks, with their fallbacks.  A
 * fallback also runs if a container's seccomp profile refuses the call.
 * tests/lint/check-portable keeps other files from making such calls.
 *
 * Any thread may call these functions.  All except sys_process_open() are
 * async-signal-safe, so the child of a process with threads may call them too.
 */
#pragma once

#include <sys/types.h>

/* Since Linux 5.1, a new call has the same number on x86-64 and arm64. */
enum {
	SYSCALL_PIDFD_SEND_SIGNAL = 424,
	SYSCALL_OPEN_TREE = 428,
	SYSCALL_MOVE_MOUNT = 429,
	SYSCALL_FSOPEN = 430,
	SYSCALL_FSCONFIG = 431,
	SYSCALL_FSMOUNT = 432,
	SYSCALL_PIDFD_OPEN = 434,
	SYSCALL_CLOSE_RANGE = 436,
	SYSCALL_OPENAT2 = 437,
	SYSCALL_MOUNT_SETATTR = 442,
	SYSCALL_CACHESTAT = 451,
};

enum {
	SYS_MS_NOSYMFOLLOW = 256,     /* Linux 5.10 */
	SYS_MADV_POPULATE_READ = 22,  /* 5.14 */
	SYS_MADV_POPULATE_WRITE = 23, /* 5.14 */
};

/* Whether a call that returned -errno `code` may be unknown to the kernel or to
 * a seccomp profile. */
bool sys_is_missing(int code);

/* Like the functions of glibc 2.30. */
pid_t sys_gettid(void);
int sys_tgkill(pid_t process, pid_t thread, int signal);
ssize_t sys_getdents64(int dir, void *buf, size_t size);

/* Like access(2), but with the effective IDs where the host allows it. */
int sys_access(const char *path, int mode);

/* Like openat(2) with O_CLOEXEC, but returns -errno.  -EAGAIN: the path is not
 * in the kernel's caches.  -ENOSYS: the call was refused, as before Linux 5.12.
 */
int sys_open_cached(int dir, const char *path, int flags);

/* Closes the descriptors from `first` to `last`, inclusive.  It cannot fail. */
void sys_close_range(unsigned first, unsigned last);

/* A reference to a process, which stays valid if its ID is reused. */
struct sys_process {
	pid_t pid;
	/* Readable when the process MAY have exited: ask sys_process_wait().
	 * It is a pidfd, or else a periodic timer. */
	int fd;
	int stat_fd; /* with a timer: /proc/PID/stat, if that is visible */
	bool polled; /* whether `fd` is a timer */
};

/* Returns 0, -ESRCH if there is no such process, or another -errno.  After a
 * failure, p->fd is -1. */
int sys_process_open(struct sys_process *p, pid_t pid);

/* Does nothing if p->fd is -1. */
void sys_process_close(struct sys_process *p);

/* Whether the process has exited, or does so within the timeout; -1 is none.
 * A signal handler ends the wait early.  A child is not reaped. */
bool sys_process_wait(const struct sys_process *p, int timeout_ms);

/* Returns 0, or the -errno of kill(2). */
int sys_process_signal(const struct sys_process *p, int signal);
