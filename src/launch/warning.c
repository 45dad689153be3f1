/* Implements warning.h. */
#include "launch/warning.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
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
	struct warning_file *file;
	uint64_t next_look_us;
};

/* The zeros are written, so that a full disk cannot cause SIGBUS later. */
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
		file = mmap(NULL, sizeof(struct warning_file),
			    PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	close(fd);
	if (file == MAP_FAILED)
		return NULL;
	w = mem_alloc(sizeof(*w));
	w->file = file;
	return w;
}

void warning_join(struct warning *w)
{
	const unsigned index = atomic_fetch_add(&w->file->n_tasks, 1);

	if (index < TASKS_MAX)
		atomic_store(&w->file->tasks[index], getpid());
}

void warning_begin(struct warning *w)
{
	atomic_store(&w->file->until_us,
		     clock_now_us() + WARNING_MINUTES * UINT64_C(60000000));
	warning_note_event(w, WARNING_BEGUN);
}

void warning_limit_patience(struct warning *w, uint64_t ms)
{
	atomic_store(&w->file->patience_ms, ms);
}

uint64_t warning_patience_ms(const struct warning *w)
{
	return atomic_load(&w->file->patience_ms);
}

static bool event_advance(struct warning *w, enum warning_event event,
			  unsigned from)
{
	return atomic_compare_exchange_strong(&w->file->events[event], &from,
					      from + 1);
}

void warning_note_event(struct warning *w, enum warning_event event)
{
	event_advance(w, event, EVENT_NONE);
}

bool warning_take_event(struct warning *w, enum warning_event event)
{
	return event_advance(w, event, EVENT_HAPPENED);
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

	if (n && now_us >= w->next_look_us &&
	    now_us >= atomic_load(&w->file->until_us)) {
		w->next_look_us = now_us + (uint64_t)(n - 1) * LOOK_VALID_US;
		for (unsigned i = 0; i < n; i++)
			if (task_has_pending_signal(w->file->tasks[i]))
				warning_begin(w);
	}
	return now_us < atomic_load(&w->file->until_us);
}
