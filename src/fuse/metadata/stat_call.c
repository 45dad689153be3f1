/* Implements stat_call.h. */
#include "fuse/metadata/stat_call.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/defs.h"
#include "fuse/coherence/intent.h"

enum {
	RETRY_US = 100, /* until the thread has blocked in its call */
	SMALLEST_PAGE = 4096,
	/* Older headers lack them.  They are the same on all processors. */
	NR_OPENAT2 = 437,
	NR_FACCESSAT2 = 439,
};

/* Calls that resolve a path and return no times.  None has the number of a stat
 * call of a 32-bit program. */
static const long timeless_calls[] = {
	SYS_openat,   NR_OPENAT2,    SYS_faccessat, NR_FACCESSAT2,
	SYS_chdir,    SYS_fchdir,    SYS_execve,    SYS_readlinkat,
	SYS_mkdirat,  SYS_mknodat,   SYS_unlinkat,  SYS_renameat2,
	SYS_linkat,   SYS_symlinkat, SYS_fchmodat,  SYS_fchownat,
	SYS_truncate, SYS_utimensat, SYS_statfs,    SYS_getxattr,
	SYS_setxattr, SYS_lgetxattr, SYS_listxattr, SYS_inotify_add_watch,
#ifdef SYS_renameat
	SYS_renameat,
#endif
#ifdef SYS_open
	SYS_open,     SYS_creat,     SYS_access,    SYS_readlink,
	SYS_mkdir,    SYS_rmdir,     SYS_unlink,    SYS_rename,
	SYS_link,     SYS_symlink,   SYS_chmod,     SYS_chown,
#endif
};

/* Reads a string page by page, since the page after its end may not be in
 * memory. */
static bool read_string(pid_t thread, uint64_t address, char out[PATH_MAX])
{
	bool ended = false;
	char file[40];
	size_t n;
	int fd;

	snprintf(file, sizeof(file), "/proc/%d/mem", (int)thread);
	fd = open(file, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	for (size_t len = 0; !ended && len < PATH_MAX; len += n) {
		n = SMALLEST_PAGE - (address + len) % SMALLEST_PAGE;
		if (n > PATH_MAX - len)
			n = PATH_MAX - len;
		if (pread(fd, out + len, n, (off_t)(address + len)) !=
		    (ssize_t)n)
			break;
		ended = memchr(out + len, '\0', n) != NULL;
	}
	close(fd);
	return ended;
}

/* Prepends the path of the directory `fd`.  That has no symbolic links, so a
 * leading ".." removes its last component. */
static bool make_absolute(pid_t thread, int fd, const char *relative,
			  char out[PATH_MAX])
{
	char file[48];
	ssize_t n;

	if (fd == AT_FDCWD)
		snprintf(file, sizeof(file), "/proc/%d/cwd", (int)thread);
	else
		snprintf(file, sizeof(file), "/proc/%d/fd/%d", (int)thread, fd);
	n = readlink(file, out, PATH_MAX);
	if (n <= 0 || out[0] != '/' ||
	    (size_t)n + strlen(relative) + 2 > PATH_MAX)
		return false;
	for (; strncmp(relative, "../", 3) == 0; relative += 3)
		while (n && out[--n] != '/')
			;
	out[n] = '/';
	memcpy(out + n + 1, relative, strlen(relative) + 1);
	return true;
}

static enum stat_call stat_of_descriptor(pid_t thread, int fd)
{
	const unsigned long of_opendir = O_DIRECTORY | O_NONBLOCK;
	static const char unread[] = "pos:\t0\nflags:\t";
	char file[48], info[64] = "";
	int info_fd;
	ssize_t n;

	snprintf(file, sizeof(file), "/proc/%d/fdinfo/%d", (int)thread, fd);
	info_fd = open(file, O_RDONLY | O_CLOEXEC);
	if (info_fd < 0)
		return STAT_CALL_OTHER;
	n = read(info_fd, info, sizeof(info) - 1);
	close(info_fd);
	if (n <= 0 || strncmp(info, unread, strlen(unread)) != 0)
		return STAT_CALL_OTHER;
	return (strtoul(info + strlen(unread), NULL, 8) & of_opendir) ==
			       of_opendir
		       ? STAT_CALL_OPENDIR
		       : STAT_CALL_OTHER;
}

static enum stat_call stat_of_path(pid_t thread, int fd, uint64_t address,
				   char path[PATH_MAX])
{
	char given[PATH_MAX] = "";

	if (address && !read_string(thread, address, given))
		return STAT_CALL_OTHER;
	if (!given[0])
		return stat_of_descriptor(thread, fd);
	if (given[0] == '/')
		memcpy(path, given, strlen(given) + 1);
	else if (!make_absolute(thread, fd, given, path))
		return STAT_CALL_OTHER;
	return STAT_CALL_PATH;
}

static enum stat_call classify(pid_t thread, const struct syscall_info *call,
			       char path[PATH_MAX])
{
	const unsigned long long *args = call->args;

	switch (call->number) {
#ifdef SYS_stat
	case SYS_stat:
	case SYS_lstat:
		return stat_of_path(thread, AT_FDCWD, args[0], path);
#endif
#ifdef SYS_newfstatat
	case SYS_newfstatat:
		return stat_of_path(thread, (int)args[0], args[1], path);
#endif
	case SYS_statx:
		if (!(args[3] & (STATX_ATIME | STATX_MTIME | STATX_CTIME)))
			return STAT_CALL_NO_TIMES;
		return stat_of_path(thread, (int)args[0], args[1], path);
	case SYS_fstat:
		return stat_of_descriptor(thread, (int)args[0]);
	default:
		break;
	}
	for (size_t i = 0; i < ARRAY_SIZE(timeless_calls); i++)
		if (call->number == timeless_calls[i])
			return STAT_CALL_NO_TIMES;
	return STAT_CALL_OTHER;
}

enum stat_call stat_call_of(pid_t thread, char path[PATH_MAX])
{
	struct syscall_info call;
	enum intent instead;

	for (unsigned i = 0; i < INTENT_MAX_TRIES; i++) {
		if (intent_read_call(thread, &call, &instead))
			return classify(thread, &call, path);
		if (instead != INTENT_RUNNING)
			break;
		usleep(RETRY_US);
	}
	return STAT_CALL_OTHER;
}
