/* Implements processes.h. */
#include "cli/run/processes.h"

#include <dirent.h>
#include <errno.h>
#include <fnmatch.h>
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "runtime/system/proc.h"

#define KILL_STEP_US 5000
#define FAMILY_MAX   256 /* bounds the cost of a search for a thread */

/* Returns zeros if the process is gone or hidden. */
static struct proc_stat processes_stat(pid_t pid)
{
	struct proc_stat s;

	proc_stat(pid, &s);
	return s;
}

pid_t processes_parent(pid_t pid)
{
	return processes_stat(pid).parent;
}

bool processes_has_terminal(pid_t pid)
{
	return processes_stat(pid).has_terminal;
}

bool processes_is_descendant(pid_t pid)
{
	const pid_t self = getpid();

	while (pid > 0) {
		pid = processes_parent(pid);
		if (pid == self)
			return true;
	}
	return false;
}

long processes_start_ticks(pid_t pid)
{
	return (long)processes_stat(pid).start_ticks;
}

pid_t processes_find_child(long ticks, pid_t spared)
{
	DIR *all = opendir("/proc");
	pid_t pid;

	while ((pid = proc_next(all)))
		if (processes_parent(pid) == getpid() &&
		    processes_start_ticks(pid) >= ticks &&
		    (!spared || getsid(pid) != spared) &&
		    waitpid(pid, NULL, WNOHANG) == 0)
			break;
	if (all)
		closedir(all);
	return pid;
}

static FILE *thread_open(pid_t pid, pid_t thread, const char *name)
{
	char path[64];

	snprintf(path, sizeof(path), "/proc/%d/task/%d/%s", (int)pid,
		 (int)thread, name);
	return fopen(path, "re");
}

struct thread_query {
	const char *names;
	char state;
};

static bool thread_matches(void *query, pid_t pid, pid_t thread)
{
	const struct thread_query *q = query;
	struct proc_stat s;

	return proc_thread_stat(pid, thread, &s) == 0 && s.state == q->state &&
	       fnmatch(q->names, s.name, FNM_EXTMATCH) == 0;
}

/* Appends to the `n` processes in `all`, and returns their new number. */
static size_t thread_add_children(pid_t pid, pid_t thread,
				  pid_t all[FAMILY_MAX], size_t n)
{
	FILE *f = thread_open(pid, thread, "children");

	while (f && n < FAMILY_MAX && fscanf(f, "%d", &all[n]) == 1)
		n += all[n] != getpid();
	if (f)
		fclose(f);
	return n;
}

/* Visits the threads of `top` and its descendants until `fn` returns true. */
static bool processes_visit(pid_t top,
			    bool (*fn)(void *arg, pid_t pid, pid_t thread),
			    void *arg)
{
	pid_t all[FAMILY_MAX] = { top }, id;
	bool found = false;
	char path[32];

	for (size_t i = 0, n = 1; i < n && !found; i++) {
		DIR *threads;

		snprintf(path, sizeof(path), "/proc/%d/task", (int)all[i]);
		threads = opendir(path);
		while (!found && (id = proc_next(threads))) {
			found = fn(arg, all[i], id);
			n = thread_add_children(all[i], id, all, n);
		}
		if (threads)
			closedir(threads);
	}
	return found;
}

bool processes_has_thread(pid_t top, const char *names, char state)
{
	struct thread_query query = { names, state };

	return processes_visit(top, thread_matches, &query);
}

/* The file of a process includes its threads and its reaped children. */
static bool thread_add_disk_reads(void *sum, pid_t pid, pid_t thread)
{
	char path[32], name[32];
	uint64_t value;
	FILE *f;

	snprintf(path, sizeof(path), "/proc/%d/io", (int)pid);
	f = thread == pid ? fopen(path, "re") : NULL;
	while (f && fscanf(f, "%31s %" SCNu64, name, &value) == 2)
		if (strcmp(name, "read_bytes:") == 0)
			*(uint64_t *)sum += value;
	if (f)
		fclose(f);
	return false;
}

uint64_t processes_disk_reads(pid_t top)
{
	uint64_t sum = 0;

	processes_visit(top, thread_add_disk_reads, &sum);
	return sum;
}

/* The ID of a child is not reused before we reap it. */
static bool processes_kill_children(pid_t spared)
{
	DIR *all = opendir("/proc");
	bool found = false;
	pid_t pid;

	while ((pid = proc_next(all))) {
		if (processes_parent(pid) != getpid() ||
		    (spared && getsid(pid) == spared))
			continue;
		found = true;
		kill(pid, SIGKILL);
		waitpid(pid, NULL, WNOHANG);
	}
	if (all)
		closedir(all);
	return found;
}

void processes_kill_descendants(pid_t spared)
{
	while (processes_kill_children(spared))
		usleep(KILL_STEP_US);
}

/* Returns whether any thread had other CPUs. */
static bool processes_set_threads(pid_t pid, const cpu_set_t *cpus)
{
	bool changed = false;
	cpu_set_t was, is;
	char path[32];
	DIR *threads;
	pid_t id;

	snprintf(path, sizeof(path), "/proc/%d/task", (int)pid);
	threads = opendir(path);
	while ((id = proc_next(threads)))
		changed |= sched_getaffinity(id, sizeof(was), &was) == 0 &&
			   sched_setaffinity(id, sizeof(*cpus), cpus) == 0 &&
			   sched_getaffinity(id, sizeof(is), &is) == 0 &&
			   !CPU_EQUAL(&was, &is);
	if (threads)
		closedir(threads);
	return changed;
}

/* A thread that starts during a pass may inherit the old set. */
void processes_set_cpus(const cpu_set_t *cpus)
{
	for (bool changed = true; changed;) {
		DIR *all = opendir("/proc");
		pid_t pid;

		changed = processes_set_threads(getpid(), cpus);
		while ((pid = proc_next(all)))
			if (processes_is_descendant(pid))
				changed |= processes_set_threads(pid, cpus);
		if (all)
			closedir(all);
	}
}

void processes_rename(const char *name, const char *end)
{
	const size_t size = (size_t)(end - program_invocation_name);

	prctl(PR_SET_NAME, name);
	memset(program_invocation_name, 0, size);
	snprintf(program_invocation_name, size, "%s", name);
}
