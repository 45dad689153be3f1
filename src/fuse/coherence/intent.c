/* Reads /proc/PID/syscall to classify the system call behind a FUSE request. */
#include "fuse/coherence/intent.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/kernel.h"
#include "runtime/system/proc.h"
#include "runtime/system/proc_refusals.h"

/* A system call, as /proc shows it. */
struct syscall_info {
	long number;
	unsigned long long args[5];
};

/* Before Linux 5.7, reading /proc/PID/syscall takes a mutex that execve holds
 * while it waits for our answer to its lookup. */
static bool may_deadlock(void)
{
	return kernel_is_disabled(KERNEL_PROC_SYSCALL) ||
	       kernel_is_before(5, 7);
}

/* Returns false if the call is not known, with its intent in *instead. */
static bool intent_read_call(pid_t thread, struct syscall_info *call,
			     enum intent *instead)
{
	char path[32], line[256], *at;
	ssize_t n;

	*instead = INTENT_OTHER;
	snprintf(path, sizeof(path), "/proc/%d/syscall", (int)thread);
	if (may_deadlock() || proc_is_refused(path, REFUSAL_OF_TRACING))
		return false;
	n = proc_read(line, sizeof(line), "%s", path);
	if (n < 0)
		proc_refusal_note(path, REFUSAL_OF_TRACING, (int)-n);
	if (strcmp(line, "running") == 0)
		*instead = INTENT_RUNNING;
	call->number = strtol(line, &at, 10);
	if (at == line)
		return false;
	for (unsigned i = 0; i < ARRAY_SIZE(call->args); i++)
		call->args[i] = strtoull(at, &at, 16);
	return true;
}

/* Programs probe a destination with O_PATH or O_DIRECTORY before they
 * make it. */
static enum intent intent_of_open(unsigned long long flags)
{
	if (flags & (O_PATH | O_DIRECTORY))
		return INTENT_OTHER;
	if (flags & O_ACCMODE)
		return INTENT_WRITING;
	return flags & O_CREAT ? INTENT_OTHER : INTENT_READING;
}

static enum intent intent_of_call(const struct syscall_info *call)
{
	switch (call->number) {
#ifdef SYS_open
	case SYS_open:
		return intent_of_open(call->args[1]);
	case SYS_creat:
#endif
	case SYS_truncate:
		return INTENT_WRITING;
	case SYS_openat:
		return intent_of_open(call->args[2]);
#ifdef SYS_rename
	case SYS_rename:
#endif
#ifdef SYS_renameat
	case SYS_renameat:
#endif
	case SYS_renameat2:
		return INTENT_RENAMING;
#ifdef SYS_mkdir
	case SYS_mkdir:
	case SYS_mknod:
	case SYS_symlink:
	case SYS_link:
#endif
	case SYS_mkdirat:
	case SYS_mknodat:
	case SYS_symlinkat:
	case SYS_linkat:
	case SYS_bind:
		return INTENT_ADDING_NAME;
	case SYS_execve:
		return INTENT_READING;
	default:
		return INTENT_OTHER;
	}
}

enum intent intent_of(pid_t thread)
{
	enum intent instead;
	struct syscall_info call;

	if (!intent_read_call(thread, &call, &instead))
		return instead;
	return intent_of_call(&call);
}

enum intent intent_of_link(pid_t thread)
{
	enum intent instead;
	struct syscall_info call;

	if (!intent_read_call(thread, &call, &instead))
		return instead;
#ifdef SYS_readlink
	if (call.number == SYS_readlink)
		return INTENT_READLINK;
#endif
	return call.number == SYS_readlinkat ? INTENT_READLINK : INTENT_READING;
}

/* Uses cached attributes only, so it sends no request to this mountpoint. */
static bool descriptor_has_ino(pid_t thread, int fd, uint64_t ino)
{
	struct statx st;
	char path[48];

	snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int)thread, fd);
	return !statx(AT_FDCWD, path, AT_STATX_DONT_SYNC, STATX_INO, &st) &&
	       st.stx_ino == ino;
}

/* From Linux 5.14 on, fdinfo tells without entering any file system. */
static bool is_descriptor_of(pid_t thread, int fd, uint64_t ino)
{
	char text[256];
	const char *at;

	if (kernel_is_disabled(KERNEL_FDINFO_INO) || kernel_is_before(5, 14))
		return descriptor_has_ino(thread, fd, ino);
	proc_read(text, sizeof(text), "/proc/%d/fdinfo/%d", (int)thread, fd);
	at = strstr(text, "\nino:");
	return at && strtoull(at + strlen("\nino:"), NULL, 10) == ino;
}

/* AT_EMPTY_PATH also allows a path, which would lead to another inode. */
static enum intent intent_of_stat_at(pid_t thread, int fd,
				     unsigned long long flags, uint64_t ino)
{
	return (flags & AT_EMPTY_PATH) && is_descriptor_of(thread, fd, ino)
		       ? INTENT_FSTAT
		       : INTENT_OTHER;
}

enum intent intent_of_getattr(pid_t thread, uint64_t ino)
{
	enum intent instead;
	struct syscall_info call;

	if (!intent_read_call(thread, &call, &instead))
		return instead;
	switch (call.number) {
	case SYS_fstat:
		return INTENT_FSTAT;
#ifdef SYS_newfstatat
	case SYS_newfstatat:
		return intent_of_stat_at(thread, (int)call.args[0],
					 call.args[3], ino);
#endif
	case SYS_statx:
		return intent_of_stat_at(thread, (int)call.args[0],
					 call.args[2], ino);
	default:
		return INTENT_OTHER;
	}
}

/* A lookup does not say which name of its call it is for, so it may also be for
 * a directory on the way, or for the source of a rename. */
static bool intent_call_creates(const struct syscall_info *call)
{
	switch (call->number) {
#ifdef SYS_open
	case SYS_open:
		return call->args[1] & O_CREAT;
	case SYS_creat:
	case SYS_mkdir:
	case SYS_mknod:
	case SYS_rename:
	case SYS_symlink:
#endif
#ifdef SYS_renameat
	case SYS_renameat:
#endif
	case SYS_mkdirat:
	case SYS_mknodat:
	case SYS_symlinkat:
		return true;
	case SYS_openat:
		return call->args[2] & O_CREAT;
	case SYS_renameat2:
		return !(call->args[4] & RENAME_EXCHANGE);
	default:
		return false;
	}
}

enum intent intent_of_missing(pid_t thread)
{
	enum intent instead;
	struct syscall_info call;

	if (!intent_read_call(thread, &call, &instead))
		return instead;
	return intent_call_creates(&call) ? INTENT_CREATING
					  : intent_of_call(&call);
}
