/* Implements proc.h. */
#include "runtime/system/proc.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

ssize_t proc_read(char *text, size_t size, const char *path_format, ...)
{
	char path[128];
	va_list ap;
	ssize_t n;
	int fd;

	va_start(ap, path_format);
	n = vsnprintf(path, sizeof(path), path_format, ap);
	va_end(ap);
	text[0] = '\0';
	if ((size_t)n >= sizeof(path))
		return -ENAMETOOLONG;
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	n = read(fd, text, size - 1);
	if (n < 0)
		n = -errno;
	close(fd);
	if (n > 0 && text[n - 1] == '\n')
		n--;
	text[n > 0 ? n : 0] = '\0';
	return n;
}

bool proc_name(pid_t pid, char name[PROC_NAME_SIZE])
{
	return proc_read(name, PROC_NAME_SIZE, "/proc/%d/comm", (int)pid) > 0;
}

bool proc_boot_id(char id[PROC_BOOT_ID_SIZE])
{
	return proc_read(id, PROC_BOOT_ID_SIZE,
			 "/proc/sys/kernel/random/boot_id") > 0;
}

pid_t proc_next(void *dir)
{
	const struct dirent *e;
	pid_t pid = 0;

	while (dir && pid <= 0 && (e = readdir(dir)))
		pid = (pid_t)strtol(e->d_name, NULL, 10);
	return pid;
}

/* ---- stat ---- */

/* The numbers of the fields in proc(5). */
enum {
	STAT_PARENT = 4,
	STAT_TERMINAL = 7,
	STAT_FLAGS = 9,
	STAT_USER_TICKS = 14,
	STAT_SYSTEM_TICKS = 15,
	STAT_THREADS = 20,
	STAT_START_TICKS = 22,
	STAT_PENDING = 31,
	STAT_EXIT_STATUS = 52,
};

enum { PF_EXITING = 0x4, PF_SIGNALED = 0x400 }; /* of linux/sched.h */

/* The name may contain any character, so it ends at the last parenthesis. */
int proc_stat_parse(const char *text, struct proc_stat *out)
{
	const char *name = strchr(text, '('), *at = strrchr(text, ')');
	uint64_t field[STAT_EXIT_STATUS + 1] = { 0 };
	char state, *end;

	*out = (struct proc_stat){ 0 };
	if (!name || !at || at < name || at[1] != ' ' || !at[2])
		return -EINVAL;
	state = at[2];
	field[STAT_PARENT] = strtoull(at + strlen(") S"), &end, 10);
	for (size_t i = STAT_PARENT + 1; i < ARRAY_SIZE(field); i++)
		field[i] = strtoull(end, &end, 10);
	if (!field[STAT_THREADS])
		return -ESRCH;
	*out = (struct proc_stat){
		.state = state,
		.parent = (pid_t)field[STAT_PARENT],
		.has_terminal = field[STAT_TERMINAL] != 0,
		.is_exiting = field[STAT_FLAGS] & PF_EXITING,
		.is_killed = (field[STAT_FLAGS] & PF_SIGNALED) ||
			     (field[STAT_PENDING] >> (SIGKILL - 1) & 1),
		.threads = (unsigned)field[STAT_THREADS],
		.cpu_ticks = field[STAT_USER_TICKS] + field[STAT_SYSTEM_TICKS],
		.start_ticks = field[STAT_START_TICKS],
		.exit_status = (int)field[STAT_EXIT_STATUS],
	};
	snprintf(out->name, sizeof(out->name), "%.*s", (int)(at - name - 1),
		 name + 1);
	return 0;
}

int proc_stat(pid_t pid, struct proc_stat *out)
{
	char text[PROC_STAT_SIZE];
	const ssize_t n =
		proc_read(text, sizeof(text), "/proc/%d/stat", (int)pid);
	const int rv = proc_stat_parse(text, out);

	return n < 0 ? (int)n : rv;
}

int proc_thread_stat(pid_t pid, pid_t thread, struct proc_stat *out)
{
	char text[PROC_STAT_SIZE];
	const ssize_t n = proc_read(text, sizeof(text), "/proc/%d/task/%d/stat",
				    (int)pid, (int)thread);
	const int rv = proc_stat_parse(text, out);

	return n < 0 ? (int)n : rv;
}

bool proc_is_alive(pid_t pid)
{
	struct proc_stat s;
	char path[32];
	DIR *threads;
	pid_t id;

	snprintf(path, sizeof(path), "/proc/%d/task", (int)pid);
	threads = opendir(path);
	while ((id = proc_next(threads)))
		if (proc_thread_stat(pid, id, &s) == 0 && !s.is_exiting &&
		    !s.is_killed)
			break;
	if (threads)
		closedir(threads);
	return id != 0;
}

/* ---- status ---- */

/* Returns 0 for the line of another key. */
static uint64_t status_number(const char *line, const char *key, int base)
{
	const size_t len = strlen(key);

	return strncmp(line, key, len) ? 0 : strtoull(line + len, NULL, base);
}

/* The kernel escapes a newline in the name, so that begins no line. */
static void status_take_line(struct proc_status *s, const char *line)
{
	s->process |= (pid_t)status_number(line, "Tgid:", 10);
	s->has_memory |= strncmp(line, "VmSize:", strlen("VmSize:")) == 0;
	s->thread_pending |= status_number(line, "SigPnd:", 16);
	s->process_pending |= status_number(line, "ShdPnd:", 16);
	s->blocked |= status_number(line, "SigBlk:", 16);
	s->ignored |= status_number(line, "SigIgn:", 16);
	s->handled |= status_number(line, "SigCgt:", 16);
}

/* One read usually gets it all, but the line of groups may have 700 KB. */
int proc_status_read(int fd, struct proc_status *out)
{
	char chunk[4096], line[64];
	size_t len = 0;
	ssize_t n;

	*out = (struct proc_status){ 0 };
	do {
		n = read(fd, chunk, sizeof(chunk));
		for (ssize_t i = 0; i < n; i++) {
			if (chunk[i] == '\n') {
				line[len] = '\0';
				status_take_line(out, line);
				len = 0;
			} else if (len < sizeof(line) - 1) {
				line[len++] = chunk[i];
			}
		}
	} while (n == sizeof(chunk));
	return n < 0 ? -errno : 0;
}

int proc_status(pid_t pid, struct proc_status *out)
{
	char path[32];
	int fd, rv;

	*out = (struct proc_status){ 0 };
	if (pid <= 0)
		return -ENOENT;
	snprintf(path, sizeof(path), "/proc/%d/status", (int)pid);
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	rv = proc_status_read(fd, out);
	close(fd);
	return rv;
}
