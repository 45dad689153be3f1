/* Reads /proc/PID/syscall to classify the system call behind a FUSE request. */
#include "fuse/coherence/intent.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/path.h"
#include "runtime/system/kernel.h"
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
static bool intent_read_proc(pid_t thread, struct syscall_info *call,
			     enum intent *instead)
{
	char path[32], line[256], *at;
	bool has_line;
	FILE *f;

	*instead = INTENT_OTHER;
	snprintf(path, sizeof(path), "/proc/%d/syscall", (int)thread);
	if (proc_is_refused(path, REFUSAL_OF_TRACING))
		return false;
	f = fopen(path, "re");
	has_line = f && fgets(line, sizeof(line), f);
	if (!f || ferror(f))
		proc_refusal_note(path, REFUSAL_OF_TRACING, errno);
	if (f)
		fclose(f);
	if (!has_line)
		return false;
	if (strcmp(line, "running\n") == 0)
		*instead = INTENT_RUNNING;
	call->number = strtol(line, &at, 10);
	if (at == line)
		return false;
	for (unsigned i = 0; i < ARRAY_SIZE(call->args); i++)
		call->args[i] = strtoull(at, &at, 16);
	return true;
}

static bool intent_read_call(pid_t thread, struct syscall_info *call,
			     enum intent *instead)
{
	*instead = INTENT_OTHER;
	return !may_deadlock() && intent_read_proc(thread, call, instead);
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
	char path[48], line[256];
	bool same = false;
	FILE *f;

