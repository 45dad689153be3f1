/*
 * Reads short files of /proc, and the state of processes.  See proc(5).
 *
 * A process may vanish at any point, and /proc may hide it: both give -ENOENT,
 * as does an ID that is not positive.  -ESRCH means that it was reaped while it
 * was being read.  A thread's ID may stand for `pid`.
 *
 * Any thread.  Only proc_is_alive() allocates.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/defs.h"

enum { PROC_NAME_SIZE = 16, PROC_BOOT_ID_SIZE = 40, PROC_STAT_SIZE = 2048 };

/* Reads the beginning of a file of /proc or /sys, without its last newline.
 * Returns the length, or -errno with an empty text. */
ssize_t proc_read(char *text, size_t size, const char *path_format, ...)
	ATTR_PRINTF(3, 4);

/* These return false, with an empty text, if it is unknown.  They do not wait
 * for a process that is in execve(2). */
bool proc_name(pid_t pid, char name[PROC_NAME_SIZE]);
bool proc_boot_id(char id[PROC_BOOT_ID_SIZE]);

/* Returns the next process or thread in `dir`, or 0.  That is a DIR or NULL:
 * <dirent.h> conflicts with wire/messages.h. */
pid_t proc_next(void *dir);

/* The name, the state and the flags of a process are its first thread's. */
struct proc_stat {
	char name[PROC_NAME_SIZE];
	char state;
	pid_t parent;
	bool has_terminal;
	bool is_exiting;
	bool is_killed; /* It will exit without returning to its program. */
	unsigned threads;
	uint64_t cpu_ticks, start_ticks;
	int exit_status; /* as for waitpid(2); 0 if we may not trace it */
};

/* These return 0, or -errno with *out zeroed.  Reading blocks while the process
 * is in execve(2), which may itself be waiting for a FLUSH. */
int proc_stat(pid_t pid, struct proc_stat *out);
int proc_thread_stat(pid_t pid, pid_t thread, struct proc_stat *out);
int proc_stat_parse(const char *text, struct proc_stat *out);

/* A process is shown as a zombie as soon as its first thread has exited, while
 * the others still hold its descriptors. */
static inline bool proc_stat_has_exited(const struct proc_stat *s)
{
	return (s->state == 'Z' || s->state == 'X') && s->threads == 1;
}

/* Whether any thread of it runs on, and is neither exiting nor killed.  After
 * false, the process may hold its descriptors for a while longer. */
bool proc_is_alive(pid_t pid);

struct proc_status {
	pid_t process; /* that the thread belongs to */
	bool has_memory;
	/* Signal N is bit N - 1. */
	uint64_t thread_pending, process_pending, blocked, ignored, handled;
};

/* These return 0 or -errno, and do not wait for execve(2). */
int proc_status(pid_t pid, struct proc_status *out);
int proc_status_read(int fd, struct proc_status *out);
