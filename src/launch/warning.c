/*
 * Implements warning.h.
 *
 * The file is mapped only for reading.  A file system with copy-on-write needs
 * new space for each change, so a write to the mapping could cause SIGBUS.
 */
#include "launch/warning.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/clock.h"
#include "runtime/system/proc.h"

#define NAME "run-warning"

enum {
	TASKS_MAX = 512, /* Further tasks only record their signals. */
	/* A look at /proc is valid so long for each task but the first.  That
	 * bounds its share of a mountpoint's time. */
	LOOK_VALID_US = 200,
};

enum event_state { EVENT_NONE, EVENT_HAPPENED, EVENT_REPORTED };

/* The content of the file. */
struct warning_file {
	_Atomic uint64_t until_us; /* by CLOCK_MONOTONIC */
	_Atomic uint64_t patience_ms;
	atomic_uint events[WARNING_EVENTS];
	atomic_uint n_tasks;
	_Atomic pid_t tasks[TASKS_MAX];
};

struct warning {
	const struct warning_file *file;
	int fd;
	uint64_t next_look_us;
	/* These count even if the file cannot be written. */
	uint64_t until_us;
	bool has_taken[WARNING_EVENTS];
};

/* The zeros are written, so that most file systems need no space later. */
int warning_create(const char *dir, struct err *err)
{
	static const char zeros[sizeof(struct warning_file)];
	char *path = mem_printf("%s/" NAME, dir);
	int fd, rv = 0;

	unlink(path);
	fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	errno = fd < 0 ? errno : ENOSPC; /* for a short write */
	if (fd < 0 || write(fd, zeros, sizeof(zeros)) != sizeof(zeros))
		rv = err_set(err, -errno, "cannot create %s: %m", path);
	if (fd >= 0)
		close(fd);
	free(path);
	return rv;
}

struct warning *warning_open(const char *dir)
{
	char *path = mem_printf("%s/" NAME, dir);
	const int fd = open(path, O_RDWR | O_CLOEXEC);
	void *file = MAP_FAILED;
	struct warning *w;
	struct stat st;

	free(path);
	if (fd < 0)
		return NULL;
	if (!fstat(fd, &st) && st.st_size == sizeof(struct warning_file))
		file = mmap(NULL, sizeof(struct warning_file), PROT_READ,
			    MAP_SHARED, fd, 0);
	if (file == MAP_FAILED) {
		close(fd);
		return NULL;
	}
	w = mem_alloc(sizeof(*w));
	w->file = file;
	w->fd = fd;
	return w;
}

/* `field` is in w->file.  Returns 0 or -errno. */
static int warning_store(const struct warning *w, const void *field,
			 const void *value, size_t len)
{
	const off_t offset = (const char *)field - (const char *)w->file;

	return pwrite(w->fd, value, len, offset) < 0 ? -errno : 0;
}

void warning_join(struct warning *w)
{
	const pid_t self = getpid();
	unsigned n;

	flock(w->fd, LOCK_EX);
	n = atomic_load(&w->file->n_tasks);
	if (n < TASKS_MAX &&
	    warning_store(w, &w->file->tasks[n++], &self, sizeof(self)) == 0)
		warning_store(w, &w->file->n_tasks, &n, sizeof(n));
	flock(w->fd, LOCK_UN);
}

int warning_begin(struct warning *w)
{
	int rv;

	w->until_us = clock_now_us() + WARNING_MINUTES * UINT64_C(60000000);
	rv = warning_store(w, &w->file->until_us, &w->until_us,
			   sizeof(w->until_us));
	if (!rv)
		warning_note_event(w, WARNING_BEGUN);
	return rv;
}

void warning_limit_patience(struct warning *w, uint64_t ms)
{
	warning_store(w, &w->file->patience_ms, &ms, sizeof(ms));
}

uint64_t warning_patience_ms(const struct warning *w)
{
	return atomic_load(&w->file->patience_ms);
}

static bool event_advance(struct warning *w, enum warning_event event,
			  unsigned from)
{
	const unsigned to = from + 1;

	if (atomic_load(&w->file->events[event]) != from)
		return false;
	warning_store(w, &w->file->events[event], &to, sizeof(to));
	return true;
}

/* A mountpoint must not wait for the lock.  At worst, an event is reported
 * twice. */
void warning_note_event(struct warning *w, enum warning_event event)
{
	event_advance(w, event, EVENT_NONE);
}

bool warning_take_event(struct warning *w, enum warning_event event)
{
	if (w->has_taken[event] ||
	    atomic_load(&w->file->events[event]) != EVENT_HAPPENED)
		return false;
	flock(w->fd, LOCK_EX);
	w->has_taken[event] = event_advance(w, event, EVENT_HAPPENED);
	flock(w->fd, LOCK_UN);
	return w->has_taken[event];
}

static bool warning_covers(const struct warning *w, uint64_t now_us)
{
	return now_us < w->until_us || now_us < atomic_load(&w->file->until_us);
}

static bool task_has_pending_signal(pid_t task)
{
	const uint64_t warnings = 1U << (SIGUSR1 - 1) | 1U << (SIGUSR2 - 1);
	struct proc_status s;

	return proc_status(task, &s) == 0 && (s.process_pending & warnings);
}

/* A signal that leaves its queue during the look is in the file afterwards. */
bool warning_is_active(struct warning *w)
{
	const unsigned joined = atomic_load(&w->file->n_tasks);
	const unsigned n = joined < TASKS_MAX ? joined : TASKS_MAX;
	const uint64_t now_us = clock_now_us();

	if (n && now_us >= w->next_look_us && !warning_covers(w, now_us)) {
		w->next_look_us = now_us + (uint64_t)(n - 1) * LOOK_VALID_US;
		for (unsigned i = 0; i < n && now_us >= w->until_us; i++)
			if (task_has_pending_signal(w->file->tasks[i]))
				warning_begin(w);
	}
	return warning_covers(w, now_us);
}