	if (kernel_is_disabled(KERNEL_FDINFO_INO) || kernel_is_before(5, 14))
		return descriptor_has_ino(thread, fd, ino);
	snprintf(path, sizeof(path), "/proc/%d/fdinfo/%d", (int)thread, fd);
	f = fopen(path, "re");
	if (!f)
		return false;
	while (!same && fgets(line, sizeof(line), f))
		same = !strncmp(line, "ino:", 4) &&
		       strtoull(line + 4, NULL, 10) == ino;
	fclose(f);
	return same;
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

/* ---- calls that create a name ---- */

/*
 * A call also looks up its directories and its source, which must not seem
 * missing, and a lookup does not say which name of the call it is for.
 * Resolving the call's paths could wait for this process, and they may reach
 * the mountpoint under another name.  So the lookup is taken to be for the name
 * whose path ends most like `missing`.
 */
struct path_match {
	pid_t thread;
	const char *missing;
	/* count_common_names() for the latest name, and the most before it */
	unsigned last, earlier;
};

/* Counts the equal components at the ends of two paths. */
static unsigned count_common_names(const char *a, const char *b)
{
	size_t i = strlen(a), j = strlen(b);
	unsigned n = 0;

	while (i && j && a[--i] == b[--j])
		n += a[i] != '/' && (!i || a[i - 1] == '/') &&
		     (!j || b[j - 1] == '/');
	return n;
}

static bool read_path(pid_t thread, unsigned long long address,
		      char path[PATH_MAX])
{
	char file[32];
	ssize_t n;
	int fd;

	snprintf(file, sizeof(file), "/proc/%d/mem", (int)thread);
	fd = open(file, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	n = pread(fd, path, PATH_MAX, (off_t)address);
	close(fd);
	return n > 0 && memchr(path, '\0', (size_t)n);
}

/* Returns the length of the unterminated path, or 0 if it is not known. */
static size_t read_dir_path(pid_t thread, int dir, char path[PATH_MAX])
{
	char file[48];
	ssize_t n;

	if (dir == AT_FDCWD)
		snprintf(file, sizeof(file), "/proc/%d/cwd", (int)thread);
	else
		snprintf(file, sizeof(file), "/proc/%d/fd/%d", (int)thread,
			 dir);
	n = readlink(file, path, PATH_MAX - 1);
	return n > 1 ? (size_t)n : 0;
}

/* Compares each name of a path argument.  False: it cannot be read. */
static bool match_path(struct path_match *m, int dir,
		       unsigned long long address)
{
	char path[PATH_MAX], walked[2 * PATH_MAX];
	const char *name;
	size_t end;

	if (!read_path(m->thread, address, path))
		return false;
	end = path[0] == '/' ? 0 : read_dir_path(m->thread, dir, walked);
	for (size_t i = 0, len;
	     (name = path_component(path, strlen(path), &i, &len)); i += len) {
		if (len == 2 && memcmp(name, "..", 2) == 0) {
			while (end && walked[--end] != '/')
				continue;
		} else if (len != 1 || name[0] != '.') {
			walked[end++] = '/';
			memcpy(walked + end, name, len);
			end += len;
			walked[end] = '\0';
			if (m->earlier < m->last)
				m->earlier = m->last;
			m->last = count_common_names(walked, m->missing);
		}
	}
	return true;
}

/* Whether the lookup is for the last name of this path, which comes last. */
static bool match_target(struct path_match *m, int dir,
			 unsigned long long address)
{
	return match_path(m, dir, address) && m->last > m->earlier;
}

/* Any name of a mkdir counts, since programs create its parents after ENOENT.
 */
static bool call_creates(pid_t thread, const struct syscall_info *call,
			 const char *missing)
{
	struct path_match m = { .thread = thread, .missing = missing };
	const unsigned long long *a = call->args;

	if (call->number == SYS_renameat2 && (a[4] & RENAME_EXCHANGE))
		return false;
	switch (call->number) {
#ifdef SYS_open
	case SYS_open:
		return (a[1] & O_CREAT) && match_target(&m, AT_FDCWD, a[0]);
	case SYS_creat:
	case SYS_mknod:
		return match_target(&m, AT_FDCWD, a[0]);
	case SYS_symlink:
		return match_target(&m, AT_FDCWD, a[1]);
	case SYS_rename:
	case SYS_link:
		return match_path(&m, AT_FDCWD, a[0]) &&
		       match_target(&m, AT_FDCWD, a[1]);
	case SYS_mkdir:
#endif
	case SYS_mkdirat:
		return true;
	case SYS_openat:
		return (a[2] & O_CREAT) && match_target(&m, (int)a[0], a[1]);
	case SYS_mknodat:
		return match_target(&m, (int)a[0], a[1]);
	case SYS_symlinkat:
		return match_target(&m, (int)a[1], a[2]);
#ifdef SYS_renameat
	case SYS_renameat:
#endif
	case SYS_renameat2:
	case SYS_linkat:
		return match_path(&m, (int)a[0], a[1]) &&
		       match_target(&m, (int)a[2], a[3]);
	default:
		return false;
	}
}

static enum intent intent_read_missing(pid_t thread, const char *missing)
{
	struct syscall_info call;
	enum intent instead;

	if (!intent_read_proc(thread, &call, &instead))
		return instead;
	return call_creates(thread, &call, missing) ? INTENT_CREATING
						    : INTENT_OTHER;
}

/* Shared by a handler and the thread that reads /proc for it. */
struct intent_query {
	atomic_uint refs;
	pid_t thread;
	enum intent intent;
	char missing[];
};

static void intent_query_put(struct intent_query *q)
{
	if (atomic_fetch_sub(&q->refs, 1) == 1)
		free(q);
}

static void *intent_query_run(void *query)
{
	struct intent_query *q = query;

	q->intent = intent_read_missing(q->thread, q->missing);
	intent_query_put(q);
	return NULL;
}

/* A save depends on the answer, so a read that may deadlock gets its own
 * thread.  If the caller is in execve, our reply releases that thread. */
enum intent intent_of_missing(pid_t thread, const char *missing)
{
	enum intent intent = INTENT_OTHER;
	struct timespec deadline;
	struct intent_query *q;
	pthread_t reader;

	if (!may_deadlock())
		return intent_read_missing(thread, missing);
	q = mem_alloc(sizeof(*q) + strlen(missing) + 1);
	atomic_init(&q->refs, 2);
	q->thread = thread;
	memcpy(q->missing, missing, strlen(missing));
	if (pthread_create(&reader, NULL, intent_query_run, q)) {
		free(q);
		return intent;
	}
	clock_gettime(CLOCK_REALTIME, &deadline);
	deadline.tv_sec++;
	if (pthread_timedjoin_np(reader, NULL, &deadline))
		pthread_detach(reader);
	else
		intent = q->intent;
	intent_query_put(q);
	return intent;
}
